import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { createServer, type Server, type Socket } from 'node:net';
import { httpUrl } from '../../core/text/http-url.ts';
import { cannotListen, StoreError } from '../../platform/contracts/errors.ts';
import { LISTEN_BACKLOG, ListenQueue } from '../serving/listen-queue.ts';
import type { Evictable, OtherProtocol, Service } from '../serving/service.ts';
import { createApp } from './app.ts';
import { AcceptQueue } from './connections/accept-queue.ts';
import { Connection, STOPPING } from './connections/connection.ts';
import { createNodeServer } from './connections/node-server.ts';
import { type TlsOptions, TlsPort } from './connections/tls-port.ts';
import { HttpContext, type HttpOptions } from './http-context.ts';
import { PARSED_HEAD_BYTES_MAX, REJECTED_MAX } from './http-limits.ts';
import { run } from './request-runner.ts';

/** Without `tls`, clients are not encrypted. `other` creates a second protocol for the same port, such as Redis. */
export function createHttpServer(
  options: HttpOptions,
  tls?: TlsOptions,
  other?: (service: Service) => OtherProtocol,
): HttpServer {
  const http = new HttpContext(options);
  return new HttpServer(http, tls, other?.(http));
}

const POLL_MS = 1000;
const POLLS_MIN = 5;
const DRAIN_CHECK_MS = 20;

/** The HTTP server of one node. Clients over the limit on connections get an error response, and are disconnected. */
export class HttpServer {
  private readonly tlsPort: TlsPort | undefined;
  private readonly port: Server;
  private readonly acceptQueue: AcceptQueue;
  private readonly nodeServer: Server;
  private readonly connections = new Map<Socket, Connection>();
  /** Connections that were accepted elsewhere for this server. */
  private readonly adopted = new Set<Socket>();
  /** The number of open sockets, whoever accepted them and whatever their protocol. */
  private sockets = 0;
  private readonly app = createApp(readFileSync(createRequire(import.meta.url).resolve('#openapi'), 'utf8'));
  private pollTimer: NodeJS.Timeout | undefined;
  private rights: unknown;
  /** Whether there may be stalled clients. False once none was found, until the next check. */
  private mayBeStalled = false;

  constructor(
    private readonly http: HttpContext,
    tls?: TlsOptions,
    private readonly other?: OtherProtocol,
  ) {
    this.nodeServer = createNodeServer(this.connections, PARSED_HEAD_BYTES_MAX);
    const { limits, logger, clock, pause } = http.options;
    this.tlsPort = tls && new TlsPort(tls, limits, logger, http.backlog, (socket) => this.connect(socket), other);
    // A client may half-close after its last request and still read the response.
    this.port = createServer({ allowHalfOpen: true, noDelay: true });
    this.acceptQueue = new AcceptQueue(clock, http.admission);
    const listenQueue = pause && new ListenQueue(this.port, pause);
    this.port.on('connection', (socket) => this.open(socket, listenQueue?.accepted()));
    // There are too many clients to send each an error response: Node has closed the connection.
    this.port.on('drop', () => this.countRejected());
    this.limitOwnPort();
    http.budget.evictSlowest = () => this.evictSlowest();
  }

  /** Resolves once connections are accepted; port 0 takes a free one. Errors: `FatalError` naming host and port. */
  async listen(host: string, port: number): Promise<{ readonly port: number }> {
    await this.tlsPort?.begin();
    return new Promise((resolve, reject) => {
      const onError = (cause: NodeJS.ErrnoException): void => {
        reject(cannotListen(httpUrl(host, port), 'http', cause));
      };
      this.port.once('error', onError);
      this.port.listen(port, host, LISTEN_BACKLOG, () => {
        this.port.off('error', onError);
        this.port.on('error', (error) => this.http.options.logger.error({ err: error }, 'the HTTP server failed'));
        this.startPolling();
        const address = this.port.address();
        resolve({ port: typeof address === 'object' && address !== null ? address.port : port });
      });
    });
  }

  get isReady(): boolean {
    return this.http.notReadyReason() === undefined;
  }

  get hasQuorum(): boolean {
    return this.http.notReadyReason({ quorum: true }) === undefined;
  }

  /** Serves a connection that was accepted elsewhere. `openedMs`: the earliest time of its opening. Default: now. */
  take(socket: Socket, openedMs?: number): void {
    if (this.sockets >= this.socketsMax) {
      this.countRejected();
      return void socket.destroy();
    }
    this.adopted.add(socket);
    this.limitOwnPort();
    socket.once('close', () => {
      this.adopted.delete(socket);
      this.limitOwnPort();
    });
    this.open(socket, openedMs);
  }

  get isFull(): boolean {
    return this.sockets >= this.http.options.limits.connections;
  }

  private get socketsMax(): number {
    return this.http.options.limits.connections + REJECTED_MAX;
  }

  /** Node counts only the connections that this server accepts itself. Some versions take 0 for no limit. */
  private limitOwnPort(): void {
    this.port.maxConnections = Math.max(1, this.socketsMax - this.adopted.size);
  }

  /**
   * Graceful shutdown, without losing a request. For `noticeMs` requests are served as before, while `/readyz` returns
   * 503 and responses close their connections, so that clients switch to other nodes. Then the port closes and `closed`
   * is called, after which {@link take} must not be. Each connection closes once its requests have their responses.
   * Feeds end first, then other streamed responses. Whatever is left `withinMs` after the call is cut.
   */
  async drain(withinMs: number, noticeMs = 0, closed: () => void = () => {}): Promise<void> {
    this.http.draining = true;
    this.http.writeThrottle.drain();
    // Their readers continue at other nodes.
    for (const ctx of this.http.feeds) ctx.abortStream?.(STOPPING);
    const end = setTimeout(() => {
      for (const socket of this.connections.keys()) socket.destroy();
      this.other?.closeAll();
      this.tlsPort?.closeAll();
      for (const socket of this.adopted) socket.destroy();
    }, withinMs);
    if (noticeMs > 0) await new Promise((resolve) => setTimeout(resolve, Math.min(noticeMs, withinMs)));
    const closeIdle = (): void => {
      for (const connection of this.connections.values()) connection.close();
      this.tlsPort?.closeIdle();
      this.other?.closeIdle();
    };
    const closing = setInterval(closeIdle, DRAIN_CHECK_MS);
    closed();
    // From now on reading stops after the last request that will be served.
    closeIdle();
    await new Promise((resolve) => this.port.close(resolve));
    await Promise.all([...this.adopted].map((socket) => new Promise((resolve) => socket.once('close', resolve))));
    this.tlsPort?.end();
    clearInterval(closing);
    clearTimeout(end);
    clearInterval(this.pollTimer);
  }

  close(): Promise<void> {
    return this.drain(0);
  }

  /** Every connection begins here, whoever accepted it and whatever its protocol. */
  private open(socket: Socket, openedMs: number | undefined): void {
    const { backlog, options } = this.http;
    const nowMs = options.clock.monotonicMs();
    backlog.opened(socket, openedMs ?? nowMs, nowMs);
    this.acceptQueue.accepted();
    this.sockets++;
    socket.once('close', () => {
      this.sockets--;
      backlog.closed(socket);
    });
    if (this.tlsPort === undefined) this.connect(socket);
    else this.tlsPort.take(socket);
  }

  /** Serves HTTP on the socket, unless its first bytes are of the other protocol. */
  private connect(socket: Socket): void {
    const connection = new Connection(socket, this.http, (ctx) => void run(this.app, this.http, ctx));
    const onEnd = (): void => void socket.end();
    const onClose = (): void => {
      this.connections.delete(socket);
      connection.closed();
    };
    this.connections.set(socket, connection);
    socket.on('error', () => socket.destroy());
    socket.once('end', onEnd).once('close', onClose);
    socket.once('data', (first: Buffer) => {
      socket.off('end', onEnd);
      if (this.other?.matches(first)) {
        socket.off('close', onClose);
        onClose();
        return this.other.take(socket, first);
      }
      const serve = (): void => {
        this.nodeServer.emit('connection', socket);
        connection.attach();
        socket.unshift(first);
      };
      this.acceptQueue.whenDue(connection, first, serve, () => connection.fail(this.http.admission.countRejection()));
    });
    if (this.connections.size <= this.http.options.limits.connections) return;
    this.countRejected();
    connection.fail(new StoreError('overloaded', 'this node has reached its limit of client connections'));
  }

  private countRejected(): void {
    const { limits, logger } = this.http.options;
    if (this.http.metrics.rejectedConnections++ > 0) return;
    logger.warn(
      { connections: limits.connections },
      'clients are refused since too many are connected; quorate_http_connections_refused_total counts them from now on',
    );
  }

  private startPolling(): void {
    const { progressMs, idleMs } = this.http.options.limits;
    const everyMs = Math.min(POLL_MS, progressMs / POLLS_MIN, idleMs / POLLS_MIN);
    this.pollTimer = setInterval(() => this.poll(everyMs), everyMs);
  }

  private poll(everyMs: number): void {
    const { budget, guard } = this.http;
    const rights = guard?.version;
    const haveChanged = rights !== this.rights;
    this.rights = rights;
    this.mayBeStalled = true;
    for (const connection of this.connections.values()) {
      connection.tick(everyMs);
      if (haveChanged) connection.checkPermission();
    }
    budget.enforceLimit();
  }

  /** Disconnects the client that has read nothing for the longest time. Returns false if there is none. */
  private evictSlowest(): boolean {
    if (!this.mayBeStalled) return false;
    let slowest: Evictable | undefined;
    for (const connection of [...this.connections.values(), ...(this.other?.connections ?? [])])
      if (connection.stalledMs > (slowest?.stalledMs ?? 0)) slowest = connection;
    this.mayBeStalled = slowest !== undefined;
    slowest?.evict();
    return this.mayBeStalled;
  }
}
