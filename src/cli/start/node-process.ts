import type { NodeId } from '../../core/ids.ts';
import type { ClusterConfig } from '../../platform/config/cluster-config.ts';
import { nodeOf } from '../../platform/config/load-config.ts';
import { FatalError } from '../../platform/contracts/errors.ts';
import { endProcess, isThreadBusy } from '../../platform/system/end-process.ts';
import type { LogLevel } from '../../platform/system/pino-logger.ts';
import type { ProcessMessage } from '../../server/serving/supervised-process.ts';
import { EXIT } from '../exit-codes.ts';
import { sayNonBlocking } from '../terminal.ts';
import { HEARTBEAT_MS } from './hang-detector.ts';
import { isSupervised, STOPPED_BY_SIGNAL, stopRequest } from './stop-signals.ts';

export interface RunningNode {
  /** Graceful shutdown: rejects new requests, and finishes those in flight within the drain limit. */
  stop(): Promise<void>;
  /** Resolves with a message once the node has left its cluster, and is no longer needed. */
  readonly left?: Promise<string>;
  /** Whether an operator has prepared the node for a stop with `quorate drain`. */
  isDrained?(): boolean;
}

/**
 * Starts a node in this process, and resolves once it listens, which may be before it is ready.
 * Errors: {@link FatalError} with the exit code, also later, as an unhandled rejection.
 */
export type RunNode = (config: ClusterConfig, id: NodeId, logLevel: LogLevel) => Promise<RunningNode>;

/** How long stopping may exceed the drain limit before the process is ended forcibly. */
const STOP_MARGIN_MS = 2000;

/**
 * Runs the node until it is told to stop (SIGTERM, SIGINT, or the end of its supervisor) or has left its cluster. Then
 * drains it and returns 0, or {@link STOPPED_BY_SIGNAL}. A second signal ends the process immediately with 1, and so
 * does a drain that exceeds its limit. An uncaught error also ends it immediately (crash-only design): the store is
 * made to survive crashes, but not to continue after a violated invariant.
 */
export async function runNodeProcess(
  config: ClusterConfig,
  id: NodeId,
  logLevel: LogLevel,
  runNode: RunNode,
): Promise<number> {
  process.on('uncaughtException', crash);
  process.on('unhandledRejection', crash);
  const limitTime = () => {
    const limitMs = config.timeouts.drainMs + STOP_MARGIN_MS;
    setTimeout(() => end(`${id}: not stopped within ${limitMs} ms`), limitMs);
  };
  const stop = stopRequest(() => end(`${id}: stopped by a second signal`));
  void stop.then((reason) => {
    // A supervisor has printed this for all of its nodes.
    if (!isSupervised()) sayNonBlocking(`${id}: stopping (${reason})`);
    limitTime();
  });
  const isRestartable = isSupervised() && nodeOf(config, id).group !== undefined;
  const reportStart = isRestartable ? sendHeartbeats() : undefined;
  const node = await runNode(config, id, logLevel);
  reportStart?.();
  void node.left?.then((reason) => {
    sayNonBlocking(reason);
    limitTime();
  });
  const stopped = stop.then(() => false);
  const hasLeft = await Promise.race([stopped, node.left?.then(() => true) ?? stopped]);
  const staysDown = hasLeft || node.isDrained?.() === true;
  await node.stop();
  const code = isRestartable && isSupervised() && !staysDown ? STOPPED_BY_SIGNAL : EXIT.ok;
  return isThreadBusy() ? endProcess(code) : code;
}

/** Sends heartbeats to the supervisor until this process ends. Call the returned function once the node has started. */
function sendHeartbeats(): () => void {
  let hasStarted = false;
  let unsent = 0;
  const send = (): void => {
    const message: ProcessMessage = { kind: 'heartbeat', hasStarted };
    unsent++;
    process.send?.(message, undefined, undefined, () => unsent--);
  };
  // Heartbeats must not pile up while the supervisor does not read them.
  setInterval(() => unsent === 0 && send(), HEARTBEAT_MS).unref();
  return () => {
    hasStarted = true;
    send();
  };
}

function end(why: string): never {
  sayNonBlocking(why);
  endProcess(EXIT.error);
}

function crash(error: unknown): never {
  if (error instanceof FatalError) {
    sayNonBlocking(error.message);
    endProcess(error.exitCode);
  }
  sayNonBlocking(error instanceof Error ? (error.stack ?? error.message) : `failed: ${String(error)}`);
  endProcess(EXIT.bug);
}
