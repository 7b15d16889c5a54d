import type { ClientRequest, IncomingMessage } from 'node:http';
import { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import { bufferOf } from '../../core/bytes.ts';
import type { ConnectionPool, HttpMessage } from './connection-pool.ts';
import { headOf, type ResponseHead } from './http-response.ts';

export interface NodeListener {
  heard(): void;
  /** Connecting, or a request, has taken this long. The kernel accepts connections even for a paused process. */
  roundTrip(tookMs: number): void;
}

/** Exactly one of `onEnd` and `onError` is called, and nothing after it. The request's constructor calls nothing. */
export interface RequestHandler {
  /** The body is sent only after the node's `100 Continue`, which shows that it is alive, or after `stopWaiting`. */
  readonly expectsContinue?: boolean;
  /** Asked just before the node gets the whole request. False cancels it. */
  maySend?(): boolean;
  onHead?(head: ResponseHead): void;
  onBody(bytes: Buffer): void;
  onEnd(head: ResponseHead): void;
  onError(error: unknown): void;
}

/**
 * After an early response, the connection is closed if more than this is left of the body. Not 0: TLS may report a write
 * as done only after the response to it.
 */
const UNSENT_BYTES_MAX = 64 * 1024;
/** TCP keep-alive: after this silence the operating system checks that the node's machine is still there. */
const KEEP_ALIVE_MS = 1000;

/** Over TLS, Deno 2.9 sometimes stalls a request whose head and body are written separately. */
const IS_DENO = 'Deno' in globalThis;

/** `Expect` needs a body. And with it, `node:http` writes the head as UTF-8, which would encode other bytes twice. */
export const canExpectContinue = ({ body, headers }: HttpMessage): boolean =>
  !IS_DENO &&
  body !== undefined &&
  body.length > 0 &&
  !Object.values(headers).some((value) => /[\x80-\xff]/.test(value));

/** The socket of a mock such as nock may neither connect nor respond until it has the whole request. */
const isSimulated = (socket: Socket): boolean => socket.constructor !== Socket && socket.constructor !== TLSSocket;

/** One HTTP request. It uses `node:http`, since `fetch` and undici do not support `Expect: 100-continue`. */
export class HttpRequest {
  /** Whether the node may have the whole request, and apply it. */
  isSent = false;
  hasContinued = false;
  private isConnected = false;
  private isWaiting: boolean;
  /** Undefined once it has ended: its connection may then be serving another one. */
  private request: ClientRequest | undefined;
  private response: IncomingMessage | undefined;
  private readonly beganMs = performance.now();

  /** Throws for characters that HTTP forbids. */
  constructor(
    private readonly pool: ConnectionPool,
    private readonly message: HttpMessage,
    private readonly listener: NodeListener,
    private readonly handler: RequestHandler,
  ) {
    const request = pool.request(message);
    this.request = request;
    this.isWaiting = handler.expectsContinue === true;
    request.on('socket', (socket) => this.onSocket(socket));
    request.on('response', (response) => this.onResponse(response));
    request.on('error', (error: NodeJS.ErrnoException) => {
      // A library that mocks requests takes the body first, and only then connects to a host that it does not mock.
      if (error.syscall === 'connect' || error.syscall === 'getaddrinfo') this.isSent = false;
      this.cancel(error);
    });
    // After a status 101, Node closes the connection without an error.
    request.on('close', () => {
      if (this.response === undefined) this.cancel(new Error('the connection was closed'));
    });
    if (!this.isWaiting) return;
    request.on('continue', () => this.onContinue());
    // Among the options, `Expect` would make Node write the head before a proxy agent can change it.
    request.setHeader('expect', '100-continue');
    request.flushHeaders();
  }

  /** Closes the connection, and reports `reason` as the error. No effect once the request has ended. */
  cancel(reason: unknown): void {
    const { request } = this;
    if (request === undefined) return;
    this.request = undefined;
    request.destroy();
    this.handler.onError(reason);
  }

  /** Sends the body without a `100 Continue`, unless the response has begun. */
  stopWaiting(): void {
    this.isWaiting = false;
    if (this.isConnected && this.response === undefined) this.send();
  }

  unref(): void {
    this.request?.socket?.unref();
    this.request?.on('socket', (socket) => socket.unref());
  }

  pause(): void {
    this.response?.pause();
  }

  resume(): void {
    this.response?.resume();
  }

  /** Waits for the connection, and the check of its certificate: if those fail, a write is known not to be applied. */
  private onSocket(socket: Socket): void {
    if (isSimulated(socket)) return this.send();
    if (!socket.connecting) return this.onConnected();
    socket.once(socket instanceof TLSSocket ? 'secureConnect' : 'connect', () => {
      socket.setNoDelay(true).setKeepAlive(true, KEEP_ALIVE_MS);
      this.reportRoundTrip();
      this.onConnected();
    });
  }

  private onConnected(): void {
    this.isConnected = true;
    if (!this.isWaiting) this.send();
  }

  private onContinue(): void {
    this.hasContinued = true;
    this.listener.heard();
    this.reportRoundTrip();
    this.send();
  }

  private send(): void {
    if (this.request === undefined || this.isSent) return;
    if (this.handler.maySend?.() === false) return this.cancel(new Error('another node has the request'));
    this.isSent = true;
    const { body } = this.message;
    // nock takes a Buffer, but no other Uint8Array.
    this.request.end(body && bufferOf(body));
  }

  private onResponse(response: IncomingMessage): void {
    this.response = response;
    this.listener.heard();
    this.reportRoundTrip();
    const head = headOf(response);
    const { socket } = response;
    response.on('data', (bytes: Buffer) => {
      this.listener.heard();
      if (this.request !== undefined) this.handler.onBody(bytes);
    });
    response.on('end', () => this.onEnd(head, socket));
    response.on('error', (error) => this.cancel(error));
    if (this.request !== undefined) this.handler.onHead?.(head);
  }

  private onEnd(head: ResponseHead, socket: Socket): void {
    const { request } = this;
    if (request === undefined) return;
    this.request = undefined;
    if (!this.isSent || socket.writableLength > UNSENT_BYTES_MAX) request.destroy();
    else this.pool.markIdle(socket);
    this.handler.onEnd(head);
  }

  private reportRoundTrip(): void {
    this.listener.roundTrip(performance.now() - this.beganMs);
  }
}
