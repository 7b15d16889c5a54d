import { LocalApi } from '../admin/local-api.ts';
import { retentionOf } from '../admin/retention.ts';
import type { NodeId } from '../core/ids.ts';
import type { ClusterConfig } from '../platform/config/cluster-config.ts';
import type { Calls } from '../platform/rpc/calls.ts';
import { type CoordinatorLayer, createCoordinatorLayer } from './wiring/coordinator-layer.ts';
import { createFeatures, type Features, replicaObserver } from './wiring/features.ts';
import { createLifecycle } from './wiring/lifecycle.ts';
import { createMembershipLayer, type NodeBase } from './wiring/membership-layer.ts';
import type { NodePorts } from './wiring/node-ports.ts';
import { createRepairLayer, createSyncState, type RepairLayer } from './wiring/repair-layer.ts';
import { createReplicaLayer, type ReplicaLayer, serveReplicas } from './wiring/replica-layer.ts';
import { createCalls } from './wiring/rpc-layer.ts';

export type Node = Readonly<ReturnType<typeof createNode>>;

/**
 * Creates a node from its ports, layer by layer. Production and the simulator use the same code. The callbacks here are
 * the only references from a layer to a later one: no constructor may call them.
 */
export function createNode(config: ClusterConfig, self: NodeId, ports: NodePorts) {
  const base: NodeBase = createMembershipLayer(config, self, ports, {
    examine: (state) => replica.recovery.examine(state),
    hasHints: () => !replica.hints.isEmpty,
    repairAwaitsMembers: () => replica.recovery.awaitsMembers,
    seesQuorums: () => api.seesQuorums,
    onView() {
      repair.antiEntropy.viewChanged();
      features.purge.viewChanged();
      features.quotaPolls.viewChanged();
      features.changes.viewChanged();
    },
  });
  const replica: ReplicaLayer = createReplicaLayer(base, {
    observer: replicaObserver(() => features),
    withoutSpent: (partition, receipts) => repair.spentReceipts.withoutSpent(partition, receipts),
    onUnsentDelete: (partition, key) => repair.deletePush.add(partition, key),
    isStopped: () => isStopped(),
  });
  const sync = createSyncState(base, replica);
  const calls: Calls = createCalls(base, replica, {
    onConnected(peer) {
      if (ports.antiEntropy !== false) repair.antiEntropy.connected(peer);
    },
    onDisconnected(peer) {
      replica.replicas.onDisconnect(peer);
      sync.inSync.disconnected(peer);
    },
  });
  serveReplicas(base, replica, calls);
  const coordinator = createCoordinatorLayer(base, replica, calls);
  const features = createFeatures(base, replica, coordinator);
  const repair = createRepairLayer(base, replica, sync, calls, {
    onBlockedExpiry: (partition, key) => features.linearizable.expiry.onExpired(partition, key),
    onCaughtUp: features.linearizable.onCaughtUp,
  });
  const api = createApi(base, coordinator, repair, features);
  const { lifecycle, isStopped } = createLifecycle(base, { replica, calls, coordinator, repair, features });
  return {
    ...lifecycle,
    api,
    membership: base.membership,
    calls,
    antiEntropy: repair.antiEntropy,
    contents: sync.contents,
    replicas: replica.replicas,
    readRepairs: coordinator.readRepairs,
    writes: coordinator.eventual.counts,
    hedge: coordinator.deps.hedge,
    hedges: coordinator.deps.hedges,
    hints: replica.hints,
    retention: () => retentionOf(coordinator.deps),
    promises: features.linearizable.promises,
    transactions: features.transactions.counts,
    hlc: replica.hlc,
    handoff: repair.handoff,
    expiry: repair.expiry,
    recovery: replica.recovery,
    backups: features.backups,
    changes: features.changes,
    indexes: features.indexes,
    redis: features.redis,
    /** Partitions that this node is fetching to become their owner. */
    incoming: repair.incoming,
  };
}

function createApi(
  { ports, membership }: NodeBase,
  { deps }: CoordinatorLayer,
  { incoming }: RepairLayer,
  { keys, feeds: { feeds, watch }, buckets, changes }: Features,
): LocalApi {
  const api = new LocalApi(
    keys,
    deps,
    membership,
    buckets,
    incoming,
    feeds,
    watch,
    changes,
    ports.security,
    ports.program,
  );
  api.serve();
  return api;
}
