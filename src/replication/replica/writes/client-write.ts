import type { Container, CoordinatedWrite } from '../../../core/causality/container.ts';
import type { Dot } from '../../../core/causality/dot.ts';
import type { DotSet } from '../../../core/causality/dot-set.ts';
import type { Timestamp } from '../../../core/causality/timestamp.ts';
import type { SumState } from '../../../core/crdt/sum-states.ts';
import type { KeyChange } from '../../../core/key-change.ts';
import type { QuorumLevel } from '../../../core/quorum/quorum-spec.ts';
import type { EncodedReceipt } from '../../../core/versions/receipt.ts';
import type { KeyAddress } from '../messages/key-address.ts';

/** A client's write, forwarded to the node that coordinates it. Only a `repeat` goes on, to a node with its receipt. */
export interface ForwardedWrite extends KeyAddress {
  /** The coordinator resolves levels such as `quorum`, because its view of the owners may be newer. */
  readonly w: QuorumLevel;
  readonly pw: QuorumLevel;
  /** Whether fallbacks may accept the write for unreachable owners (sloppy quorum). */
  readonly sloppy: boolean;
  readonly returnValue: boolean;
  /** Undefined for a blind write. */
  readonly context: DotSet | undefined;
  readonly change: KeyChange;
  /**
   * The TTL from the time when the coordinator accepts the value, or an absolute expiry time: see `expiryTimeMs`.
   * Undefined for none, except that an operation on a CRDT then keeps the expiry, and needs `UNLIMITED` to remove it.
   */
  readonly ttlMs?: number | undefined;
  readonly idempotencyKey?: string | undefined;
  /** Receipts of earlier writes, from the client's context. */
  readonly receipts?: readonly EncodedReceipt[] | undefined;
  /** States of counters that the client has seen. */
  readonly sums?: readonly SumState[] | undefined;
}

/**
 * What the `Idempotency-Age` says of a write: that no earlier attempt can have been applied, that one may have been, or
 * nothing. The index of a kind is its number in a message.
 */
export const ATTEMPT_KINDS = ['first', 'retry', 'unknown'] as const;

export type AttemptKind = (typeof ATTEMPT_KINDS)[number];

/**
 * A write as its coordinator stores it. The node that received it from the client may have chosen its context,
 * timestamp and rank, so that all attempts are ordered alike.
 */
export interface WriteToStore extends ForwardedWrite {
  /** Default: a new one, later than all siblings. A CRDT operation is raised to just above the key's entries. */
  readonly timestamp?: Timestamp | undefined;
  /**
   * This node has read the key for a CRDT operation, whose timestamp is then raised no further (rule final-timestamps).
   * It is never sent to another node.
   */
  readonly isTimestampFinal?: boolean | undefined;
  /**
   * The write has an `Idempotency-Key`, and has read, but not a majority of all owners, or does not wait for one. It
   * may then be the late duplicate of an acknowledged write.
   */
  readonly isUnchecked?: boolean | undefined;
  /** A minority of the owners can acknowledge the write. Its coordinator decides that, so it is never sent. */
  readonly mayEndAtMinority?: boolean | undefined;
  /** Default: `unknown`. */
  readonly attempt?: AttemptKind | undefined;
  /** Default: the timestamp. */
  readonly rank?: Timestamp | undefined;
  /** For a blind put or delete that has read a majority: the zone of that majority, or `ALL_ZONES`. */
  readonly majorityZone?: string | undefined;
  /** The context is what the node has read for the write: the client has sent none. */
  readonly isBlind?: boolean | undefined;
}

/** The fields of a client's write that versions are made of. */
export type ClientWrite = Omit<WriteToStore, 'epoch' | 'partition' | 'w' | 'pw' | 'sloppy' | 'returnValue'>;

/** What a receipt says of the write that it stands for. */
export type FirstAttempt = { readonly dots: readonly Dot[]; readonly digest: number };

/** CRDT counters: whether the writer of `next` may add to the sum that an earlier write has left. */
export type MayContinue = (causalClock: DotSet, next: Dot, earlier: Dot) => boolean;

export interface NewWrite extends CoordinatedWrite {
  /** The write's own dot, and those that follow it if it has several siblings. */
  readonly dots: readonly Dot[];
  /** The dots that are returned to the client, which may cover them with a later write. */
  readonly visibleDots: readonly Dot[];
  /** The states of CRDT counter sums that the client knows now. */
  readonly sums: readonly SumState[];
  /** The delta of a CRDT operation: its new siblings and, as context, their dots and those that it has replaced. */
  readonly delta?: Container | undefined;
  readonly timestamp: Timestamp;
}
