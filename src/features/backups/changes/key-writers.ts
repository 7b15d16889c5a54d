import { type Actor, type Dot, sameDot } from '../../../core/causality/dot.ts';
import { NO_TIMESTAMP, type Timestamp } from '../../../core/causality/timestamp.ts';
import type { ObjectKey, Partition } from '../../../core/ids.ts';
import type { ObjectChange } from '../../../platform/contracts/store-change.ts';
import type { Mark } from './marks.ts';

/** When a node has recorded something: by the cut clock, or 0 in a block without timestamps; and by the follower's. */
export interface Recorded {
  readonly timestamp: Timestamp;
  readonly ms: number;
}

/** What clients have done to a key. */
export interface ClientWrites {
  /** The timestamps of the first delete of the whole key, and of the first other write. Infinity if none has one. */
  readonly deletedAt: number;
  readonly changedAt: number;
  /** That of the last other write; 0 if none has one. */
  readonly lastChangedAt: number;
  readonly firstMs: number;
  /**
   * The strongest evidence. Legacy: without marks, a linearizable key also gets `dots` when its version is proposed
   * again, and `tombstones` when it expires.
   */
  readonly evidence: (typeof EVIDENCE)[number];
}

/** So that a word is a small integer for V8. */
const WORD_BITS = 30;
const EVIDENCE = ['tombstones', 'dots', 'declared'] as const;

export interface RecordedWrite extends ObjectChange {
  readonly leavesTombstones?: boolean;
}

export interface OwnWrite {
  readonly dot: Dot;
  timestamp: Timestamp;
}

type Unmarked = RecordedWrite & Recorded;

const NO_WRITES: ClientWrites = {
  deletedAt: Infinity,
  changedAt: Infinity,
  lastChangedAt: 0,
  firstMs: Infinity,
  evidence: 'tombstones',
};

/**
 * Tells from the nodes' changes and marks (./marks.ts) who has written each key since a moment. It may get a change from
 * several nodes, and several times.
 *
 * Dots decide what is since the moment, and not times: an owner that was down stores an early write much later.
 */
export class KeyWriters {
  private readonly clients = new Map<ObjectKey, ClientWrites>();
  private readonly own = new Map<ObjectKey, OwnWrite[]>();
  /** The counters of the dots that do not count as changes by clients. */
  private readonly marked = new Map<Partition, Map<Actor, Counters>>();
  /** These count as changes by clients, unless another node's mark for them arrives. */
  private readonly unmarked = new Map<ObjectKey, Unmarked[]>();
  private settledMs = Number.NEGATIVE_INFINITY;

  /** `undo`: the id of the undo whose writes are the own ones. Those of any other count as a client's. */
  constructor(
    private readonly hasSeen: (partition: Partition, dot: Dot) => boolean,
    private readonly undo: string,
  ) {}

  /** Undefined if no client has written the key. */
  clientWritesOf(key: ObjectKey): ClientWrites | undefined {
    const changes = this.unmarked.get(key)?.filter((change) => this.isByClient(change)) ?? [];
    return changes.reduce<ClientWrites | undefined>(withUnmarked, this.clients.get(key));
  }

  ownWritesOf(key: ObjectKey): readonly Readonly<OwnWrite>[] {
    return this.own.get(key) ?? [];
  }

  forgetOwnWrites(key: ObjectKey): void {
    this.own.delete(key);
  }

  takeMark(mark: Mark, at: Recorded): void {
    const { partition, key, dots, cause } = mark;
    const [dot] = dots;
    if (dot === undefined || dots.every((one) => this.hasSeen(partition, one))) return;
    if (cause === 'delete') this.clients.set(key, withDelete(this.clients.get(key), at));
    else if (mark.cause === 'undo' && mark.undo === this.undo) this.takeOwn(key, dot, at);
    else if (cause !== 'upkeep') return this.takeDeclared(key, at);
    this.exempt(partition, dots);
  }

  /** These dots are no changes since the moment. */
  exempt(partition: Partition, dots: Iterable<Dot>): void {
    const byActor = this.marked.get(partition) ?? new Map<Actor, Counters>();
    this.marked.set(partition, byActor);
    for (const { actor, counter } of dots) byActor.set(actor, (byActor.get(actor) ?? new Counters()).add(counter));
  }

  takeChange({ partition, key, dots, leavesTombstones = false }: RecordedWrite, { timestamp, ms }: Recorded): void {
    const change = { partition, key, dots, leavesTombstones, timestamp, ms };
    if (!this.isByClient(change)) return;
    if (ms <= this.settledMs) this.clients.set(key, withUnmarked(this.clients.get(key), change));
    else if (this.unmarked.get(key)?.push(change) === undefined) this.unmarked.set(key, [change]);
  }

  /** A client's change that the caller knows to have come after the moment. */
  takeDeclared(key: ObjectKey, at: Recorded): void {
    this.clients.set(key, withChange(this.clients.get(key), at, 'declared'));
  }

  /** No further mark is expected for what was recorded by then. So those changes take no memory of their own. */
  settle(ms: number): void {
    this.settledMs = ms;
    const waiting = [...this.unmarked.values()].flat();
    this.unmarked.clear();
    for (const change of waiting) this.takeChange(change, change);
  }

  private takeOwn(key: ObjectKey, dot: Dot, { timestamp }: Recorded): void {
    const known = this.own.get(key)?.find((one) => sameDot(one.dot, dot));
    if (known === undefined) this.own.set(key, [...this.ownWritesOf(key), { dot, timestamp }]);
    else if (timestamp < known.timestamp) known.timestamp = timestamp;
  }

  private isByClient({ partition, dots }: ObjectChange): boolean {
    const marked = this.marked.get(partition);
    return dots.some((dot) => !marked?.get(dot.actor)?.has(dot.counter) && !this.hasSeen(partition, dot));
  }
}

const withUnmarked = (writes: ClientWrites | undefined, change: Unmarked): ClientWrites =>
  withChange(writes, change, change.leavesTombstones ? 'tombstones' : 'dots');

function withChange(writes = NO_WRITES, { timestamp, ms }: Recorded, evidence: ClientWrites['evidence']): ClientWrites {
  return {
    deletedAt: writes.deletedAt,
    changedAt: timestamp === NO_TIMESTAMP ? writes.changedAt : Math.min(writes.changedAt, timestamp),
    lastChangedAt: Math.max(writes.lastChangedAt, timestamp),
    firstMs: Math.min(writes.firstMs, ms),
    evidence: EVIDENCE.indexOf(evidence) > EVIDENCE.indexOf(writes.evidence) ? evidence : writes.evidence,
  };
}

function withDelete(writes = NO_WRITES, { timestamp, ms }: Recorded): ClientWrites {
  const [deletedAt, firstMs] = [Math.min(writes.deletedAt, timestamp), Math.min(writes.firstMs, ms)];
  return { ...writes, deletedAt, firstMs, evidence: 'declared' };
}

/** A set of counters as a sparse bitmap. A day of deletes has many millions, and they lie close together. */
class Counters {
  private readonly words = new Map<number, number>();

  add(counter: number): this {
    const index = Math.floor(counter / WORD_BITS);
    this.words.set(index, (this.words.get(index) ?? 0) | (1 << (counter % WORD_BITS)));
    return this;
  }

  has(counter: number): boolean {
    return ((this.words.get(Math.floor(counter / WORD_BITS)) ?? 0) & (1 << (counter % WORD_BITS))) !== 0;
  }
}
