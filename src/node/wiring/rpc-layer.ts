import type { LocalApi } from '../../admin/local-api.ts';
import { stateHandler } from '../../admin/node-states.ts';
import { reportHandler } from '../../admin/plans/transfers.ts';
import { latencyHandler } from '../../admin/quorum-predictions.ts';
import { type Epoch, epoch } from '../../core/ids.ts';
import type { CallKind } from '../../core/quorum/peer-ranking.ts';
import { emptyBucketHandler } from '../../features/buckets/empty-bucket.ts';
import { countsHandler } from '../../features/buckets/owned-counts.ts';
import { changePagesHandler, fetchPagesHandler } from '../../features/collections/pages/page-store.ts';
import { changesHandler } from '../../features/feeds/changed-keys.ts';
import { acceptHandler, floorHandler, prepareHandler } from '../../features/linearizable/acceptor/acceptors.ts';
import { listHandler } from '../../features/listings/key-listing.ts';
import { syncHandlers } from '../../repair/anti-entropy/sync-handlers.ts';
import { summaryHandler } from '../../replica/handlers/key-summaries.ts';
import { readHandler } from '../../replica/handlers/read-handler.ts';
import { replicateHandler } from '../../replica/handlers/replicate.ts';
import { hintHandler, readHintHandler } from '../../replica/hints/fallback.ts';
import { Calls } from '../../rpc/calls.ts';
import { awaitingEpoch, type RequestHandler } from '../../rpc/incoming.ts';
import { METHOD, rejectLegacyWrite } from '../../rpc/protocol.ts';
import type { CoordinatorLayer } from './coordinator-layer.ts';
import type { NodeBase } from './membership-layer.ts';
import type { RepairLayer, SyncState } from './repair-layer.ts';
import type { ReplicaLayer } from './replica-layer.ts';

/** The layers that both send calls and serve them. They are created after the RPC layer. */
interface UpperLayers {
  readonly coordinator: () => CoordinatorLayer;
  readonly repair: () => RepairLayer;
  readonly api: () => LocalApi;
}

const NO_EPOCH = epoch(0);

/** The calls that take about the same time at every healthy node, and wait for no third one. */
const RANKED_METHODS = new Map<number, CallKind>([
  ...[METHOD.read, METHOD.summary, METHOD.summaryAll, METHOD.promise, METHOD.promiseAll].map(
    (one) => [one, 'reads'] as const,
  ),
  ...[METHOD.replicate, METHOD.replicateAll, METHOD.accept, METHOD.acceptAll].map((one) => [one, 'writes'] as const),
]);

/** The RPC endpoint, with the handler of every method. */
export function createCalls(base: NodeBase, replica: ReplicaLayer, sync: SyncState, upper: UpperLayers): Calls {
  const { config, ports, membership } = base;
  const { transport, clock, random, logger, store, antiEntropy: hasAntiEntropy = true } = ports;
  const { hlc, replicas, recovery, changeWatch, followed } = replica;
  const epochs = {
    currentEpoch: () => membership.view?.epoch ?? NO_EPOCH,
    onLaterEpoch: (epoch: Epoch) => membership.onLaterEpoch(epoch),
    waitForEpoch: (epoch: Epoch, withinMs: number) => membership.waitForEpoch(epoch, withinMs),
  };
  return new Calls({
    transport,
    clock,
    random,
    logger,
    hlc,
    requests: new Map([
      ...membership.requests,
      [METHOD.report, reportHandler({ store, incoming: () => upper.repair().incoming() })],
      [METHOD.state, stateHandler(() => upper.api().state())],
      [METHOD.latencies, latencyHandler(() => upper.coordinator().deps)],
      [METHOD.fetchPages, fetchPagesHandler(replica.pageStore)],
      [METHOD.publish, (body, request) => upper.coordinator().relay.handlePublish(body, request)],
      [METHOD.subscribers, (body, request) => upper.coordinator().relay.handleCensus(body, request)],
      [METHOD.fetchScript, (body, request) => upper.coordinator().scripts.handleFetch(body, request)],
      [METHOD.keepScript, (body, request) => upper.coordinator().scripts.handleKeep(body, request)],
      [METHOD.flushScripts, (body, request) => upper.coordinator().scripts.handleFlush(body, request)],
      ...recovery.requests,
      ...dataHandlers(base, replica, sync, upper).map(
        ([method, handler]) => [method, awaitingEpoch(epochs, handler)] as const,
      ),
    ]),
    notices: new Map([
      ...membership.notices,
      [METHOD.watch, (from, body) => changeWatch.watch(from, body.string())],
      [METHOD.holdPages, (_, body) => upper.coordinator().linearizable.pageHolds.onNotice(body)],
      [METHOD.changed, (_, body) => followed.wake(body.string())],
    ]),
    deadlineMethods: [METHOD.store, METHOD.write, METHOD.agree],
    onConnected: (peer) => {
      membership.connected(peer);
      if (hasAntiEntropy) upper.repair().antiEntropy.connected(peer);
    },
    onDisconnected: (peer) => {
      membership.disconnected(peer);
      replicas.onDisconnect(peer);
      sync.inSync.disconnected(peer);
    },
    onRejected: (peer, rejection) => membership.rejected(peer, rejection),
    onTimeout: (peer, waitedMs) => membership.timedOut(peer, waitedMs),
    ranked: { ranking: membership.detector.ranking, kinds: RANKED_METHODS },
    pendingMax: config.limits.peerRequests,
  });
}

/** The handlers that must not run before this node has the epoch of the request. */
function dataHandlers(
  { ports, membership, common }: NodeBase,
  { replicas, admit, ingest, fallback, hints, versions, acceptors, pageStore, summaries }: ReplicaLayer,
  sync: SyncState,
  upper: UpperLayers,
): (readonly [number, RequestHandler])[] {
  const { store, clock, permissions, currentView } = common;
  const { digestBytes } = ports;
  return [
    [METHOD.store, (body, request) => upper.coordinator().handleStore(body, request)],
    [METHOD.write, rejectLegacyWrite],
    [METHOD.read, readHandler({ replicas, store, clock, admit, permissions, digestBytes })],
    [METHOD.list, listHandler({ replicas, store, clock, admit, permissions })],
    [METHOD.counts, countsHandler({ replicas, store, clock, admit, permissions })],
    [METHOD.changes, changesHandler({ replicas, store, admit, permissions, currentView })],
    [METHOD.replicate, replicateHandler(ingest, store)],
    [METHOD.summary, summaryHandler({ summaries, permissions, clock })],
    [METHOD.hint, hintHandler({ fallback, hints, replicas, versions, store, admit })],
    [METHOD.promise, prepareHandler(acceptors, store)],
    [METHOD.accept, acceptHandler(acceptors, store)],
    [METHOD.floor, floorHandler(acceptors, store)],
    [METHOD.agree, (body, request) => upper.coordinator().handleLinearizable(body, request)],
    [METHOD.changePages, changePagesHandler(pageStore, store)],
    [METHOD.stagePages, (body, request) => upper.coordinator().handleStagedPages(body, request)],
    [METHOD.vacancy, emptyBucketHandler({ store, hints, currentView })],
    [METHOD.readHint, readHintHandler({ fallback, hints, replicas, versions, store, admit })],
    ...syncHandlers({
      ...sync,
      replicas,
      store,
      clock,
      admit,
      retirements: () => membership.view?.state.retirements.values() ?? [],
      hasIncarnation: () => permissions.actor !== undefined,
      noteInSync: (peer) => upper.repair().antiEntropy.noteInSync(peer),
    }),
  ];
}
