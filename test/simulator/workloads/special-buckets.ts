import { type Container, decodeContainer, EMPTY_CONTAINER } from '../../../src/core/causality/container.ts';
import { formatDot, sameDot } from '../../../src/core/causality/dot.ts';
import { type DotSet, hasDot, withoutFloors } from '../../../src/core/causality/dot-set.ts';
import { NO_TIMESTAMP, type Timestamp } from '../../../src/core/causality/timestamp.ts';
import { type ObjectKey, objectKey, partition as partitionOf } from '../../../src/core/ids.ts';
import { visible } from '../../../src/core/reduction/reduction.ts';
import { LWW_FOREVER } from '../../../src/core/versions/kind.ts';
import type { Receipt } from '../../../src/core/versions/receipt.ts';
import { decodeVersion, ownReceipt } from '../../../src/core/versions/version.ts';
import type { GetResult, WriteRequest } from '../../../src/replication/coordinator/api.ts';
import { changeTo } from '../../support/requests.ts';
import { mayOutlastLongTtls, whyStillStored } from '../checkers/wrong-clocks.ts';
import type { WriteEvent } from '../history.ts';
import { bucketKindOf, bucketName, keyName } from '../planning/key-names.ts';
import type { Plan } from '../planning/plan.ts';
import {
  type Asks,
  drawAsks,
  drawManners,
  drawMoment,
  lifeMsOf,
  parametersOfRead,
  parametersOfWrite,
} from '../planning/request-parameters.ts';
import { seedOf } from '../planning/swarm.ts';
import type { Simulation } from '../simulation.ts';
import { Dice } from '../world/chance.ts';
import type { Machine } from '../world/machine.ts';
import { type Minted, putIn } from '../world/observed-store.ts';
import { LABEL } from '../world/world.ts';
import { batchesOf, type Send, sendAlone, sendTogether } from './sending.ts';
import type { Workload } from './workload.ts';

/**
 * `last`: the last write wins; `brief`: values expire; `once`: every write comes with an `Idempotency-Key`, and comes
 * again.
 */
const BUCKETS = ['last', 'brief', 'once'] as const;
const KEYS = 3;
const TIMEOUT_MS = 2000;
/** A client that has heard nothing for so long repeats its request elsewhere. */
const PATIENCE_MS = 2500;
/** Only clocks that jump see it end. */
const LONG_TTL_MS = 1_000_000;

/** Without parameters: a quorum of owners, and time enough. */
export interface BucketOperation extends Partial<Asks> {
  readonly id: number;
  readonly atMs: number;
  readonly node: number;
  readonly bucket: (typeof BUCKETS)[number];
  readonly key: number;
  readonly kind: 'put' | 'get' | 'delete';
  /** Writes with the same number go together, as a batch. */
  readonly batch?: number;
}

export function drawBucketOperations({ seed, shape: { nodes, n }, healMs }: Plan): readonly BucketOperation[] {
  const dice = new Dice(seedOf(seed, 'special-buckets'));
  const manners = drawManners(dice);
  const drawn: BucketOperation[] = [];
  const count = dice.whole(40, 200);
  for (let id = 0; id < count; id++) {
    const last = drawn.at(-1);
    const isOfBatch = last !== undefined && last.kind !== 'get' && dice.chance(0.1);
    const bucket = isOfBatch ? last.bucket : dice.pick(BUCKETS);
    const ofBucket = drawn.filter((one) => one.bucket === bucket);
    const which = isOfBatch ? 0.75 * dice.next() : dice.next();
    const kind = which < 0.55 ? 'put' : which < 0.75 ? 'delete' : 'get';
    const [isRead, isDelete] = [kind === 'get', kind === 'delete'];
    const moment = drawMoment(dice, manners, ofBucket, healMs, () => dice.whole(0, KEYS - 1));
    drawn.push({
      ...{ id, ...moment, node: dice.whole(0, nodes - 1), bucket, kind },
      ...drawAsks({ bucket, isRead, isDelete, n, nodes, dice, manners }),
      ...(isOfBatch && { atMs: last.atMs, node: last.node, batch: last.batch ?? last.id }),
    });
  }
  return drawn;
}

interface Event extends WriteEvent {
  readonly value: string;
  readonly timestamp: Timestamp;
  readonly isDeletion: boolean;
  readonly receipts: readonly Receipt[];
}

interface Copy extends Container {
  readonly machine: Machine;
  readonly causalClock: DotSet;
}

/** The clients of buckets that are not like others, and what must hold of these. */
export class SpecialBuckets implements Workload {
  readonly owns = isSpecial;
  readonly events: WriteEvent[] = [];
  private readonly writes: Event[] = [];
  /** Puts whose timestamp was fixed before they reached an owner. Later writes may have overtaken them. */
  private readonly fixed = new Set<string | undefined>();
  /** Of keys in `last`, from before the first write: a write with it has seen no other one. */
  private readonly contexts = new Map<number, string>();

  constructor(
    private readonly simulation: Simulation,
    private readonly operations: readonly BucketOperation[],
  ) {}

  begin(): void {
    const { world, plan } = this.simulation;
    if (this.operations.length === 0) return;
    const api = this.simulation.machine(0).node?.api;
    if (api === undefined) return;
    for (let key = 0; key < KEYS; key++)
      api.keys.get({ bucket: bucketName(plan, 'last'), key: keyName(plan, key), timeoutMs: TIMEOUT_MS }).then(
        ({ context }) => this.contexts.set(key, context),
        () => undefined,
      );
    api.putBucket(bucketName(plan, 'last'), { conflict: 'lww' }, TIMEOUT_MS).then(
      () => {
        for (const batch of batchesOf(this.operations))
          world.schedule(batch[0].atMs, LABEL.operation, () => {
            if (batch.length === 1) return this.run(batch[0], batch[0].node);
            sendTogether((send) => {
              for (const operation of batch) this.run(operation, operation.node, send);
            });
          });
      },
      () => undefined,
    );
  }

  minted(event: Minted): void {
    if (event.write?.timestamp !== undefined) this.fixed.add(putIn(event));
    const named = { ...event, atMs: this.simulation.world.nowMs, name: formatDot(event.dot), operation: undefined };
    // Only the repair of a damaged record needs the last copy of a write to be spared.
    if (this.simulation.plan.faults.some((fault) => fault.kind === 'rot' && fault.isOfWorkload))
      this.events.push(named);
    if (event.version === undefined) return;
    const { value, timestamp, isTombstone: isDeletion, receipts } = decodeVersion(event.version);
    const minted = { ...named, value: Buffer.from(value).toString(), timestamp, isDeletion, receipts };
    const own = ownReceipt(minted, event.dot)?.idempotencyKey;
    const hasSeen = this.writes.some(
      ({ key, dot, receipts: known }) =>
        key === event.key &&
        event.replaced.some((replaced) => sameDot(replaced, dot)) &&
        known.some(({ idempotencyKey }) => idempotencyKey === own),
    );
    if (own !== undefined) this.simulation.tally.judged('repeated writes');
    if (hasSeen) this.report('repeated writes', event.key, `#${own} was carried out again where it was known`);
    this.writes.push(minted);
  }

  private run(operation: BucketOperation, index: number, send = sendAlone): void {
    const machine = this.simulation.machine(index);
    if (machine.node?.membership.view === undefined) return;
    const { kind, timeoutMs = TIMEOUT_MS } = operation;
    const bucket = bucketName(this.simulation.plan, operation.bucket);
    const key = keyName(this.simulation.plan, operation.key);
    if (kind === 'get') {
      let askedMs = 0;
      machine
        .ask(({ keys, membership }) => {
          askedMs = membership.peerClocks.nowMs();
          return keys.get({ bucket, key, timeoutMs, ...parametersOfRead(operation) });
        })
        .then(
          (result) => this.shown(machine, operation, result, askedMs),
          () => undefined,
        );
    } else this.write(machine, operation, key, send);
  }

  private write(machine: Machine, operation: BucketOperation, key: string, send: Send): void {
    const { id, bucket, kind, again = [], againAfterMs, isAgainAtOnce = false, timeoutMs = TIMEOUT_MS } = operation;
    const text = `${bucket} ${id}`;
    const name = bucketName(this.simulation.plan, bucket);
    const isLasting = (operation.ttlMs ?? 0) > LONG_TTL_MS;
    const request: Omit<WriteRequest, 'timeoutMs'> = {
      ...{ bucket: name, key, change: changeTo(kind === 'put' ? text : undefined), w: 'quorum', sloppy: false },
      ...(operation.timeoutMs === undefined ? { returnValue: false } : parametersOfWrite(operation)),
      context: operation.context === 'first' ? this.contexts.get(operation.key) : undefined,
      ttlMs: isLasting && mayOutlastLongTtls(this.simulation) ? undefined : lifeMsOf(operation, this.nowMsAt(machine)),
      idempotencyKey: bucket === 'once' ? String(id) : undefined,
    };
    const [next, ...others] = again;
    const repeat = this.simulation.onceWithin(PATIENCE_MS, () => {
      if (next !== undefined)
        this.simulation.later(againAfterMs, () => this.run({ ...operation, again: others }, next));
    });
    if (isAgainAtOnce) repeat();
    send(machine, request, timeoutMs).then(() => {
      // Whatever its coordinator had was older.
      const isStored = this.fixed.has(text) || this.writes.some(({ value }) => value === text);
      if (bucket === 'last' && kind === 'put' && !isStored)
        this.report('last write', objectKey(name, key), `${text} was acknowledged, and lost to an earlier write`);
      repeat();
    }, repeat);
  }

  private nowMsAt({ node }: Machine): number {
    return node?.membership.peerClocks.nowMs() ?? 0;
  }

  private shown(
    { id, node }: Machine,
    { bucket, key }: BucketOperation,
    { siblings }: GetResult,
    askedMs: number,
  ): void {
    // A heartbeat may have corrected the node's time between its answer and this look at it.
    const nowMs = Math.min(askedMs, node?.membership.peerClocks.nowMs() ?? 0);
    const late = siblings.find(({ expiresMs = Number.POSITIVE_INFINITY }) => expiresMs <= nowMs);
    if (bucket === 'brief') this.simulation.tally.judged('expiry');
    if (late !== undefined)
      this.simulation.violated('expiry', `${id} shows k${key}, which expired ${nowMs - (late.expiresMs ?? 0)} ms ago`);
    if (bucket === 'last' && siblings.length > 1)
      this.simulation.violated('last write', `${id} shows ${siblings.length} siblings of k${key}`);
  }

  /**
   * Whether all tombstones are gone: those of deletes under LWW, and those that expired values leave while the metadata
   * group has no leader. After a long outage, their owners retry them only rarely.
   */
  get areDeletesForgotten(): boolean {
    const events = new Map(this.writes.map((event) => [event.key, event]));
    return ![...events.values()].some(
      ({ key, partition }) => bucketKindOf(key) !== 'once' && this.copiesOf(key, partition).some(remembersDelete),
    );
  }

  /** Once all owners have exchanged everything. */
  check(): void {
    const keys = new Set(this.writes.map(({ key }) => key));
    for (const key of keys) {
      const events = this.writes.filter((event) => event.key === key);
      const copies = this.copiesOf(key, events[0]?.partition ?? 0);
      if (bucketKindOf(key) === 'last') this.checkLast(key, events, copies);
      else if (bucketKindOf(key) === 'brief') this.checkBrief(key, copies);
      else this.checkOnce(key, copies);
    }
  }

  /** At every owner the same value; and no write is later of which an owner's clock says that it has taken effect. */
  private checkLast(key: ObjectKey, events: readonly Event[], copies: readonly Copy[]): void {
    const shown = copies.map(({ siblings }) =>
      visible(siblings, LWW_FOREVER, 0).map(({ version }) => Buffer.from(decodeVersion(version).value).toString()),
    );
    const [value] = shown[0] ?? [];
    if (new Set(shown.map(String)).size > 1) this.report('last write', key, `owners show [${shown.join('], [')}]`);
    const isLater = (event: Event): boolean => (value === undefined ? event.isDeletion : event.value === value);
    const last = latest(events.filter(isLater));
    const clocks = copies.map(({ causalClock }) => withoutFloors(causalClock));
    const due = latest(events.filter(({ dot }) => clocks.some((causalClock) => hasDot(causalClock, dot))));
    this.simulation.tally.judged('last write');
    if (due > last) this.report('last write', key, `shows ${value ?? 'nothing'}, and there was a later write`);
    if (value === undefined) this.simulation.tally.note('a delete was the last write');
    for (const copy of copies.filter(remembersDelete)) this.reportStored('last write', key, copy, 'a delete');
  }

  private checkBrief(key: ObjectKey, copies: readonly Copy[]): void {
    this.simulation.tally.judged('expiry', copies.length);
    for (const copy of copies) if (copy.siblings.length > 0) this.reportStored('expiry', key, copy, 'an expired value');
  }

  private checkOnce(key: ObjectKey, copies: readonly Container[]): void {
    for (const { siblings } of copies) {
      // The second write of a blind one has no name of its own. A copy that has lost may leave its receipts, without a
      // value.
      const names = visible(siblings, NO_TIMESTAMP, 0).flatMap(
        ({ dot, version }) => ownReceipt(decodeVersion(version), dot)?.idempotencyKey ?? [],
      );
      if (new Set(names).size < names.length) this.report('repeated writes', key, `has [${names.join(', ')}]`);
    }
    this.simulation.tally.judged('repeated writes', copies.length);
  }

  private reportStored(checker: string, key: ObjectKey, { machine, siblings }: Copy, what: string): void {
    const { simulation } = this;
    simulation.violatedUnless(
      whyStillStored(simulation, machine, siblings),
      checker,
      `${key}: ${machine.id} still stores ${what}`,
    );
  }

  private copiesOf(key: ObjectKey, partition: number): readonly Copy[] {
    const { machines } = this.simulation;
    return machines.flatMap((machine) => {
      const { id, store } = machine;
      if (store === undefined || !this.simulation.owns(id, partitionOf(partition))) return [];
      const bytes = store.read(partitionOf(partition), key);
      const stored = bytes === undefined ? EMPTY_CONTAINER : decodeContainer(bytes);
      return [{ ...stored, machine, causalClock: store.causalClock(partitionOf(partition)) }];
    });
  }

  private report(checker: string, key: ObjectKey, what: string): void {
    this.simulation.violated(checker, `${key}: ${what}`);
  }
}

const remembersDelete = ({ siblings }: Container): boolean =>
  siblings.some(({ version }) => decodeVersion(version).isTombstone);

const latest = (events: readonly Event[]): Timestamp =>
  events.reduce((last, { timestamp }) => Math.max(last, timestamp) as Timestamp, NO_TIMESTAMP);

const isSpecial = (key: ObjectKey): boolean => BUCKETS.some((bucket) => bucket === bucketKindOf(key));
