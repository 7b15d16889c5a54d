/** One of several node processes on a machine, which also gets connections from the machine's shared port. */
import type { Socket } from 'node:net';
import { AggregatorRegistry, type Registry } from 'prom-client';
import type { ClusterView } from '../../admin/api.ts';
import { nodesNamed, processName } from '../../core/cluster/processes.ts';
import type { NodeId } from '../../core/ids.ts';
import type { ProcessGroup } from '../../platform/config/processes.ts';
import { StoreError } from '../../platform/contracts/errors.ts';
import type { Clock } from '../../platform/contracts/ports.ts';
import { fromMachineTime, type MachineTime } from './machine-time.ts';

export type ProcessMessage =
  /** Shows that the event loop runs. `hasStarted`: the node has opened its data folder, and listens. */
  | { readonly kind: 'heartbeat'; readonly hasStarted: boolean }
  /** `open`: the number of open connections that came from the supervisor. */
  | {
      readonly kind: 'state';
      readonly isReady: boolean;
      readonly hasQuorum: boolean;
      readonly isFull: boolean;
      readonly open: number;
    }
  /** Confirms a connection: the process is about to serve it. */
  | { readonly kind: 'taken'; readonly number: number }
  /** The process accepts no more connections, including those already sent to it. */
  | { readonly kind: 'closed' }
  /** Requests the metrics of all processes. */
  | { readonly kind: 'collect'; readonly request: number }
  | { readonly kind: 'own-metrics'; readonly request: number; readonly metrics: Metrics };

export type SupervisorMessage =
  /**
   * Carries the socket, unless the client has closed it meanwhile. `opened`: the earliest time at which the client may
   * have opened it. A duration would miss the message's own wait.
   */
  | { readonly kind: 'connection'; readonly number: number; readonly opened: MachineTime }
  /** Whether any process of the machine passes `/readyz`, and whether any passes `/readyz?quorum=true`. */
  | { readonly kind: 'machine'; readonly isReady: boolean; readonly hasQuorum: boolean }
  /** Requests `own-metrics`. */
  | { readonly kind: 'tell-metrics'; readonly request: number }
  | { readonly kind: 'all-metrics'; readonly request: number; readonly metrics: readonly Metrics[] };

/** In the format of `Registry.getMetricsAsJSON`. */
export type Metrics = Awaited<ReturnType<Registry['getMetricsAsJSON']>>;

export type Channel = Pick<NodeJS.Process, 'on' | 'send'>;

export interface MachineProcessDeps {
  readonly node: NodeId;
  readonly group: ProcessGroup;
  readonly metrics: Registry;
  readonly channel: Channel;
  readonly clock: Clock;
  readonly serve: (socket: Socket, openedMs: number) => void;
  readonly isReady: () => boolean;
  readonly hasQuorum: () => boolean;
  readonly isFull: () => boolean;
}

const REPORT_MS = 100;
/** Processes that have not replied by then are omitted. */
const METRICS_MS = 3000;

export class SupervisedProcess {
  private open = 0;
  private isClosed = false;
  private reported = '';
  private machine = { isReady: false, hasQuorum: false };
  private lastRequest = 0;
  private readonly requests = new Map<number, (metrics: readonly Metrics[]) => void>();
  private reporting: NodeJS.Timeout | undefined;

  constructor(private readonly deps: MachineProcessDeps) {}

  /** Tells the supervisor that it may send connections. */
  begin(): void {
    this.deps.channel.on('message', (message: SupervisorMessage, socket) => this.receive(message, socket as Socket));
    this.reporting = setInterval(() => this.report(), REPORT_MS).unref();
    this.report();
  }

  /** Rejects new connections. Existing ones continue. */
  close(): void {
    this.isClosed = true;
    clearInterval(this.reporting);
    this.send({ kind: 'closed' });
  }

  isSharedPort({ localPort }: Pick<Socket, 'localPort'>): boolean {
    return localPort === this.deps.group.http;
  }

  processes(members: ClusterView['members']): readonly NodeId[] {
    return nodesNamed(members, this.deps.group.id).map(({ id }) => id);
  }

  get isReady(): boolean {
    return this.machine.isReady || this.deps.isReady();
  }

  /** Whether the supervisor knows a process that is ready, and not cut off. */
  get hasQuorum(): boolean {
    return this.machine.hasQuorum;
  }

  /** The Prometheus text of all processes, labelled by `node`. Errors: overloaded, if the supervisor times out. */
  allMetrics(): Promise<string> {
    const request = ++this.lastRequest;
    return new Promise((resolve, reject) => {
      const timer = setTimeout(() => {
        this.requests.delete(request);
        reject(new StoreError('overloaded', 'the processes of this machine did not report their metrics in time'));
      }, METRICS_MS);
      this.requests.set(request, (metrics) => {
        clearTimeout(timer);
        resolve(AggregatorRegistry.aggregate([...metrics, this.noneReady(metrics.flat())]).metrics());
      });
      this.send({ kind: 'collect', request });
    });
  }

  /** `quorate_ready` as 0 for every process. The first value counts, so this shows for those that have not replied. */
  private noneReady(reported: Metrics): Metrics {
    const { id, processes } = this.deps.group;
    const values = Array.from({ length: processes }, (_, i) => ({
      value: 0,
      labels: { node: processName(id, i + 1) },
    }));
    const ready = reported.find(({ name }) => name === 'quorate_ready');
    return ready === undefined ? [] : [{ ...ready, values }];
  }

  private receive(message: SupervisorMessage, socket: Socket | undefined): void {
    switch (message.kind) {
      case 'connection':
        return this.take(message.number, message.opened, socket);
      case 'machine':
        this.machine = message;
        return;
      case 'tell-metrics':
        return void this.reportMetrics(message.request);
      case 'all-metrics':
        this.requests.get(message.request)?.(message.metrics);
        this.requests.delete(message.request);
    }
  }

  private take(number: number, opened: MachineTime, socket: Socket | undefined): void {
    // Nothing has been read from it, and the supervisor still has a handle to it.
    if (this.isClosed) return void socket?.destroy();
    // Sent before anything is read: the supervisor passes unconfirmed connections to another process.
    this.send({ kind: 'taken', number });
    if (socket === undefined) return;
    this.open++;
    socket.once('close', () => this.open--);
    // As Node does for HTTP servers: clients may half-close the connection after the last request.
    socket.allowHalfOpen = true;
    this.deps.serve(socket, fromMachineTime(this.deps.clock, opened));
  }

  private async reportMetrics(request: number): Promise<void> {
    const { node, metrics } = this.deps;
    const all = await metrics.getMetricsAsJSON();
    // With the label `node`, metrics of different processes are never added up.
    const labelled = all.map((metric) => ({
      ...metric,
      aggregator: 'first' as const,
      values: metric.values
        // JSON has no NaN or infinity.
        .filter(({ value }) => Number.isFinite(value))
        .map((value) => ({ ...value, labels: { ...value.labels, node } })),
    }));
    this.send({ kind: 'own-metrics', request, metrics: labelled });
  }

  private report(): void {
    const { isReady, hasQuorum, isFull } = this.deps;
    const state: ProcessMessage = {
      kind: 'state',
      isReady: isReady(),
      hasQuorum: hasQuorum(),
      isFull: isFull(),
      open: this.open,
    };
    const text = JSON.stringify(state);
    if (text === this.reported) return;
    this.reported = text;
    this.send(state);
  }

  /** Ignores errors: the supervisor may have exited, and then this process stops by itself. */
  private send(message: ProcessMessage): void {
    this.deps.channel.send?.(message, undefined, undefined, () => {});
  }
}
