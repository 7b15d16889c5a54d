import type { Container } from '../../../core/causality/container.ts';
import type { Dot } from '../../../core/causality/dot.ts';
import type { DotSet } from '../../../core/causality/dot-set.ts';
import type { MemberNumber } from '../../../core/ids.ts';
import type { KeyAddress } from '../messages/key-address.ts';

/** Replicates a write to another owner: the coordinator's filled container, and the dots of the writes. */
export interface ReplicateRequest extends KeyAddress {
  /** Hinted handoff. Only such a message may bring writes of previous incarnations (rule agreed-retirement). */
  readonly isHintDelivery?: boolean;
  /** A read waits for this repair, so even a full disk accepts it. Otherwise the key could not be read. */
  readonly writeBack?: boolean;
  /** A read repair that no read waits for. Like a hint, it yields to clients (rule clients-first). */
  readonly canWait?: boolean;
  readonly dots: readonly Dot[];
  readonly container: Container;
  /**
   * The coordinator's clock, if the container is only the delta of a CRDT operation. The reply has the dots of that
   * clock which the owner lacks. If one of them may belong to this key, the owner needs it too.
   */
  readonly deltaClock?: DotSet | undefined;
  /** Only in a {@link HintRequest}. */
  readonly target?: MemberNumber | undefined;
}

/** Hinted handoff: a write that a fallback keeps for an unreachable owner. The reply is that of a replicate request. */
export interface HintRequest extends ReplicateRequest {
  /** The unreachable owner. */
  readonly target: MemberNumber;
}
