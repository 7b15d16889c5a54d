/** What the parts of an eventual read pass to each other. */

import type { Container } from '../../../core/causality/container.ts';
import type { HiddenWrites } from '../../../core/causality/merged-replies.ts';
import type { Member } from '../../../core/cluster/cluster-state.ts';
import type { NodeId } from '../../../core/ids.ts';
import type { Quorum, QuorumRequirement } from '../../../core/quorum/quorum-spec.ts';
import type { MembershipView } from '../../membership/membership-view.ts';
import type { KeyAddress } from '../../replica/messages/key-address.ts';
import type { ReplicateRequest } from '../../replica/writes/replicated-write.ts';
import type { AskedAs } from '../explanation.ts';
import type { Contact, RequestPlan } from '../routing/request-plan.ts';

/** All that is fixed when a read of the key at this address begins. */
export interface PlannedRead extends KeyAddress {
  readonly self: NodeId;
  readonly zone: string;
  readonly view: MembershipView;
  readonly plan: RequestPlan;
  readonly quorum: Quorum;
  readonly requirements: readonly QuorumRequirement<Member>[];
}

export type ReadMessage = ReplicaQuery | WriteBackMessage | RepairMessage;

/** Reads an owner's replica, or a fallback's hints. */
export interface ReplicaQuery {
  readonly kind: 'query';
  readonly read: PlannedRead;
  readonly contact: Contact;
  /** `holder`: the node is asked again, for the versions of which it has sent only the dots. */
  readonly askedAs: Exclude<AskedAs, 'fallback'> | 'holder';
  /** The node may leave out large values, because another one is asked for them. */
  readonly areDotsEnough: boolean;
}

export interface WriteBackMessage {
  readonly kind: 'write-back';
  readonly update: ReplicateRequest;
}

/** Hands a read repair to this node, which sends it in the background. */
export interface RepairMessage {
  readonly kind: 'repair';
  readonly owners: readonly NodeId[];
  readonly update: ReplicateRequest;
}

/** `no-hint`: a fallback has no hint for the key. It counts as lost: only owners can say that there is no value. */
export type ReadReply = Found | { readonly kind: 'no-hint' } | { readonly kind: 'ack' };

export interface Found {
  readonly kind: 'found';
  /** Filled, and durable at the node (rule reply-after-flush). Versions may be omitted if dots were enough. */
  readonly container: Container;
  readonly hidden: HiddenWrites;
}
