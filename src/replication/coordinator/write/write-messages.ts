/** The messages of a write to an eventual bucket, as its machines see them. */

import type { Container } from '../../../core/causality/container.ts';
import type { Dot } from '../../../core/causality/dot.ts';
import type { DotSet } from '../../../core/causality/dot-set.ts';
import type { HintedWrites } from '../../../core/causality/hinted-writes.ts';
import type { Timestamp } from '../../../core/causality/timestamp.ts';
import type { KeySummary } from '../../../core/contexts/key-summary.ts';
import type { SumState } from '../../../core/crdt/sum-states.ts';
import type { MemberNumber, ObjectKey } from '../../../core/ids.ts';
import type { QuorumLevel } from '../../../core/quorum/quorum-spec.ts';
import type { Durability, Sequence } from '../../../platform/contracts/ports.ts';
import type { MembershipView } from '../../membership/membership-view.ts';
import type { KeyAddress } from '../../replica/messages/key-address.ts';
import type { SummaryRequest } from '../../replica/messages/key-summaries.ts';
import type { LocalWrite } from '../../replica/replicas.ts';
import type { WriteToStore } from '../../replica/writes/client-write.ts';
import type { HintRequest, ReplicateRequest } from '../../replica/writes/replicated-write.ts';
import type { QuorumReport } from '../api.ts';
import type { Channels } from '../driver/channel.ts';
import type { Effect, RequestEvent } from '../driver/machine.ts';
import type { MemberTally, RequestPlan } from '../routing/request-plan.ts';
import type { WritePolicy } from './write-policy.ts';

export interface WriteTask extends Pick<StoreMessage, 'write' | 'view' | 'zone' | 'isBatched'> {
  readonly policy: WritePolicy;
  /** How many writes its batch has; 0 if it is in none. */
  readonly batchSize: number;
  readonly isLww: boolean;
  /** The write is a delete that gets a rank if it is blind, and reads a majority (rule deletes-are-ranked). */
  readonly isRankedDelete: boolean;
  /** The quorum of the read before the write, if the client or the bucket has chosen one. */
  readonly r: QuorumLevel | undefined;
  /** Another node has received the write, and asks this one to coordinate it. */
  readonly isForwarded: boolean;
  /** When the write has reached the cluster. Only for first attempts, except under LWW, and if it reads for its receipt. */
  readonly arrivedAt: Timestamp;
  /** For the retry of a put or delete: when its first attempt was sent. Undefined before folder format 10. */
  readonly firstSentMs?: number | undefined;
  /** The timestamp in the client's `Causal-Context`. */
  readonly readAt: Timestamp | undefined;
  readonly timeoutMs: number;
}

export type WriteMessage =
  | SummaryMessage
  | StoreMessage
  | CopyMessage
  /** Only to this node: waits until its own copy is durable. */
  | { readonly kind: 'flush'; readonly sequence: Sequence; readonly durability: Durability; readonly asOwner: boolean }
  /** Only to this node: a majority of the owners has acknowledged that these dots are replaced. */
  | { readonly kind: 'confirm'; readonly key: ObjectKey; readonly dots: DotSet }
  /** Only to this node: keeps the write for an owner that has not acknowledged it, if there is space. */
  | {
      readonly kind: 'keep';
      readonly owner: MemberNumber;
      readonly address: KeyAddress;
      readonly written: LocalWrite;
    };

/** The stored write, for another owner or for a fallback. `isCatchUp`: that node has replied that it is behind. */
export type CopyMessage =
  | { readonly kind: 'replicate'; readonly request: ReplicateRequest; readonly isCatchUp?: boolean }
  | { readonly kind: 'hint'; readonly request: HintRequest; readonly isCatchUp?: boolean };

export interface SummaryMessage {
  readonly kind: 'summary';
  readonly request: SummaryRequest;
}

/** The index of a mode is its number in a message. */
export const STORE_MODES = ['final', 'tentative', 'repeat'] as const;

/** Asks a node to coordinate the write: to store it, and to replicate it. */
export interface StoreMessage {
  readonly kind: 'store';
  readonly write: WriteToStore;
  /**
   * - `final`: the write is stored as it is.
   * - `tentative`: nothing was read for the write. If it would drop receipts, or lose to an earlier LWW write, the
   *   owner objects: it stores nothing, and replies with its summary.
   * - `repeat`: the write was applied before. Only a node that has its receipt goes on, and stores nothing new.
   */
  readonly mode: (typeof STORE_MODES)[number];
  readonly view: MembershipView;
  /** The zone of the node that received the client's request. */
  readonly zone: string;
  /** Whether the write may share its messages with others of a batch. */
  readonly isBatched: boolean;
  /** Only to this node: the merged context of a majority, if it has just read that for an operation. */
  readonly majorityContext?: DotSet | undefined;
}

export type WriteReply =
  | { readonly kind: 'summary'; readonly summary: KeySummary }
  | StoredHere
  /** Another node has coordinated the write, and its quorum is met. */
  | { readonly kind: 'applied'; readonly applied: AppliedWrite }
  | { readonly kind: 'ack' }
  /** The receiver of a delta has missed earlier writes to the key. Without `deltas`, it needs the whole value. */
  | { readonly kind: 'behind'; readonly deltas: HintedWrites | undefined };

/** This node has stored the write, and has yet to replicate it. */
export interface StoredHere {
  readonly kind: 'stored';
  readonly written: LocalWrite;
  readonly plan: RequestPlan;
  /** Counts the owners that are known to be lost already. */
  readonly tally: MemberTally;
}

export interface AppliedWrite {
  readonly dot: Dot;
  /** The `Causal-Context` of the response: see `contextOfWrite`. */
  readonly context: DotSet;
  /** The states of sums that the client has seen. */
  readonly sums: readonly SumState[];
  /** The siblings that the coordinator held after the write. */
  readonly container: Container;
  readonly durable: Durability;
  readonly quorum: QuorumReport;
}

export type WriteEvent = RequestEvent<WriteMessage, WriteReply>;
export type WriteEffects = readonly Effect<WriteMessage, AppliedWrite>[];
export type WriteChannels = Channels<WriteMessage, WriteReply>;
