import { getHeapStatistics } from 'node:v8';
import { Registry } from 'prom-client';
import type { RunningNode } from '../cli/start/node-process.ts';
import { isSupervised } from '../cli/start/stop-signals.ts';
import type { NodeId } from '../core/ids.ts';
import {
  type ClusterConfig,
  clientUrl,
  hasHttps,
  machineUrl,
  type NodeConfig,
} from '../platform/config/cluster-config.ts';
import { isLoopback } from '../platform/config/config-checks.ts';
import { nodeOf } from '../platform/config/load-config.ts';
import { recordDifferences } from '../platform/config/record-differences.ts';
import { FatalError, messageOf } from '../platform/contracts/errors.ts';
import type { Logger } from '../platform/contracts/ports.ts';
import { DEFAULT_RPC_LIMITS } from '../platform/rpc/limits.ts';
import { TcpTransport } from '../platform/rpc/transport/tcp-transport.ts';
import { Pacer } from '../platform/scheduling/pacer.ts';
import { TickBudget } from '../platform/scheduling/tick-budget.ts';
import { assetUrl } from '../platform/system/asset-url.ts';
import {
  Authorities,
  type ClusterSecret,
  EXPOSED_SECRET,
  isExposed,
  readClusterSecret,
} from '../platform/system/cluster-secret.ts';
import { loadHashes } from '../platform/system/hash.ts';
import { LogOutput } from '../platform/system/log-output.ts';
import { certificateInFiles, ownCertificate } from '../platform/system/node-certificate.ts';
import { openFilesMax } from '../platform/system/open-files.ts';
import { type LogLevel, limitedLogger, pinoLogger } from '../platform/system/pino-logger.ts';
import { UsageWatch } from '../platform/system/process-usage.ts';
import { productVersion } from '../platform/system/product-version.ts';
import { tuneRuntime } from '../platform/system/runtime-tuning.ts';
import { StatsdOutput } from '../platform/system/statsd-output.ts';
import { systemClock } from '../platform/system/system-clock.ts';
import { systemRandom } from '../platform/system/system-random.ts';
import { tokenMacs } from '../platform/system/token-mac.ts';
import { readUiFiles } from '../server/http/browser/ui-files.ts';
import type { TlsOptions } from '../server/http/connections/tls-port.ts';
import type { HttpOptions } from '../server/http/http-context.ts';
import { configuredLimits } from '../server/http/http-limits.ts';
import { createHttpServer } from '../server/http/server.ts';
import { writePiece } from '../server/redis/keys/write-piece.ts';
import { RedisServer } from '../server/redis/server.ts';
import { SupervisedProcess } from '../server/serving/supervised-process.ts';
import { hasJoinMarker, removeJoinMarker } from '../storage/join-marker.ts';
import { openStoreFolder, withFolderErrors } from '../storage/store-folder.ts';
import { createNode, type Node } from './node.ts';
import { registerNodeMetrics } from './node-metrics.ts';

const READY_CHECK_MS = 20;
const SMALL_HEAP = 'limits.bodyBytes is lowered to a quarter of the heap, which --max-old-space-size of Node.js sets';
/** Concurrent writes to different owners can make a key this many times as large as one coordinator's limit. */
const OBJECT_FRAMES = 4;

/**
 * Runs one node in this process, with its data folder, sockets and HTTP server. Resolves once HTTP listens, which is
 * before the node is ready. Prints `ready ID URL` when it is, and before that `waiting ID URL` with the command that
 * admits the node, if it is not a member yet. A fatal error later ends the process through an unhandled FatalError.
 */
export async function runNode(config: ClusterConfig, id: NodeId, logLevel: LogLevel): Promise<RunningNode> {
  tuneRuntime();
  const own = nodeOf(config, id);
  const readSecret = () => (config.secret === undefined ? undefined : readClusterSecret(config.secret));
  const secret = readSecret();
  const output = new LogOutput();
  const log = limitedLogger(pinoLogger(id, logLevel, output), systemClock);
  let isStopping = false;
  // Nodes that are stopped together lose their connections to each other, which is not worth a warning.
  const logger: Logger = { ...log, warn: (...line) => (isStopping ? log.info : log.warn)(...line) };
  if (config.secret !== undefined && isExposed(config.secret)) logger.warn({ file: config.secret }, EXPOSED_SECRET);
  const heapBytesMax = getHeapStatistics().heap_size_limit;
  const limits = configuredLimits(config, { openFilesMax: openFilesMax(), heapBytesMax });
  if (limits.bodyBytes < config.limits.bodyBytes) logger.info({ bodyBytes: limits.bodyBytes }, SMALL_HEAP);
  const { hash64, checksum32 } = await loadHashes();
  const tickBudget = new TickBudget(systemClock, setImmediate);
  const ports = { clock: systemClock, pacer: new Pacer(systemClock), tickBudget, random: systemRandom(), logger };
  const store = await openStoreFolder({
    folder: own.data,
    ...ports,
    checksum32,
    limits: { memtableBytesMax: config.limits.memtableBytes },
    keptFreeBytes: config.limits.diskFreeBytes,
    probesDisk: true,
    failed: crash,
  });
  const mustJoin = await hasJoinMarker(own.data);
  const transport = transportOf(config, own, secret, ports);
  let { drainNoticeMs } = config.timeouts;
  let leave: (reason: string) => void = () => {};
  const left = new Promise<string>((resolve) => {
    leave = resolve;
  });
  const onFatal = (error: unknown): void => {
    if (!(error instanceof FatalError) || error.exitCode !== 0) return crash(error);
    // Clients were given notice before the node left, and now it cannot serve any.
    drainNoticeMs = 0;
    leave(error.message);
  };
  const authorities =
    secret && new Authorities(secret.authoritySeeds, () => readSecret()?.authoritySeeds ?? [], logger);
  const version = productVersion();
  const usage = new UsageWatch();
  const node = await withFolderErrors(own.data, () =>
    createNode(config, id, {
      ...ports,
      transport,
      store,
      hash64,
      checksum32,
      tokenMacs,
      onFatal,
      hasSharedPort: isSupervised(),
      mustJoin,
      security: secret && transport,
      program: { usage: () => usage.read(), version, secrets: () => authorities?.ids },
    }),
  );
  const metrics = new Registry();
  registerNodeMetrics(metrics, node, store, output);
  const options = { ...ports, limits, metrics, version, writeRate: () => store.writeRate };
  const { server, machine } = await serveClients({ config, own, node, secret, authorities }, options);
  const statsd = config.statsd && new StatsdOutput({ to: config.statsd, node: id, metrics, logger });
  withFolderErrors(own.data, () => node.start()).catch(onFatal);
  const readyTimer = announce(node, config, own, logger, () => {
    store.warm();
    if (mustJoin)
      removeJoinMarker(own.data).catch((error) =>
        logger.warn({ error: messageOf(error) }, 'the file `join` stays in the data folder'),
      );
  });
  return {
    left,
    isDrained: () => node.api.isDraining,
    async stop() {
      isStopping = true;
      readyTimer.cancel();
      const endMs = systemClock.monotonicMs() + config.timeouts.drainMs;
      node.drain();
      await server.drain(config.timeouts.drainMs, drainNoticeMs, () => machine?.close());
      await node.settle(endMs - systemClock.monotonicMs());
      await node.stop();
      void statsd?.stop();
      logger.info({}, 'stopped');
    },
  };
}

type Ports = Pick<HttpOptions, 'clock' | 'random' | 'logger'>;

function transportOf(config: ClusterConfig, own: NodeConfig, secret: ClusterSecret | undefined, ports: Ports) {
  const { peerQueueBytes, objectBytes } = config.limits;
  return new TcpTransport({
    cluster: config.cluster,
    node: own.id,
    host: own.bind,
    port: own.rpc,
    reachedAt: own.host,
    secret,
    ...ports,
    limits: {
      // A queue that contains small messages must still have space for the largest object.
      queueBytesMax: Math.max(peerQueueBytes, 2 * objectBytes),
      frameBytesMax: Math.max(DEFAULT_RPC_LIMITS.frameBytesMax, OBJECT_FRAMES * objectBytes),
    },
  });
}

interface ServedNode {
  readonly config: ClusterConfig;
  readonly own: NodeConfig;
  readonly node: Node;
  readonly secret: ClusterSecret | undefined;
  readonly authorities: Authorities | undefined;
}

/** Listens for HTTP and Redis clients: on the node's own port and, under a supervisor, on that of its machine. */
async function serveClients(
  { config, own, node, secret, authorities }: ServedNode,
  options: Omit<HttpOptions, 'api' | 'node'>,
) {
  const { metrics, logger } = options;
  const { membership } = node;
  const { id, group } = own;
  const machine =
    group === undefined || !isSupervised()
      ? undefined
      : new SupervisedProcess({
          node: id,
          group,
          metrics,
          channel: process,
          clock: options.clock,
          serve: (socket, openedMs) => server.take(socket, openedMs),
          isReady: () => server.isReady,
          hasQuorum: () => server.hasQuorum,
          isFull: () => server.isFull,
        });
  // A node without the cluster state reports that over plain HTTP too, so that clients switch to another one.
  const rejectsPlain = () => membership.view?.state.access.isClosed === true;
  const certificate = authorities && hasHttps(config) ? certificateOf(config, own, authorities, logger) : undefined;
  const server = createHttpServer(
    {
      ...options,
      api: node.api,
      node: id,
      backup: () => node.backups.begin(),
      changes: node.changes,
      page: readUiFiles(assetUrl('ui/')),
      origins: config.origins,
      hosts: namesOf(config, own),
      strictHosts: config.strictHosts,
      reliesOnLoopback: !config.insecure && isLoopback(own.bind),
      pause: membership.pauseDetector,
      waits: { idleMs: () => performance.nodeTiming.idleTime, nearestPeerMs: () => membership.vitals.nearestPeerMs },
      farthestPeerMs: () => membership.vitals.farthestPeerMs,
      writePiece,
      ...(secret && { access: { operatorTokens: secret.operatorTokens, state: currentAccess(node) } }),
      ...(machine && { machine }),
    },
    certificate && { certificate, rejectsPlain },
    (service) => new RedisServer(service, node.redis),
  );
  await server.listen(own.bind, own.http);
  machine?.begin();
  return { server, machine };
}

/** Reads the tokens of clients. Some may have been revoked while the node was down (rule current-view-first). */
function currentAccess({ membership }: Node) {
  return () => (membership.servingState.isStarting ? undefined : membership.view?.state.access);
}

/** The names and addresses at which clients may reach the node. */
function namesOf({ hosts }: ClusterConfig, { host, bind, announce }: NodeConfig): readonly string[] {
  return [host, bind, ...(announce === undefined ? [] : [announce.host]), ...hosts];
}

/** The operator's certificate, or else one that the node issues for all names at which clients may reach it. */
function certificateOf(
  config: ClusterConfig,
  own: NodeConfig,
  authorities: Authorities,
  logger: Logger,
): TlsOptions['certificate'] {
  const { tls } = config;
  if (typeof tls === 'object') return certificateInFiles(tls, { clock: systemClock, logger });
  const names = new Set([...namesOf(config, own), 'localhost', '127.0.0.1', '::1']);
  return ownCertificate(() => authorities.used(), own.id, [...names], systemClock);
}

/** Throws outside of the caller's stack, so that the process's own handlers report the error and end it. */
function crash(error: unknown): void {
  process.nextTick(() => {
    throw error instanceof Error ? error : new FatalError(String(error));
  });
}

/** Reports differences between the file and the cluster's settings, and then that the node is ready. */
function announce(
  node: Node,
  config: ClusterConfig,
  own: NodeConfig,
  logger: Logger,
  onReady: () => void,
): { cancel(): void } {
  let isCompared = false;
  let admission: string | undefined;
  // The address for clients: the machine's, unless this process was started alone.
  const url = (isSupervised() ? machineUrl : clientUrl)(config, own);
  const timer = setInterval(() => {
    const record = node.membership.view?.state;
    if (record !== undefined && !isCompared) {
      isCompared = true;
      for (const difference of recordDifferences(config, own.id, record)) logger.warn({}, difference);
    }
    if (node.membership.admission !== admission) {
      admission = node.membership.admission;
      if (admission !== undefined) process.stdout.write(`waiting ${own.id} ${url} to be admitted: ${admission}\n`);
    }
    if (node.api.notReady() !== undefined) return;
    clearInterval(timer);
    process.stdout.write(`ready ${own.id} ${url}\n`);
    logger.info({ url }, 'ready');
    onReady();
  }, READY_CHECK_MS);
  return { cancel: () => clearInterval(timer) };
}
