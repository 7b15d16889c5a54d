import type { Partition } from '../../core/ids.ts';
import { CallBatcher } from '../../rpc/call-batcher.ts';
import type { PageDeps } from '../collections/pages/page-deps.ts';
import { Acceptors, acceptHandler, floorHandler, prepareHandler } from './acceptor/acceptors.ts';
import { KeyHistories } from './acceptor/key-histories.ts';
import { ACCEPT, PREPARE, RAISE_FLOOR } from './acceptor/paxos-messages.ts';
import { PromiseStore } from './acceptor/promise-store.ts';
import { floorAfterLoss } from './paxos/acceptor.ts';
import { idempotencyKeyGenerator } from './paxos/linearizable-write.ts';
import { AcceptorCalls } from './proposer/acceptor-calls.ts';
import { LinearizableExpiry } from './proposer/expiry.ts';
import { KeyQueues } from './proposer/key-queues.ts';
import { OwnVersions } from './proposer/own-versions.ts';
import { PromiseResolver } from './proposer/promise-resolver.ts';
import { AGREE } from './requests/forwarded-tasks.ts';
import { linearizableHandler, Proposers } from './requests/proposers.ts';
import type { LinearizableDeps } from './requests/requests.ts';

type Deps = PageDeps & Pick<LinearizableDeps, 'versions' | 'valueBytes' | 'readUpdate'>;

/** Linearizable buckets: this node as an acceptor and as a proposer of Paxos. */
export function createLinearizable(core: Deps) {
  const { clock, random, store, hlc, calls, peerClocks } = core;
  const promises = new PromiseStore(store, hlc);
  const histories = new KeyHistories();
  const acceptors = new Acceptors({ ...core, promises, histories });
  const deps: LinearizableDeps = {
    ...core,
    acceptors,
    histories,
    promises,
    queues: new KeyQueues(clock),
    acceptorCalls: new AcceptorCalls(core, acceptors),
    proposers: new Proposers(core),
    forwards: new CallBatcher(calls, AGREE),
    ownVersions: new OwnVersions(),
    newIdempotencyKey: idempotencyKeyGenerator(() => random.bytes(6)),
  };
  calls.serve(PREPARE, prepareHandler(acceptors, store));
  calls.serve(ACCEPT, acceptHandler(acceptors, store));
  calls.serve(RAISE_FLOOR, floorHandler(acceptors, store));
  calls.serve(AGREE, linearizableHandler(deps));
  return {
    deps,
    promises,
    histories,
    resolver: new PromiseResolver(deps, promises),
    expiry: new LinearizableExpiry(deps),
    onCaughtUp: (partition: Partition) => promises.onDataLoss(partition, floorAfterLoss(hlc.last, peerClocks.nowMs())),
  };
}
