/**
 * States of sums: what a removal needs to know of a sum that has grown since its client has read it.
 *
 * A sum is what one actor has counted in one field since one of its writes, which names the sum. Its `total` is never
 * lowered by a removal: so a state says exactly which increments it has, those up to its last write, and of two states
 * the later one has all of the other.
 *
 * The context of a read has the states of the sums that it has shown. A removal leaves those that it takes away, for
 * owners that hold a later state, or one that was written without knowledge of the removal. What a sum adds to the
 * value is its total without that of the latest state removed.
 *
 * Laws, with `v(S, R)` the value of the sums `S` without the removed states `R`:
 * 1. `v(S, R ∪ R') = v(S, R' ∪ R)` and `v(S, R ∪ R) = v(S, R)`: in whatever order removals arrive, what several have
 *    seen goes once.
 * 2. `v({s}, {s}) = 0`, and `s` itself may go. What is added to it later, or was added elsewhere, is what is left.
 * 3. A removed state may go once no owner holds its sum, or can get it: each has known of the removal, and has reported
 *    all that it wrote before.
 */
import type { ByteReader, ByteWriter } from '../bytes.ts';
import { DecodeError } from '../bytes.ts';
import { type Actor, readActor, writeActor } from '../causality/dot.ts';

export interface SumState {
  /** Hash of the field: 32 bits. One operation may begin a sum in each of several fields. */
  readonly field: number;
  readonly actor: Actor;
  /** The counter of the first write that is in it. */
  readonly since: number;
  /** The counter of the last write that is in it. */
  readonly upTo: number;
  readonly total: number;
}

export const NO_STATES: readonly SumState[] = [];

/** The latest known state of each sum. */
export class LatestStates {
  private readonly byName = new Map<string, SumState>();

  constructor(states: readonly SumState[]) {
    this.add(states);
  }

  add(states: readonly SumState[]): this {
    for (const one of states) if (!this.has(one)) this.byName.set(nameOf(one), one);
    return this;
  }

  get all(): readonly SumState[] {
    return [...this.byName.values()];
  }

  /** The known state of the same sum. */
  of(state: SumState): SumState | undefined {
    return this.byName.size === 0 ? undefined : this.byName.get(nameOf(state));
  }

  /** Whether the same state is there, or a later one of that sum. */
  has(state: SumState): boolean {
    return (this.of(state)?.upTo ?? 0) >= state.upTo;
  }
}

const nameOf = ({ field, actor, since }: SumState): string => `${field}/${actor}/${since}`;

const BY_SAME_ACTOR = 0;
const BY_OTHER_ACTOR = 1;
const IS_NEGATIVE = 2;

/** A state takes some ten bytes if those of one actor follow each other. */
export function writeSumStates(out: ByteWriter, states: readonly SumState[]): void {
  out.varint(states.length);
  let last: Actor | undefined;
  for (const { field, actor, since, upTo, total } of states) {
    out.u8((actor === last ? BY_SAME_ACTOR : BY_OTHER_ACTOR) | (total < 0 ? IS_NEGATIVE : 0));
    if (actor !== last) writeActor(out, actor);
    out
      .u32(field)
      .varint(since)
      .varint(upTo - since)
      .varint(Math.abs(total));
    last = actor;
  }
}

/** Errors: DecodeError. */
export function readSumStates(source: ByteReader): readonly SumState[] {
  const count = source.count('states of sums');
  const states: SumState[] = [];
  for (let i = 0; i < count; i++) states.push(readSumState(source, states[i - 1]?.actor));
  return states;
}

function readSumState(source: ByteReader, last: Actor | undefined): SumState {
  const flags = source.u8();
  const actor = (flags & BY_OTHER_ACTOR) === 0 ? last : readActor(source);
  const field = source.u32();
  const since = source.varint();
  const upTo = since + source.varint();
  if (flags > (BY_OTHER_ACTOR | IS_NEGATIVE) || actor === undefined || !Number.isSafeInteger(upTo))
    throw new DecodeError('a malformed state of a sum');
  const size = source.varint();
  return { field, actor, since, upTo, total: (flags & IS_NEGATIVE) !== 0 && size !== 0 ? -size : size };
}
