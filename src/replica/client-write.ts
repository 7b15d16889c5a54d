import type { Container, CoordinatedWrite } from '../core/causality/container.ts';
import type { Dot } from '../core/causality/dot.ts';
import type { DotSet } from '../core/causality/dot-set.ts';
import type { Timestamp } from '../core/causality/timestamp.ts';
import type { SumState } from '../core/kinds/crdt/sum-states.ts';
import type { BlindWrite } from '../core/kinds/missed-writes.ts';
import type { ForwardedWrite } from '../protocol.ts';

/** A write as its coordinator stores it. */
export interface LocalRequest extends ForwardedWrite {
  /** Default: the next one. The second write of a blind one (rule C13) has the stamp that `followUpTimestamp` gives it. */
  readonly timestamp?: Timestamp | undefined;
}

/** The parts of a client's write that versions are made of. */
export type ClientWrite = Pick<
  LocalRequest,
  'key' | 'context' | 'change' | 'ttlMs' | 'idempotencyKey' | 'receipts' | 'sums' | 'timestamp'
>;

/** Whether the writer of `next` may continue the sum that an earlier write has left. */
export type MayContinue = (causalClock: DotSet, next: Dot, earlier: Dot) => boolean;

export interface NewWrite extends CoordinatedWrite {
  /** The write's own dot, and those that follow it if it has several siblings. */
  readonly dots: readonly Dot[];
  /** The dots that the client is told, and may cover with a later write. */
  readonly visibleDots: readonly Dot[];
  /** The states of sums that the client knows now. */
  readonly sums: readonly SumState[];
  /** What an operation has changed: its new siblings, and as context their dots and those that it has replaced. */
  readonly delta?: Container | undefined;
  readonly blind?: BlindWrite | undefined;
}
