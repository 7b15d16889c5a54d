import { consistencyOf } from '../../core/cluster/bucket-properties.ts';
import { bucketOf } from '../../core/ids.ts';
import { areLinearizable } from '../../core/reduction/linearizable.ts';
import { StoreError } from '../../platform/contracts/errors.ts';
import type { Store } from '../../platform/contracts/ports.ts';
import type { MembershipView } from '../membership/membership-view.ts';
import { NO_INCARNATION, type ServingState } from '../membership/serving-state.ts';
import { checkNotDeleted } from './deleted-buckets.ts';
import type { KeyAddress } from './messages/key-address.ts';
import type { Ownership, PartitionRole } from './ownership.ts';
import type { ReplicateRequest } from './writes/replicated-write.ts';

interface Precondition {
  /** This node's role for the partition, by the view on which the message was sent. */
  readonly role: PartitionRole;
  /**
   * - `acceptsWrites`: the node has an incarnation, or has lost no data since the last one. Otherwise it would not know
   *   whose writes to reject (rule agreed-retirement).
   * - `hasIncarnation`: the metadata group has numbered this start, so the data folder is not an outdated copy.
   * - `mayRead`: the node has an incarnation, or no leader can be found.
   */
  readonly readiness?: 'acceptsWrites' | 'hasIncarnation' | 'mayRead';
  /**
   * The message carries a write: it must not come from a previous incarnation (rule agreed-retirement), nor outpace the
   * disk.
   */
  readonly isWrite?: boolean;
}

/** Preconditions for handling a partition message. A rejection changes nothing. */
const PRECONDITIONS = {
  read: { role: 'owner' },
  readPartial: { role: 'holder' },
  list: { role: 'owner' },
  replicate: { role: 'owner', readiness: 'acceptsWrites', isWrite: true },
  // Keeping a hint creates no dot, but needs an incarnation because its acknowledgement counts towards the quorum.
  hint: { role: 'fallback', readiness: 'hasIncarnation', isWrite: true },
  readHint: { role: 'fallback', readiness: 'mayRead' },
  readHintForRepair: { role: 'any', readiness: 'mayRead' },
  missing: { role: 'holder', readiness: 'hasIncarnation' },
  compare: { role: 'holder', readiness: 'hasIncarnation' },
} as const satisfies Record<string, Precondition>;

const OVERLOADED = { outcome: 'not_applied', retryable: true, retryAfterS: 1 } as const;

export interface AdmissionDeps {
  readonly ownership: Ownership;
  readonly servingState: Pick<ServingState, 'actor' | 'mayRead' | 'acceptsWrites'>;
  readonly store: Pick<Store, 'isBehind' | 'hasBacklog'>;
  /** Errors: conflict, for late writes of previous incarnations. */
  readonly checkIncarnation: (write: ReplicateRequest) => void;
  readonly currentView: () => MembershipView | undefined;
}

/** Errors: conflict (see {@link Ownership.check}), not-ready, overloaded. */
export type Admit = <K extends keyof typeof PRECONDITIONS>(
  message: K,
  address: (typeof PRECONDITIONS)[K] extends { isWrite: true } ? ReplicateRequest : Omit<KeyAddress, 'key'>,
) => void;

/** Creates the check that precedes the handling of every message about a partition. */
export function admission({ ownership, servingState, store, checkIncarnation, currentView }: AdmissionDeps): Admit {
  const isReady = {
    acceptsWrites: servingState.acceptsWrites.bind(servingState),
    hasIncarnation: () => servingState.actor !== undefined,
    mayRead: () => servingState.mayRead,
  };
  return (message, address) => {
    const { role, readiness, isWrite }: Precondition = PRECONDITIONS[message];
    ownership.check(address, role);
    if (readiness !== undefined && !isReady[readiness](address.partition))
      throw new StoreError('not-ready', NO_INCARNATION);
    if (isWrite !== true) return;
    const write = address as ReplicateRequest;
    // The hints of a deleted bucket are delivered without their values.
    if (write.isHintDelivery !== true || write.container.siblings.length > 0) {
      checkNotDeleted(currentView(), write);
      checkEventualAllowed(currentView(), write);
    }
    checkIncarnation(write);
    checkBackpressure(store);
    if ((write.isHintDelivery === true || write.canWait === true) && store.hasBacklog)
      throw new StoreError('overloaded', 'repairs wait until the disk has caught up', OVERLOADED);
  };
}

/** Rejects an eventual write to a linearizable or converting bucket (rule convert-when-empty). Errors: conflict. */
export function checkEventualAllowed(
  view: MembershipView | undefined,
  { key, container }: Pick<ReplicateRequest, 'key' | 'container'>,
): void {
  const consistency = view === undefined ? 'eventual' : consistencyOf(view.state, bucketOf(key));
  if (consistency === 'eventual' || consistency === 'deleting') return;
  if (!areLinearizable(container.siblings))
    throw new StoreError('conflict', 'the bucket is linearizable, and accepts no eventually consistent writes');
}

/** Errors: overloaded, if writes outpace the disk. */
export function checkBackpressure(store: Pick<Store, 'isBehind'>): void {
  if (!store.isBehind) return;
  throw new StoreError('overloaded', 'writes outpace the disk', OVERLOADED);
}
