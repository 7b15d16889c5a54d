/** The messages of writes to eventual buckets, as their machines see them. */

import type { Container } from '../../../core/causality/container.ts';
import type { Dot } from '../../../core/causality/dot.ts';
import type { DotSet } from '../../../core/causality/dot-set.ts';
import type { HintedWrites } from '../../../core/causality/hinted-writes.ts';
import type { Timestamp } from '../../../core/causality/timestamp.ts';
import type { KeySummary } from '../../../core/contexts/key-summary.ts';
import type { SumState } from '../../../core/crdt/sum-states.ts';
import type { MemberNumber } from '../../../core/ids.ts';
import type { QuorumLevel } from '../../../core/quorum/quorum-spec.ts';
import type { Durability, Sequence } from '../../../platform/contracts/ports.ts';
import type { MembershipView } from '../../membership/membership-view.ts';
import type { LocalWrite } from '../../replica/replicas.ts';
import type { WriteToStore } from '../../replica/writes/client-write.ts';
import type { HintRequest, ReplicateRequest } from '../../replica/writes/replicated-write.ts';
import type { QuorumReport } from '../api.ts';
import type { Channels } from '../driver/channel.ts';
import type { Effect, Failure, RequestEvent } from '../driver/machine.ts';
import type { MemberTally, RequestPlan } from '../routing/request-plan.ts';
import type { ByPlace, Placed } from './by-place.ts';
import type { WritePolicy } from './write-policy.ts';

/** What the node that stores a write must know beside it. */
export interface StoreTerms {
  /**
   * - `final`: the write is stored as it is.
   * - `tentative`: nothing was read for the write. If it would drop receipts, or lose to an earlier LWW write, the
   *   owner objects: it stores nothing, and replies with its summary.
   * - `repeat`: the write was applied before. Only a node that has its receipt goes on, and stores nothing new.
   */
  readonly mode: StoreMode;
  readonly view: MembershipView;
  /** The zone of the node that received the client's request. */
  readonly zone: string;
  /** Only to this node: the merged context of a majority, if it has just read that for an operation. */
  readonly majorityContext?: DotSet | undefined;
}

/** The index of a mode is its number in a message. */
export const STORE_MODES = ['final', 'tentative', 'repeat'] as const;
export type StoreMode = (typeof STORE_MODES)[number];

export interface WriteTask extends Pick<StoreTerms, 'view' | 'zone'> {
  /** As the client has sent it. */
  readonly write: WriteToStore;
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
  /** For the retry of a put or delete: when its first attempt was sent. */
  readonly firstSentMs?: number | undefined;
  /** The timestamp in the client's `Causal-Context`. */
  readonly readAt: Timestamp | undefined;
}

/** A write of a lane, with the context and timestamp that it has been given so far. */
export interface PlacedWrite extends Placed {
  readonly write: WriteToStore;
}

/** A write of a lane, as far as its read needs it. */
export interface SummaryReader extends Placed {
  readonly task: Pick<WriteTask, 'write' | 'policy' | 'zone' | 'r' | 'firstSentMs'>;
}

/** A message concerns all writes of its lane at the time. They may change afterwards, so it is encoded at once. */
export type WriteMessage =
  | SummaryMessage
  | StoreMessage
  | CopyMessage
  /** Only to this node: waits until its own copies are durable. */
  | {
      readonly kind: 'flush';
      readonly entries: readonly Placed[];
      readonly sequence: Sequence;
      readonly durability: Durability;
      readonly asOwner: boolean;
    }
  /** Only to this node: a majority of the owners has acknowledged that their unconfirmed dots are replaced. */
  | { readonly kind: 'confirm'; readonly entries: readonly StoredWrite[] }
  /** Only to this node: keeps the writes for an owner that has not acknowledged them, if there is space. */
  | { readonly kind: 'keep'; readonly entries: readonly StoredWrite[]; readonly owner: MemberNumber };

interface RemoteMessage {
  /** Its key is cold at the receiver, so no other request may share the message. */
  readonly hasColdKey?: boolean;
}

export interface SummaryMessage extends RemoteMessage {
  readonly kind: 'summary';
  readonly entries: readonly SummaryReader[];
  /** Tells the messages of one read from those of an earlier one. */
  readonly round: number;
  /** Asks a fallback for what its hints hold. */
  readonly ofHints: boolean;
}

/** Asks a node to coordinate the writes: to store them, and to replicate them. */
export interface StoreMessage extends StoreTerms, RemoteMessage {
  readonly kind: 'store';
  readonly entries: readonly PlacedWrite[];
  /** Whether other lanes of a batch may share the message. */
  readonly isBatched: boolean;
}

/** Stored writes, for another owner or for a fallback. `isCatchUp`: that node has replied that it is behind. */
export type CopyMessage = CopiesOf<'replicate', ReplicateRequest> | CopiesOf<'hint', HintRequest>;

interface CopiesOf<Kind, Request> extends RemoteMessage {
  readonly kind: Kind;
  readonly entries: readonly Copy<Request>[];
  readonly isCatchUp: boolean;
}

export interface Copy<Request> extends Placed {
  readonly request: Request;
}

/** What a node replies for one write. */
export type WriteReply =
  | { readonly kind: 'summary'; readonly summary: KeySummary }
  | StoredWrite
  /** The owner has stored nothing of a tentative write. */
  | { readonly kind: 'objection'; readonly summary: KeySummary }
  /** This node has stored nothing, because it must first wait for the write, or examine it. The others need not. */
  | { readonly kind: 'send alone' }
  /** Another node has coordinated the write, and its quorum is met. */
  | { readonly kind: 'applied'; readonly applied: AppliedWrite }
  | { readonly kind: 'ack' }
  /** The receiver of a delta has missed earlier writes to the key. Without `deltas`, it needs the whole value. */
  | { readonly kind: 'behind'; readonly deltas: HintedWrites | undefined }
  | { readonly kind: 'failed'; readonly failure: Failure }
  /** A bug at this node. It fails only this write. */
  | { readonly kind: 'thrown'; readonly error: unknown };

/** This node has stored the write, and has yet to replicate it. */
export interface StoredWrite extends PlacedWrite {
  readonly kind: 'stored';
  readonly written: LocalWrite;
  readonly plan: RequestPlan;
  /** Counts the owners that are known to be lost already. The writes of a lane share it, so it must not change. */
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

export type WriteReplies = ByPlace<WriteReply>;
export type AppliedWrites = ByPlace<AppliedWrite>;
export type WriteEvent = RequestEvent<WriteMessage, WriteReplies>;
export type WriteEffects = readonly Effect<WriteMessage, AppliedWrites>[];
export type WriteChannels = Channels<WriteMessage, WriteReplies>;
