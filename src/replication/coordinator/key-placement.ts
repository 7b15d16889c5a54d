import { consistencyOf } from '../../core/cluster/bucket-properties.ts';
import type { Member } from '../../core/cluster/cluster-state.ts';
import { objectKey } from '../../core/ids.ts';
import { formatList } from '../../core/lists.ts';
import { isMissedQuorum, StoreError } from '../../platform/contracts/errors.ts';
import type { ClusterDeps } from './coordinator-deps.ts';

/**
 * Adds to the error of a missed quorum what a client needs before it asks for a lower one: the key's owners, and
 * whether its bucket is linearizable. Its text names the owners that have failed. Other errors stay as they are.
 */
export function withKeyPlacement(
  { currentView, partitionOf }: Pick<ClusterDeps, 'currentView' | 'partitionOf'>,
  { bucket, key }: { readonly bucket: string; readonly key: string },
  error: unknown,
): unknown {
  const view = currentView();
  if (view === undefined || !(error instanceof StoreError) || !isMissedQuorum(error.code)) return error;
  const partition = partitionOf(objectKey(bucket, key));
  const owners = view.servingOwnersOf(partition).map(({ id }) => id);
  const linearizable = consistencyOf(view.state, bucket) !== 'eventual';
  const message = withFailedOwners(error, view.allOwnersOf(partition));
  return new StoreError(error.code, message, { ...error.details, owners, linearizable }, { cause: error });
}

/**
 * While the partition moves, all owners that serve it may be up, and Redis clients see nothing but the text. An owner
 * that has declined is not at fault: it may only lack the same quorum.
 */
function withFailedOwners({ code, message, details }: StoreError, owners: readonly Member[]): string {
  const failed = owners
    .map(({ id }) => id)
    .filter((id) => details.failed?.some((one) => one.node === id && one.code !== 'declined'));
  if (code !== 'quorum-impossible' || failed.length === 0) return message;
  return `${message} (failed ${failed.length === 1 ? 'owner' : 'owners'}: ${formatList(failed.toSorted())})`;
}
