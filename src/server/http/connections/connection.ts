import type { IncomingMessage, ServerResponse } from 'node:http';
import { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import { invariant } from '../../../core/invariant.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import { RequestDeadline } from '../../serving/request-deadline.ts';
import type { Evictable } from '../../serving/service.ts';
import type { HttpContext } from '../http-context.ts';
import { PARSED_HEAD_BYTES_MAX } from '../http-limits.ts';
import { RequestContext } from '../request/request-context.ts';
import { headTooLarge } from '../request/request-headers.ts';
import { rawProblemResponse } from '../response/response.ts';
import { type Phase, ProgressMonitor } from './progress-monitor.ts';

/** After a larger read, a request begins at once, so that it counts against the node's memory before the next read. */
const DEFERRED_BYTES_MAX = 32 * 1024;
/** Backpressure: reading stops while pipelined requests take more memory. One read (64 KiB) may overshoot. */
const PIPELINED_BYTES_MAX = 64 * 1024;
/** The approximate memory of a request's objects. Node parses all requests of a read at once: there may be thousands. */
const REQUEST_OVERHEAD_BYTES = 1024;
/** The fraction of the node's memory for bodies that pipelined requests may take. */
const PIPELINED_SHARE = 0.5;
/** During a drain, a client that reads nothing for this fraction of `progressMs` is disconnected: 5 s by default. */
const DRAIN_STALL_SHARE = 0.5;
/** Ends long responses, and stalled requests. */
export const STOPPING = new StoreError('not-ready', 'the node is about to stop', { retryable: true });

/**
 * One client's connection. `node:http` reports pipelined requests as soon as it has parsed them. Here each begins only
 * once the response before it has been sent, so that a read cannot overtake a write (RFC 9112 9.3.2). While too many
 * wait, reading stops. Every request that is begun gets a response, and none is begun after the last response.
 */
export class Connection implements Evictable {
  private readonly progress: ProgressMonitor;
  /** Requests that have not begun, oldest first. */
  private readonly waiting: RequestContext[] = [];
  /** The sum of their `heldBytes`. */
  private waitingBytes = 0;
  /** The request that is being served, or whose response is still being sent. */
  private current: RequestContext | undefined;
  private isSending = false;
  /** The newest request that was begun. */
  private last: RequestContext | undefined;
  /** The newest request whose head has arrived. */
  private newest: RequestContext | undefined;
  /**
   * The bytes that were read since the end of `newest`. Node does not tell where in a read a request ends, so a partial
   * head in the same read is missed: until more arrives, the connection counts as idle.
   */
  private headBytes = 0;
  /** Some clients send an empty line after a request (RFC 9112 2.2). One of these does not begin a head. */
  private allowsEmptyLine = false;
  /** How much of `newest` is still to be read, if it offers an upgrade: see {@link bytesOfUpgradeOffer}. */
  private offerBytesLeft: number | undefined;
  private failure: StoreError | undefined;
  /** Whether no further request will be begun. */
  private isDone = false;
  /** Whether requests have arrived before the responses to earlier ones: more may be in flight. */
  private isPipelined = false;
  private isPaused = false;
  /** Whether only the rest of a request is read: the node is closing its connections. */
  private isClosing = false;
  /** The time of the latest read. */
  private readMs = 0;
  /** The earliest time at which the client may have sent it. */
  private readSentMs = 0;
  /** How long input that is not consumed yet may have waited in the socket. */
  private bufferedMs = 0;
  /** The earliest time at which the client may have sent input that is left unparsed: see {@link defer}. */
  private deferredSentMs: number | undefined;

  constructor(
    readonly socket: Socket,
    private readonly http: HttpContext,
    private readonly begin: (ctx: RequestContext) => void,
  ) {
    this.progress = new ProgressMonitor(socket, http.options.limits);
    http.backlog.setReader(socket, this);
  }

  get isEncrypted(): boolean {
    return this.socket instanceof TLSSocket;
  }

  /** Whether data is processed as it arrives. */
  get isReading(): boolean {
    const isAboutToBegin = this.current === undefined && this.waiting.length === 1;
    return !this.socket.isPaused() && (isAboutToBegin || !this.hasUnreadBody);
  }

  /** A node that is about to stop closes the connection with the response to the last request that it has read. */
  get mayStayOpen(): boolean {
    return !this.http.draining || this.waiting.length > 0 || this.headBytes > 0;
  }

  wallMs(): number {
    return this.http.options.clock.wallMs();
  }

  /** The earliest time at which the client may have sent what is consumed now, if nothing had held it back here. */
  sentMs(): number {
    const nowMs = this.http.options.clock.monotonicMs();
    return Math.min(nowMs - this.bufferedMs, this.http.backlog.sentMs(this.socket, nowMs));
  }

  /** The latest time up to which a close by the client would have been noticed. */
  watchedUntilMs(): number {
    return this.http.backlog.sentMs(this.socket, this.http.options.clock.monotonicMs());
  }

  /** Leaves the first request unparsed until {@link attach}. Its timeout runs meanwhile (rule no-late-writes). */
  defer(): void {
    this.deferredSentMs = this.sentMs();
    this.socket.pause();
  }

  /** Call it once `node:http` has the socket, and before it gets any input. */
  attach(): void {
    const { socket } = this;
    socket.prependListener('data', (bytes: Buffer) => this.beforeParsing(bytes));
    socket.on('data', (bytes: Buffer) => this.afterParsing(bytes.length));
    // Node resumes reading at the end of each request, and whenever a body is read.
    socket.on('resume', () => {
      if (this.isPaused) socket.pause();
    });
    // Node calls this once the last response is sent, and would close fully while the client is still sending.
    socket.destroySoon = () => this.end();
    if (this.deferredSentMs === undefined) return;
    socket.resume();
    setImmediate(() => {
      this.deferredSentMs = undefined;
    });
  }

  /** Call it when the head of a request has been parsed. */
  add(incoming: IncomingMessage, outgoing: ServerResponse, awaitsContinue: boolean): void {
    const isFirst = this.current === undefined && this.waiting.length === 0;
    this.isPipelined ||= !isFirst;
    if (this.isDone || (this.isClosing && this.headBytes === 0)) return;
    const deadline = new RequestDeadline(this.http.options.clock, this.readSentMs, this.readMs);
    const ctx = new RequestContext(this, incoming, outgoing, awaitsContinue, this.readMs, deadline);
    const offerBytes = bytesOfUpgradeOffer(incoming);
    this.offerBytesLeft = offerBytes === undefined ? undefined : offerBytes - this.headBytes;
    this.headBytes = 0;
    this.allowsEmptyLine = true;
    this.newest = ctx;
    this.waiting.push(ctx);
    // Requests that begin together share their messages to other nodes, and find their code in the processor's cache.
    if (isFirst) this.http.afterReads.add(this.beginNext);
    else this.chargePipelined(ctx, REQUEST_OVERHEAD_BYTES);
  }

  /** Call it when the socket is closed, or another protocol has taken it. */
  closed(): void {
    this.stopServing();
    if (this.isSending) this.sent();
    else this.current?.onDisconnect?.();
  }

  /** Call it once the current request has its response, which counts as held memory until it is sent. */
  next(): void {
    const { current, socket } = this;
    invariant(current !== undefined, 'an exchange ends after it was begun, once');
    if (!current.outgoing.writableEnded) socket.destroy();
    if (!current.outgoing.shouldKeepAlive || socket.destroyed) this.stopServing();
    const unsentBytes = socket.writableLength;
    if (unsentBytes === 0 || !socket.writable) return this.advance(current);
    // TLS makes an encrypted copy of the whole response immediately.
    this.http.budget.hold(current, this.isEncrypted ? 2 * unsentBytes : unsentBytes);
    this.isSending = true;
    current.outgoing.once('finish', () => this.sent());
    this.http.budget.enforceLimit();
  }

  /**
   * Call it when the client sends something other than HTTP, or nothing. The error is the response to the request whose
   * body is incomplete. If there is none, it becomes the connection's last response, after those that are due.
   */
  fail(problem: StoreError): void {
    if (this.failure !== undefined || this.isDone) return;
    this.failure = problem;
    this.ignoreInput();
    if (this.current !== undefined) this.current.failIfIncomplete(problem);
    else if (this.waiting.length === 0) this.end();
  }

  /** Closes the connection of a client that is too slow, or silent for too long. Call it every `everyMs`. */
  tick(everyMs: number): void {
    const phase = this.phase();
    if (this.progress.tick(phase, this.last, everyMs)) return;
    if (phase === 'head' || phase === 'body') {
      this.fail(new StoreError('request-timeout', 'the client stopped sending the request, or sent it too slowly'));
    } else {
      this.socket.destroy();
    }
  }

  get stalledMs(): number {
    const { socket, progress } = this;
    return socket.writableLength > 0 && !socket.destroyed ? progress.stalledMs : 0;
  }

  evict(): void {
    this.disconnect();
    this.http.countEviction();
  }

  private disconnect(): void {
    this.socket.destroy();
    this.stopServing();
    if (this.current !== undefined) this.http.budget.release(this.current);
  }

  /** Call it when permissions have changed: ends responses that are no longer allowed. Later ones check themselves. */
  checkPermission(): void {
    const { current } = this;
    const rejection = current && this.http.guard?.rejection(current);
    if (current === undefined || rejection === undefined) return;
    if (current.failBody !== undefined) current.failBody(rejection);
    else if (current.outgoing.headersSent && this.socket.writableLength > 0) this.socket.destroy();
    else current.abortStream?.(rejection);
  }

  /**
   * Closes the connection if it is idle; otherwise reads only the rest of the newest request. Call it until the
   * connection is closed. A client that stalls within a request gets an error, and can retry elsewhere.
   */
  close(): void {
    // A client's silence counts only from the first call on, because it was harmless while the node kept running.
    if (!this.isClosing) this.progress.resetSilence();
    this.isClosing = true;
    this.adjustReading();
    if (this.isUploading) this.progress.resetStall();
    const { current } = this;
    const mayStallMs = current?.abortStream === undefined ? DRAIN_STALL_SHARE * this.http.options.limits.progressMs : 0;
    if (this.stalledMs > mayStallMs) this.disconnect();
    else if (this.isAbandoned) this.fail(STOPPING);
    else if (current !== undefined) current.abortStream?.(STOPPING);
    else if (this.phase() === 'next request') this.end();
  }

  /** Whether the client still sends a body with a length. Most clients read their response only after that. */
  private get isUploading(): boolean {
    const { current, progress } = this;
    return (
      current?.incoming.complete === false && current.headers.contentLength !== undefined && progress.silentMs === 0
    );
  }

  /** A part of a request has arrived, and nothing follows or is parsed. Streamed batches end by themselves. */
  private get isAbandoned(): boolean {
    const { current, progress } = this;
    if (this.deferredSentMs !== undefined && this.newest === undefined) return true;
    const isBegun =
      current === undefined
        ? this.phase() === 'head'
        : this.phase() === 'body' && !current.incoming.complete && current.abortStream === undefined;
    return isBegun && progress.silentMs > 0;
  }

  private get isWithinRequest(): boolean {
    return this.headBytes > 0 || this.newest?.incoming.complete === false;
  }

  private get hasUnreadBody(): boolean {
    return this.newest !== undefined && this.newest.incoming.readableLength > 0;
  }

  private phase(): Phase {
    if (this.isSending) return 'sending';
    if (this.isDone) return this.socket.writableFinished ? 'end' : 'sending';
    if (this.current !== undefined) return this.current.failBody === undefined ? 'handling' : 'body';
    if (this.waiting.length > 0) return 'handling';
    return this.isWithinRequest ? 'head' : 'next request';
  }

  private beforeParsing(bytes: Buffer): void {
    const { http, newest } = this;
    this.readMs = http.options.clock.monotonicMs();
    this.readSentMs = Math.min(http.backlog.sentMs(this.socket, this.readMs), this.deferredSentMs ?? this.readMs);
    this.bufferedMs = Math.max(this.readMs - this.readSentMs, this.hasUnreadBody ? this.bufferedMs : 0);
    if (this.offerBytesLeft !== undefined) this.offerBytesLeft -= bytes.length;
    if (newest?.incoming.complete === false) newest.deadline.notePart(this.readSentMs);
    else if (this.allowsEmptyLine && bytes.length === 2 && bytes.toString() === '\r\n') this.allowsEmptyLine = false;
    else this.headBytes += bytes.length;
  }

  private afterParsing(bytes: number): void {
    const { waiting, newest } = this;
    if (this.offerBytesLeft !== undefined && newest?.incoming.complete) {
      if (this.offerBytesLeft !== 0) newest.outgoing.shouldKeepAlive = false;
      this.offerBytesLeft = undefined;
    }
    if (bytes > DEFERRED_BYTES_MAX) this.beginNext();
    const isBehindAnother = waiting.length > (this.current === undefined ? 1 : 0);
    if (isBehindAnother && newest !== undefined) this.chargePipelined(newest, bytes);
    // Node's limit does not count blank lines and spaces. The line that ends a head is not a part of it.
    if (this.headBytes > PARSED_HEAD_BYTES_MAX + '\r\n'.length) this.fail(headTooLarge());
    this.adjustReading();
  }

  private readonly beginNext = (): void => {
    const ctx = this.waiting[0];
    // Node gives a response the socket once the response before it has finished.
    if (ctx === undefined || ctx.outgoing.socket === null || this.current !== undefined || this.socket.destroyed)
      return;
    this.waiting.shift();
    this.waitingBytes -= ctx.heldBytes;
    this.http.budget.release(ctx);
    this.current = ctx;
    this.last = ctx;
    this.adjustReading();
    if (this.failure !== undefined) ctx.failIfIncomplete(this.failure);
    this.begin(ctx);
  };

  private chargePipelined(ctx: RequestContext, bytes: number): void {
    const { http } = this;
    try {
      http.budget.take(ctx, bytes, PIPELINED_SHARE);
      this.waitingBytes += bytes;
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      this.evict();
    }
    // The memory may have been freed by disconnecting this very client.
    if (this.isDone) http.budget.release(ctx);
  }

  private adjustReading(): void {
    if (this.isDone || this.failure !== undefined) return;
    const { socket } = this;
    if (this.waitingBytes > PIPELINED_BYTES_MAX || (this.isClosing && !this.isWithinRequest)) {
      this.isPaused = true;
      socket.pause();
    } else if (this.isPaused && !socket.writableNeedDrain) {
      // Node pauses a socket that needs to drain, too, and asserts that it gets no input until then.
      this.isPaused = false;
      socket.resume();
    }
  }

  /** The current response has left, or never will. */
  private sent(): void {
    const { current } = this;
    if (!this.isSending || current === undefined) return;
    this.isSending = false;
    this.advance(current);
  }

  private advance(ended: RequestContext): void {
    this.http.budget.release(ended);
    this.current = undefined;
    if (this.waiting.length > 0) this.http.afterReads.add(this.beginNext);
    else if (this.isDone || this.failure !== undefined) this.end();
  }

  private stopServing(): void {
    if (this.isDone) return;
    this.isDone = true;
    for (const ctx of this.waiting.splice(0)) this.http.budget.release(ctx);
    this.ignoreInput();
  }

  /** Takes the input away from Node's parser. It is read only to be dropped: see {@link end}. */
  private ignoreInput(): void {
    this.isPipelined ||= this.socket.readableLength > 0;
    this.isPaused = false;
    this.socket.removeAllListeners('data').resume();
  }

  /**
   * Closes the connection once what was written is sent. While the client may still be sending, it half-closes and
   * ignores input: a full close would make the client's system discard the response (RFC 9112 9.6).
   */
  private end(): void {
    const { socket, last, failure } = this;
    this.stopServing();
    if (!socket.writable) return;
    // If the last response came before its whole request did, the client expects no other.
    const expectsResponse = last === undefined || (last.incoming.complete && last.outgoing.shouldKeepAlive);
    if (failure !== undefined && expectsResponse) socket.write(rawProblemResponse(failure));
    const isUnexpected = failure !== undefined || last?.outgoing.shouldKeepAlive !== last?.wantsKeepAlive;
    if (isUnexpected || this.isWithinRequest || this.isPipelined) socket.end();
    else Socket.prototype.destroySoon.call(socket);
  }
}

const UPGRADE = 'upgrade';

/**
 * The bytes of a request that offers another protocol, as Java's client does with each request. Undefined for all other
 * requests. It is exact only with a `Content-Length` or no body, and with one space after each colon.
 *
 * Node's parser stops at the end of such a request, and silently drops the rest of that read. The connection may stay
 * open only if there was no rest: otherwise the client would take a later response for that of a dropped request.
 */
function bytesOfUpgradeOffer(incoming: IncomingMessage): number | undefined {
  const { method, url, rawHeaders } = incoming;
  if (!rawHeaders.some(isUpgradeName)) return undefined;
  // Two bytes follow each name, and each value.
  const headerBytes = rawHeaders.reduce((bytes, text) => bytes + text.length + 2, 0);
  return `${method} ${url} HTTP/1.1\r\n\r\n`.length + headerBytes + Number(incoming.headers['content-length'] ?? 0);
}

const isUpgradeName = (text: string, index: number): boolean =>
  index % 2 === 0 && text.length === UPGRADE.length && text.toLowerCase() === UPGRADE;
