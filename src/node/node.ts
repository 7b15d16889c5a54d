import { LocalApi } from '../admin/local-api.ts';
import type { IncomingTransfer } from '../admin/plans/transfers.ts';
import type { ClusterConfig } from '../config/cluster-config.ts';
import type { Hedges } from '../coordinator/driver/hedges.ts';
import type { EventualDeps } from '../coordinator/write/eventual-writes.ts';
import { ByteWriter } from '../core/bytes.ts';
import type { NodeId } from '../core/ids.ts';
import type { HedgeDelay } from '../core/quorum/hedge-delay.ts';
import { BackupSource } from '../features/backups/backup-source.ts';
import { ChangeFeeds } from '../features/feeds/change-feed.ts';
import { KeyWatch } from '../features/feeds/key-watch.ts';
import type { PromiseStore } from '../features/linearizable/acceptor/promise-store.ts';
import type { Membership } from '../membership/membership.ts';
import type { Recovery } from '../recovery/recovery.ts';
import type { AntiEntropy } from '../repair/anti-entropy/anti-entropy.ts';
import type { ContentChecks } from '../repair/anti-entropy/content-repair.ts';
import type { HintedHandoff } from '../repair/hinted-handoff/hinted-handoff.ts';
import type { ReadRepairs } from '../repair/read-repair/read-repairs.ts';
import type { HintStore } from '../replica/hints/hint-store.ts';
import type { Replicas } from '../replica/replicas.ts';
import type { Calls } from '../rpc/calls.ts';
import { METHOD } from '../rpc/protocol.ts';
import { Keys } from './keys.ts';
import { type CoordinatorLayer, createCoordinatorLayer } from './wiring/coordinator-layer.ts';
import { createLifecycle, type Lifecycle } from './wiring/lifecycle.ts';
import { createMembershipLayer, type NodeBase } from './wiring/membership-layer.ts';
import type { NodePorts } from './wiring/node-ports.ts';
import { createRepairLayer, createSyncState, type RepairLayer } from './wiring/repair-layer.ts';
import { createReplicaLayer, type ReplicaLayer } from './wiring/replica-layer.ts';
import { createCalls } from './wiring/rpc-layer.ts';

export interface Node extends Lifecycle {
  readonly api: LocalApi;
  readonly membership: Membership;
  readonly calls: Calls;
  readonly antiEntropy: AntiEntropy;
  readonly contents: ContentChecks;
  readonly replicas: Replicas;
  readonly readRepairs: ReadRepairs;
  readonly writes: Readonly<EventualDeps['counts']>;
  readonly hedge: HedgeDelay;
  readonly hedges: Hedges;
  readonly hints: HintStore;
  readonly promises: PromiseStore;
  readonly handoff: HintedHandoff;
  readonly recovery: Recovery;
  readonly backups: BackupSource;
  /** Partitions that this node is fetching to become their owner. */
  readonly incoming: () => readonly IncomingTransfer[];
}

/**
 * Creates a node from its ports, layer by layer. Production and the simulator use the same code. The callbacks here are
 * the only references from a layer to a later one: no constructor may call them.
 */
export function createNode(config: ClusterConfig, self: NodeId, ports: NodePorts): Node {
  const base: NodeBase = createMembershipLayer(config, self, ports, {
    examine: (state) => replica.recovery.examine(state),
    hasHints: () => !replica.hints.isEmpty,
    seesQuorums: () => api.seesQuorums,
    onView() {
      repair.antiEntropy.viewChanged();
      repair.purge.viewChanged();
      coordinator.quotaPolls.viewChanged();
    },
  });
  const replica: ReplicaLayer = createReplicaLayer(base, {
    notifyChanged: (node, name) => calls.notify(node, METHOD.changed, new ByteWriter().string(name).view()),
    isStopped: () => isStopped(),
  });
  const sync = createSyncState(base, replica);
  const calls: Calls = createCalls(base, replica, sync, {
    coordinator: () => coordinator,
    repair: () => repair,
    api: () => api,
  });
  const coordinator = createCoordinatorLayer(base, replica, calls);
  const repair = createRepairLayer(base, replica, sync, coordinator);
  const api = createApi(base, replica, coordinator, repair);
  const { membership } = base;
  const { replicas, hints, promises, recovery } = replica;
  const backups = new BackupSource({
    ...base.common,
    hints,
    checksum32: ports.checksum32,
    appliedIndex: () => membership.raftMetrics?.applied ?? 0,
  });
  const { lifecycle, isStopped } = createLifecycle(base, { replica, calls, coordinator, repair, backups });
  return {
    ...lifecycle,
    api,
    membership,
    calls,
    antiEntropy: repair.antiEntropy,
    contents: sync.contents,
    replicas,
    readRepairs: coordinator.readRepairs,
    writes: coordinator.eventual.counts,
    hedge: coordinator.deps.hedge,
    hedges: coordinator.deps.hedges,
    hints,
    promises,
    handoff: repair.handoff,
    recovery,
    backups,
    incoming: repair.incoming,
  };
}

function createApi(
  { config, ports, membership }: NodeBase,
  { followed }: ReplicaLayer,
  { deps, eventual, linearizable, ownerQueries, relay, scripts }: CoordinatorLayer,
  { incoming }: RepairLayer,
): LocalApi {
  const feeds = new ChangeFeeds(linearizable, ownerQueries, followed);
  const watch = new KeyWatch(deps, followed);
  const { valueBytes } = config.limits;
  const keys = new Keys(eventual, linearizable, { ...deps, ownerQueries, valueBytes });
  const parts = { feeds, watch, pubsub: relay, scripts };
  return new LocalApi(keys, deps, membership, valueBytes, incoming, parts, ports.security, ports.program);
}
