import { type ChildProcess, spawn } from 'node:child_process';
import { setTimeout as wait } from 'node:timers/promises';
import { backoffMs } from '../../core/backoff.ts';
import { type ClusterConfig, machineUrl, type NodeConfig } from '../../platform/config/cluster-config.ts';
import { ID_VARIABLE } from '../../platform/config/environment.ts';
import type { ProcessGroup } from '../../platform/config/processes.ts';
import { openFilesMax } from '../../platform/system/open-files.ts';
import type { LogLevel } from '../../platform/system/pino-logger.ts';
import { activityOf } from '../../platform/system/process-activity.ts';
import type { ProcessMessage } from '../../server/serving/supervised-process.ts';
import { EXIT } from '../exit-codes.ts';
import { ownCommand, sayNonBlocking } from '../terminal.ts';
import { HangDetector, HEARTBEAT_MS } from './hang-detector.ts';
import { lockMachines } from './machine-lock.ts';
import { NODE_DEFAULTS, nodeFlags } from './node-flags.ts';
import { SharedListener } from './shared-listener.ts';
import { STOPPED_BY_SIGNAL, SUPERVISION, stopRequest } from './stop-signals.ts';

/** The pause before a dead process is restarted. It starts over once a process has run for longer than `maxMs`. */
const RESTART_BACKOFF = { firstMs: 100, maxMs: 60_000 };

export interface SuperviseOptions {
  readonly file: string | undefined;
  readonly logLevel: LogLevel;
}

interface Exit {
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
}

/** Added to the drain limit and the node's own margin (node-process.ts) before a process is killed. */
const KILL_MARGIN_MS = 5000;
const WAITING_MAX = 1024;
/** Descriptors reserved for the supervisor, so that it can restart processes: its own, and more per process. */
const OWN_DESCRIPTORS = 48;
const PROCESS_DESCRIPTORS = 4;

/**
 * Runs every node of the configuration as a child process until all have ended for good. SIGTERM and SIGINT stop all of
 * them: each gets SIGTERM, and SIGKILL if it exceeds the drain limit or at a second signal. Each child has an IPC
 * channel to this process and drains when it closes, so that no child outlives `kill -9` of the supervisor.
 *
 * One of several `processes` of a machine is restarted when it dies, hangs, or is stopped alone without having been
 * drained. Any other node is not restarted, and the others continue.
 *
 * Returns 0 when a stop was requested and every child ended with 0, otherwise 1. If no process of a machine can be
 * restarted, the supervisor ends by itself: with 0 if all have left the cluster or were drained, otherwise with 2. If
 * all fail before any has started, it ends with 1, as a single node does. Errors: those of {@link lockMachines}.
 */
export async function supervise(config: ClusterConfig, options: SuperviseOptions): Promise<number> {
  const stopMs = config.timeouts.drainMs + KILL_MARGIN_MS;
  await lockMachines(config.nodes, stopMs);
  sayNonBlocking(`stop with Ctrl-C or \`kill ${process.pid}\``);
  const [first] = config.nodes;
  if (first !== undefined)
    sayNonBlocking(`Redis clients can use ${machineUrl(config, first).replace(/^http/, 'redis')}`);
  const supervisor = new Supervisor(config.nodes, options);
  void stopRequest(() => supervisor.signalAll('SIGKILL')).then((reason) => {
    sayNonBlocking(`stopping all nodes (${reason})`);
    supervisor.stop();
    setTimeout(() => supervisor.signalAll('SIGKILL'), stopMs).unref();
  });
  const codes = await Promise.all(config.nodes.map((node) => supervisor.run(node)));
  const isDone = !supervisor.isStopping && config.nodes.every(({ group }) => group !== undefined);
  if (supervisor.hasFailed) return EXIT.error;
  if (isDone) return codes.every((code) => code === EXIT.ok) ? EXIT.ok : EXIT.usage;
  return supervisor.isStopping && codes.every((code) => code === EXIT.ok) ? EXIT.ok : EXIT.error;
}

class Supervisor {
  private readonly children = new Map<string, ChildProcess>();
  /** By entry. */
  private readonly addresses = new Map<string, SharedListener>();
  private readonly stopping = new AbortController();
  /** The nodes that have ended before any process had started. Undefined once one has. */
  private failedStarts: Set<string> | undefined = new Set();
  /** Everything was stopped because no process could start, or an address is taken. */
  hasFailed = false;

  constructor(
    private readonly nodes: readonly NodeConfig[],
    private readonly options: SuperviseOptions,
  ) {}

  get isStopping(): boolean {
    return this.stopping.signal.aborted;
  }

  stop(): void {
    this.stopping.abort();
    this.signalAll('SIGTERM');
  }

  signalAll(signal: NodeJS.Signals): void {
    for (const child of this.children.values()) child.kill(signal);
  }

  async run(node: NodeConfig): Promise<number | null> {
    const { id, group } = node;
    for (let restarts = 0; ; restarts++) {
      const startedMs = performance.now();
      const child = startNode(node, this.options);
      this.children.set(id, child);
      if (group !== undefined && child.pid !== undefined) this.watch(id, child, this.addressOf(node.bind, group));
      const end = await ended(child);
      if (this.isStopping && end.code === STOPPED_BY_SIGNAL) return EXIT.ok;
      if (group !== undefined) this.failedStarts?.add(id);
      if (this.failedStarts?.size === this.nodes.length && !this.isStopping && !isPermanent(end))
        this.fail('no process could start: see the causes above');
      if (group === undefined || this.isStopping || isPermanent(end)) {
        this.reportExit(node, end);
        return end.code;
      }
      if (performance.now() - startedMs > RESTART_BACKOFF.maxMs) restarts = 0;
      const pauseMs = backoffMs(RESTART_BACKOFF, restarts);
      sayNonBlocking(`${describeExit(id, end)}: it starts again in ${pauseMs / 1000} s`);
      await wait(pauseMs, undefined, { signal: this.stopping.signal }).catch(() => {});
      if (this.isStopping) return EXIT.ok;
    }
  }

  /** Passes connections to the process while it responds, and kills it once it hangs. */
  private watch(id: string, child: ChildProcess, address: SharedListener): void {
    const report = address.add(child);
    const detector = new HangDetector(activityOf(child.pid));
    child.on('message', (message: ProcessMessage) => {
      if (message.kind !== 'heartbeat') return;
      detector.heartbeat(message.hasStarted);
      if (message.hasStarted) this.failedStarts = undefined;
    });
    let isKilled = false;
    const timer = setInterval(() => {
      const liveness = detector.check();
      // The address learns of the kill at the next check, once the last messages of the process have been read.
      if (liveness !== 'hung' || isKilled) return report(liveness);
      sayNonBlocking(`${id} hangs: killing it after ${Math.round(detector.silentMs / 1000)} s without a heartbeat`);
      isKilled = true;
      child.kill('SIGKILL');
    }, HEARTBEAT_MS);
    child.once('exit', () => clearInterval(timer));
  }

  private addressOf(host: string, { id, http: port, processes }: ProcessGroup): SharedListener {
    const known = this.addresses.get(id);
    if (known !== undefined) return known;
    const spare = Math.floor((openFilesMax() - OWN_DESCRIPTORS) / this.nodes.length) - PROCESS_DESCRIPTORS;
    const waitingMax = processes * Math.max(1, Math.min(WAITING_MAX, spare));
    const address = new SharedListener({ host, port, waitingMax, failed: (error) => this.fail(error.message) });
    this.addresses.set(id, address);
    return address;
  }

  private fail(reason: string): void {
    sayNonBlocking(reason);
    this.hasFailed = true;
    this.stop();
  }

  private reportExit({ id, group }: NodeConfig, end: Exit): void {
    if (end.code === EXIT.ok) {
      if (group !== undefined && !this.isStopping)
        sayNonBlocking(`${id} was drained or has left the cluster: it stays down`);
      return;
    }
    if (this.isStopping) return sayNonBlocking(describeExit(id, end));
    if (group !== undefined)
      return sayNonBlocking(`${describeExit(id, end)}: see the cause above. Other processes continue`);
    // The node has printed the cause, unless it was killed.
    const first = end.signal === null ? 'once the cause above is fixed, ' : '';
    sayNonBlocking(`${describeExit(id, end)}; ${first}\`${startCommand(id, this.options)}\` starts it again`);
  }
}

/** A restart would not help: a node exits with 0 only if it is meant to stay down, and with 2 on a permanent error. */
const isPermanent = ({ code }: Exit): boolean => code === EXIT.ok || code === EXIT.usage;

/** In the same folder the child finds the same file, even if none was specified. */
function startNode({ id, group }: NodeConfig, { file, logLevel }: SuperviseOptions): ChildProcess {
  const script = process.argv[1] ?? '';
  const which = file === undefined ? [] : ['--config', file];
  const args = [...nodeFlags(process), script, 'start', ...which, '--node', id, '--log-level', logLevel];
  // The environment has the file's entry, whose settings apply to all of its processes.
  const env = { ...NODE_DEFAULTS, ...process.env, ...SUPERVISION, [ID_VARIABLE]: group?.id ?? id };
  const child = spawn(process.execPath, args, { stdio: ['ignore', 'inherit', 'inherit', 'ipc'], env });
  if (logLevel === 'info' || logLevel === 'debug')
    sayNonBlocking(`${id} runs as process ${child.pid ?? '(not started)'}`);
  return child;
}

function ended(child: ChildProcess): Promise<Exit> {
  return new Promise((resolve) => {
    child.once('exit', (code, signal) => resolve({ code, signal }));
    child.once('error', (error) => {
      if (child.pid !== undefined) return;
      sayNonBlocking(error.message);
      resolve({ code: EXIT.error, signal: null });
    });
  });
}

function startCommand(id: string, { file }: SuperviseOptions): string {
  return `${ownCommand()} start ${file === undefined ? '' : `--config ${file} `}--node ${id}`;
}

function describeExit(id: string, { code, signal }: Exit): string {
  if (code === STOPPED_BY_SIGNAL) return `${id} was stopped by a signal`;
  return signal === null ? `${id} ended with exit code ${code}` : `${id} was ended by ${signal}`;
}
