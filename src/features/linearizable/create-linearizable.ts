import type { Partition } from '../../core/ids.ts';
import type { Logger } from '../../platform/contracts/ports.ts';
import { CallBatcher } from '../../platform/rpc/call-batcher.ts';
import type { CoordinatorDeps } from '../../replication/coordinator/coordinator-deps.ts';
import { Acceptors } from './acceptor/acceptors.ts';
import { KeptReplies } from './acceptor/kept-replies.ts';
import { KeyHistories } from './acceptor/key-histories.ts';
import { servePaxos } from './acceptor/paxos-messages.ts';
import { PromiseStore } from './acceptor/promise-store.ts';
import { ChunkRepair, FETCH_RECEIPTS, fetchReceiptsHandler } from './archive/chunk-repair.ts';
import { ChunkStore } from './archive/chunk-store.ts';
import { ReceiptArchive } from './archive/receipt-archive.ts';
import { floorAfterLoss } from './paxos/acceptor.ts';
import { IncrementUpdate } from './paxos/increment-update.ts';
import { idempotencyKeyGenerator } from './paxos/linearizable-write.ts';
import { PatchUpdate } from './paxos/patch-update.ts';
import { isTouchInput, touchUpdate } from './paxos/touch-update.ts';
import { AcceptorCalls } from './proposer/acceptor-calls.ts';
import { LinearizableExpiry } from './proposer/expiry.ts';
import { KeyQueues } from './proposer/key-queues.ts';
import { LockQueues, type Settle } from './proposer/lock-queues.ts';
import { OwnVersions } from './proposer/own-versions.ts';
import { PromiseResolver } from './proposer/promise-resolver.ts';
import { checkCapacity } from './proposer/proposal-storage.ts';
import { AGREE, linearizableHandler } from './requests/forwarded-tasks.ts';
import { LargePatches } from './requests/large-patches.ts';
import { patchSettings } from './requests/patches.ts';
import { enqueueAll, Proposers } from './requests/proposers.ts';
import type { CollectionValues, LinearizableDeps } from './requests/requests.ts';

interface Deps
  extends CoordinatorDeps,
    Pick<LinearizableDeps, 'versions' | 'valueBytes' | 'readUpdate' | 'checksum32' | 'removals'> {
  readonly logger: Logger;
  readonly onFatal: (error: Error) => void;
  readonly settle: Settle;
  /** Pages are stored on the same quorums as versions, so collections need to know the acceptors. */
  collectionsOn(acceptorCalls: AcceptorCalls): CollectionValues;
}

/** Linearizable buckets: this node as an acceptor and as a proposer of Paxos. */
export function createLinearizable(core: Deps) {
  const { clock, random, store, hlc, calls, peerClocks } = core;
  const promises = new PromiseStore(store, hlc);
  const histories = new KeyHistories();
  const keptReplies = new KeptReplies(clock);
  const chunks = new ChunkStore(core);
  const archive = new ReceiptArchive({ ...core, chunks, onIncomplete: (key) => chunkRepair.add(key) });
  const chunkRepair: ChunkRepair = new ChunkRepair({ ...core, chunks, archive });
  const acceptors = new Acceptors({ ...core, promises, histories });
  const acceptorCalls = new AcceptorCalls(core, keptReplies);
  const collections = core.collectionsOn(acceptorCalls);
  const touch = touchUpdate(collections.canTouch);
  const deps: LinearizableDeps = {
    ...core,
    acceptors,
    histories,
    keptReplies,
    archive,
    promises,
    queues: new KeyQueues(clock, store),
    lockQueues: new LockQueues({ ...core, requeue: (requests) => enqueueAll(deps, [...requests]) }),
    acceptorCalls,
    collections,
    touch,
    largePatches: new LargePatches(),
    readUpdate(input, key) {
      if (isTouchInput(input)) return touch;
      const settingsOf = () => patchSettings(deps, key);
      return (
        IncrementUpdate.read(settingsOf, input) ?? PatchUpdate.read(settingsOf, input) ?? core.readUpdate(input, key)
      );
    },
    proposalStorage: { check: (proposal) => checkCapacity(core, proposal), pagesOf: collections.pagesOf },
    proposers: new Proposers(core),
    forwards: new CallBatcher(calls, AGREE),
    ownVersions: new OwnVersions(),
    newIdempotencyKey: idempotencyKeyGenerator(() => random.bytes(6)),
  };
  servePaxos(deps);
  calls.serve(AGREE, linearizableHandler(deps));
  calls.serve(FETCH_RECEIPTS, fetchReceiptsHandler(chunks));
  return {
    deps,
    chunks,
    archive,
    promises,
    histories,
    resolver: new PromiseResolver(deps, promises),
    expiry: new LinearizableExpiry(deps, core.settle),
    onCaughtUp: (partition: Partition) => promises.onDataLoss(partition, floorAfterLoss(hlc.last, peerClocks.nowMs())),
  };
}
