import { StoreError } from '../contracts/errors.ts';
import { hasPartitionKeys } from '../core/bucket-name.ts';
import { membersBefore } from '../core/cluster/member-status.ts';
import { PROTOCOL_VERSION } from '../rpc/protocol.ts';
import { type ClusterDeps, requireView } from './coordinator-deps.ts';

/**
 * Rejects a bucket with partition keys while the previous release may get its data, since that would place each key by
 * all its bytes (rule upgrade-before-data). Errors: conflict.
 */
export function checkSupported(cluster: ClusterDeps, bucket: string): void {
  if (cluster.isUpgraded() || !hasPartitionKeys(bucket)) return;
  const members = membersBefore(requireView(cluster).state, PROTOCOL_VERSION).join(', ') || 'them';
  const need = 'every member must have started with 0.8.0 or later';
  const detail = `${bucket} has partition keys, for which ${need}: start ${members} with it first`;
  throw new StoreError('conflict', detail, { field: 'bucket', outcome: 'not_applied', retryable: false });
}
