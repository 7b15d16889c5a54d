import type { Dot } from '../causality/dot.ts';
import type { Sibling, Siblings } from '../causality/sibling-list.ts';
import type { Timestamp } from '../causality/timestamp.ts';

/** The `lwwUntil` of a bucket that currently uses last-write-wins (LWW). */
export const LWW_FOREVER = Number.POSITIVE_INFINITY as Timestamp;

/**
 * The rules for one kind of siblings: plain values, CRDT entries, or linearizable versions.
 *
 * All siblings are of one key and of this kind, and there is at least one. `lwwUntil`: the bucket used LWW up to this
 * timestamp. {@link ../reduction/reduction.ts} has the laws, and dispatches to the kinds.
 */
export interface SiblingKind {
  /** Drops siblings that lose to another one. */
  reduce(siblings: Siblings, lwwUntil: Timestamp): Siblings;
  visible(siblings: Siblings, lwwUntil: Timestamp, nowMs: number): Siblings;
  /** The siblings that owners with equal clocks must both have. One owner may have dropped the others already. */
  permanent(siblings: Siblings): Siblings;
  /** Drops expired values and tombstones, unless they are still needed. `hasTouches`: the bucket may have touches. */
  withoutExpired(
    siblings: Siblings,
    lwwUntil: Timestamp,
    nowMs: number,
    isStable: IsStable,
    hasTouches?: boolean,
  ): ExpiryResult;
  /** Whether the sibling hides older ones until it is dropped, which needs no write that covers it. */
  masksOlder(sibling: Sibling, lwwUntil: Timestamp): boolean;
}

export interface ExpiryResult {
  readonly siblings: Siblings;
  /** The earliest expiry among the siblings that had to stay. */
  readonly blockedSinceMs: number | undefined;
}

/**
 * Causal stability: whether every write up to the timestamp has reached all owners and, if `known` is given, every
 * write by an owner that did not know of that dot. If the timestamp marks the end of a request's timeout, pass that
 * as `timeoutMs`: a jump of the clocks does not shorten it.
 */
export type IsStable = (timestamp: Timestamp, known?: Dot, timeoutMs?: number) => boolean;
