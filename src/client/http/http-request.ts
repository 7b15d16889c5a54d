import type { Connection, ConnectionUser } from './connection.ts';
import type { ConnectionPool } from './connection-pool.ts';
import { type HttpMessage, requestHead } from './request-head.ts';
import type { ResponseHead } from './response-head.ts';
import { type ParserListener, ResponseParser } from './response-parser.ts';

export interface NodeListener {
  heard(): void;
  /** Connecting, or a request, has taken this long. The kernel accepts connections even for a paused process. */
  roundTrip(tookMs: number): void;
}

/** Exactly one of `onEnd` and `onError` is called, and nothing after it. The request's constructor calls nothing. */
export interface RequestHandler {
  /** The body is sent only after the node's `100 Continue`, which shows that it is alive. */
  readonly expectsContinue?: boolean;
  /** Asked just before the node gets the whole request. False cancels it. */
  maySend?(): boolean;
  onHead?(head: ResponseHead): void;
  onBody(bytes: Buffer): void;
  onEnd(head: ResponseHead): void;
  onError(error: unknown): void;
}

/**
 * After an early response, the next request would have to wait for the rest of the body. Not 0: TLS may report a write
 * as done only after the response to it.
 */
const UNSENT_BYTES_MAX = 64 * 1024;

/**
 * One HTTP/1.1 request, on a plain socket. `node:http` takes more processor time than all the rest of a call, and undici
 * does not support `Expect: 100-continue`.
 */
export class HttpRequest implements ConnectionUser, ParserListener {
  /** Whether the node may have the whole request, and apply it. */
  isSent = false;
  /** Undefined once the request has ended: the connection may then be serving another one. */
  private connection: Connection | undefined;
  private response: ResponseHead | undefined;
  private readonly head: string;
  private readonly parser: ResponseParser;
  private readonly beganMs = performance.now();

  /** Throws for characters that HTTP forbids. */
  constructor(
    private readonly pool: ConnectionPool,
    private readonly message: HttpMessage,
    private readonly listener: NodeListener,
    private readonly handler: RequestHandler,
  ) {
    this.head = requestHead(message, pool.commonLines, handler.expectsContinue === true);
    this.connection = pool.acquire(this);
    this.parser = new ResponseParser(this);
    // Deferred, so that a call that is aborted in the same tick is not sent.
    if (this.connection.isConnected) process.nextTick(() => this.begin());
  }

  /** Closes the connection, and reports `reason` as the error. No effect once the request has ended. */
  cancel(reason: unknown): void {
    if (this.connection === undefined) return;
    this.connection.close();
    this.connection = undefined;
    this.parser.free();
    this.handler.onError(reason);
  }

  unref(): void {
    this.connection?.socket.unref();
  }

  pause(): void {
    this.connection?.socket.pause();
  }

  resume(): void {
    this.connection?.socket.resume();
  }

  onConnect(): void {
    this.reportRoundTrip();
    this.begin();
  }

  onData(bytes: Buffer): void {
    this.listener.heard();
    let excessBytes: number;
    try {
      excessBytes = this.parser.parse(bytes);
    } catch (error) {
      return this.cancel(error);
    }
    if (this.parser.isComplete) this.end(excessBytes === 0);
  }

  onClose(error?: Error): void {
    if (error === undefined && this.parser.endsAtClose) this.end(false);
    else this.cancel(error ?? Object.assign(new Error('the connection was closed'), { code: 'ECONNRESET' }));
  }

  onContinue(): void {
    this.reportRoundTrip();
    if (!this.isSent && this.commit()) this.connection?.socket.write(this.message.body ?? '');
  }

  onHead(head: ResponseHead): void {
    this.reportRoundTrip();
    this.response = head;
    if (this.connection !== undefined) this.handler.onHead?.(head);
  }

  onBody(bytes: Buffer): void {
    if (this.connection !== undefined) this.handler.onBody(bytes);
  }

  private begin(): void {
    if (this.handler.expectsContinue) this.connection?.write(this.head, undefined);
    else if (this.commit()) this.connection?.write(this.head, this.message.body);
  }

  /** Whether the rest of the request is to be written. If so, it counts as sent from now on. */
  private commit(): boolean {
    if (this.connection === undefined) return false;
    if (this.handler.maySend?.() === false) this.cancel(new Error('another node has the request'));
    else this.isSent = true;
    return this.isSent;
  }

  /** `isClean`: the connection is open, and nothing has followed the response. */
  private end(isClean: boolean): void {
    const { connection, response } = this;
    if (connection === undefined || response === undefined) return;
    this.connection = undefined;
    this.parser.free();
    const isWritten = this.isSent && connection.socket.writableLength <= UNSENT_BYTES_MAX;
    const keepsAlive = response.keepsAlive && this.message.headers.connection !== 'close';
    if (isClean && isWritten && keepsAlive) this.pool.release(connection, response);
    else connection.close();
    this.handler.onEnd(response);
  }

  private reportRoundTrip(): void {
    this.listener.roundTrip(performance.now() - this.beganMs);
  }
}
