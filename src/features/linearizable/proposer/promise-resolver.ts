import { backoffMs } from '../../../core/backoff.ts';
import { ByteWriter, tryDecode } from '../../../core/bytes.ts';
import { type DotSet, isSubset, readDotSet } from '../../../core/causality/dot-set.ts';
import type { Timestamp } from '../../../core/causality/timestamp.ts';
import { consistencyOf } from '../../../core/cluster/bucket-properties.ts';
import { bucketOf, type Epoch, keyOf, type NodeId, type ObjectKey, type Partition } from '../../../core/ids.ts';
import { acceptedIn } from '../../../core/reduction/linearizable.ts';
import { TIMEOUT_MS_MAX } from '../../../core/timeout.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import { BackgroundJob, idle } from '../../../platform/scheduling/background-job.ts';
import type { MembershipView } from '../../../replication/membership/membership-view.ts';
import { rethrowIfBug, tryRead } from '../../../replication/replica/partition/record-errors.ts';
import { RAISE_FLOOR, writeFloorRequest } from '../acceptor/paxos-messages.ts';
import type { PromiseStore } from '../acceptor/promise-store.ts';
import { ballotOf, compareBallots } from '../paxos/ballot.ts';
import { type LinearizableDeps, readLinearizable } from '../requests/requests.ts';

/** The interval starts short, since promises may be in doubt after a crash, and doubles each time. */
const POLL_INTERVAL = { firstMs: 1000, maxMs: 10_000 };
const KEYS_PER_POLL = 100;
const READ_MS = 5000;
const CALL_MS = 5000;

/** Resolves the promises of interrupted rounds, which never time out: a read proposes the current version again. */
export class PromiseResolver extends BackgroundJob {
  private polls = 0;
  private readonly recovery: AcceptorRecovery;

  constructor(
    private readonly deps: LinearizableDeps,
    private readonly promises: PromiseStore,
  ) {
    super(deps.clock, () => {
      this.poll();
      return idle(backoffMs(POLL_INTERVAL, ++this.polls));
    });
    this.recovery = new AcceptorRecovery(deps, promises);
  }

  start(): void {
    this.wake(POLL_INTERVAL.firstMs);
  }

  private poll(): void {
    const { peerClocks, currentView, self, replicas, servingState } = this.deps;
    const view = currentView();
    if (view === undefined) return;
    // Once this incarnation has begun, the view has all earlier changes of owners.
    if (servingState.actor !== undefined) this.promises.onRestart(view.partitionsOf(self));
    this.recovery.poll(view);
    for (const { partition, key } of this.promises.olderThan(peerClocks.nowMs() - TIMEOUT_MS_MAX, KEYS_PER_POLL)) {
      const stored = tryRead(() => replicas.of(partition).container(key));
      // A damaged record is restored from the other owners first.
      if (stored instanceof StoreError) continue;
      const accepted = acceptedIn(stored.siblings);
      // A repair may have brought the promised version, or a later one.
      const isFulfilled = compareBallots(this.promises.of(partition, key), ballotOf(accepted)) <= 0;
      if (isFulfilled || !view.owns(self, partition)) this.promises.discard(partition, key);
      // The read needs all owners: a majority could agree without this node, whose promise would then remain.
      else if (!this.deps.store.hasBacklog) this.readFromAll(key);
    }
  }

  private readFromAll(key: ObjectKey): void {
    const bucket = bucketOf(key);
    const view = this.deps.currentView();
    if (view === undefined || consistencyOf(view.state, bucket) !== 'linearizable') return;
    readLinearizable(this.deps, { bucket, key: keyOf(key), timeoutMs: READ_MS, r: 'all', paged: true }).catch(
      (error: unknown) => {
        // The next poll retries it.
        rethrowIfBug(error);
      },
    );
  }
}

/** Collects the causal clock of each other owner, taken after it has raised its floor to `inDoubtUntil`. */
interface FloorRound {
  readonly since: Epoch;
  readonly inDoubtUntil: Timestamp;
  readonly clocks: Map<NodeId, DotSet>;
}

/**
 * Recovers the acceptor state. A node that has lost its data has forgotten what it promised and accepted; after a
 * crash, what it promised. While these are in doubt, its replies prove no earlier version chosen.
 *
 * So the node makes all other owners reject ballots from before the loss. Once it has all that they had accepted by
 * then, nothing that it has forgotten can take effect.
 */
class AcceptorRecovery {
  private readonly rounds = new Map<Partition, FloorRound>();

  constructor(
    private readonly deps: LinearizableDeps,
    private readonly promises: PromiseStore,
  ) {}

  poll(view: MembershipView): void {
    if (![...view.state.buckets.values()].some(({ conflict }) => conflict === 'refuse')) return;
    const { self, hlc, servingState } = this.deps;
    for (const [partition, inDoubtUntil] of this.promises.partitionsInDoubt()) {
      // A standby or a former owner may have accepted a version that it has yet to hand over.
      const hasOnlyOwners = view.holdersOf(partition).length === view.servingOwnersOf(partition).length;
      const isStable = view.owns(self, partition) && view.transitionOwnersOf(partition).length === 0 && hasOnlyOwners;
      if (!isStable || servingState.actorOf(partition) === undefined) continue;
      // A floor in the future must wait: the others would reject all ballots until their clocks have passed it.
      if (hlc.isAhead) hlc.advanceTo(inDoubtUntil);
      if (inDoubtUntil >= hlc.last) continue;
      const others = view.servingOwnersOf(partition).filter(({ id }) => id !== self);
      const round = this.roundFor(partition, view.since(partition), inDoubtUntil);
      const unconfirmed = others.filter(({ id }) => !round.clocks.has(id));
      for (const { id } of unconfirmed) this.requestFloor(id, view.epoch, partition, round);
      if (unconfirmed.length === 0) this.finishIfCaughtUp(partition, round);
    }
  }

  private roundFor(partition: Partition, since: Epoch, inDoubtUntil: Timestamp): FloorRound {
    const known = this.rounds.get(partition);
    if (known?.since === since && known.inDoubtUntil === inDoubtUntil) return known;
    const round = { since, inDoubtUntil, clocks: new Map<NodeId, DotSet>() };
    this.rounds.set(partition, round);
    return round;
  }

  private requestFloor(owner: NodeId, epoch: Epoch, partition: Partition, { inDoubtUntil, clocks }: FloorRound): void {
    writeFloorRequest(message.reset(), epoch, partition, inDoubtUntil);
    this.deps.calls.call(owner, RAISE_FLOOR, message.view(), CALL_MS, (reply) => {
      // The next poll retries owners that do not reply.
      const clock = reply.kind === 'reply' ? tryDecode(() => readDotSet(reply.body)) : undefined;
      if (clock !== undefined) clocks.set(owner, clock);
    });
  }

  private finishIfCaughtUp(partition: Partition, { inDoubtUntil, clocks }: FloorRound): void {
    const own = this.deps.replicas.of(partition).causalClock;
    if (![...clocks.values()].every((clock) => isSubset(clock, own))) return;
    this.promises.resolveDoubt(partition, inDoubtUntil);
    this.rounds.delete(partition);
  }
}

const message = new ByteWriter();
