import type { CoordinatorDeps } from '../../coordinator/coordinator-deps.ts';
import { PageCache } from '../../features/collections/pages/page-cache.ts';
import { PageHolds } from '../../features/collections/pages/page-holds.ts';
import { PageSweeper } from '../../features/collections/pages/page-sweeper.ts';
import { stagePagesHandler } from '../../features/collections/pages/page-writer.ts';
import { pageIdGenerator } from '../../features/collections/tree/page.ts';
import { idempotencyKeyGenerator } from '../../features/linearizable/paxos/linearizable-write.ts';
import { AcceptorCalls } from '../../features/linearizable/proposer/acceptor-calls.ts';
import { LinearizableExpiry } from '../../features/linearizable/proposer/expiry.ts';
import { KeyQueues } from '../../features/linearizable/proposer/key-queues.ts';
import { OwnVersions } from '../../features/linearizable/proposer/own-versions.ts';
import { PromiseResolver } from '../../features/linearizable/proposer/promise-resolver.ts';
import { linearizableHandler, Proposers } from '../../features/linearizable/requests/proposers.ts';
import type { LinearizableDeps } from '../../features/linearizable/requests/requests.ts';
import { readUpdate } from '../../redis/keys/update.ts';
import type { ReplicaLayer } from './replica-layer.ts';

/** The components that coordinate requests to linearizable buckets. */
export function createLinearizableCoordinator(deps: CoordinatorDeps, replica: ReplicaLayer, valueBytes: number) {
  const { clock, random } = deps;
  const { replicas, versions, acceptors, histories, promises, pageStore } = replica;
  const linearizable: LinearizableDeps = {
    ...deps,
    acceptors,
    histories,
    versions,
    valueBytes,
    queues: new KeyQueues(clock),
    acceptorCalls: new AcceptorCalls(deps, acceptors),
    proposers: new Proposers(deps),
    promises,
    pageStore,
    pageCache: new PageCache(),
    pageHolds: new PageHolds(deps),
    newPageId: pageIdGenerator((length) => random.bytes(length)),
    ownVersions: new OwnVersions(),
    readUpdate: (input, key) => readUpdate(input, replicas.capacity.valueBytesOf(key)),
    newIdempotencyKey: idempotencyKeyGenerator(() => random.bytes(6)),
  };
  return {
    linearizable,
    handleLinearizable: linearizableHandler(linearizable),
    handleStagedPages: stagePagesHandler(linearizable),
    pageSweeper: new PageSweeper(linearizable, replicas.sweepBacklog),
    promiseResolver: new PromiseResolver(linearizable, promises),
    linearizableExpiry: new LinearizableExpiry(linearizable),
  };
}
