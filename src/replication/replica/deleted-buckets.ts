/** Keeps the data of a deleted bucket from being stored again (rule bucket-stays-deleted). */

import type { Siblings } from '../../core/causality/sibling-list.ts';
import { deletionOf, hasDeletionsSince, waitsFor, wasDeletedSince } from '../../core/cluster/bucket-deletion.ts';
import { consistencyOf } from '../../core/cluster/bucket-properties.ts';
import type { ClusterState } from '../../core/cluster/cluster-state.ts';
import { bucketOf, type ObjectKey, objectKey } from '../../core/ids.ts';
import { ownerKeyOf, PAGES_BUCKET } from '../../core/pages/page-keys.ts';
import { acceptedIn } from '../../core/reduction/linearizable.ts';
import { StoreError } from '../../platform/contracts/errors.ts';
import type { MembershipView } from '../membership/membership-view.ts';
import type { KeyAddress } from './messages/key-address.ts';

type SentKey = Pick<KeyAddress, 'epoch' | 'key'>;

/**
 * Whether data that was sent or requested in that epoch may belong to a deleted bucket. Such data is rejected, never
 * dropped: a sender that knows the end of the deletion already has the data of a new bucket.
 */
export function mayBeDeleted(view: MembershipView | undefined, { epoch, key }: SentKey): boolean {
  if (view === undefined || !hasDeletionsSince(view.state, epoch)) return false;
  const bucket = bucketOf(ownerKeyOf(key));
  return deletionOf(view.state, bucket) !== undefined || wasDeletedSince(view.state, bucket, epoch);
}

/** Errors: conflict, if {@link mayBeDeleted}. */
export function checkNotDeleted(view: MembershipView | undefined, sent: SentKey): void {
  if (mayBeDeleted(view, sent)) throw new StoreError('conflict', 'the bucket is being deleted, or has been deleted');
}

/** Rejects a client's request. Errors: conflict. */
export function checkNotDeleting(state: ClusterState, bucket: string): void {
  const deletion = deletionOf(state, bucket);
  if (deletion === undefined) return;
  const nodes = waitsFor(state, deletion).map(({ id }) => id);
  const rest = nodes.length === 0 ? '' : `: its name is free again once it is gone from ${nodes.join(', ')}`;
  throw new StoreError('conflict', `${bucket} is being deleted${rest}`, { outcome: 'not_applied', retryable: true });
}

/** The prefixes of the bucket's keys and of their pages. */
export function keyPrefixesOf(bucket: string): readonly ObjectKey[] {
  const keys = objectKey(bucket, '');
  return [keys, objectKey(PAGES_BUCKET, keys)];
}

/**
 * Whether these are eventually consistent values in a linearizable bucket. It was empty when it became linearizable
 * (rule convert-when-empty), so they were deleted before that, and have come back with a backup.
 *
 * A node's state proves that only while the node has an incarnation: then no deletion of the bucket can have ended
 * without its report.
 */
export function predateBucket(state: ClusterState, key: ObjectKey, siblings: Siblings): boolean {
  return (
    siblings.length > 0 && consistencyOf(state, bucketOf(key)) === 'linearizable' && acceptedIn(siblings) === undefined
  );
}
