import type { CoordinatorDeps } from '../coordinator/coordinator-deps.ts';
import { AcceptorCalls } from '../coordinator/linearizable/acceptor-calls.ts';
import { LinearizableExpiry } from '../coordinator/linearizable/expiry.ts';
import { KeyQueues } from '../coordinator/linearizable/key-queues.ts';
import { OwnVersions } from '../coordinator/linearizable/own-versions.ts';
import { PromiseResolver } from '../coordinator/linearizable/promise-resolver.ts';
import { linearizableHandler, Proposers } from '../coordinator/linearizable/proposers.ts';
import type { LinearizableDeps } from '../coordinator/linearizable/requests.ts';
import { PageCache } from '../coordinator/pages/page-cache.ts';
import { PageHolds } from '../coordinator/pages/page-holds.ts';
import { PageSweeper } from '../coordinator/pages/page-sweeper.ts';
import { stagePagesHandler } from '../coordinator/pages/page-writer.ts';
import { pageIdGenerator } from '../core/pages/page.ts';
import { idempotencyKeyGenerator } from '../core/paxos/linearizable-write.ts';
import { readUpdate } from '../redis/update.ts';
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
