import { LocalApi } from './admin/local-api.ts';
import { stateHandler } from './admin/node-states.ts';
import { latencyHandler } from './admin/quorum-predictions.ts';
import { type IncomingTransfer, incomingTransfers, reportHandler } from './admin/transfers.ts';
import { BackupSource } from './backup/backup-source.ts';
import type { ClusterConfig } from './config/cluster-config.ts';
import { ChangeFeeds } from './coordinator/change-feed.ts';
import { type ClusterDeps, type CoordinatorDeps, requireView } from './coordinator/coordinator-deps.ts';
import { type EventualDeps, writeHandler } from './coordinator/eventual/eventual-writes.ts';
import { ReadRepairs } from './coordinator/eventual/read-repairs.ts';
import { KeyWatch } from './coordinator/key-watch.ts';
import { Keys } from './coordinator/keys.ts';
import { LinearizableExpiry } from './coordinator/linearizable/expiry.ts';
import { KeyQueues } from './coordinator/linearizable/key-queues.ts';
import { Electorates } from './coordinator/linearizable/paxos-operation.ts';
import { OwnVersions } from './coordinator/linearizable/paxos-round.ts';
import { PromiseResolver } from './coordinator/linearizable/promise-resolver.ts';
import { type LinearizableDeps, linearizableHandler } from './coordinator/linearizable/requests.ts';
import { NodeDistances } from './coordinator/node-distances.ts';
import { RequestLatencies } from './coordinator/request-latencies.ts';
import { RequestPlans } from './coordinator/request-plan.ts';
import { SlowLog } from './coordinator/slow-log.ts';
import { ByteReader, ByteWriter } from './core/bytes.ts';
import { type DotSet, writeDotSet } from './core/causality/dot-set.ts';
import { NO_TIMESTAMP, type Timestamp, timestampAt } from './core/causality/timestamp.ts';
import { lwwUntil } from './core/cluster/bucket-properties.ts';
import { type Epoch, epoch, type NodeId, type ObjectKey } from './core/ids.ts';
import type { TokenMac } from './core/kinds/context-token.ts';
import { floorAfterLoss } from './core/paxos/acceptor.ts';
import { idempotencyKeyGenerator } from './core/paxos/linearizable-write.ts';
import { HedgeDelay } from './core/quorum/hedge-delay.ts';
import { partitioner } from './core/ring/partitioner.ts';
import { FatalError } from './errors.ts';
import { Membership } from './membership/membership.ts';
import type { MetadataLogLimits } from './membership/raft-storage.ts';
import {
  type Clock,
  type Logger,
  type PeerSecurity,
  type ProcessPort,
  type Random,
  type Store,
  sleep,
  type Transport,
} from './ports.ts';
import { METHOD, PROTOCOL_VERSION, type ReplicateRequest } from './protocol.ts';
import { Recovery } from './recovery/recovery.ts';
import { readUpdate } from './redis/update.ts';
import { AntiEntropy } from './repair/anti-entropy.ts';
import { CausalStability } from './repair/causal-stability.ts';
import { ContentChecks } from './repair/content-repair.ts';
import { ContentScan } from './repair/content-scan.ts';
import { HintedHandoff } from './repair/hinted-handoff.ts';
import { InSyncPeers } from './repair/in-sync-peers.ts';
import { OwnershipSteps } from './repair/ownership-steps.ts';
import { syncHandlers } from './repair/sync-handlers.ts';
import { SYNC_LIMITS, type SyncLimits } from './repair/sync-messages.ts';
import { Acceptors, acceptHandler, floorHandler, prepareHandler } from './replica/acceptors.ts';
import { admission } from './replica/admission.ts';
import { ChangeSignal, ChangeWatch } from './replica/change-signal.ts';
import { changesHandler } from './replica/changed-keys.ts';
import { siblingHash } from './replica/content-hash.ts';
import { emptyBucketHandler } from './replica/empty-bucket.ts';
import { Expiry } from './replica/expiry.ts';
import { Fallback, hintHandler, readHintHandler } from './replica/fallback.ts';
import { HintStore } from './replica/hint-store.ts';
import { HybridClock } from './replica/hybrid-clock.ts';
import { KeyHistories } from './replica/key-histories.ts';
import { listHandler } from './replica/key-listing.ts';
import { NewVersions } from './replica/new-versions.ts';
import { PromiseStore } from './replica/promise-store.ts';
import { readHandler } from './replica/read-handler.ts';
import { Replicas } from './replica/replicas.ts';
import { replicateHandler, writeIngester } from './replica/replicate.ts';
import { callBatchers } from './rpc/call-batcher.ts';
import { Calls } from './rpc/calls.ts';
import { awaitingEpoch, type RequestHandler } from './rpc/incoming.ts';

/** The ports of a node: its only dependencies on the outside world. */
export interface NodePorts {
  readonly clock: Clock;
  readonly random: Random;
  readonly transport: Transport;
  /** Default: this node has no secret. */
  readonly security?: PeerSecurity | undefined;
  /** An open store, which the node closes when it stops. */
  readonly store: Store;
  readonly logger: Logger;
  readonly hash64: (text: string) => bigint;
  readonly checksum32: (bytes: Uint8Array) => number;
  readonly tokenMacs: (clusterId: string, secret: Uint8Array) => TokenMac;
  /** Called when the process must end. */
  readonly onFatal: (error: Error) => void;
  /** Default: it is not reported to operators. */
  readonly program?: ProcessPort;
  readonly metadataLog?: MetadataLogLimits;
  /** The protocol version that the node announces to others. Default: {@link PROTOCOL_VERSION}. */
  readonly protocol?: number | undefined;
  /** Default: {@link SYNC_LIMITS}. */
  readonly exchange?: SyncLimits;
  /** Up to this size, other nodes are always sent the whole container and not a digest. Default: that of {@link readHandler} and {@link Replicas}. */
  readonly digestBytes?: number | undefined;
  /** The interval of retiring ended actors. Default: 30 s. */
  readonly retirementMs?: number | undefined;
  /** False disables anti-entropy, so that tests see only hinted handoff and read repair. */
  readonly antiEntropy?: boolean | undefined;
  /** The number of recent writes whose keys a node remembers for anti-entropy. */
  readonly dotLogMax?: number | undefined;
}

export interface Node {
  readonly api: LocalApi;
  readonly membership: Membership;
  readonly calls: Calls;
  readonly antiEntropy: AntiEntropy;
  readonly contents: ContentChecks;
  readonly replicas: Replicas;
  readonly readRepairs: ReadRepairs;
  readonly writes: Readonly<EventualDeps['counts']>;
  readonly hedge: HedgeDelay;
  readonly hints: HintStore;
  readonly promises: PromiseStore;
  readonly handoff: HintedHandoff;
  readonly recovery: Recovery;
  readonly backups: BackupSource;
  /** Partitions that this node is fetching to become their owner. */
  readonly incoming: () => readonly IncomingTransfer[];
  /** Resolves when this node may coordinate writes, or has been stopped. Errors: FatalError. */
  start(): Promise<void>;
  /** Starts to drain: refuses new requests and informs other nodes. Requests in flight continue. */
  drain(): void;
  /**
   * Resolves when this node no longer coordinates writes for other nodes and has transferred its leadership, or after `withinMs`. Call it after
   * {@link Node.drain}. Replication to this node continues, since it never ends while there are writes.
   */
  settle(withinMs: number): Promise<void>;
  stop(): Promise<void>;
}

const NO_EPOCH = epoch(0);
/** A draining node has settled when no write was forwarded to it for this long. */
const QUIET_MS = 100;
const SETTLE_CHECK_MS = 10;
/** How long a stopping node waits for another one to become leader of the metadata group. */
const LEADER_TRANSFER_MS = 1000;

/** Creates a node from its ports. Production and the simulator use the same code. */
export function createNode(config: ClusterConfig, self: NodeId, ports: NodePorts): Node {
  const { clock, random, transport, security, store, logger, onFatal } = ports;
  const { metadataLog, digestBytes, antiEntropy: hasAntiEntropy = true } = ports;
  let isStopped = false;
  const membership = new Membership({
    self,
    config,
    store,
    transport,
    security,
    clock,
    random,
    logger,
    onFatal,
    metadataLog,
    protocol: ports.protocol ?? PROTOCOL_VERSION,
    onClusterIdentity: (clusterIdentity, isConfirmed) => transport.setClusterIdentity(clusterIdentity, isConfirmed),
    examine: (state) => recovery.examine(state),
    hasHints: () => !hints.isEmpty,
    loopDelayMs: () => ports.program?.loopDelayMs() ?? 0,
    seesQuorums: () => api.seesQuorums,
    onView: () => antiEntropy.viewChanged(),
  });
  const { permissions, detector, catchUp, peerClocks } = membership;
  const nowMs = () => peerClocks.nowMs();
  const hlc = new HybridClock(store, nowMs);
  const currentView = () => membership.view;
  const whyNoView = () => membership.whyNoView;
  const lwwUntilOf = (key: ObjectKey): Timestamp => {
    const view = currentView();
    return view === undefined ? NO_TIMESTAMP : lwwUntil(view.state, key);
  };
  const promises = new PromiseStore(store, hlc);
  const followed = new ChangeSignal();
  // Only changes on this node, because those reported by other nodes must not be forwarded.
  const changedHere = new ChangeSignal();
  const changeWatch = new ChangeWatch(changedHere, clock, (node, name) =>
    calls.notify(node, METHOD.changed, new ByteWriter().string(name).view()),
  );
  const versions = new NewVersions({
    hlc,
    nowMs,
    checksum32: ports.checksum32,
    hash64: ports.hash64,
    lwwUntil: lwwUntilOf,
    receiptMs: config.timeouts.idempotencyMs,
  });
  const replicas = new Replicas({
    self,
    store,
    clock,
    currentView,
    limits: config.limits,
    hashOf: siblingHash(ports.checksum32),
    versions,
    nowMs,
    lwwUntil: lwwUntilOf,
    settingsKnownUntil: () => timestampAt(membership.settingsKnownMs),
    ownActor: () => permissions.actor,
    onOwnWriteLost: (partition) => membership.onLostWrite(partition),
    dotLogMax: ports.dotLogMax,
    beforeTombstoneDrop: (partition, timestamp) => promises.raiseFloor(partition, timestamp),
    onKeyChanged: (key) => {
      followed.changed(key);
      changedHere.changed(key);
    },
  });
  const digest = clockDigest(ports.hash64);
  const contents = new ContentChecks({ self, replicas, clock, logger, currentView });
  const limits = ports.exchange ?? SYNC_LIMITS;
  const runId = new ByteReader(random.bytes(4)).u32();
  const hints = new HintStore(store, clock, config.limits.hintBytes, logger, (...change) =>
    fallback.hintChanged(...change),
  );
  const fallback: Fallback = new Fallback({ store, hints, replicas, versions });
  const scan = new ContentScan({ store, replicas, clock, logger, keys: limits.keys });
  const inSync = new InSyncPeers({ store, scan, currentView });
  const recovery = new Recovery({
    self,
    store,
    replicas,
    hints,
    catchUp,
    permissions,
    detector,
    currentView,
    clock,
    random,
    logger,
    isStopped: () => isStopped,
    isLeader: () => membership.raftMetrics?.isLeader ?? false,
    propose: (...args) => membership.retire(...args),
    pollMs: ports.retirementMs,
  });
  const checkStart = (write: ReplicateRequest): void => recovery.check(write);
  const admit = admission({
    ownership: replicas.ownership,
    permissions,
    store,
    checkIncarnation: checkStart,
    currentView,
  });
  const histories = new KeyHistories();
  const acceptors = new Acceptors({ replicas, store, promises, histories, hlc, permissions, admit, currentView });
  const ingest = writeIngester({ replicas, store, admit, permissions });
  const epochs = {
    currentEpoch: () => membership.view?.epoch ?? NO_EPOCH,
    waitForEpoch: (epoch: Epoch, withinMs: number) => membership.waitForEpoch(epoch, withinMs),
  };
  const allAwaitingEpoch = (handlers: readonly (readonly [number, RequestHandler])[]) =>
    handlers.map(([method, handler]) => [method, awaitingEpoch(epochs, handler)] as const);
  const incoming = () => incomingTransfers({ self, clock, store, replicas, detector, currentView, steps });
  const calls: Calls = new Calls({
    transport,
    clock,
    random,
    logger,
    hlc,
    requests: new Map([
      ...membership.requests,
      [METHOD.report, reportHandler({ store, incoming })],
      [METHOD.state, stateHandler(() => api.state())],
      [METHOD.latencies, latencyHandler(() => own)],
      ...recovery.requests,
      ...allAwaitingEpoch([
        [METHOD.write, (body, request) => write(body, request)],
        [METHOD.read, readHandler({ replicas, store, clock, admit, permissions, digestBytes })],
        [METHOD.list, listHandler({ replicas, store, clock, admit, permissions })],
        [METHOD.changes, changesHandler({ replicas, store, admit, permissions, currentView })],
        [METHOD.replicate, replicateHandler(ingest, store)],
        [METHOD.hint, hintHandler({ fallback, hints, replicas, versions, store, admit })],
        [METHOD.promise, prepareHandler(acceptors, store)],
        [METHOD.accept, acceptHandler(acceptors, store)],
        [METHOD.floor, floorHandler(acceptors, store)],
        [METHOD.agree, (body, request) => linearizableWrite(body, request)],
        [METHOD.vacancy, emptyBucketHandler({ store, hints, currentView })],
        [METHOD.readHint, readHintHandler({ fallback, hints, replicas, versions, store, admit })],
        ...syncHandlers({
          replicas,
          store,
          clock,
          admit,
          digest,
          runId,
          limits,
          contents,
          inSync,
          retirements: () => membership.view?.state.retirements.values() ?? [],
          hasIncarnation: () => permissions.actor !== undefined,
          noteInSync: (peer) => antiEntropy.noteInSync(peer),
        }),
      ]),
    ]),
    notices: new Map([
      ...membership.notices,
      [METHOD.watch, (from, body) => changeWatch.watch(from, body.string())],
      [METHOD.changed, (_, body) => followed.wake(body.string())],
    ]),
    deadlineMethods: [METHOD.write, METHOD.agree],
    onConnected: (peer) => {
      membership.connected(peer);
      if (hasAntiEntropy) antiEntropy.connected(peer);
    },
    onDisconnected: (peer) => {
      membership.disconnected(peer);
      replicas.onDisconnect(peer);
      inSync.disconnected(peer);
    },
    onRejected: (peer, rejection) => membership.rejected(peer, rejection),
    onTimeout: (peer, waitedMs) => membership.timedOut(peer, waitedMs),
    pendingMax: config.limits.peerRequests,
  });
  const hedge = new HedgeDelay();
  const readRepairs = new ReadRepairs({ self, calls, clock, ingest });
  const latencies = new RequestLatencies();
  const distances = new NodeDistances({
    self,
    clock,
    calls,
    detector,
    latencies,
    currentView,
    onChange: () => plans.invalidate(),
  });
  const plans = new RequestPlans({ self, clock, store, permissions, detector, distances });
  const own: CoordinatorDeps = {
    self,
    clock,
    random,
    currentView,
    noViewReason: whyNoView,
    permissions,
    detector,
    peerClocks,
    plans,
    partitionOf: partitionerOfView({ currentView, noViewReason: whyNoView }, ports),
    tokenMac: tokenMacOfView(ports),
    calls,
    batched: callBatchers(calls),
    hedge,
    latencies,
    slowLog: new SlowLog(config.timeouts.slowMs, logger, clock),
    store,
    replicas,
    hints,
    hlc,
    admit,
  };
  const eventual: EventualDeps = { ...own, fallback, readRepairs, versions, counts: { missed: 0 } };
  const linearizable: LinearizableDeps = {
    ...own,
    acceptors,
    histories,
    versions,
    queues: new KeyQueues(clock),
    electorates: new Electorates(self),
    ownVersions: new OwnVersions(),
    readUpdate: (input, key) => readUpdate(input, replicas.capacity.valueBytesOf(key)),
    newIdempotencyKey: idempotencyKeyGenerator(() => random.bytes(6)),
  };
  const write = writeHandler(eventual);
  const linearizableWrite = linearizableHandler(linearizable);
  const upkeep = new PromiseResolver(linearizable, promises);
  const linearizableExpiry = new LinearizableExpiry(linearizable);
  const stability = new CausalStability({ self, clock, nowMs, currentView, detector, hints, replicas });
  const expiry = new Expiry({
    replicas,
    clock,
    hints,
    lwwUntil: lwwUntilOf,
    nowMs: () => (peerClocks.agrees && permissions.actor !== undefined ? nowMs() : undefined),
    isStable: (...write) => stability.isStable(...write),
    onBlocked: (partition, key) => linearizableExpiry.onExpired(partition, key),
  });
  const steps = new OwnershipSteps({
    self,
    store,
    replicas,
    hints,
    clock,
    logger,
    currentView,
    drain: (isDraining) => membership.drain(isDraining),
    drainNoticeMs: config.timeouts.drainNoticeMs,
    propose: (...done) => membership.step(...done),
  });
  const antiEntropy = new AntiEntropy({
    self,
    replicas,
    store,
    calls,
    clock,
    random,
    logger,
    detector,
    currentView,
    digest,
    recovery,
    catchUp,
    permissions,
    scan,
    steps,
    stability,
    waitsFor: (view, partition) => membership.waitsFor(view, partition),
    caughtUp: (partition) => promises.onDataLoss(partition, floorAfterLoss(hlc.last, nowMs())),
    contents,
    inSync,
  });
  const feeds = new ChangeFeeds(linearizable, followed);
  const watch = new KeyWatch(own, followed);
  const keys = new Keys(eventual, linearizable);
  const { valueBytes } = config.limits;
  const api = new LocalApi(keys, own, membership, valueBytes, incoming, { feeds, watch }, security, ports.program);
  const handoff = new HintedHandoff({
    self,
    calls,
    clock,
    random,
    logger,
    store,
    hints,
    ingest,
    detector,
    currentView,
  });
  const backups = new BackupSource({
    store,
    hints,
    catchUp,
    permissions,
    clock,
    logger,
    currentView,
    checksum32: ports.checksum32,
    appliedIndex: () => membership.raftMetrics?.applied ?? 0,
  });
  return {
    api,
    membership,
    calls,
    antiEntropy,
    contents,
    replicas,
    readRepairs,
    writes: eventual.counts,
    hedge,
    hints,
    promises,
    handoff,
    recovery,
    backups,
    incoming,
    async start() {
      if (!config.nodes.some(({ id }) => id === self)) throw new FatalError(`${self} is not in cluster.yaml`, 2);
      await membership.claimStore();
      if (isStopped) return;
      replicas.start();
      await calls.start();
      if (hasAntiEntropy) antiEntropy.start();
      handoff.start();
      distances.start();
      expiry.start();
      upkeep.start();
      recovery.start(calls);
      await membership.join(calls);
    },
    drain() {
      backups.stop();
      membership.drain(true);
    },
    async settle(withinMs) {
      const startMs = clock.monotonicMs();
      const endMs = startMs + withinMs;
      const isLeader = (): boolean =>
        clock.monotonicMs() < startMs + LEADER_TRANSFER_MS && membership.transferLeadership();
      // Nodes that do not know about the draining yet still forward writes.
      let idleMs = 0;
      while (idleMs < QUIET_MS && clock.monotonicMs() < endMs) {
        await sleep(clock, SETTLE_CHECK_MS);
        idleMs = calls.servingWithDeadline === 0 && !isLeader() ? idleMs + SETTLE_CHECK_MS : 0;
      }
    },
    async stop() {
      isStopped = true;
      const syncsDone = antiEntropy.stop();
      membership.stop();
      readRepairs.stop();
      handoff.stop();
      distances.stop();
      expiry.stop();
      linearizableExpiry.stop();
      upkeep.stop();
      recovery.stop();
      await calls.stop();
      await syncsDone;
      hints.close();
      promises.persistAll();
      replicas.persistDotLogs();
      await store.close();
    },
  };
}

/** The encoding is canonical, so equal clocks have equal digests. Digests are cached, because every exchange needs those of all clocks. */
function clockDigest(hash64: NodePorts['hash64']): (causalClock: DotSet) => bigint {
  const out = new ByteWriter();
  const digests = new WeakMap<DotSet, bigint>();
  return (causalClock) => {
    let digest = digests.get(causalClock);
    if (digest === undefined) {
      writeDotSet(out.reset(), causalClock);
      digest = hash64(Buffer.from(out.view()).toString('latin1'));
      digests.set(causalClock, digest);
    }
    return digest;
  };
}

/**
 * The partitioner. It is created once, because the number of partitions of a cluster never changes. Errors: not-ready before the node has the cluster
 * state.
 */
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
