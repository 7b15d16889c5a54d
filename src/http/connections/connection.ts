import type { ServerResponse } from 'node:http';
import { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import { invariant } from '../../core/invariant.ts';
import { StoreError } from '../../errors.ts';
import type { HttpContext } from '../http-context.ts';
import type { RequestContext } from '../request/request-context.ts';
import { rawProblemResponse } from '../response/response.ts';
import { type Phase, ProgressMonitor } from './progress-monitor.ts';

/** Backpressure: unsent response bytes above which no new request begins. */
const UNSENT_BYTES_MAX = 16 * 1024;
/** Backpressure: reading stops above this many waiting requests, or body bytes. One read (64 KiB) may overshoot. */
const WAITING_MAX = 64;
const WAITING_BYTES_MAX = 64 * 1024;
/** The approximate memory of a waiting request, beside its body. Node parses up to 1,700 from one read. */
const WAITING_HEAD_BYTES = 1024;
/** The fraction of the node's memory for bodies that waiting requests may take. */
const WAITING_SHARE = 0.5;
/** During a drain, a client that reads nothing for this fraction of `progressMs` is disconnected: 5 s by default. */
const DRAIN_STALL_SHARE = 0.5;
/** Ends long responses, and stalled requests. */
export const STOPPING = new StoreError('not-ready', 'the node is about to stop', { retryable: true });

/**
 * One client's connection. Pipelined requests are served in order, so that a read cannot overtake a write (RFC 9112
 * 9.3.2). Backpressure: the next request waits until earlier responses have been sent, and while too many wait, reading
 * stops. Every request that is begun gets a response, and none is begun after the last response.
 */
export class Connection {
  private readonly progress: ProgressMonitor;
  private readonly waiting: RequestContext[] = [];
  /** The size of the waiting requests' bodies, without the last, which may still be arriving. */
  private waitingBytes = 0;
  private overheadBytes = 0;
  /** The request that is being served, or whose response is still being sent. */
  private current: RequestContext | undefined;
  private isSending = false;
  /** Unsent bytes of the current response and those before it. */
  private unsentBytes = 0;
  /** The newest request that was begun. */
  private last: RequestContext | undefined;
  private failure: StoreError | undefined;
  private isDone = false;
  /** Whether requests have arrived before the responses to earlier ones: more may be in flight. */
  private isPipelined = false;
  private isPaused = false;
  /** Whether reading stays paused: the node is closing its connections. */
  private isClosing = false;
  /**
   * `bytesRead` when the connection was first seen idle after `lastAtIdle`: anything more is the head of the next
   * request. If part of a head had arrived by then, the connection counts as idle.
   */
  private idleBytes = 0;
  private lastAtIdle: RequestContext | undefined;

  constructor(
    private readonly socket: Socket,
    private readonly http: HttpContext,
    private readonly begin: (ctx: RequestContext) => void,
  ) {
    this.progress = new ProgressMonitor(socket, http.options.limits);
    // Node calls this once a response with `Connection: close` has left.
    socket.destroySoon = () => this.end();
    // Node resumes reading at the end of each request, and when a body is read.
    socket.on('resume', () => {
      if (this.isPaused) socket.pause();
    });
    http.backlog.opened(this);
  }

  get bytesRead(): number {
    return this.socket.bytesRead;
  }

  get isEncrypted(): boolean {
    return this.socket instanceof TLSSocket;
  }

  /** Whether data is read as it arrives. Node pauses the socket while nobody consumes the body. */
  get isReading(): boolean {
    const newest = (this.waiting.at(-1) ?? this.last)?.incoming;
    if (this.isPaused || newest === undefined) return !this.isPaused;
    return newest.readableLength === 0 && (newest.complete || newest.readableFlowing === true);
  }

  /** The earliest time at which the client may have sent what has just been read. */
  sentMs(nowMs = this.http.options.clock.monotonicMs()): number {
    return this.http.backlog.sentMs(this, nowMs);
  }

  add(ctx: RequestContext): void {
    if (this.isDone) return;
    if (this.current === undefined) this.start(ctx);
    else this.wait(ctx, this.current);
  }

  /** Call it once the current request has its response, which counts as held memory until nearly all of it is sent. */
  next(): void {
    const { current, socket } = this;
    invariant(current !== undefined, 'an exchange ends after it was begun, once');
    this.isDone = !current.outgoing.shouldKeepAlive;
    this.countUnsent(current.outgoing);
    if (this.unsentBytes <= UNSENT_BYTES_MAX || socket.destroyed) {
      this.advance(current);
      return;
    }
    // TLS makes an encrypted copy of the whole response immediately.
    this.http.budget.hold(current, this.isEncrypted ? 2 * this.unsentBytes : this.unsentBytes);
    this.http.budget.enforceLimit();
    this.isSending = true;
    if (this.isDone) this.stopReading();
    current.outgoing.once('finish', () => this.sent());
  }

  /** The current response has left, or never will: call it when the socket is closed, too. */
  sent(): void {
    const { current } = this;
    if (!this.isSending || current === undefined) return;
    this.isSending = false;
    this.advance(current);
  }

  /**
   * Call it when the client sends something other than HTTP, or nothing. The error is the response to the request whose
   * body is incomplete. If there is none, it becomes the connection's last response, after those that are due.
   */
  fail(problem: StoreError): void {
    if (this.failure !== undefined || this.isDone) return;
    this.failure = problem;
    if (this.current === undefined) this.endAfterLast(problem);
    else if (!this.isSending) failIncomplete(this.current, problem);
  }

  /** Closes the connection of a client that is too slow, or silent for too long. Call it every `everyMs`. */
  tick(everyMs: number): void {
    const isIdle = this.current === undefined && this.last?.incoming.complete !== false;
    if (isIdle && this.last !== this.lastAtIdle) this.markIdle();
    const phase = this.phase();
    if (this.progress.tick(phase, this.last, everyMs)) return;
    if (phase === 'head' || phase === 'body') {
      this.fail(new StoreError('request-timeout', 'the client stopped sending the request, or sent it too slowly'));
    } else {
      this.socket.destroy();
    }
  }

  /** Counts other memory held for the client: tails of earlier responses, and bodies of waiting requests. */
  countOverhead(): void {
    const { socket } = this;
    const isCounted = this.isSending || this.current?.abortStream !== undefined;
    const bytes = socket.destroyed ? 0 : (isCounted ? 0 : socket.writableLength) + this.waitingBytes;
    this.http.budget.overheadBytes += bytes - this.overheadBytes;
    this.overheadBytes = bytes;
  }

  /** For how long the client has read nothing of its pending responses; 0 if that is short. */
  get stalledMs(): number {
    const { socket, progress } = this;
    return socket.writableLength > 0 && !socket.destroyed ? progress.stalledMs : 0;
  }

  disconnect(): void {
    this.isDone = true;
    this.socket.destroy();
    this.countOverhead();
    this.dropWaiting();
    if (this.current !== undefined) this.http.budget.release(this.current);
  }

  /** Call it when permissions have changed: ends responses that are no longer allowed. Later ones check themselves. */
  checkPermission(): void {
    const { current } = this;
    const rejection = current && this.http.guard?.rejection(current);
    if (current === undefined || rejection === undefined) return;
    if (current.failBody !== undefined) current.failBody(rejection);
    else if (current.outgoing.headersSent && current.outgoing.writableLength > 0) this.socket.destroy();
    else current.abortStream?.(rejection);
  }

  /** Prepares for the node's stop: the response to the newest request that was read closes the connection. */
  drain(): void {
    this.markIdle();
    if (this.current !== undefined && this.waiting.length === 0) keepOpen(this.current, false);
  }

  /**
   * Closes the connection if it is idle; otherwise reads only the rest of the newest request. Call it until the
   * connection is closed. A client that stalls within a request gets an error, and can retry elsewhere.
   */
  close(): void {
    // Until now silence was allowed.
    if (!this.isClosing) this.progress.resetSilence();
    this.isClosing = true;
    const { current } = this;
    const newest = this.waiting.at(-1) ?? this.last;
    const mayStallMs = current?.abortStream === undefined ? DRAIN_STALL_SHARE * this.http.options.limits.progressMs : 0;
    if (this.stalledMs > mayStallMs) return this.disconnect();
    if (this.isAbandoned) return this.fail(STOPPING);
    if (current !== undefined) {
      if (newest?.incoming.complete) this.stopReading();
      current.abortStream?.(STOPPING);
      return;
    }
    if (newest?.outgoing.writableFinished === false) return;
    if (this.phase() === 'next request') this.socket.destroy();
    // The client has sent more, none of which was begun.
    else if (this.isPaused) this.end();
  }

  /** A part of a request has arrived, and nothing follows. Streamed batches end by themselves. */
  private get isAbandoned(): boolean {
    const { current, progress } = this;
    const isBegun =
      current === undefined
        ? this.phase() === 'head'
        : this.phase() === 'body' && !current.incoming.complete && current.abortStream === undefined;
    return isBegun && progress.silentMs > 0;
  }

  private phase(): Phase {
    if (this.isSending) return 'sending';
    if (this.isDone) return this.socket.writableFinished ? 'end' : 'sending';
    if (this.current !== undefined) return this.current.failBody === undefined ? 'handling' : 'body';
    return this.socket.bytesRead === this.idleBytes ? 'next request' : 'head';
  }

  private markIdle(): void {
    this.idleBytes = this.socket.bytesRead;
    this.lastAtIdle = this.last;
  }

  private wait(ctx: RequestContext, current: RequestContext): void {
    this.isPipelined = true;
    // Another response comes after it: see `drain`.
    if (this.http.draining) keepOpen(current, true);
    // The body of the previous request has not been consumed, but is complete, since the next request is here.
    this.waitingBytes += this.waiting.at(-1)?.incoming.readableLength ?? 0;
    try {
      this.http.budget.take(ctx, WAITING_HEAD_BYTES, WAITING_SHARE);
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      return this.http.evict(this);
    }
    // The memory may have been freed by disconnecting this very client.
    if (this.socket.destroyed) return this.http.budget.release(ctx);
    this.waiting.push(ctx);
    if (!this.isPaused && this.isQueueFull()) this.stopReading();
  }

  private isQueueFull(): boolean {
    return this.waiting.length > WAITING_MAX || this.waitingBytes > WAITING_BYTES_MAX;
  }

  private stopReading(): void {
    this.isPaused = true;
    this.socket.pause();
  }

  private countUnsent(outgoing: ServerResponse): void {
    // Until the responses before it have left, a response has no socket and keeps all of its bytes.
    const before = outgoing.socket === null ? this.unsentBytes : 0;
    this.unsentBytes = outgoing.writableFinished ? 0 : before + outgoing.writableLength;
  }

  private advance(ended: RequestContext): void {
    this.http.budget.release(ended);
    this.current = undefined;
    if (this.socket.destroyed || this.isDone) return this.dropWaiting();
    const ctx = this.waiting.shift();
    if (ctx !== undefined) {
      this.waitingBytes = this.waiting.length === 0 ? 0 : this.waitingBytes - ctx.incoming.readableLength;
      this.http.budget.release(ctx);
      this.start(ctx);
    } else if (this.failure !== undefined) {
      this.endAfterLast(this.failure);
    }
    if (this.isPaused && !this.isClosing && !this.isQueueFull()) {
      this.isPaused = false;
      this.socket.resume();
    }
  }

  private dropWaiting(): void {
    for (const ctx of this.waiting) this.http.budget.release(ctx);
    this.waiting.length = 0;
  }

  private start(ctx: RequestContext): void {
    this.current = ctx;
    this.last = ctx;
    if (this.http.draining && this.waiting.length === 0) keepOpen(ctx, false);
    this.begin(ctx);
    if (this.failure !== undefined && this.current === ctx) failIncomplete(ctx, this.failure);
  }

  private endAfterLast(problem: StoreError): void {
    const { last, socket } = this;
    if (last !== undefined && !last.outgoing.writableFinished) {
      last.outgoing.once('finish', () => this.endAfterLast(problem));
      return;
    }
    this.isDone = true;
    // If the last response came before its whole request did, the client expects no other.
    if (socket.writable && (last === undefined || last.incoming.complete)) socket.write(rawProblemResponse(problem));
    this.end();
  }

  /**
   * Closes the connection once what was written is sent. While the client may still be sending, it half-closes and
   * ignores input: a full close would make the client's system discard the response (RFC 9112 9.6).
   */
  private end(): void {
    const { socket, last } = this;
    const isAllRead = last?.incoming.complete && !this.isPaused && !this.isPipelined && this.failure === undefined;
    if (isAllRead) {
      Socket.prototype.destroySoon.call(socket);
      return;
    }
    this.isDone = true;
    this.isPaused = false;
    socket.end();
    // Resume first: removing the listener for `data` also removes Node's own for `resume`, which restarts reading.
    socket.pause();
    socket.once('resume', () => socket.removeAllListeners('data').on('data', ignore));
    socket.resume();
  }
}

/** Sets whether the connection stays open after this response. That is final once its head is sent. */
function keepOpen({ outgoing }: RequestContext, isKept: boolean): void {
  if (!outgoing.headersSent) outgoing.shouldKeepAlive = isKept;
}

/** Responds to an incomplete request with the error, and then closes the connection. */
function failIncomplete(ctx: RequestContext, problem: StoreError): void {
  if (ctx.incoming.complete) return;
  ctx.outgoing.shouldKeepAlive = false;
  ctx.bodyFailure = problem;
  ctx.failBody?.(problem);
}

function ignore(): void {}
