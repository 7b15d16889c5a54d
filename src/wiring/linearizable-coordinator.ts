import type { CoordinatorDeps } from '../coordinator/coordinator-deps.ts';
import { LinearizableExpiry } from '../coordinator/linearizable/expiry.ts';
import { KeyQueues } from '../coordinator/linearizable/key-queues.ts';
import { Electorates } from '../coordinator/linearizable/paxos-operation.ts';
import { OwnVersions } from '../coordinator/linearizable/paxos-round.ts';
import { PromiseResolver } from '../coordinator/linearizable/promise-resolver.ts';
import { type LinearizableDeps, linearizableHandler } from '../coordinator/linearizable/requests.ts';
import { idempotencyKeyGenerator } from '../core/paxos/linearizable-write.ts';
import { readUpdate } from '../redis/update.ts';
import type { ReplicaLayer } from './replica-layer.ts';

/** The components that coordinate requests to linearizable buckets. */
export function createLinearizableCoordinator(deps: CoordinatorDeps, replica: ReplicaLayer) {
  const { clock, random, self } = deps;
  const { replicas, versions, acceptors, histories } = replica;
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
    linearizable,
    handleLinearizable: linearizableHandler(linearizable),
    promiseResolver: new PromiseResolver(linearizable, replica.promises),
    linearizableExpiry: new LinearizableExpiry(linearizable),
  };
}
