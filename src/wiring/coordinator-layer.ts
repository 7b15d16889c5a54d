import { type ClusterDeps, type CoordinatorDeps, requireView } from '../coordinator/coordinator-deps.ts';
import { type EventualDeps, writeHandler } from '../coordinator/eventual/eventual-writes.ts';
import { ReadRepairs } from '../coordinator/eventual/read-repairs.ts';
import { LinearizableExpiry } from '../coordinator/linearizable/expiry.ts';
import { KeyQueues } from '../coordinator/linearizable/key-queues.ts';
import { Electorates } from '../coordinator/linearizable/paxos-operation.ts';
import { OwnVersions } from '../coordinator/linearizable/paxos-round.ts';
import { PromiseResolver } from '../coordinator/linearizable/promise-resolver.ts';
import { type LinearizableDeps, linearizableHandler } from '../coordinator/linearizable/requests.ts';
import { NodeDistances } from '../coordinator/node-distances.ts';
import { RequestLatencies } from '../coordinator/request-latencies.ts';
import { RequestPlans } from '../coordinator/request-plan.ts';
import { SlowLog } from '../coordinator/slow-log.ts';
import type { TokenMac } from '../core/kinds/context-token.ts';
import { idempotencyKeyGenerator } from '../core/paxos/linearizable-write.ts';
import { HedgeDelay } from '../core/quorum/hedge-delay.ts';
import { partitioner } from '../core/ring/partitioner.ts';
import { readUpdate } from '../redis/update.ts';
import { callBatchers } from '../rpc/call-batcher.ts';
import type { Calls } from '../rpc/calls.ts';
import type { NodeBase } from './membership-layer.ts';
import type { NodePorts } from './node-ports.ts';
import type { ReplicaLayer } from './replica-layer.ts';

export type CoordinatorLayer = ReturnType<typeof createCoordinatorLayer>;

/** The components that coordinate the requests of clients. */
export function createCoordinatorLayer(base: NodeBase, replica: ReplicaLayer, calls: Calls) {
  const { self, clock, random } = base.common;
  const { replicas, fallback, versions, acceptors, histories, ingest } = replica;
  const readRepairs = new ReadRepairs({ self, calls, clock, ingest });
  const { deps, distances } = createSharedDeps(base, replica, calls);
  const eventual: EventualDeps = { ...deps, fallback, readRepairs, versions, counts: { missed: 0 } };
  const linearizable: LinearizableDeps = {
    ...deps,
    acceptors,
    histories,
    versions,
    queues: new KeyQueues(clock),
    electorates: new Electorates(self),
    ownVersions: new OwnVersions(),
    readUpdate: (input, key) => readUpdate(input, replicas.capacity.valueBytesOf(key)),
    newIdempotencyKey: idempotencyKeyGenerator(() => random.bytes(6)),
  };
  return {
    deps,
    eventual,
    linearizable,
    readRepairs,
    distances,
    handleWrite: writeHandler(eventual),
    handleLinearizable: linearizableHandler(linearizable),
    promiseResolver: new PromiseResolver(linearizable, replica.promises),
    linearizableExpiry: new LinearizableExpiry(linearizable),
  };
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
    peerClocks: membership.peerClocks,
    plans,
    partitionOf: partitionerOfView({ currentView, noViewReason }, ports),
    tokenMac: tokenMacOfView(ports),
    calls,
    batched: callBatchers(calls),
    hedge: new HedgeDelay(),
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
    partitionOf ??= partitioner(requireView(known).state.ownership.length, hash64);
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
