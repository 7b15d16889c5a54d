/** The shared address of a machine's processes. It passes whole connections (40 µs each), so requests cost nothing. */
import type { ChildProcess } from 'node:child_process';
import { createServer, type Socket } from 'node:net';
import { httpUrl } from '../../core/text/http-url.ts';
import { cannotListen } from '../../platform/contracts/errors.ts';
import { systemClock } from '../../platform/system/system-clock.ts';
import { PauseDetector } from '../../replication/membership/failure-detection/heartbeats.ts';
import { LISTEN_BACKLOG, ListenQueue } from '../../server/serving/listen-queue.ts';
import { toMachineTime } from '../../server/serving/machine-time.ts';
import type { Metrics, ProcessMessage, SupervisorMessage } from '../../server/serving/supervised-process.ts';
import { sayNonBlocking } from '../terminal.ts';
import { HEARTBEAT_MS, type Liveness } from './hang-detector.ts';

/** A process that has not returned its metrics by then is omitted. */
const METRICS_MS = 2000;
/** A connection that a responsive process has not confirmed by then was lost for lack of a descriptor. */
const CONFIRMATION_MS = 5000;

interface AddressOptions {
  readonly host: string;
  readonly port: number;
  /** The maximum number of connections that wait for a process. Each takes a descriptor here. */
  readonly waitingMax: number;
  /** Called with a `FatalError` that has host and port if listening fails. */
  readonly failed: (error: Error) => void;
}

/** A connection keeps its date, however long it waits here and whichever process gets it (rule no-late-writes). */
interface Accepted {
  readonly socket: Socket;
  /** The earliest time at which the client may have opened it. */
  readonly openedMs: number;
}

export class SharedListener {
  /** `pauseOnConnect`: nothing is read here, so that the process which gets the connection receives all of it. */
  private readonly server = createServer({ pauseOnConnect: true, allowHalfOpen: true, noDelay: true });
  private readonly processes = new Set<ServingProcess>();

  constructor(private readonly options: AddressOptions) {
    const { host, port, waitingMax, failed } = options;
    const url = httpUrl(host, port);
    const pause = new PauseDetector(systemClock);
    setInterval(() => pause.check(), HEARTBEAT_MS).unref();
    const queue = new ListenQueue(this.server, pause);
    this.server.on('connection', (socket) => this.handOver({ socket, openedMs: queue.accepted() }));
    this.server.maxConnections = waitingMax;
    this.server.once('drop', () => sayNonBlocking(`${url} refuses clients whenever ${waitingMax} wait for a process`));
    this.server.on('error', (cause) => {
      if (this.server.listening) sayNonBlocking(`${url} could not accept a client: ${cause.message}`);
      else failed(cannotListen(url, 'http', cause));
    });
  }

  /**
   * Adds a process. It gets connections from its first report on, until it closes or ends. Call the returned function
   * with the result of each check of its heartbeats, and with `hung` only once it was killed.
   */
  add(child: ChildProcess): (liveness: Liveness) => void {
    const added = new ServingProcess(child);
    child.on('message', (message: ProcessMessage) => {
      if (message.kind === 'collect') void this.collect(added, message.request);
      else if (message.kind === 'closed') this.remove(added);
      else if (added.receive(message)) this.include(added);
    });
    // All its messages have been read by now. `disconnect` is not emitted if it dies while being sent a connection.
    child.once('close', () => this.remove(added));
    return (liveness) => {
      // A killed process that waits for a disk may not end for a long time, but it never reads from a connection again.
      if (liveness === 'hung') this.remove(added);
      else if (added.checked(liveness === 'silent')) this.rebalance();
    };
  }

  private include(changed: ServingProcess): void {
    this.processes.add(changed);
    this.rebalance();
    if (!this.server.listening) this.server.listen(this.options.port, this.options.host, LISTEN_BACKLOG);
  }

  private remove(gone: ServingProcess): void {
    if (!this.processes.delete(gone)) return;
    this.rebalance();
    for (const connection of gone.takeBackAll()) this.handOver(connection);
    // Clients are refused as by a stopped node, and switch to another machine.
    if (this.processes.size === 0 && this.server.listening) this.server.close();
  }

  /** Reports the machine's readiness, and reassigns the connections that wait for silent processes. */
  private rebalance(): void {
    const all = [...this.processes];
    const isReady = all.some((one) => one.isReady && !one.isSilent);
    const hasQuorum = all.some((one) => one.hasQuorum && !one.isSilent);
    for (const one of all) one.send({ kind: 'machine', isReady, hasQuorum });
    for (const waiting of all.flatMap((one) => (one.isSilent ? one.takeBackUnsent() : []))) this.handOver(waiting);
  }

  private handOver(connection: Accepted): void {
    const chosen = chooseProcess(this.processes);
    if (chosen === undefined) return void connection.socket.destroy();
    this.processes.delete(chosen);
    this.processes.add(chosen);
    chosen.give(connection);
  }

  private async collect(requester: ServingProcess, request: number): Promise<void> {
    const all = await Promise.all(
      [...this.processes].filter((one) => one === requester || !one.isSilent).map((one) => one.metrics()),
    );
    requester.send({ kind: 'all-metrics', request, metrics: all.filter((metrics) => metrics !== undefined) });
  }
}

class ServingProcess implements Candidate {
  isReady = false;
  hasQuorum = false;
  isSilent = false;
  isFull = false;
  open = 0;
  /** Connections that can still go to another process, the oldest first. */
  private readonly unsent: Accepted[] = [];
  /**
   * The connection that was sent and is not confirmed. It can go to another process only once this one cannot read from
   * it any more: otherwise both would get parts of it. Sending one at a time costs nothing, since Node also awaits an
   * acknowledgement for each.
   */
  private sent: { readonly connection: Accepted; waitedMs: number } | undefined;
  private lastConnection = 0;
  private hasReported = false;
  private lastRequest = 0;
  private readonly requests = new Map<number, (metrics: Metrics) => void>();

  constructor(private readonly child: ChildProcess) {}

  get waiting(): number {
    return this.unsent.length + (this.sent === undefined ? 0 : 1);
  }

  give(connection: Accepted): void {
    this.unsent.push(connection);
    if (this.sent === undefined) this.sendNext();
  }

  takeBackUnsent(): readonly Accepted[] {
    return this.unsent.splice(0);
  }

  takeBackAll(): readonly Accepted[] {
    const { sent } = this;
    this.sent = undefined;
    return [...(sent === undefined ? [] : [sent.connection]), ...this.takeBackUnsent()];
  }

  /** Records a check of its heartbeats. Returns whether `isSilent` has changed. */
  checked(isSilent: boolean): boolean {
    const hasChanged = isSilent !== this.isSilent;
    this.isSilent = isSilent;
    if (isSilent) return hasChanged;
    if (this.sent !== undefined) this.sent.waitedMs += HEARTBEAT_MS;
    if (this.sent === undefined || this.sent.waitedMs > CONFIRMATION_MS) this.sendNext();
    return hasChanged;
  }

  /** Closes the previous connection here, and sends the next one unless the process is silent. */
  private sendNext(): void {
    this.sent?.connection.socket.destroy();
    const connection = this.isSilent ? undefined : this.unsent.shift();
    this.sent = connection && { connection, waitedMs: 0 };
    if (connection === undefined) return;
    const opened = toMachineTime(systemClock, connection.openedMs);
    const message: SupervisorMessage = { kind: 'connection', number: ++this.lastConnection, opened };
    // If this fails, the process ends, and its unconfirmed connections are passed to others.
    this.child.send(message, connection.socket, { keepOpen: true }, () => {});
  }

  /** Returns whether its readiness has changed. */
  receive(message: Exclude<ProcessMessage, { kind: 'collect' | 'closed' }>): boolean {
    switch (message.kind) {
      case 'heartbeat':
        return false;
      case 'taken':
        this.open++;
        if (message.number === this.lastConnection) this.sendNext();
        return false;
      case 'state': {
        const hasChanged =
          !this.hasReported || this.isReady !== message.isReady || this.hasQuorum !== message.hasQuorum;
        this.hasReported = true;
        this.isReady = message.isReady;
        this.hasQuorum = message.hasQuorum;
        this.isFull = message.isFull;
        this.open = message.open;
        return hasChanged;
      }
      case 'own-metrics':
        this.requests.get(message.request)?.(message.metrics);
        return false;
    }
  }

  /** Undefined if it does not respond in time. */
  metrics(): Promise<Metrics | undefined> {
    const request = ++this.lastRequest;
    return new Promise((resolve) => {
      const end = (metrics?: Metrics): void => {
        clearTimeout(timer);
        this.requests.delete(request);
        resolve(metrics);
      };
      const timer = setTimeout(end, METRICS_MS);
      this.requests.set(request, end);
      this.send({ kind: 'tell-metrics', request });
    });
  }

  send(message: SupervisorMessage): void {
    this.child.send(message, () => {});
  }
}

export interface Candidate {
  readonly isReady: boolean;
  /** Whether it passes `/readyz?quorum=true`. Then it serves like the others, even if it has never been ready. */
  readonly hasQuorum: boolean;
  readonly isSilent: boolean;
  /** Whether it has reached its limit of connections, including those to its own port. */
  readonly isFull: boolean;
  readonly open: number;
  /** Connections assigned to it that it has not accepted yet. */
  readonly waiting: number;
}

/** Least connections, preferring processes that can serve. The others can at least report why they cannot. */
export function chooseProcess<One extends Candidate>(candidates: Iterable<One>): One | undefined {
  let best: One | undefined;
  for (const one of candidates) if (best === undefined || preference(one, best) < 0) best = one;
  return best;
}

function preference(a: Candidate, b: Candidate): number {
  return (
    Number(a.isSilent) - Number(b.isSilent) ||
    Number(b.hasQuorum) - Number(a.hasQuorum) ||
    Number(b.hasQuorum || b.isReady) - Number(a.hasQuorum || a.isReady) ||
    Number(a.isFull) - Number(b.isFull) ||
    a.open + a.waiting - b.open - b.waiting
  );
}
