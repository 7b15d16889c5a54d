import { formatDot } from '../../../src/core/causality/dot.ts';
import type { Condition } from '../../../src/core/condition.ts';
import { bucketOf, type ObjectKey, objectKey } from '../../../src/core/ids.ts';
import { StoreError } from '../../../src/platform/contracts/errors.ts';
import type { WriteRequest } from '../../../src/replication/coordinator/api.ts';
import { changeTo } from '../../support/requests.ts';
import type { WriteEvent } from '../history.ts';
import type { ClusterShape, Plan } from '../planning/plan.ts';
import { type Asks, drawAsks, drawManners, lifeMsOf, parametersOfWrite } from '../planning/request-parameters.ts';
import { seedOf } from '../planning/swarm.ts';
import type { Simulation } from '../simulation.ts';
import { Dice } from '../world/chance.ts';
import type { Minted } from '../world/observed-store.ts';
import { LABEL } from '../world/world.ts';
import { sendTogether } from './sending.ts';
import type { Workload } from './workload.ts';

/** The buckets, and what they do about conflicts. */
const BUCKETS = { 'churned-siblings': 'siblings', 'churned-last': 'last', 'churned-refuse': 'refuse' } as const;
type ChurnedBucket = keyof typeof BUCKETS;
const NAMES: readonly ChurnedBucket[] = ['churned-siblings', 'churned-last', 'churned-refuse'];
const SETUP_MS = 2000;
/** A client that has heard nothing for so long repeats its writes elsewhere. */
const PATIENCE_MS = 2500;
/** With more, a run of so many keys would take minutes. */
const PARTITIONS_MAX = 64;
const DAY_MS = 86_400_000;
/** The rate of a clock that is looked after: those that drift by seconds expire nothing. */
const STEADY = 50;

/** One request for each of many keys in a row, all at once: as a batch. */
export interface Wave extends Asks {
  readonly id: number;
  readonly atMs: number;
  readonly node: number;
  readonly bucket: ChurnedBucket;
  readonly kind: 'put' | 'delete';
  readonly firstKey: number;
  readonly keys: number;
}

/** In one run of ten: caches, sessions, locks and queues are made of keys that come and go. */
export function drawWaves({ seed, shape: { nodes, n, partitions }, healMs }: Plan): readonly Wave[] {
  const dice = new Dice(seedOf(seed, 'churn'));
  if (partitions > PARTITIONS_MAX) return [];
  const manners = { ...drawManners(dice), nonsense: 0 };
  const buckets = dice.chance(0.5) ? [dice.pick(NAMES)] : NAMES;
  const haste = dice.next();
  const sizes = dice.pick([[1, 10], [50, 200], [1000]]);
  const drawn: Wave[] = [];
  const writes = dice.whole(300, 2000);
  for (let id = 0, left = writes; left > 0 && id < 200; id++) {
    const last = drawn.at(-1);
    const isNext = last !== undefined && dice.chance(haste);
    const bucket = isNext ? last.bucket : dice.pick(buckets);
    // What was there goes, and what has gone comes back at once.
    const isDelete = isNext ? last.kind === 'put' && dice.chance(0.7) : dice.chance(0.1);
    const keys = isNext ? last.keys : dice.pick(sizes);
    drawn.push({
      ...{ id, bucket, kind: isDelete ? 'delete' : 'put', keys, node: dice.whole(0, nodes - 1) },
      firstKey: isNext ? last.firstKey : 10 * dice.whole(0, 100),
      atMs: isNext ? Math.min(healMs, last.atMs + dice.skewed(0, 500)) : dice.next() * healMs,
      ...drawAsks({ bucket: BUCKETS[bucket], isRead: false, isDelete, n, nodes, dice, manners, isChurn: true }),
    });
    left -= keys;
  }
  return drawn;
}

/** Clocks that jump, but do not drift: a node whose clock differs from the others drops nothing. */
export function withSteadyClocks(shape: ClusterShape): ClusterShape {
  return { ...shape, clocks: shape.clocks.map((clock) => ({ ...clock, rate: 1 + (clock.rate - 1) / STEADY })) };
}

/** What became of a write to one key. */
export interface ChurnedWrite {
  readonly wave: Wave;
  readonly sentMs: number;
  /** The context that it was sent with. */
  readonly context: string | undefined;
  /** When its first successful attempt was answered. */
  acknowledgedMs: number | undefined;
  /** The last time at which every attempt so far had been answered. A retry may have followed. */
  answeredMs: number | undefined;
  /** The number of attempts without a response. Each may have applied the write. */
  open: number;
  /** Whether an attempt has failed with an unknown outcome. */
  isInDoubt: boolean;
}

/** The clients that write and delete keys by the thousand. */
export class Churn implements Workload {
  readonly owns = isChurned;
  private readonly eventsByKey = new Map<ObjectKey, readonly WriteEvent[]>();
  /** In the order in which they were sent. */
  readonly writes = new Map<ObjectKey, ChurnedWrite[]>();
  /** The context of the latest response for a key. That may be the late response to an older write. */
  private readonly contexts = new Map<ObjectKey, string>();

  constructor(
    private readonly simulation: Simulation,
    readonly waves: readonly Wave[],
  ) {}

  get buckets(): readonly string[] {
    return NAMES.filter((name) => this.waves.some(({ bucket }) => bucket === name));
  }

  begin(): void {
    if (this.waves.length === 0) return;
    this.prepare('churned-last', { conflict: 'lww' });
    this.prepare('churned-refuse', { conflict: 'refuse' });
    this.schedule('churned-siblings');
  }

  minted(event: Minted): void {
    const atMs = this.simulation.world.nowMs;
    const known = this.eventsOf(event.key);
    this.eventsByKey.set(event.key, [...known, { ...event, atMs, name: formatDot(event.dot), operation: undefined }]);
  }

  eventsOf(key: ObjectKey): readonly WriteEvent[] {
    return this.eventsByKey.get(key) ?? [];
  }

  private prepare(bucket: ChurnedBucket, properties: { readonly conflict: 'lww' | 'refuse' }): void {
    if (!this.waves.some((wave) => wave.bucket === bucket)) return;
    this.simulation
      .machine(0)
      .node?.api.putBucket(bucket, properties, SETUP_MS)
      .then(
        () => this.schedule(bucket),
        () => this.simulation.tally.note('a bucket of churned keys could not be set up'),
      );
  }

  private schedule(bucket: ChurnedBucket): void {
    const { world, sinceReadyMs } = this.simulation;
    for (const wave of this.waves)
      if (wave.bucket === bucket)
        world.schedule(Math.max(0, wave.atMs - sinceReadyMs), LABEL.operation, () => this.run(wave));
  }

  private run(wave: Wave): void {
    const { world, tally } = this.simulation;
    const node = this.simulation.machine(wave.node).node;
    if (node?.membership.view === undefined) return tally.note('asked a node that is down');
    // All of them end in the same millisecond, whoever coordinates them.
    const ttlMs = lifeMsOf({ ...wave, again: [] }, node.membership.peerClocks.nowMs());
    const writes = Array.from({ length: wave.keys }, (_, i) => {
      const key = objectKey(wave.bucket, `k${wave.firstKey + i}`);
      const request = this.requestFor(wave, key, ttlMs);
      const sent = { wave, sentMs: world.nowMs, context: request.context };
      const write: ChurnedWrite = {
        ...sent,
        acknowledgedMs: undefined,
        answeredMs: undefined,
        open: 0,
        isInDoubt: false,
      };
      this.writes.set(key, [...(this.writes.get(key) ?? []), write]);
      return { write, request };
    });
    tally.note('keys were churned', wave.keys);
    this.send(wave, writes, wave.node, wave.again ?? []);
  }

  private requestFor(wave: Wave, key: ObjectKey, ttlMs: number | undefined): Omit<WriteRequest, 'timeoutMs'> {
    const { bucket, kind, context, id, again } = wave;
    const name = key.slice(key.indexOf('\0') + 1);
    return {
      ...{ bucket, key: name, change: changeTo(kind === 'put' ? valueWrittenBy(wave) : undefined), ttlMs },
      ...parametersOfWrite(wave),
      context: context === 'seen' ? this.contexts.get(key) : undefined,
      condition: conditionOf(wave),
      idempotencyKey: again === undefined ? undefined : `w${id}`,
    };
  }

  private send(
    wave: Wave,
    writes: readonly { readonly write: ChurnedWrite; readonly request: Omit<WriteRequest, 'timeoutMs'> }[],
    to: number,
    again: readonly number[],
  ): void {
    const machine = this.simulation.machine(to);
    if (machine.node?.membership.view === undefined) return;
    const [next, ...others] = again;
    const repeat = this.simulation.onceWithin(PATIENCE_MS, () => {
      if (next !== undefined) this.simulation.later(wave.againAfterMs, () => this.send(wave, writes, next, others));
    });
    if (wave.isAgainAtOnce) repeat();
    let left = writes.length;
    sendTogether((send) => {
      for (const { write, request } of writes) {
        write.open++;
        const ageMs = Math.round(this.simulation.world.nowMs - write.sentMs) || undefined;
        send(machine, { ...request, ageMs }, wave.timeoutMs)
          .then(
            ({ context }) => {
              write.acknowledgedMs ??= this.simulation.world.nowMs;
              this.contexts.set(objectKey(wave.bucket, request.key), context);
            },
            (error: unknown) => this.failed(write, error),
          )
          .then(() => {
            if (--write.open === 0) write.answeredMs = this.simulation.world.nowMs;
            if (--left === 0) repeat();
          });
      }
    });
  }

  private failed(write: ChurnedWrite, error: unknown): void {
    if (!(error instanceof StoreError))
      return this.simulation.violated('crash', `a churned write failed in a way that is no answer: ${String(error)}`);
    this.simulation.tally.note(`a churned write ended with ${error.code}`);
    const isNone = error.details.outcome === 'not_applied' || error.code === 'precondition-failed';
    if (!isNone) write.isInDoubt = true;
  }
}

/** Locks are taken only if they are free. */
function conditionOf({ condition }: Wave): Condition | undefined {
  return condition === 'absent' || condition === 'present' ? { kind: condition } : undefined;
}

/** Whether a majority of the owners has every such write that was acknowledged. */
export const isStrict = ({ bucket, sloppy, level = 'quorum' }: Wave): boolean =>
  BUCKETS[bucket] === 'refuse' || (sloppy === false && (level === 'quorum' || level === 'all'));

/** What it writes under each of its keys. */
export const valueWrittenBy = ({ id }: Pick<Wave, 'id'>): string => `w${id}`;

/** Whether its values outlive a run, in which clocks go on by minutes at the end. */
export const isLasting = ({ ttlMs = Number.POSITIVE_INFINITY }: Wave): boolean => ttlMs > DAY_MS;

export const kindOf = (key: ObjectKey): 'siblings' | 'last' | 'refuse' => BUCKETS[bucketOf(key) as ChurnedBucket];

export const isChurned = (key: ObjectKey): boolean => bucketOf(key) in BUCKETS;
