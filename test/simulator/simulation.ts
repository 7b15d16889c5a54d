import { formatDot } from '../../src/core/causality/dot.ts';
import type { ClusterState } from '../../src/core/cluster/cluster-state.ts';
import { isOwnershipStable } from '../../src/core/cluster/ownership-change.ts';
import { mayOwn } from '../../src/core/cluster/staged-changes.ts';
import { READS } from '../../src/core/hedging/hedge-delay.ts';
import type { Epoch, NodeId, ObjectKey, Partition } from '../../src/core/ids.ts';
import { InvariantViolation } from '../../src/core/invariant.ts';
import { withPageKeys } from '../../src/core/pages/page-keys.ts';
import { partitioner } from '../../src/core/ring/partitioner.ts';
import { headOf } from '../../src/core/versions/version.ts';
import { CLOCK_SKEW_MS_MAX } from '../../src/features/linearizable/paxos/acceptor.ts';
import type { ClusterConfig } from '../../src/platform/config/cluster-config.ts';
import { FatalError, messageOf } from '../../src/platform/contracts/errors.ts';
import type { Hashes } from '../../src/platform/system/hash.ts';
import { TOMBSTONES_GONE_MS } from '../support/requests.ts';
import { RaftWatch } from './checkers/agreement.ts';
import {
  CheckpointsAtRest,
  isStateEverywhere,
  REST_MS,
  RepairsAtRest,
  reportedDifference,
  undelivered,
  unpulledWrite,
  watchLostFolders,
} from './checkers/at-rest.ts';
import { CopyWatch } from './checkers/copies.ts';
import { missingRecount } from './checkers/counts.ts';
import { arePartsForgotten } from './checkers/data-types.ts';
import { unlikeReader } from './checkers/listings.ts';
import { remains } from './checkers/remains.ts';
import { RetirementWatch } from './checkers/retirement-watch.ts';
import { expectLittleOverhead } from './checkers/space.ts';
import { watchStaleViews } from './checkers/stale-views.ts';
import { divergence, watchContents } from './checkers/stored-data.ts';
import type { Excuse } from './excuses.ts';
import { History } from './history.ts';
import { configOf, idOf, spareConfig } from './planning/cluster-shape.ts';
import { committedStates, storedState } from './planning/operation-coverage.ts';
import type { Plan } from './planning/plan.ts';
import { Stopwatch } from './stopwatch.ts';
import type { Tally } from './totals.ts';
import { messageKind, type Trace, textOf } from './trace.ts';
import { Backups } from './workloads/backups/backups.ts';
import { Marks } from './workloads/backups/marks.ts';
import { Churn } from './workloads/churn.ts';
import { Clients } from './workloads/clients.ts';
import { DataTypes } from './workloads/data-types.ts';
import { FeedReaders } from './workloads/feed-readers.ts';
import { forgetDeletedKeys } from './workloads/forgetting.ts';
import { LargeCollections } from './workloads/large-collections.ts';
import { LinearizableKeys } from './workloads/linearizable-keys.ts';
import { RacingClients } from './workloads/racing-clients.ts';
import { RedisClients } from './workloads/redis/redis-clients.ts';
import { RetryingClients } from './workloads/retries/retrying-clients.ts';
import { batchesOf } from './workloads/sending.ts';
import { settingsWorkloads } from './workloads/settings/workloads.ts';
import { endCollections } from './workloads/space/end-collections.ts';
import { SpecialBuckets } from './workloads/special-buckets.ts';
import { TransactingClients } from './workloads/transactions/transacting-clients.ts';
import type { Workload } from './workloads/workload.ts';
import { Faults } from './world/faults.ts';
import { GONE_MS } from './world/guests.ts';
import { KnownStates } from './world/known-states.ts';
import { Machine } from './world/machine.ts';
import { Moments } from './world/moments.ts';
import { type Minted, type MintedChange, putIn } from './world/observed-store.ts';
import { type Fate, type NetworkObserver, SimulatedNetwork } from './world/simulated-network.ts';
import { describeMoves, describeUnready } from './world/stalls.ts';
import { whenStored } from './world/when-stored.ts';
import { LABEL, World } from './world/world.ts';

/** Something that must not be. `checker` names who found it. */
export interface Violation {
  readonly checker: string;
  readonly what: string;
}

/** The first start of a cluster, and its recovery once all faults are over, must not take longer: election, grants, first contact. */
const START_MS = 30_000;
export const RECOVERY_MS = 30_000;
/** Partitions that were on their way to other owners have arrived by then. One with a damaged record waits for that first. */
const MOVING_MS = 90_000;
/** What is under way when the last request has ended is over by then: its time-outs and back-offs are shorter. */
const SETTLE_MS = 5000;
/** Requests are given 3 s at most, and clocks may be slow. */
const REQUEST_MS_MAX = 3500;
/** Hints have reached owners that are back by then: back-offs are shorter. */
const DELIVERY_MS = 20_000;
/** No lag of a dense plan holds a message for longer. */
const LAG_MS_MAX = 300;
const RESTART_MS = 300;
/** Several rounds of exchanges between all owners. */
const CONVERGENCE_MS = 20_000;
/** What no node can tell of a damaged record counts as lost after a minute. */
const DAMAGE_MS = 90_000;
const CONVERGENCE_LOOK_MS = 250;
/** Readers that saw what was lost since begin anew after a few seconds. */
const FEEDS_MS = 30_000;
const EVENT = { kind: 'event' } as const;

/** A whole cluster in one process on virtual time: brought up, troubled, healed and brought to rest as its plan says. */
export class Simulation {
  readonly world: World;
  readonly network: SimulatedNetwork;
  readonly machines: readonly Machine[];
  readonly history = new History();
  readonly raft = new RaftWatch((command) => {
    for (const state of committedStates(command)) this.tally.note(state);
  });
  readonly retirements = new RetirementWatch();
  readonly copies = new CopyWatch(this);
  readonly stopwatch = new Stopwatch(this);
  readonly marks = new Marks(this);
  readonly violations: Violation[] = [];
  readonly clients: Clients;
  readonly config: ClusterConfig;
  readonly faults: Faults;
  readonly buckets: SpecialBuckets;
  readonly dataTypes: DataTypes;
  readonly linearizable: LinearizableKeys;
  readonly transacting: TransactingClients;
  readonly collections: LargeCollections;
  readonly racing: RacingClients;
  readonly retrying: RetryingClients;
  readonly churn: Churn;
  readonly backups: Backups;
  readonly workloads: readonly Workload[];
  readonly feeds: FeedReaders;
  readonly moments: Moments;
  readonly trace: Trace | undefined;
  private isHealed = false;
  private readyMs = 0;
  readonly partitionOf: (key: ObjectKey) => Partition;
  /** At most one clock jumps: then no value may expire early. */
  readonly areClocksRight: boolean;
  /** The time by which the nodes go cannot be set back. Where clocks differ much, a single one that jumps can do that, or a node that is cut off. */
  readonly isTimeSteady: boolean;
  /** As the nodes knew them when a client was asked or answered. */
  private readonly states = new KnownStates();

  constructor(
    readonly plan: Plan,
    hashes: Hashes,
    readonly tally: Tally,
    trace?: Trace,
  ) {
    this.trace = trace;
    this.world = new World(plan.seed);
    this.moments = new Moments(this.world);
    this.config = configOf(plan.shape);
    const jumping = plan.faults.flatMap((fault) => (fault.kind === 'clock' ? [fault.node] : []));
    this.areClocksRight = new Set(jumping).size < 2;
    const offsets = plan.shape.clocks.map(({ offsetMs }) => offsetMs);
    const isLinearizable = Math.max(...offsets) - Math.min(...offsets) < CLOCK_SKEW_MS_MAX;
    this.isTimeSteady = this.areClocksRight && isLinearizable;
    this.partitionOf = withPageKeys(partitioner(plan.shape.partitions, hashes.hash64));
    const observer: NetworkObserver = {
      message: (from, to, bytes, fate, delayMs) => {
        this.noteMessage(bytes, fate);
        trace?.message(this.world.nowMs, from, to, bytes, fate, delayMs);
        this.moments.happened({ kind: 'sent', from });
      },
    };
    this.network = new SimulatedNetwork(this.world, observer, plan.hasLastingLinks);
    this.machines = Array.from(
      { length: plan.shape.nodes + (plan.shape.spares ?? 0) },
      (_, index) =>
        new Machine({
          ...{ world: this.world, network: this.network, hashes, id: idOf(index), index },
          config: index < plan.shape.nodes ? this.config : spareConfig(this.config, plan.shape, index),
          metadataLog: plan.shape.metadataLog,
          exchange: plan.shape.exchange,
          fullReplyBytes: plan.shape.fullReplyBytes,
          isCold: plan.shape.isCold,
          dotLogMax: plan.shape.dotLogMax,
          strippedBytesMax: plan.shape.strippedBytesMax,
          indexLimits: plan.shape.indexLimits,
          startsAsPrevious: index < (plan.shape.upgraded ?? 0),
          remembersWrites: plan.shape.remembersWrites,
          retirementMs: plan.shape.retirementMs,
          antiEntropy: plan.shape.antiEntropy,
          splicedBytes: plan.shape.splicedBytes,
          clock: { ...(plan.shape.clocks[index] ?? { rate: 1, offsetMs: 0 }) },
          observer: {
            minted: (event, change) => this.minted(event, change, this.machine(index)),
            stored: (key) => this.racing.majorities.stored(this.machine(index), key),
            unreadable: (error) => this.unreadable(error),
            log: (id, level, message, fields) => this.logged(id, level, message, fields),
            died: (id, error) => this.died(id, error),
            noted: (what) => tally.note(what),
            serving: (id, keys) => this.stopwatch.around(id, this.marks.around(watchStaleViews(this, id, keys))),
          },
        }),
    );
    this.clients = new Clients(this);
    this.faults = new Faults(this);
    this.buckets = new SpecialBuckets(this, plan.bucketOperations ?? []);
    this.dataTypes = new DataTypes(this, plan.typedOperations ?? []);
    this.linearizable = new LinearizableKeys(this, plan.agreedOperations ?? []);
    this.transacting = new TransactingClients(this);
    this.collections = new LargeCollections(this, plan.collectionOperations ?? []);
    this.racing = new RacingClients(this, plan.racingOperations ?? []);
    this.retrying = new RetryingClients(this, plan.retriedOperations ?? []);
    this.churn = new Churn(this, plan.waves ?? []);
    this.backups = new Backups(this);
    this.workloads = [
      ...settingsWorkloads(this),
      this.buckets,
      this.dataTypes,
      this.linearizable,
      this.transacting,
      this.collections,
      this.racing,
      this.retrying,
      this.churn,
      this.backups,
      new RedisClients(this),
    ];
    this.feeds = new FeedReaders(this);
    this.world.afterEvent = () => {
      this.watchRaft();
      watchLostFolders(this);
      this.retirements.look(this);
      this.copies.poll();
      this.racing.majorities.poll();
      this.moments.happened(EVENT);
    };
  }

  machine(index: number): Machine {
    const machine = this.machines[index];
    if (machine === undefined) throw new Error(`no machine ${index}`);
    return machine;
  }

  /** Undefined for the keys of the default bucket, whose writes are in `history`. */
  workloadOf(key: ObjectKey): Workload | undefined {
    return this.workloads.find((workload) => workload.owns(key));
  }

  /** Those that create the cluster. */
  get founders(): readonly Machine[] {
    return this.machines.slice(0, this.plan.shape.nodes);
  }

  /** Those whose nodes are members, and are not about to leave. */
  get members(): readonly Machine[] {
    if (this.plan.shape.spares === undefined) return this.machines;
    const staying = this.clusterState?.members.filter(mayOwn).map(({ id }) => id);
    return staying === undefined ? this.founders : this.machines.filter(({ id }) => staying.includes(id));
  }

  /** Ms since the cluster was first ready: the plan's time. */
  get sinceReadyMs(): number {
    return this.world.nowMs - this.readyMs;
  }

  /** The latest that any node has known, once the cluster was created. */
  get clusterState(): ClusterState | undefined {
    this.noteStates();
    return this.states.latest;
  }

  noteStates(): void {
    this.states.note(this.machines, this.tally);
  }

  /** Undefined if no node has been in that epoch, or only one that has died in it. */
  stateAt(epoch: Epoch): ClusterState | undefined {
    this.noteStates();
    return this.states.byEpoch.get(epoch);
  }

  /** Whether reads ask the node for the partition. */
  owns(id: NodeId, partition: Partition): boolean {
    const number = this.clusterState?.members.find((member) => member.id === id)?.number;
    return number !== undefined && this.clusterState?.ownership[partition]?.owners.includes(number) === true;
  }

  /** No partition is on its way to other owners, and every node knows it. */
  get isInPlace(): boolean {
    if (!this.faults.memberChanges.isOver) return false;
    return this.machines.every(({ node }) => {
      const state = node?.membership.view?.state;
      return (
        state === undefined || (isOwnershipStable(state) && state.members.every((member) => member.state === 'active'))
      );
    });
  }

  /** Runs the task when the returned function is called, and at the latest after so long. */
  onceWithin(ms: number, task: () => void): () => void {
    let isDone = false;
    const once = (): void => {
      if (isDone) return;
      isDone = true;
      task();
    };
    this.world.schedule(ms, LABEL.operation, once);
    return once;
  }

  /** Runs the task after so long, at the latest when the faults are over; undefined: at once. */
  later(ms: number | undefined, task: () => void): void {
    if (ms === undefined) return task();
    this.world.schedule(Math.max(0, Math.min(ms, this.plan.healMs - this.sinceReadyMs)), LABEL.operation, task);
  }

  violated(checker: string, what: string): void {
    this.violations.push({ checker, what });
    this.say('violation', `${checker}: ${what}`);
  }

  /** A deviation that the guarantees allow is only counted. */
  violatedUnless(excuse: Excuse | undefined, checker: string, what: string): void {
    if (excuse === undefined) return this.violated(checker, what);
    this.tally.excused(checker, excuse);
    this.say('excused', `${checker}: ${what}: ${excuse}`);
  }

  /** What a checker or an observer cannot even read, nobody should have written. */
  unreadable(error: unknown): void {
    this.violated('unreadable', textOf(error));
  }

  /** The text is made only where there is a trace. */
  say(who: string, text: string | (() => string)): void {
    this.trace?.say(this.world.nowMs, who, typeof text === 'string' ? text : text());
  }

  /**
   * The whole run. What is checked while it goes on is found in `violations`; the rest is for the checkers. `atRest` is called when
   * the last request has ended and all faults are over, before the probes write to every key and so wipe off traces.
   */
  async run(atRest: () => void): Promise<void> {
    try {
      await this.play(atRest);
    } catch (error) {
      this.unreadable(error);
    }
  }

  private async play(atRest: () => void): Promise<void> {
    await this.faults.guests.prepare();
    for (const machine of this.founders) machine.start();
    if (!(await this.until(START_MS, () => this.allServe())))
      return this.violated(
        'liveness',
        `not ready ${START_MS} ms after the first start: ${describeUnready(this.members)}`,
      );
    this.readyMs = this.world.nowMs;
    for (const [first, ...others] of batchesOf(this.plan.operations))
      this.world.schedule(first.atMs, LABEL.operation, () => this.clients.run(first, others));
    for (const workload of this.workloads) workload.begin();
    if (!this.plan.isDense) this.feeds.begin();
    for (const fault of this.plan.faults) this.world.schedule(fault.atMs, LABEL.fault, () => this.faults.strike(fault));
    await this.until(this.plan.healMs, () => false);
    this.heal();
    if (!(await this.until(GONE_MS, () => this.faults.guests.remaining() === undefined)))
      this.violated('guests', `${GONE_MS} ms after healing: ${this.faults.guests.remaining()}`);
    // An owner that catches up has to wait for the others' damaged records.
    await this.until(DAMAGE_MS, () => this.allServe() || this.faults.rotting.remaining() === undefined);
    if (!(await this.until(RECOVERY_MS, () => this.allServe())))
      this.violated('liveness', `not ready ${RECOVERY_MS} ms after healing: ${describeUnready(this.members)}`);
    if (!(await this.until(MOVING_MS, () => this.isInPlace)))
      this.violated('moves', `${MOVING_MS} ms after healing: ${describeMoves(this.machines)}`);
    await (this.plan.isDense ? this.settle() : this.probeAndRest(atRest));
  }

  private async settle(): Promise<void> {
    const lateUntilMs = Math.max(this.network.lateUntilMs, this.retrying.endMs);
    await this.until(Math.max(LAG_MS_MAX, lateUntilMs - this.world.nowMs), () => false);
    await this.until(REQUEST_MS_MAX, () => this.racing.isIdle);
    // A node hears of a change of owners only after the late messages before it.
    await this.until(REQUEST_MS_MAX, () => isStateEverywhere(this));
    await this.converge();
    for (const workload of [this.retrying, this.transacting, this.backups]) await workload.finish();
  }

  private async probeAndRest(atRest: () => void): Promise<void> {
    await this.until(REQUEST_MS_MAX, () => false);
    await this.converge();
    if (this.violations.length === 0) atRest();
    for (const workload of this.workloads) if (this.violations.length === 0) await workload.finish?.();
    await endCollections(this);
    this.clients.probe();
    await this.until(this.clients.longestMs + SETTLE_MS, () => false);
    // A request that the network had kept for so long may have come a moment ago; what it started must end as well.
    await this.until(REQUEST_MS_MAX, () => this.isQuiet());
    for (const { node } of this.machines) {
      this.noteRepairs(node?.readRepairs.stats());
      this.tally.note('contents were compared', node?.contents.counts.compared ?? 0);
      if (node !== undefined && node.hedge.delayMs < READS.initialMs) this.tally.note('a hedging delay was learned');
    }
    await this.until(this.network.lateUntilMs + SETTLE_MS - this.world.nowMs, () => false);
    await this.until(DELIVERY_MS, () => undelivered(this).length === 0);
    await this.until(REQUEST_MS_MAX, () => this.isQuiet());
    await this.converge();
    const skippedMs = await forgetDeletedKeys(this);
    // Clocks that agree from here on make more due in all kinds of values. What had to stay is looked at again after half the time that it has waited.
    await this.until(
      (this.world.nowMs + skippedMs) / 2 + SETTLE_MS + TOMBSTONES_GONE_MS,
      whenStored(this.machines, () => this.buckets.areDeletesForgotten && arePartsForgotten(this)),
    );
    await expectLittleOverhead(this);
    // The pause after a failed scan doubles with each, so it can be as long as the read errors have lasted.
    await this.until(this.plan.healMs, () => missingRecount(this) === undefined);
    await this.endFeeds();
    await this.rest();
    this.tally.judged('raft', this.raft.leaders);
    if (this.raft.leaders > 1) this.tally.note('the metadata group changed its leader');
  }

  /** Runs on for at most `ms`; whether the condition held in time. A violation ends it. */
  async until(ms: number, condition: () => boolean): Promise<boolean> {
    const isOver = () => this.violations.length > 0 || condition();
    try {
      await this.world.run(this.world.nowMs + ms, isOver);
    } catch (error) {
      this.violated('crash', textOf(error));
    }
    return this.violations.length > 0 || condition();
  }

  private watchRaft(): void {
    try {
      this.raft.look(this.machines);
    } catch (error) {
      this.violated('raft', messageOf(error));
    }
  }

  private heal(): void {
    this.isHealed = true;
    this.say('world', 'heals');
    for (const { node } of this.machines)
      this.tally.note('contents were compared among requests and faults', node?.contents.counts.compared ?? 0);
    this.faults.end();
    for (const machine of this.machines) {
      machine.resume();
      // Its next start looks through all that is stored; this one may never come across it.
      if (this.faults.rotting.isUnder(machine)) machine.crash(false, false);
      machine.isHeldDown = false;
      machine.start();
    }
  }

  /** Every node serves, with all of its data, and is seen to by all others. */
  allServe(): boolean {
    const { members } = this;
    return members.every((machine) => !machine.isLost && members.every((other) => machine.sees(other)));
  }

  /** All replicas must become equal by themselves, with nobody asking for anything; and hints must be gone, of which `hints` judges. */
  private async converge(differenceIn = () => divergence(this)): Promise<void> {
    const { rotting } = this.faults;
    const mendedMs = this.world.nowMs + DAMAGE_MS;
    while (rotting.remaining() !== undefined && this.world.nowMs < mendedMs && this.violations.length === 0) {
      await this.until(CONVERGENCE_LOOK_MS, () => false);
    }
    const damage = rotting.remaining();
    if (damage !== undefined) return this.violated('damage', `${DAMAGE_MS} ms after the last request: ${damage}`);
    const endMs = this.world.nowMs + CONVERGENCE_MS;
    while (this.isSettling(differenceIn()) && this.world.nowMs < endMs && this.violations.length === 0) {
      await this.until(CONVERGENCE_LOOK_MS, () => false);
    }
    if (this.violations.length > 0) return;
    const after = `${CONVERGENCE_MS} ms after the last request`;
    const difference = differenceIn();
    this.tally.judged('convergence');
    const left = this.remains();
    if (difference !== undefined) this.violated('convergence', `${after}: ${difference}`);
    else if (left !== undefined) this.violated('remains', `${after}: ${left}`);
  }

  private isSettling(difference: string | undefined): boolean {
    // What is damaged cannot be compared.
    if (this.faults.rotting.remaining() !== undefined) return true;
    return difference !== undefined || undelivered(this).length > 0 || this.remains() !== undefined;
  }

  /** What waits for a clock to grow is looked through in the rounds of exchanges. */
  private remains(): string | undefined {
    return this.plan.shape.antiEntropy === false ? undefined : remains(this);
  }

  /** What a checker has found out by asking the cluster. */
  async found(asked: Promise<string | undefined>): Promise<string | undefined> {
    let isKnown = false;
    let found: string | undefined;
    asked.then(
      (what) => {
        found = what;
        isKnown = true;
      },
      (error: unknown) => this.unreadable(error),
    );
    await this.until(REQUEST_MS_MAX, () => isKnown);
    return isKnown || this.violations.length > 0 ? found : 'the cluster did not answer';
  }

  private async endFeeds(): Promise<void> {
    const endMs = this.world.nowMs + FEEDS_MS;
    let difference: string | undefined;
    do {
      difference = await this.found(unlikeReader(this));
      if (difference !== undefined) await this.until(CONVERGENCE_LOOK_MS, () => false);
    } while (difference !== undefined && this.world.nowMs < endMs && this.violations.length === 0);
    if (difference !== undefined) this.violated('feeds', `${FEEDS_MS} ms after all is at rest: ${difference}`);
    this.tally.judged('feeds', this.feeds.readers.length);
    this.feeds.end();
  }

  private async rest(): Promise<void> {
    if (this.violations.length > 0) return;
    await this.lookAtDataTypes();
    // Owners may have dropped LWW losers since they last agreed, in any bucket, and by writes that the others must pull.
    await this.converge(() => divergence(this) ?? unpulledWrite(this));
    const atRest = [new RepairsAtRest(this), new CheckpointsAtRest(this)];
    this.clients.lookAgain();
    await this.until(REST_MS, () => false);
    await this.until(REQUEST_MS_MAX, () => this.isQuiet());
    if (this.violations.length === 0) for (const one of atRest) one.check();
    if (this.plan.shape.antiEntropy === false) return;
    if (!(await this.until(CONVERGENCE_MS, () => this.isQuiet() && reportedDifference(this) === undefined)))
      this.violated('convergence', `at rest: ${reportedDifference(this) ?? 'calls are pending'}`);
  }

  /** Owners drop removals and receipts one after the other, and a read between them repairs something. */
  private async lookAtDataTypes(): Promise<void> {
    if (this.dataTypes.operations.length === 0) return;
    this.dataTypes.lookAgain();
    await this.until(REQUEST_MS_MAX, () => false);
  }

  private isQuiet(): boolean {
    return this.machines.every(({ node }) => node === undefined || node.calls.stats().pending === 0);
  }

  private noteMessage(bytes: Uint8Array, fate: Fate): void {
    if (fate !== 'delivered') this.tally.note(`message ${fate}`);
    const kind = messageKind(bytes);
    if (kind?.envelope === 'request' && (kind.method === 'store' || kind.method === 'write'))
      this.tally.note(`a forwarded write was ${fate}`);
  }

  private noteRepairs(stats = { sent: 0, failed: 0, writtenBack: 0 }): void {
    this.tally.note('read repairs', stats.sent);
    this.tally.note('read repairs that failed', stats.failed);
    this.tally.note('write-backs of reads', stats.writtenBack);
  }

  private minted(event: Minted, change: MintedChange, machine: Machine): void {
    if (event.write !== undefined) this.tally.note(storedState(event.write.change));
    const workload = this.workloadOf(event.key);
    if (workload !== undefined) return workload.minted(event, change, machine);
    if (event.asFallback) this.tally.note('a fallback coordinated a write');
    if (event.replaced.length > 1) this.tally.note('a write replaced several siblings');
    if (event.write === undefined) this.tally.note('an owner deleted losers in a merge');
    const operation = putIn(event) === undefined ? undefined : Number(putIn(event));
    // Owners drop tombstones in their own time.
    const head = event.version && headOf(event.version);
    const stored = head?.isTombstone ? { version: undefined, deleteRank: head } : {};
    this.history.minted({ ...event, ...stored, atMs: this.world.nowMs, name: formatDot(event.dot), operation });
  }

  private logged(id: NodeId, level: string, message: string, fields: object): void {
    // The node is about to leave a state, in which a request may have begun.
    if (message === 'cluster state') this.noteStates();
    this.tally.note(`log: ${message}`);
    watchContents(this, id, message, fields);
    if ('reason' in fields && String(fields.reason).endsWith(' has ended'))
      this.tally.note('a write of an ended actor was refused');
    this.trace?.log(this.world.nowMs, id, level, message, fields);
  }

  private died(id: NodeId, error: Error): void {
    const machine = this.machines.find((candidate) => candidate.id === id);
    this.say(id, `died: ${error.message}`);
    if (machine === undefined) return;
    const isGone = error instanceof FatalError && error.message.includes(' has left the cluster ');
    if (isGone && !this.members.includes(machine)) {
      this.tally.note(error.exitCode === 0 ? 'a member has left' : 'a former member was refused');
      return machine.leave();
    }
    if (error instanceof InvariantViolation)
      return this.violated('invariant', `${id}: ${error.stack ?? error.message}`);
    if (this.faults.guests.makesWay(id, error)) this.faults.gaveWay(machine);
    else {
      if (!this.faults.hasTroubledDisk(machine))
        return this.violated('crash', `${id} died without a cause: ${error.stack ?? error.message}`);
      this.tally.note('died of its disk');
    }
    this.world.schedule(RESTART_MS, LABEL.fault, () => {
      if (!machine.isHeldDown) machine.start();
    });
  }

  get healed(): boolean {
    return this.isHealed;
  }
}
