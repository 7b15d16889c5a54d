import type { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import { invariant } from '../../core/invariant.ts';
import { StoreError } from '../../errors.ts';
import type { HttpContext } from '../http-context.ts';
import { HEAD_BYTES_MAX } from '../http-limits.ts';
import type { IncomingRequest } from '../request/incoming-request.ts';
import { RequestContext } from '../request/request-context.ts';
import { invalid, RequestParser } from '../request/request-parser.ts';
import { rawProblemResponse } from '../response/response.ts';
import { type Phase, ProgressMonitor } from './progress-monitor.ts';
import { type Read, UnparsedInput } from './unparsed-input.ts';

/** Backpressure: unsent response bytes above which no new request begins. */
const UNSENT_BYTES_MAX = 16 * 1024;
/** A larger read is parsed at once, so that it counts against the node's memory before the next one. */
const DEFERRED_BYTES_MAX = 32 * 1024;
/** The fraction of the node's memory for bodies that pipelined requests may take. */
const PIPELINED_SHARE = 0.5;
/** During a drain, a client that reads nothing for this fraction of `progressMs` is disconnected: 5 s by default. */
const DRAIN_STALL_SHARE = 0.5;
/** Ends long responses, and stalled requests. */
export const STOPPING = new StoreError('not-ready', 'the node is about to stop', { retryable: true });

/**
 * One client's connection. A request is parsed only once the one before it has its response, so that a read cannot
 * overtake a write (RFC 9112 9.3.2). Backpressure: it also waits until that response has been sent, and while too much
 * input waits, reading stops. Every request that is begun gets a response, and none is begun after the last response.
 */
export class Connection {
  private readonly progress: ProgressMonitor;
  private readonly parser: RequestParser;
  private readonly input = new UnparsedInput();
  private overheadBytes = 0;
  /** The request that is being served, or whose response is still being sent. */
  private current: RequestContext | undefined;
  private isSending = false;
  /** The newest request that was begun. */
  private last: RequestContext | undefined;
  private failure: StoreError | undefined;
  /** Whether no further request will be begun. */
  private isDone = false;
  /** Whether requests have arrived before the responses to earlier ones: more may be in flight. */
  private isPipelined = false;
  private isParsing = false;
  private isPaused = false;
  /** Whether the client has closed its side. It may still read. */
  private hasInputEnded = false;
  /** Whether only the rest of a request is read: the node is closing its connections. */
  private isClosing = false;
  /** Whether that rest has begun to arrive. Whatever follows it is not served. */
  private hasLastRequest = false;
  /** How long the input that was parsed last may have waited in the socket, while this process was paused. */
  private bufferedMs = 0;

  constructor(
    readonly socket: Socket,
    private readonly http: HttpContext,
    private readonly begin: (ctx: RequestContext) => void,
  ) {
    this.progress = new ProgressMonitor(socket, http.options.limits);
    // `readHeaders` checks the exact limit. If the parser rejects a head, a web page's origin is unknown, and the page
    // could not read the response.
    this.parser = new RequestParser(http.originPolicy.origins.size === 0 ? HEAD_BYTES_MAX : 4 * HEAD_BYTES_MAX);
    http.backlog.opened(this);
  }

  get bytesRead(): number {
    return this.socket.bytesRead;
  }

  get isEncrypted(): boolean {
    return this.socket instanceof TLSSocket;
  }

  /** Whether data is processed as it arrives. */
  get isReading(): boolean {
    const isInputWaiting = this.input.bytes > 0 && !this.wantsInput;
    return !this.isPaused && !isInputWaiting && this.last?.incoming.hasUnreadPieces !== true;
  }

  /** A node that is about to stop closes the connection with the response to the last request that it has read. */
  get mayStayOpen(): boolean {
    return !this.http.draining || (this.pipelinedBytes > 0 && !this.hasLastRequest);
  }

  wallMs(): number {
    return this.http.options.clock.wallMs();
  }

  /** The earliest time at which the client may have sent what is consumed now, if nothing had held it back here. */
  sentMs(): number {
    const nowMs = this.http.options.clock.monotonicMs();
    return Math.min(nowMs - this.bufferedMs, this.http.backlog.sentMs(this, nowMs));
  }

  /** The latest time up to which a close by the client would have been noticed. */
  watchedUntilMs(): number {
    return this.http.backlog.sentMs(this, this.http.options.clock.monotonicMs());
  }

  read(bytes: Buffer): void {
    if (this.isDone || this.failure !== undefined) return;
    const readMs = this.http.options.clock.monotonicMs();
    const isIdle = this.current === undefined && this.input.bytes === 0;
    this.input.add({ bytes, readMs, sentMs: this.http.backlog.sentMs(this, readMs) });
    this.hasLastRequest = this.isClosing;
    // Requests that begin together share their messages to other nodes, and find their code in the processor's cache.
    if (isIdle && bytes.length <= DEFERRED_BYTES_MAX) this.http.afterReads.add(this.parseInput);
    else this.parseInput();
  }

  /** Call it when the client has closed its side. */
  inputEnded(): void {
    this.hasInputEnded = true;
    this.parseInput();
  }

  /** Call it when the socket is closed, or another protocol has taken it. */
  closed(): void {
    this.stopServing();
    this.parser.free();
    this.http.backlog.closed(this);
    this.countOverhead();
    if (this.isSending) this.sent();
    else this.current?.onDisconnect?.();
  }

  /** Call it once the current request has its response, which counts as held memory until nearly all of it is sent. */
  next(): void {
    const { current, socket } = this;
    invariant(current !== undefined, 'an exchange ends after it was begun, once');
    if (!current.outgoing.isEnded) socket.destroy();
    if (!current.outgoing.keepsAlive || socket.destroyed) this.stopServing();
    const unsentBytes = socket.writableLength;
    if (unsentBytes <= UNSENT_BYTES_MAX || !socket.writable) return this.advance(current);
    // TLS makes an encrypted copy of the whole response immediately.
    this.http.budget.hold(current, this.isEncrypted ? 2 * unsentBytes : unsentBytes);
    this.isSending = true;
    socket.write('', () => this.sent());
    this.http.budget.enforceLimit();
  }

  /**
   * Call it when the client sends something other than HTTP, or nothing. The error is the response to the request whose
   * body is incomplete. If there is none, it becomes the connection's last response, after those that are due.
   */
  fail(problem: StoreError): void {
    if (this.failure !== undefined || this.isDone) return;
    this.failure = problem;
    this.dropInput();
    const { current } = this;
    if (current === undefined) return this.endWith(problem);
    if (this.isSending || current.incoming.isComplete) return;
    if (!current.outgoing.isBegun) current.outgoing.keepsAlive = false;
    current.bodyFailure = problem;
    current.failBody?.(problem);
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

  /** Counts other memory held for the client: tails of earlier responses. */
  countOverhead(): void {
    const { socket } = this;
    const isCounted = this.isSending || this.current?.abortStream !== undefined;
    const bytes = socket.destroyed || isCounted ? 0 : socket.writableLength;
    this.http.budget.overheadBytes += bytes - this.overheadBytes;
    this.overheadBytes = bytes;
  }

  /** For how long the client has read nothing of its pending responses; 0 if that is short. */
  get stalledMs(): number {
    const { socket, progress } = this;
    return socket.writableLength > 0 && !socket.destroyed ? progress.stalledMs : 0;
  }

  disconnect(): void {
    this.socket.destroy();
    this.stopServing();
    this.countOverhead();
    if (this.current !== undefined) this.http.budget.release(this.current);
  }

  /** Call it when permissions have changed: ends responses that are no longer allowed. Later ones check themselves. */
  checkPermission(): void {
    const { current } = this;
    const rejection = current && this.http.guard?.rejection(current);
    if (current === undefined || rejection === undefined) return;
    if (current.failBody !== undefined) current.failBody(rejection);
    else if (current.outgoing.isBegun && this.socket.writableLength > 0) this.socket.destroy();
    else current.abortStream?.(rejection);
  }

  /**
   * Closes the connection if it is idle; otherwise reads only the rest of the newest request. Call it until the
   * connection is closed. A client that stalls within a request gets an error, and can retry elsewhere.
   */
  close(): void {
    // A request may have been read in this very tick.
    this.parseInput();
    // Until now silence was allowed.
    if (!this.isClosing) this.progress.resetSilence();
    this.isClosing = true;
    this.adjustReading();
    const { current } = this;
    const mayStallMs = current?.abortStream === undefined ? DRAIN_STALL_SHARE * this.http.options.limits.progressMs : 0;
    if (this.stalledMs > mayStallMs) this.disconnect();
    else if (this.isAbandoned) this.fail(STOPPING);
    else if (current !== undefined) current.abortStream?.(STOPPING);
    else if (this.phase() === 'next request') this.end();
  }

  /** A part of a request has arrived, and nothing follows. Streamed batches end by themselves. */
  private get isAbandoned(): boolean {
    const { current, progress } = this;
    const isBegun =
      current === undefined
        ? this.phase() === 'head'
        : this.phase() === 'body' && !current.incoming.isComplete && current.abortStream === undefined;
    return isBegun && progress.silentMs > 0;
  }

  private get pipelinedBytes(): number {
    return this.last?.incoming.isComplete ? this.input.bytes : 0;
  }

  private phase(): Phase {
    if (this.isSending) return 'sending';
    if (this.isDone) return this.socket.writableFinished ? 'end' : 'sending';
    if (this.current !== undefined) return this.current.failBody === undefined ? 'handling' : 'body';
    return this.parser.isWithinRequest ? 'head' : 'next request';
  }

  /** Parses as much as is wanted: the body that is being read, or the next request. */
  private readonly parseInput = (): void => {
    // A request that was begun here may ask for its body at once.
    if (this.isParsing) return;
    this.isParsing = true;
    const { input } = this;
    while (input.first !== undefined && this.wantsInput) this.parse(input.first);
    this.isParsing = false;
    if (input.bytes > 0 || input.heldBytes > 0) this.countPipelined();
    if (this.hasInputEnded && input.bytes === 0 && !this.isDone) {
      if (this.parser.isWithinRequest) this.fail(invalid('HPE_INVALID_EOF_STATE'));
      else if (this.current === undefined) this.end();
    }
    this.adjustReading();
  };

  private get wantsInput(): boolean {
    const incoming = this.last?.incoming;
    if (this.socket.destroyed) return false;
    return incoming === undefined || incoming.isComplete ? this.current === undefined : incoming.wantsBody;
  }

  private parse(read: Read): void {
    const { parser, last } = this;
    this.bufferedMs = read.readMs - read.sentMs;
    let problem: StoreError | undefined;
    try {
      this.input.consume(parser.parse(read.bytes));
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      problem = error;
    }
    const { request } = parser;
    if (request !== undefined && request !== last?.incoming) this.start(request, read);
    else if (last !== undefined) {
      last.sentMs = read.sentMs;
      last.incoming.deliver();
    }
    if (problem !== undefined) this.fail(problem);
  }

  private start(incoming: IncomingRequest, { readMs, sentMs }: Read): void {
    if (incoming.method === 'CONNECT')
      return this.fail(new StoreError('method-not-allowed', 'this server does not support CONNECT'));
    const ctx = new RequestContext(this, incoming, readMs, sentMs);
    incoming.onDemand = this.parseInput;
    this.current = ctx;
    this.last = ctx;
    this.begin(ctx);
  }

  private countPipelined(): void {
    const { input, http, pipelinedBytes } = this;
    this.isPipelined ||= pipelinedBytes > 0;
    if (pipelinedBytes <= input.heldBytes) return http.budget.hold(input, pipelinedBytes);
    try {
      http.budget.take(input, pipelinedBytes - input.heldBytes, PIPELINED_SHARE);
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      http.evict(this);
    }
    // The memory may have been freed by disconnecting this very client.
    if (this.socket.destroyed) this.dropInput();
  }

  /** After the last request, input is read only to be dropped: see {@link end}. */
  private adjustReading(): void {
    const { input } = this;
    const mayRead = this.isClosing ? input.bytes === 0 && this.parser.isWithinRequest : !input.isFull;
    const mustPause = !mayRead && !this.isDone;
    if (mustPause === this.isPaused) return;
    this.isPaused = mustPause;
    if (mustPause) this.socket.pause();
    else this.socket.resume();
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
    if (this.isDone) return this.end();
    if (this.failure !== undefined) return this.endWith(this.failure);
    ended.incoming.discard();
    this.parseInput();
  }

  private stopServing(): void {
    this.isPipelined ||= this.input.bytes > 0;
    this.isDone = true;
    this.dropInput();
  }

  private dropInput(): void {
    this.input.clear();
    this.http.budget.release(this.input);
  }

  private endWith(problem: StoreError): void {
    const { last, socket } = this;
    // If the last response came before its whole request did, the client expects no other.
    if (socket.writable && (last === undefined || last.incoming.isComplete)) socket.write(rawProblemResponse(problem));
    this.end();
  }

  /**
   * Closes the connection once what was written is sent. While the client may still be sending, it half-closes and
   * ignores input: a full close would make the client's system discard the response (RFC 9112 9.6).
   */
  private end(): void {
    const { socket, last } = this;
    this.stopServing();
    if (!socket.writable) return;
    const isUnexpected = this.failure !== undefined || last?.outgoing.keepsAlive !== last?.incoming.keepsAlive;
    if (isUnexpected || this.parser.isWithinRequest || this.isPipelined || socket.readableLength > 0) socket.end();
    else socket.destroySoon();
    this.adjustReading();
  }
}
