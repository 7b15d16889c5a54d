import type { TokenMac } from '../../core/contexts/context-token.ts';
import { HedgeDelay } from '../../core/hedging/hedge-delay.ts';
import type { NodeId } from '../../core/ids.ts';
import { withPageKeys } from '../../core/pages/page-keys.ts';
import { partitioner } from '../../core/ring/partitioner.ts';
import { CallBatcher } from '../../platform/rpc/call-batcher.ts';
import type { Calls } from '../../platform/rpc/calls.ts';
import { type ClusterDeps, type CoordinatorDeps, requireView } from '../../replication/coordinator/coordinator-deps.ts';
import { Hedges } from '../../replication/coordinator/driver/hedges.ts';
import { RequestUnits } from '../../replication/coordinator/driver/request-units.ts';
import { OwnerQueries } from '../../replication/coordinator/queries/owner-queries.ts';
import { readChannels } from '../../replication/coordinator/read/read-channels.ts';
import { NodeDistances } from '../../replication/coordinator/routing/node-distances.ts';
import { RequestLatencies } from '../../replication/coordinator/routing/request-latencies.ts';
import { RequestPlans } from '../../replication/coordinator/routing/request-plan.ts';
import { SlowLog } from '../../replication/coordinator/slow-log.ts';
import type { EventualDeps } from '../../replication/coordinator/write/eventual-writes.ts';
import { clientLanes } from '../../replication/coordinator/write/eventual-writes.ts';
import { storeHandler } from '../../replication/coordinator/write/store-handler.ts';
import { STORE } from '../../replication/coordinator/write/store-message.ts';
import { TouchedBuckets } from '../../replication/coordinator/write/touched-buckets.ts';
import { writeChannels } from '../../replication/coordinator/write/write-channels.ts';
import { ReadRepairs } from '../../replication/repair/read-repair/read-repairs.ts';
import { KEEP_HINT } from '../../replication/replica/hints/hint-messages.ts';
import { READ_SUMMARY } from '../../replication/replica/messages/key-summaries.ts';
import { REPLICATE } from '../../replication/replica/messages/replicate.ts';
import type { NodeBase } from './membership-layer.ts';
import type { NodePorts } from './node-ports.ts';
import type { ReplicaLayer } from './replica-layer.ts';

export type CoordinatorLayer = ReturnType<typeof createCoordinatorLayer>;

/** The components that coordinate the requests of clients. */
export function createCoordinatorLayer(base: NodeBase, replica: ReplicaLayer, calls: Calls) {
  const { self, clock } = base.common;
  const { fallback, versions, summaries, ingest } = replica;
  const readRepairs = new ReadRepairs({ self, calls, clock, ingest });
  const { deps, distances } = createSharedDeps(base, replica, calls);
  const storing = { ...deps, fallback, summaries, readChannels: readChannels(deps, readRepairs) };
  const writing = {
    ...storing,
    versions,
    writeChannels: writeChannels(storing),
    isSuspect: (node: NodeId) => deps.hedges.isSuspect(node, clock.monotonicMs()),
    touchedBuckets: new TouchedBuckets(base.membership),
    counts: { unchecked: 0, hedged: 0 },
  };
  const eventual: EventualDeps = { ...writing, lanes: clientLanes(writing) };
  calls.serve(STORE, storeHandler(eventual));
  return { deps, ownerQueries: new OwnerQueries(deps), eventual, readRepairs, distances };
}

function createSharedDeps({ config, ports, membership, common }: NodeBase, replica: ReplicaLayer, calls: Calls) {
  const { clock, logger, currentView } = common;
  const { replicas, hints, hlc, admit } = replica;
  const noViewReason = () => membership.whyNoView;
  const latencies = new RequestLatencies();
  const distances = new NodeDistances({ ...common, calls, latencies, onChange: () => plans.invalidate() });
  const plans: RequestPlans = new RequestPlans({ ...common, distances });
  const deps: CoordinatorDeps = {
    ...common,
    noViewReason,
    upgradeObstacle: () => membership.upgradeObstacle,
    waitForEpoch: (epoch, withinMs) => membership.waitForEpoch(epoch, withinMs),
    peerClocks: membership.peerClocks,
    plans,
    partitionOf: partitionerOfView({ currentView, noViewReason }, ports),
    tokenMac: tokenMacOfView(ports),
    calls,
    batched: {
      summary: new CallBatcher(calls, READ_SUMMARY),
      store: new CallBatcher(calls, STORE),
      replicate: new CallBatcher(calls, REPLICATE),
      hint: new CallBatcher(calls, KEEP_HINT),
    },
    hedge: new HedgeDelay(),
    hedges: new Hedges(common.self, common.detector),
    units: new RequestUnits(clock),
    latencies,
    slowLog: new SlowLog(config.timeouts.slowMs, logger, clock),
    replicas,
    hints,
    hlc,
    admit,
  };
  return { deps, distances };
}

/** Created once, because the number of partitions never changes. Errors: not-ready without the cluster state. */
function partitionerOfView(
  known: Pick<ClusterDeps, 'currentView' | 'noViewReason'>,
  { hash64 }: NodePorts,
): ClusterDeps['partitionOf'] {
  let partitionOf: ClusterDeps['partitionOf'] | undefined;
  return (key) => {
    partitionOf ??= withPageKeys(partitioner(requireView(known).state.ownership.length, hash64));
    return partitionOf(key);
  };
}

/** The MAC function of context tokens. It is created once, because their secret never changes. */
function tokenMacOfView({ tokenMacs }: NodePorts): ClusterDeps['tokenMac'] {
  let mac: TokenMac | undefined;
  return ({ state }) => {
    mac ??= tokenMacs(state.clusterId, state.secret);
    return mac;
  };
}
