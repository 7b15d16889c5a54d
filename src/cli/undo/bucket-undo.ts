import type { BucketChanges } from '../../client/admin/property-change.ts';
import type { QuorateClient } from '../../client/quorate-client.ts';
import { deletionOf } from '../../core/cluster/bucket-deletion.ts';
import type { ClusterState } from '../../core/cluster/cluster-state.ts';
import { keyRange } from '../../core/key-range.ts';
import type { BackedUpKeys } from '../../features/backups/backed-up-keys.ts';
import { FatalError } from '../../platform/contracts/errors.ts';
import { dumpedProperties } from '../data/dump-properties.ts';
import { requireBucket } from '../data/empty-dump.ts';
import { hasKeys } from '../data/has-keys.ts';
import { EXIT } from '../exit-codes.ts';
import { LIMITS } from '../load/target-bucket.ts';

export interface BucketPlan {
  readonly isLww: boolean;
  /** The properties that a deleted bucket gets back: some before its keys, and its limits after them. */
  readonly properties: BucketChanges;
  readonly limits: BucketChanges;
}

/** Errors: FatalError (3), if neither a moment nor the cluster has the bucket; ClientError. */
export async function requireKnownBucket(
  client: QuorateClient,
  bucket: string,
  moments: readonly BackedUpKeys[],
): Promise<void> {
  const isIn = (moment: BackedUpKeys): boolean =>
    moment.state.buckets.has(bucket) || !moment.keysIn(keyRange(bucket, {})).next().done;
  if (!moments.some(isIn) && (await hasKeys(client, bucket)) === false) await requireBucket(client, bucket);
}

/** The deletions of the bucket that have begun between two states. */
function deletionsBetween(earlier: ClusterState, later: ClusterState, bucket: string): number {
  const ended = later.deletions?.ended.filter((one) => one.bucket === bucket && one.epoch > earlier.epoch) ?? [];
  const running = (state: ClusterState): number => Number(deletionOf(state, bucket) !== undefined);
  return ended.length + running(later) - running(earlier);
}

/** Errors: ClientError; FatalError (6), if the bucket is not fit for its old keys any more. */
export async function planBucket(
  client: QuorateClient,
  { bucket, prefix }: { readonly bucket: string; readonly prefix: string | undefined },
  { since, until, latest }: Readonly<Record<'since' | 'until' | 'latest', ClusterState>>,
): Promise<BucketPlan> {
  if (deletionsBetween(until, latest, bucket) > 0)
    throw new FatalError(`${bucket} was deleted after --until: expected a time after that`, EXIT.unmet);
  const old = dumpedProperties(since.buckets.get(bucket) ?? {});
  const own = dumpedProperties(await client.bucket(bucket).ownProperties({ prefix }));
  if (deletionsBetween(since, until, bucket) === 0) {
    if ((own.conflict === 'linearizable') === (old.conflict === 'linearizable') || !since.buckets.has(bucket))
      return { isLww: own.conflict === 'lww', properties: {}, limits: {} };
  } else if (own.conflict === old.conflict || (own.conflict === undefined && !(await hasKeys(client, bucket)))) {
    const lacking = Object.entries(old).filter(
      ([name, value]) => value !== undefined && Reflect.get(own, name) === undefined,
    );
    const only = (isLimit: boolean) =>
      Object.fromEntries(lacking.filter(([name]) => LIMITS.includes(name) === isLimit));
    return { isLww: old.conflict === 'lww', properties: only(false), limits: only(true) };
  }
  const conflicts = `${own.conflict ?? 'siblings'}, and had ${old.conflict ?? 'siblings'}`;
  throw new FatalError(`${bucket} now has conflict=${conflicts}: use \`dump --from\` and \`load\``, EXIT.unmet);
}
