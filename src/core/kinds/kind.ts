import type { Dot } from '../causality/dot.ts';
import type { Sibling, Siblings } from '../causality/sibling-list.ts';
import type { Timestamp } from '../causality/timestamp.ts';

/** The `until` of a bucket in which the last write wins at present. */
export const LWW_FOREVER = Number.POSITIVE_INFINITY as Timestamp;

/**
 * The rules for one kind of siblings: values, the parts of counters, sets and maps, or versions that were agreed on.
 *
 * All siblings are of one key and of this kind, and there is at least one. `until`: the bucket has said up to this stamp that the last write wins.
 * {@link ./reduction.ts} has the laws, and asks the right kind.
 */
export interface SiblingKind {
  /** Drops siblings that lose to another one. */
  reduce(siblings: Siblings, lwwUntil: Timestamp): Siblings;
  /** The siblings that a read shows at `nowMs`. */
  visible(siblings: Siblings, lwwUntil: Timestamp, nowMs: number): Siblings;
  /** The siblings that owners with equal clocks must both have. One owner may have dropped the others already. */
  permanent(siblings: Siblings): Siblings;
  /** Drops siblings that have ended, unless they are still needed. */
  withoutExpired(siblings: Siblings, lwwUntil: Timestamp, nowMs: number, isStable: IsStable): ExpiryResult;
  /** Whether the sibling, which may end without a write that covers it, keeps older ones from being shown until then. */
  masksOlder(sibling: Sibling, lwwUntil: Timestamp): boolean;
}

export interface ExpiryResult {
  readonly siblings: Siblings;
  /** The end of the longest-ended sibling that had to stay. */
  readonly blockedSinceMs: number | undefined;
}

/**
 * Causal stability: whether every write up to the stamp has reached all owners and, if `known` is given, every write by an owner that did not know of
 * that dot.
 */
export type IsStable = (timestamp: Timestamp, known?: Dot) => boolean;
