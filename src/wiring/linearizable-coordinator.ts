import type { CoordinatorDeps } from '../coordinator/coordinator-deps.ts';
import { AcceptorCalls } from '../coordinator/linearizable/acceptor-calls.ts';
import { LinearizableExpiry } from '../coordinator/linearizable/expiry.ts';
import { KeyQueues } from '../coordinator/linearizable/key-queues.ts';
import { OwnVersions } from '../coordinator/linearizable/paxos-round.ts';
import { PromiseResolver } from '../coordinator/linearizable/promise-resolver.ts';
import { linearizableHandler, Proposers } from '../coordinator/linearizable/proposers.ts';
import type { LinearizableDeps } from '../coordinator/linearizable/requests.ts';
import { idempotencyKeyGenerator } from '../core/paxos/linearizable-write.ts';
import { readUpdate } from '../redis/update.ts';
import type { ReplicaLayer } from './replica-layer.ts';

/** The components that coordinate requests to linearizable buckets. */
export function createLinearizableCoordinator(deps: CoordinatorDeps, replica: ReplicaLayer) {
  const { clock, random } = deps;
  const { replicas, versions, acceptors, histories, promises } = replica;
  const linearizable: LinearizableDeps = {
    ...deps,
    acceptors,
    histories,
    versions,
    queues: new KeyQueues(clock),
    acceptorCalls: new AcceptorCalls(deps, acceptors),
    proposers: new Proposers(deps),
    promises,
    ownVersions: new OwnVersions(),
    readUpdate: (input, key) => readUpdate(input, replicas.capacity.valueBytesOf(key)),
    newIdempotencyKey: idempotencyKeyGenerator(() => random.bytes(6)),
  };
  return {
    linearizable,
    handleLinearizable: linearizableHandler(linearizable),
    promiseResolver: new PromiseResolver(linearizable, promises),
    linearizableExpiry: new LinearizableExpiry(linearizable),
  };
}
