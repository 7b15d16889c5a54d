import { isDeepStrictEqual } from 'node:util';
import { invariant } from '../../../src/core/invariant.ts';
import type { Defined, Operation } from './model.ts';

/** A call or a return, linked to its neighbours in time. */
export interface HistoryEvent<I, O extends Defined> {
  readonly operation: Operation<I, O>;
  readonly kind: 'answered call' | 'open call' | 'return';
  /** Of an answered call: its return. */
  readonly match: HistoryEvent<I, O> | undefined;
  /** Place among all events, from 0. */
  position: number;
  /** Of a call: its place among the answered calls, or among the open ones, from 0. */
  index: number;
  /** Of an open call: the latest one before it with an equal input. */
  twin: HistoryEvent<I, O> | undefined;
  /** Of an answered call: those with an equal input and output that return while it is under way. */
  rivals: readonly HistoryEvent<I, O>[];
  previous: Link<I, O>;
  next: HistoryEvent<I, O> | undefined;
}

interface Link<I, O extends Defined> {
  next: HistoryEvent<I, O> | undefined;
}

/**
 * Events in the order of time, from which an operation can be lifted and put back at no cost: a doubly linked list
 * whose removed members keep their links (Wing and Gong 1993, figure 6). What was lifted last must be put back first.
 */
export class EventList<I, O extends Defined> {
  private readonly head: Link<I, O> = { next: undefined };

  constructor(events: readonly HistoryEvent<I, O>[]) {
    let last = this.head;
    for (const event of events) {
      event.previous = last;
      last.next = event;
      last = event;
    }
  }

  get first(): HistoryEvent<I, O> | undefined {
    return this.head.next;
  }

  /** Takes an operation out: its call and its return. */
  lift(call: HistoryEvent<I, O>): void {
    unlink(call);
    if (call.match !== undefined) unlink(call.match);
  }

  putBack(call: HistoryEvent<I, O>): void {
    if (call.match !== undefined) relink(call.match);
    relink(call);
  }
}

/**
 * The calls and returns of a history in the order of time.
 *
 * At equal times calls come before returns: such operations overlap, so nothing is claimed that the times do not show.
 */
export function eventsOf<I, O extends Defined>(history: readonly Operation<I, O>[]): readonly HistoryEvent<I, O>[] {
  const events = history.flatMap((operation) => callAndReturn(operation));
  events.sort((a, b) => timeOf(a) - timeOf(b) || Number(a.kind === 'return') - Number(b.kind === 'return'));
  for (const [position, event] of events.entries()) event.position = position;
  const answered = events.filter(({ kind }) => kind === 'answered call');
  const callOf = new Map(answered.map((call) => [call.match, call]));
  for (const [index, call] of answered.entries()) {
    call.index = index;
    const returning = events.slice(call.position, call.match?.position).flatMap((event) => callOf.get(event) ?? []);
    call.rivals = returning.filter(({ operation }) => areAlike(operation, call.operation));
  }
  const twins: HistoryEvent<I, O>[] = [];
  for (const [index, call] of events.filter(({ kind }) => kind === 'open call').entries()) {
    call.index = index;
    const at = twins.findIndex((twin) => isDeepStrictEqual(twin.operation.input, call.operation.input));
    call.twin = twins[at];
    twins[at === -1 ? twins.length : at] = call;
  }
  return events;
}

function areAlike<I, O extends Defined>(a: Operation<I, O>, b: Operation<I, O>): boolean {
  return isDeepStrictEqual(a.input, b.input) && isDeepStrictEqual(a.returned?.output, b.returned?.output);
}

function callAndReturn<I, O extends Defined>(operation: Operation<I, O>): HistoryEvent<I, O>[] {
  const { calledAt, returned } = operation;
  const unlinked = {
    operation,
    position: -1,
    index: -1,
    twin: undefined,
    rivals: [],
    previous: { next: undefined },
    next: undefined,
  };
  if (returned === undefined) return [{ ...unlinked, kind: 'open call', match: undefined }];
  invariant(calledAt <= returned.at, 'an operation returns after its call');
  const end: HistoryEvent<I, O> = { ...unlinked, kind: 'return', match: undefined };
  return [{ ...unlinked, kind: 'answered call', match: end }, end];
}

function timeOf<I, O extends Defined>({ kind, operation }: HistoryEvent<I, O>): number {
  return kind === 'return' ? (operation.returned?.at ?? Number.POSITIVE_INFINITY) : operation.calledAt;
}

function unlink<I, O extends Defined>({ previous, next }: HistoryEvent<I, O>): void {
  previous.next = next;
  if (next !== undefined) next.previous = previous;
}

function relink<I, O extends Defined>(event: HistoryEvent<I, O>): void {
  event.previous.next = event;
  if (event.next !== undefined) event.next.previous = event;
}

interface Visited<S> {
  readonly answered: BitSet;
  readonly open: BitSet;
  readonly state: S;
  /** Another one of the same hash. */
  readonly other: Visited<S> | undefined;
}

/**
 * The configurations that the search has visited: which operations were placed, and the state they led to. What can
 * follow depends on these alone, so none is worth a second visit (Lowe 2017, section 3: this is what makes the search
 * finish). Nor is one that differs from a visited one only in having used up more of the unanswered operations:
 * whatever follows it follows the other.
 *
 * The hash is that of the answered operations. Equality is exact: a collision costs time, not truth.
 */
export class ConfigurationCache<S> {
  private readonly visited = new Map<number, Visited<S>>();

  constructor(private readonly equal: (a: S, b: S) => boolean) {}

  /** Whether this visit is worth it; if so it is remembered. */
  visit(answered: BitSet, open: BitSet, state: S): boolean {
    const chain = this.visited.get(answered.hash);
    for (let known = chain; known !== undefined; known = known.other) {
      const isSame = this.equal(known.state, state) && known.answered.equals(answered);
      if (isSame && known.open.isSubsetOf(open)) return false;
    }
    this.visited.set(answered.hash, { answered: answered.copy(), open: open.copy(), state, other: chain });
    return true;
  }
}

const WORD_BITS = 32;

/** Integers from 0 to a limit, with a hash that is kept up to date as they come and go (Zobrist). */
export class BitSet {
  private constructor(
    private readonly words: Uint32Array,
    private hashed: number,
  ) {}

  /** The empty set of integers below `limit`. */
  static below(limit: number): BitSet {
    return new BitSet(new Uint32Array(Math.ceil(limit / WORD_BITS)), 0);
  }

  /** 32 bits; equal for equal sets. */
  get hash(): number {
    return this.hashed;
  }

  copy(): BitSet {
    return new BitSet(this.words.slice(), this.hashed);
  }

  has(integer: number): boolean {
    return ((this.words[Math.floor(integer / WORD_BITS)] ?? 0) & (1 << (integer % WORD_BITS))) !== 0;
  }

  /** Adds the integer, or takes it out if it is there. */
  flip(integer: number): void {
    const word = Math.floor(integer / WORD_BITS);
    this.words[word] = (this.words[word] ?? 0) ^ (1 << (integer % WORD_BITS));
    this.hashed ^= scatter(integer + 1);
  }

  /** `other` has the same limit. */
  equals(other: BitSet): boolean {
    for (let at = 0; at < this.words.length; at++) if (this.words[at] !== other.words[at]) return false;
    return true;
  }

  /** `other` has the same limit. */
  isSubsetOf(other: BitSet): boolean {
    for (let at = 0; at < this.words.length; at++) {
      if (((this.words[at] ?? 0) & ~(other.words[at] ?? 0)) !== 0) return false;
    }
    return true;
  }
}

/** 32 bits that look random, from an integer (the finalizer of MurmurHash3). */
function scatter(integer: number): number {
  let bits = integer;
  bits = Math.imul(bits ^ (bits >>> 16), 0x85ebca6b);
  bits = Math.imul(bits ^ (bits >>> 13), 0xc2b2ae35);
  return bits ^ (bits >>> 16);
}
