import { formatDot, sameDot } from '../../../../src/core/causality/dot.ts';
import { timestampMs } from '../../../../src/core/causality/timestamp.ts';
import { type DecodedEntry, decodeEntries } from '../../../../src/core/crdt/entries.ts';
import { bucketOf, keyOf, type ObjectKey, objectKey } from '../../../../src/core/ids.ts';
import { DELETE } from '../../../../src/core/key-change.ts';
import { StoreError } from '../../../../src/platform/contracts/errors.ts';
import type { GetResult, QuorumReport, WriteResult } from '../../../../src/replication/coordinator/api.ts';
import { awaitDeletedDuplicates } from '../../checkers/receipts.ts';
import { linksOf } from '../../planning/links.ts';
import type { Simulation } from '../../simulation.ts';
import { textOf } from '../../trace.ts';
import type { Machine } from '../../world/machine.ts';
import type { Minted, MintedChange } from '../../world/observed-store.ts';
import { isUpgraded } from '../../world/upgrade.ts';
import { LABEL, wallMsOf } from '../../world/world.ts';
import { fieldsOf } from '../data-types.ts';
import { NEVER } from '../race.ts';
import { sendAlone } from '../sending.ts';
import type { Workload } from '../workload.ts';
import {
  type Call,
  copyOf,
  describeCall,
  type KeyHistory,
  type Read,
  type RetriedOperation,
  ttlMsOf,
} from './calls.ts';

const BUCKET = 'retried';
const TIMEOUT_MS = 2000;
/** The Node client leaves a hanging node after about this time. */
const PATIENCE_MS = 500;
/** A node that is being cut off hears its peers for so long, so that it can store the attempts that it has begun. */
const HEARS_MS = 15;
/** Receipts expire at multiples of 10 s, and owners then wait for that to be stable. */
const RECEIPTS_GO_MS = 25_000;
const LAST_READS = 5;
/** A call begins so long after the previous one has ended, so that the times tell their order. */
const THINKS_MS = 0.001;

/** Clients of counters, sets and maps that abandon attempts, and retry elsewhere. `checkRetries` judges their records. */
export class RetryingClients implements Workload {
  readonly histories = new Map<ObjectKey, KeyHistory>();
  /** By `Idempotency-Key`. */
  private readonly calls = new Map<string, Call>();
  /** The latest call and read of each client for each key. */
  private readonly turns = new Map<string, Promise<unknown>>();
  private readonly observed = new Map<string, Read>();
  private lastSentMs = 0;

  constructor(
    private readonly simulation: Simulation,
    private readonly operations: readonly RetriedOperation[],
  ) {}

  owns(key: ObjectKey): boolean {
    return bucketOf(key) === BUCKET;
  }

  begin(): void {
    for (const operation of this.operations)
      this.simulation.world.schedule(operation.atMs, LABEL.operation, () => {
        const turn = turnOf(operation);
        const ended = (this.turns.get(turn) ?? Promise.resolve()).then(() => this.run(operation));
        this.turns.set(turn, ended);
      });
  }

  minted({ key, dot, write, replaced, asFallback }: Minted, { before, added }: MintedChange, machine: Machine): void {
    const { simulation } = this;
    const call = this.calls.get(write?.idempotencyKey ?? '');
    simulation.say(keyOf(key), () => {
      const entries = decodeEntries(added)
        .entries.slice(-4)
        .map((one) => this.describeEntry(one));
      const what = call === undefined ? (write?.change.kind ?? 'a clean-up') : `#${call.operation.id}`;
      const who = `${machine.id}${asFallback ? ', a fallback,' : ''}`;
      return `${who} stores ${what} as ${formatDot(dot)} over [${replaced.slice(-8).map(formatDot)}]: ${entries.join('; ')}`;
    });
    if (call === undefined) return;
    const gone = before.filter((sibling) => replaced.some((one) => sameDot(one, sibling.dot)));
    call.copies.push(copyOf(simulation.world.nowMs, added, gone));
    const { cutsOffMs } = call.operation;
    if (call.copies.length > 1) simulation.tally.note('an operation was stored twice');
    else if (cutsOffMs !== undefined) this.cutOff(machine, cutsOffMs);
  }

  /** Reads all owners of each key. If receipts expire within the run, it does so again after that. */
  async finish(): Promise<void> {
    const { simulation } = this;
    if (this.histories.size === 0) return;
    await this.readAll();
    const { idempotencyMs } = simulation.plan.shape;
    if (idempotencyMs === undefined) return;
    await simulation.until(idempotencyMs + RECEIPTS_GO_MS, () => false);
    await awaitDeletedDuplicates(simulation, [...this.histories.keys()]);
    await this.readAll();
  }

  /** When the last attempt has timed out. */
  get endMs(): number {
    return this.histories.size === 0 ? 0 : this.lastSentMs + TIMEOUT_MS;
  }

  private async readAll(): Promise<void> {
    const { simulation } = this;
    if (simulation.violations.length > 0) return;
    const left = new Map(this.operations.map((one) => [addressOf(one), one]));
    for (let count = 0; count < LAST_READS && left.size > 0; count++) {
      for (const [key, operation] of left)
        void this.read(operation, count % simulation.machines.length, 'all').then((read) => read && left.delete(key));
      await simulation.until(TIMEOUT_MS, () => left.size === 0);
    }
    for (const key of left.keys()) simulation.violated('liveness', `${key}: its owners cannot be read in the end`);
  }

  private cutOff({ index }: Machine, forMs: number): void {
    const { simulation } = this;
    const links = linksOf(index, simulation.machines.length);
    const [atMs, outgoing] = [simulation.sinceReadyMs, links.filter(([from]) => from === index)];
    // Unlike a cut, a lag spares the reads that other attempts have sent already.
    simulation.faults.strike({ kind: 'lag', atMs, links: outgoing, delayMs: 2 * HEARS_MS, forMs: HEARS_MS });
    simulation.later(HEARS_MS, () => simulation.faults.strike({ kind: 'cut', atMs, links, forMs, flapMs: 0 }));
  }

  private async run(operation: RetriedOperation): Promise<void> {
    const { kind, context, nodes } = operation;
    await this.pass(THINKS_MS);
    if (this.simulation.healed) return;
    const earlier = context === 'earlier' ? this.observed.get(turnOf(operation)) : undefined;
    const readsFirst = kind === 'get' || (context !== undefined && earlier === undefined);
    const seen = readsFirst ? await this.within(PATIENCE_MS, this.read(operation, nodes.at(-1) ?? 0)) : earlier;
    // A later call with an `earlier` context is to have an older one.
    if (seen !== undefined && !operation.readsAll) this.observed.set(turnOf(operation), seen);
    if (kind !== 'get') await this.write(operation, seen);
  }

  private async read(operation: RetriedOperation, node: number, r: 'quorum' | 'all' = 'quorum') {
    const { world } = this.simulation;
    const machine = this.simulation.machine(node);
    if (machine.node?.membership.view === undefined) return undefined;
    const key = addressOf(operation);
    const beganMs = world.nowMs;
    const level = operation.readsAll ? 'all' : r;
    const request = { bucket: BUCKET, key: keyOf(key), r: level, sloppy: false, timeoutMs: TIMEOUT_MS };
    const result = await machine.ask(({ keys }) => keys.get(request)).catch((error: unknown) => this.failed(error));
    if (result === undefined) return undefined;
    const read: Read = {
      name: r === 'all' ? 'the last read' : `the read of #${operation.id}`,
      reach: r === 'all' ? 'all' : this.isMajority(result.quorum) ? 'majority' : 'minority',
      isOfAllOwners: level === 'all',
      ...{ beganMs, endedMs: world.nowMs, ...this.shownIn(operation, result) },
    };
    this.historyOf(key).reads.push(read);
    this.simulation.say(keyOf(key), () => {
      const fields = JSON.stringify([...read.fields]).replace(/("p\d+",?){4,}/, '...');
      return `${read.name} at ${machine.id} shows ${fields}, until ${read.expiresMs}`;
    });
    return read;
  }

  private shownIn(operation: RetriedOperation, { siblings, context }: GetResult) {
    const [first] = siblings;
    if (siblings.length > 1) this.simulation.violated('retries', `${addressOf(operation)} has several values`);
    const fields = first === undefined ? new Map() : fieldsOf(operation.type, Buffer.from(first.value).toString());
    const dots = first?.merged?.dots.map(formatDot) ?? [];
    return { fields, context, dots, expiresMs: this.worldMsOf(first?.expiresMs ?? NEVER) };
  }

  private async write(operation: RetriedOperation, seen: Read | undefined): Promise<void> {
    const { world } = this.simulation;
    const { id, nodes, headers, heldMs = 0, patienceMs } = operation;
    const times = { beganMs: world.nowMs, acknowledgedMs: NEVER, majorityAcknowledgedMs: NEVER };
    const call: Call = { operation, seen, ...times, isBeforeUpgrade: !isUpgraded(this.simulation), copies: [] };
    this.historyOf(addressOf(operation)).calls.push(call);
    this.calls.set(String(id), call);
    let unknownMs: number | undefined;
    for (const [count, node] of nodes.slice(0, headers === 'none' ? 1 : undefined).entries()) {
      if (this.simulation.healed) return;
      const sentMs = world.nowMs;
      const ageMs = unknownMs === undefined ? 0 : Math.ceil(sentMs - unknownMs) + 1;
      const sent = this.attempt(call, this.simulation.machine(node), ageMs, count === 0 ? heldMs : 0);
      const outcome = await this.within(count === 0 ? patienceMs : PATIENCE_MS, sent);
      if (typeof outcome === 'object') return this.acknowledged(call, outcome);
      if (outcome === undefined) unknownMs ??= sentMs;
    }
  }

  /** Undefined: the outcome is unknown. */
  private async attempt(call: Call, machine: Machine, ageMs: number, heldMs: number) {
    const { simulation } = this;
    const { id, type, kind, steps, level, sloppy, headers } = call.operation;
    const ttlMs = ttlMsOf(call.operation);
    const key = keyOf(addressOf(call.operation));
    this.lastSentMs = Math.max(this.lastSentMs, simulation.world.nowMs + heldMs);
    if (heldMs > 0) await this.pass(heldMs);
    if (machine.node?.membership.view === undefined) return 'not applied';
    simulation.say(key, () => `${describeCall(call)} reaches ${machine.id} with the age ${ageMs}`);
    const request = {
      ...{ bucket: BUCKET, key, ttlMs, w: level, sloppy, context: call.seen?.context, returnValue: false },
      change: kind === 'delete' ? DELETE : ({ kind: 'operate', operation: { type, steps } } as const),
      idempotencyKey: headers === 'none' ? undefined : String(id),
      ageMs: headers === 'key and age' ? ageMs : undefined,
    };
    return sendAlone(machine, request, TIMEOUT_MS).catch((error: unknown) => {
      simulation.say(key, () => `#${id} fails at ${machine.id}: ${String(error)}`);
      this.failed(error);
      return error instanceof StoreError && error.details.outcome === 'not_applied' ? 'not applied' : undefined;
    });
  }

  private acknowledged(call: Call, { quorum }: WriteResult): void {
    const { world, tally } = this.simulation;
    call.acknowledgedMs = world.nowMs;
    if (this.isMajority(quorum)) call.majorityAcknowledgedMs = world.nowMs;
    tally.note('a call of a retrying client was acknowledged');
    const text = () => `#${call.operation.id} is acknowledged by ${quorum.timings.map(({ node }) => node)}`;
    this.simulation.say(keyOf(addressOf(call.operation)), text);
  }

  private pass(ms: number): Promise<void> {
    return new Promise((resolve) => this.simulation.world.schedule(ms, LABEL.operation, resolve));
  }

  /** Undefined if the result takes longer. */
  private within<Result>(ms: number, result: Promise<Result>): Promise<Result | undefined> {
    return new Promise((resolve, reject) => {
      this.simulation.world.schedule(ms, LABEL.operation, () => resolve(undefined));
      result.then(resolve, reject);
    });
  }

  private historyOf(key: ObjectKey): KeyHistory {
    const history = this.histories.get(key) ?? { calls: [], reads: [] };
    this.histories.set(key, history);
    return history;
  }

  private isMajority({ owners, required }: QuorumReport): boolean {
    return Math.min(owners, required) > this.simulation.plan.shape.n / 2;
  }

  private worldMsOf(wallMs: number): number {
    const { world } = this.simulation;
    return Math.round(wallMs - wallMsOf(world, { offsetMs: 0, rate: 1 }) + world.nowMs);
  }

  private describeEntry({ entry, timestamp, sinceMs, keptAtMs, expiresMs = NEVER }: DecodedEntry): string {
    const [at, since, until] = [timestampMs(timestamp), sinceMs, expiresMs].map((ms) => this.worldMsOf(ms));
    return `${JSON.stringify(Object.values(entry))} at ${at} since ${since} ${keptAtMs === undefined ? `until ${until}` : 'kept'}`;
  }

  private failed(error: unknown): undefined {
    if (error instanceof StoreError) this.simulation.tally.note(`a retrying client's request ended with ${error.code}`);
    else this.simulation.violated('crash', `a request failed in a way that is no answer: ${textOf(error)}`);
  }
}

const addressOf = ({ type, key }: RetriedOperation): ObjectKey => objectKey(BUCKET, `${type}${key}`);
const turnOf = ({ client, key }: RetriedOperation): string => `${client} ${key}`;
