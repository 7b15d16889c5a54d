import type { Container, CoordinatedWrite } from '../core/causality/container.ts';
import type { Dot } from '../core/causality/dot.ts';
import type { DotSet } from '../core/causality/dot-set.ts';
import type { Timestamp } from '../core/causality/timestamp.ts';
import type { SumState } from '../core/kinds/crdt/sum-states.ts';
import type { BlindWrite } from '../core/kinds/missed-writes.ts';
import type { ForwardedWrite } from '../protocol.ts';

/** A write as its coordinator stores it. */
export interface WriteToStore extends ForwardedWrite {
  /** Default: the HLC's next. The follow-up of a blind write (rule C13) gets its own from `followUpTimestamp`. */
  readonly timestamp?: Timestamp | undefined;
}

/** The fields of a client's write that versions are made of. */
export type ClientWrite = Pick<
  WriteToStore,
  'key' | 'context' | 'change' | 'ttlMs' | 'idempotencyKey' | 'receipts' | 'sums' | 'timestamp'
>;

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
  readonly blind?: BlindWrite | undefined;
}
