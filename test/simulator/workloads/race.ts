import type { Dot } from '../../../src/core/causality/dot.ts';
import type { DotSet } from '../../../src/core/causality/dot-set.ts';
import type { ObjectKey, Partition } from '../../../src/core/ids.ts';
import type { Machine } from '../world/machine.ts';
import type { RacingOperation } from './racing-clients.ts';

/** The time of something that has not happened. */
export const NEVER = Number.POSITIVE_INFINITY;

/** What the clients of one key did and saw. Times are virtual, in ms. */
export interface Race {
  readonly key: ObjectKey;
  readonly partition: Partition;
  readonly isLww: boolean;
  readonly writes: RacingWrite[];
  readonly reads: RacingRead[];
  readonly tokens: Token[];
}

/** One write of a client, however often it was sent. */
export interface RacingWrite {
  readonly operation: RacingOperation;
  /** Undefined for a blind write. */
  readonly token: Token | undefined;
  readonly beganMs: number;
  readonly attempts: Attempt[];
  /** While it was in flight, an owner had just started or was catching up, and could give only a partial summary. */
  metPartialOwner: boolean;
  /** The dots under which it was seen to be stored. A delete without an `Idempotency-Key` cannot be recognised. */
  readonly copies: Dot[];
  /** The contexts of its acknowledgements. */
  readonly contexts: DotSet[];
  acknowledgedMs: number;
  /** When it was first acknowledged by a majority of the owners. */
  majorityAcknowledgedMs: number;
  /** Since when a majority of the owners has had it. With `local_quorum`: a majority of those in each zone. */
  completeMs: number;
}

export interface Attempt {
  readonly machine: Machine;
  readonly life: number;
  readonly isAtOwner: boolean;
  endedMs: number;
  isNotApplied: boolean;
}

export interface RacingRead {
  readonly name: string;
  readonly beganMs: number;
  readonly endedMs: number;
  readonly shown: readonly RacingWrite[];
  readonly isOfMajority: boolean;
}

/** A `Causal-Context`, with the writes that its client knows it to cover. */
export interface Token {
  /** The operation whose reply it came with. */
  readonly id: number;
  readonly text: string;
  readonly context: DotSet;
  readonly shown: readonly RacingWrite[];
  readonly isOfMajority: boolean;
}
