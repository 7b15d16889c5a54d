import type { RunningDeletion } from '../../core/cluster/cluster-state.ts';
import { BackupSource } from '../../features/backups/backup-source.ts';
import { ChangeSource } from '../../features/backups/changes/change-source.ts';
import { BucketPurge } from '../../features/buckets/bucket-purge.ts';
import { createBuckets } from '../../features/buckets/create-buckets.ts';
import { createCollections } from '../../features/collections/create-collections.ts';
import { createFeeds } from '../../features/feeds/create-feeds.ts';
import { createLinearizable } from '../../features/linearizable/create-linearizable.ts';
import { createListings } from '../../features/listings/create-listings.ts';
import { Transactions } from '../../features/transactions/transactions.ts';
import { KeyService } from '../../keys/key-service.ts';
import type { ReplicaObserver } from '../../replication/replica/partition/partition-replica.ts';
import { createRedisSharing } from '../../server/redis/create-sharing.ts';
import { readUpdate } from '../../server/redis/keys/update.ts';
import type { CoordinatorLayer } from './coordinator-layer.ts';
import type { NodeBase } from './membership-layer.ts';
import type { ReplicaLayer } from './replica-layer.ts';

export type Features = ReturnType<typeof createFeatures>;

/** Builds the features on the core, which imports none of them, and knows only their stored formats. */
export function createFeatures(
  { config, ports, membership, common, nowMs }: NodeBase,
  { replicas, versions, hints, hlc, cutClock }: ReplicaLayer,
  { deps, eventual, ownerQueries }: CoordinatorLayer,
) {
  const appliedIndex = (): number => membership.raftMetrics?.applied ?? 0;
  const changes = new ChangeSource({
    ...common,
    hlc,
    cutClock,
    appliedIndex,
    proposeFollower: (follower, timeoutMs) => membership.proposals.expectFollower(follower, timeoutMs),
  });
  const collections = createCollections(deps, common.pacer);
  const linearizable = createLinearizable({
    ...deps,
    logger: common.logger,
    checksum32: ports.checksum32,
    onFatal: ports.onFatal,
    collectionsOn: collections.valuesOn,
    settle: (key, lock) => transactions.settle(key, lock),
    versions,
    removals: changes.marker,
    valueBytes: config.limits.valueBytes,
    readUpdate: (input, key) => readUpdate(input, replicas.capacity.valueBytesOf(key)),
  });
  const transactions: Transactions = new Transactions({ ...linearizable.deps, requestMs: config.timeouts.requestMs });
  const pageSweeper = collections.attachTo(linearizable.deps);

  const feeds = createFeeds(linearizable.deps, ownerQueries);
  const listing = createListings(
    {
      ...deps,
      ownerQueries,
      valueBytes: config.limits.valueBytes,
      pacer: common.pacer,
      logger: common.logger,
      onFatal: ports.onFatal,
    },
    ports.indexLimits,
  );
  const { buckets, quotaPolls } = createBuckets(listing, membership);
  const { promises, histories } = linearizable;
  const report = (deletion: RunningDeletion) => membership.proposals.reportPurge(deletion);
  const purge = new BucketPurge({ ...common, replicas, hints, promises, histories, report });

  const backups = new BackupSource({ ...common, hints, hlc, nowMs, checksum32: ports.checksum32, appliedIndex });
  const keys = new KeyService(eventual, linearizable.deps, listing, transactions);
  const redis = createRedisSharing(deps);
  return {
    keys,
    indexes: listing.indexes,
    linearizable,
    transactions,
    pageSweeper,
    feeds,
    buckets,
    purge,
    quotaPolls,
    backups,
    changes,
    redis,
  };
}

/** Tells the features what the replicas store. The replicas are built first, so they get the features through a function. */
export const replicaObserver = (features: () => Features): ReplicaObserver => ({
  beforeRemoval: (partition, key, first) => features().linearizable.promises.beforePurge(partition, key, first),
  onChanged(partition, key, before, after) {
    features().pageSweeper.backlog.changed(partition, key, before, after);
    features().linearizable.archive.onStored(key, after.siblings[0], before.siblings[0]);
    features().linearizable.deps.lockQueues.onChanged(key, after.siblings);
    features().indexes.onChanged(partition, key, after);
    features().feeds.onKeyChanged(key);
  },
  onInstalled: (partition, key, before, change) =>
    features().changes.marker.onInstalled(partition, key, before, change),
  onCoordinated: (write, dots) => features().changes.marker.onCoordinated(write, dots),
  onScanned: (partition, key, stored) => features().pageSweeper.backlog.onScanned(partition, key, stored),
});
