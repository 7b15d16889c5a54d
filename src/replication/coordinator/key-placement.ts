import { consistencyOf } from '../../core/cluster/bucket-properties.ts';
import { objectKey } from '../../core/ids.ts';
import { isMissedQuorum, StoreError } from '../../platform/contracts/errors.ts';
import type { ClusterDeps } from './coordinator-deps.ts';

/**
 * Adds to the error of a missed quorum what a client needs before it asks for a lower one: the key's owners, and
 * whether its bucket is linearizable. Other errors stay as they are.
 */
export function withKeyPlacement(
  { currentView, partitionOf }: Pick<ClusterDeps, 'currentView' | 'partitionOf'>,
  { bucket, key }: { readonly bucket: string; readonly key: string },
  error: unknown,
): unknown {
  const view = currentView();
  if (view === undefined || !(error instanceof StoreError) || !isMissedQuorum(error.code)) return error;
  const owners = view.servingOwnersOf(partitionOf(objectKey(bucket, key))).map(({ id }) => id);
  const linearizable = consistencyOf(view.state, bucket) !== 'eventual';
  return new StoreError(error.code, error.message, { ...error.details, owners, linearizable }, { cause: error });
}
