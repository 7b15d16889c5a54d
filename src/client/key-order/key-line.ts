import type { Batch } from '../many-keys/call-batcher.ts';

/**
 * Which earlier calls of its key a call waits for:
 * - `read`: all writes.
 * - `commutative ...`: the writes of any other kind. It passes reads, or each read would split a busy counter's
 *   increments into two round trips.
 * - `exclusive`: all reads and writes.
 */
export type TurnKind = 'read' | 'exclusive' | `commutative ${string}`;

export interface LinedCall {
  readonly kind: TurnKind;
  /** Whether the call can be appended to this batch. Never for a write that may be retried. */
  fits(batch: Batch): boolean;
  /** `batch`: the one that holds all admitted calls of the key. Returns the batch that holds this call. */
  admit(batch: Batch | undefined): Batch | undefined;
}

export interface Place {
  /** Earlier calls have smaller numbers. */
  readonly number: number;
  readonly call: LinedCall;
  state: 'waiting' | 'admitted' | 'left';
  next: Place | undefined;
}

/**
 * The calls of one key that have not ended. A call is admitted once those that it waits for have left. It is also
 * admitted if it fits into an unsent batch that holds all earlier calls, since a node runs a key's items in order.
 */
export class KeyLine {
  private readonly reads = new PlaceQueue();
  private readonly writes = new PlaceQueue();
  private entered = 0;
  private admitted = 0;
  /** The batch that holds all admitted calls, if one does. */
  private batch: Batch | undefined;
  private isAdmitting = false;
  /** When calls have ended, ascending in both fields. A call may end before an earlier one that it has passed. */
  private readonly ends: { readonly number: number; readonly atMs: number }[] = [];

  constructor(readonly id: string) {}

  get isEmpty(): boolean {
    return this.reads.oldest === undefined && this.writes.oldest === undefined;
  }

  enter(call: LinedCall): Place {
    const place: Place = { number: this.entered++, call, state: 'waiting', next: undefined };
    this.queueOf(place).push(place);
    return place;
  }

  /** `endedAtMs`: undefined for a call that was never sent, since its end shows no progress of the line. */
  leave(place: Place, endedAtMs: number | undefined): void {
    if (place.state === 'admitted') this.admitted--;
    this.queueOf(place).setState(place, 'left');
    if (endedAtMs !== undefined) this.recordEnd(place.number, endedAtMs);
  }

  /** When a call before this waiting one last ended. */
  lastEndBefore({ number }: Place): number {
    return this.ends.findLast((end) => end.number < number)?.atMs ?? Number.NEGATIVE_INFINITY;
  }

  /** Admits all calls whose turn has come. A call may leave while it is admitted, so this loops and never recurses. */
  advance(): void {
    if (this.isAdmitting) return;
    this.isAdmitting = true;
    for (let place = this.nextToAdmit(); place !== undefined; place = this.nextToAdmit()) {
      this.queueOf(place).setState(place, 'admitted');
      const isOnly = ++this.admitted === 1;
      const batch = place.call.admit(this.batch);
      this.batch = isOnly || batch === this.batch ? batch : undefined;
    }
    this.isAdmitting = false;
  }

  private nextToAdmit(): Place | undefined {
    const first = this.firstWaiting();
    if (first === undefined) return undefined;
    if (this.isFree(first) || (this.batch !== undefined && first.call.fits(this.batch))) return first;
    const write = this.writes.firstWaiting;
    return write !== undefined && this.isFree(write) ? write : undefined;
  }

  private firstWaiting(): Place | undefined {
    const [read, write] = [this.reads.firstWaiting, this.writes.firstWaiting];
    return write === undefined || isBefore(read, write) ? read : write;
  }

  /** For the first waiting place of its queue. The writes before it are admitted, and so have the same kind. */
  private isFree(place: Place): boolean {
    const { kind } = place.call;
    const write = this.writes.oldest;
    if (kind === 'read') return !isBefore(write, place);
    if (kind === 'exclusive') return write === place && !isBefore(this.reads.oldest, place);
    return write?.call.kind === kind;
  }

  private recordEnd(number: number, atMs: number): void {
    const { ends } = this;
    ends.length = ends.findLastIndex((end) => end.number < number) + 1;
    ends.push({ number, atMs });
    // Of the ends before all waiting calls, only the last one matters.
    const waiting = this.firstWaiting()?.number ?? this.entered;
    while ((ends[1]?.number ?? waiting) < waiting) ends.shift();
  }

  private queueOf({ call }: Place): PlaceQueue {
    return call.kind === 'read' ? this.reads : this.writes;
  }
}

const isBefore = (one: Place | undefined, other: Place): boolean => one !== undefined && one.number < other.number;

/** Places are admitted in order, and leave in any order. Each step takes amortised constant time. */
class PlaceQueue {
  /** The first place that has not been left. */
  oldest: Place | undefined;
  firstWaiting: Place | undefined;
  private last: Place | undefined;

  push(place: Place): void {
    if (this.last !== undefined) this.last.next = place;
    this.last = place;
    this.oldest ??= place;
    this.firstWaiting ??= place;
  }

  setState(place: Place, state: 'admitted' | 'left'): void {
    place.state = state;
    while (this.oldest?.state === 'left') this.oldest = this.oldest.next;
    while (this.firstWaiting !== undefined && this.firstWaiting.state !== 'waiting')
      this.firstWaiting = this.firstWaiting.next;
  }
}
