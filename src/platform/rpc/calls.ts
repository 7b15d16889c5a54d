import { ByteReader, ByteWriter, DecodeError } from '../../core/bytes.ts';
import { NO_TIMESTAMP, type Timestamp } from '../../core/causality/timestamp.ts';
import type { PeerLateness } from '../../core/hedging/peer-lateness.ts';
import { epoch, type NodeId } from '../../core/ids.ts';
import { invariant } from '../../core/invariant.ts';
import type { PeerError } from '../contracts/errors.ts';
import type { Clock, Logger, PeerRejection, Random, SendOutcome, Transport } from '../contracts/ports.ts';
import { batchHandler } from './batch-handler.ts';
import {
  ENVELOPE,
  markedFormat,
  readError,
  writeDeadline,
  writeFailure,
  writeFormatMark,
  writeLead,
  writeNotice,
  writeReply,
  writeRequest,
} from './envelope.ts';
import {
  awaitingEpoch,
  awaitingKey,
  IncomingRequest,
  type NoticeHandler,
  type PrefetchDeps,
  type ReplySender,
  type RequestHandler,
  runHandler,
  type ViewDeps,
} from './incoming.ts';
import { type KeyRequest, type KeyRequestService, keyRequestsHandler } from './key-requests.ts';
import type { Method } from './method.ts';
import { PeerTimes } from './peer-times.ts';
import { PendingCalls } from './pending-calls.ts';
import { FRAME_HEADER_BYTES } from './transport/frame.ts';

/**
 * `refused`: the peer's handler failed, with its code. `failed`: no reply. With `full` (too many calls in flight) and
 * `unreachable` (no connection) nothing was sent; with `disconnected`, `timeout` and `stopped` (this node stops) the
 * peer may have done the work.
 */
export type CallOutcome =
  | { readonly kind: 'reply'; readonly body: ByteReader }
  | ({ readonly kind: 'refused' } & PeerError)
  | CallFailed;

export interface CallFailed {
  readonly kind: 'failed';
  readonly reason: 'unreachable' | 'full' | 'disconnected' | 'timeout' | 'stopped';
}

const failed = (reason: CallFailed['reason']): CallFailed => ({ kind: 'failed', reason });

export type CallDone = (outcome: CallOutcome) => void;

export interface CallsOptions {
  readonly transport: Transport;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  /** This node's hybrid logical clock, which every message carries (rule causal-timestamps). Default: none. */
  readonly hlc?: MessageClock;
  /** The clock that orders the changes in backups (rule backups-are-cuts). Default: none. */
  readonly cutClock?: { readonly last: Timestamp; observe(timestamp: Timestamp): void };
  /** Every message announces the format of its sender's data folder (rule upgrade-before-data). Default: none. */
  readonly folder?: UpgradableFolder;
  /** For methods with an epoch. Default: their requests never wait. */
  readonly views?: ViewDeps;
  /** For methods with a key. Default: their requests never wait. */
  readonly store?: PrefetchDeps['store'];
  readonly onConnected?: (peer: NodeId) => void;
  /** Called after the calls to the peer have failed. */
  readonly onDisconnected?: (peer: NodeId, reason: string) => void;
  readonly onRejected?: (peer: NodeId, rejection: PeerRejection) => void;
  /** A call has timed out after `waitedMs`. Called before the call fails. Not for `Method.isLong`. */
  readonly onTimeout?: (peer: NodeId, waitedMs: number) => void;
  readonly pendingMax?: number;
  /** Is told how long the calls of some methods take. */
  readonly peerLateness?: Pick<PeerLateness, 'sent' | 'ended'>;
}

export interface MessageClock {
  readonly last: Timestamp;
  observePeer(peer: NodeId, timestamp: Timestamp): void;
}

interface UpgradableFolder {
  readonly format: number;
  onPeerFormat(format: number): void;
}

const NO_FOLDER: UpgradableFolder = { format: 0, onPeerFormat() {} };
const NO_VIEWS: ViewDeps = { currentEpoch: () => epoch(0), waitForEpoch: async () => {} };
const NO_STORE: PrefetchDeps['store'] = { isCold: false, prefetch: () => undefined, preload() {} };
const NO_HLC: MessageClock = { last: NO_TIMESTAMP, observePeer() {} };
/**
 * Legacy: release 0.15.0 sends no blocks while its folder has this format. That ends with the first message of this
 * node, so its writes are refused, and not translated.
 */
const FORMAT_WITHOUT_BLOCKS = 9;
const METHODS = 256;
const PENDING_MAX = 16_384;
/** Larger messages get a writer of their own, so that the shared one stays small. */
const SHARED_WRITER_BYTES = 1024 * 1024;

/**
 * RPC over a {@link Transport}: requests with replies, and one-way notices.
 *
 * 1. A call's `done` is called exactly once, never from within {@link Calls.call}, and at the latest 5 ms after its
 *    timeout.
 * 2. A reply counts only for its call, of this run of the process, and only if it comes from the peer that was called
 *    (rule sync-within-one-run).
 * 3. When a peer is disconnected all calls to it fail immediately.
 * 4. A request with {@link Method.hasDeadline} that arrives after its deadline is dropped, however long this
 *    process was paused.
 * 5. Nothing that a peer sends makes this throw. A handler's broken invariant does.
 */
export class Calls implements ReplySender {
  isStopped = false;
  /** The requests of peers whose handlers are still running. */
  serving = 0;
  /** How many of those have {@link Method.hasDeadline}. */
  servingWithDeadline = 0;
  /** Bytes sent since the start, by method, as if each message had its own frame. */
  readonly sentBytes = new Float64Array(METHODS);
  readonly times = new PeerTimes();
  /** All that this node serves or listens to, by their ids. */
  readonly methods = new Map<number, Method>();
  private readonly requests = new Map<number, RequestHandler>();
  private readonly notices = new Map<number, NoticeHandler>();
  /** Drawn at random for this run of the process. */
  private readonly nonce: number;
  private readonly hlc: MessageClock;
  private readonly folder: UpgradableFolder;
  private readonly pending: PendingCalls<CallOutcome>;
  private readonly writer = new ByteWriter();
  private nextId = 1;
  /** Replies without a call: late, or meant for an earlier run of this node. */
  private strayReplies = 0;
  /** Messages that arrived after their deadline, and replies that were ready too late. */
  private expired = 0;
  private malformed = 0;

  constructor(private readonly options: CallsOptions) {
    this.hlc = options.hlc ?? NO_HLC;
    this.folder = options.folder ?? NO_FOLDER;
    this.nonce = new ByteReader(options.random.bytes(4)).u32();
    const { clock, pendingMax = PENDING_MAX, onTimeout = () => {} } = options;
    this.pending = new PendingCalls<CallOutcome>(clock, pendingMax, failed('timeout'), onTimeout);
  }

  /** Registers the handler of a method's requests. It also serves each request of a batch. */
  serve(method: Method, handler: RequestHandler): void {
    const { waits } = this;
    const whole = awaitingKey(waits, method, method.hasEpoch ? awaitingEpoch(waits.views, handler) : handler);
    this.requests.set(this.register(method), whole);
    if (method.batch !== undefined) this.serve(method.batch, batchHandler(whole, waits.logger));
  }

  /** As {@link Calls.serve}, for a method whose requests are decoded together. They wait for their keys and views. */
  serveKeys<Request extends KeyRequest>(method: Method, service: KeyRequestService<Request>): void {
    for (const one of method.batch === undefined ? [method] : [method, method.batch])
      this.requests.set(this.register(one), keyRequestsHandler(this.waits, one, service, one !== method));
  }

  private get waits() {
    const { views = NO_VIEWS, store = NO_STORE, clock, logger } = this.options;
    return { views, store, clock, logger, isStopped: () => this.isStopped };
  }

  /** Registers the handler of a method's notices. */
  listen(method: Method, handler: NoticeHandler): void {
    this.notices.set(this.register(method), handler);
  }

  private register(method: Method): number {
    const { id, name } = method;
    invariant(id >= 0 && id < METHODS && !this.methods.has(id), `the id of the method ${name} is taken, or not a byte`);
    this.methods.set(id, method);
    return id;
  }

  async start(): Promise<void> {
    await this.options.transport.start({
      received: (from, message) => this.received(from, message),
      connected: (peer) => {
        this.times.forget(peer);
        this.options.onConnected?.(peer);
      },
      disconnected: (peer, reason) => {
        this.pending.failAll(peer, failed('disconnected'));
        this.options.onDisconnected?.(peer, reason);
      },
      rejected: (peer, rejection) => this.options.onRejected?.(peer, rejection),
    });
  }

  async stop(): Promise<void> {
    this.isStopped = true;
    this.pending.failEverything(failed('stopped'));
    await this.options.transport.stop();
  }

  /**
   * Calls `to`, and `done` with the outcome. `body` may be reused immediately. A reply's body must be read within
   * `done`, or copied. If reading it throws a {@link DecodeError}, that counts as a malformed message.
   *
   * A callback, not a promise, since this is the hot path of every client's request. See {@link Calls.request}.
   */
  call(to: NodeId, method: Method, body: Uint8Array, timeoutMs: number, done: CallDone): void {
    const failure = this.send(to, method, body, Math.floor(timeoutMs), done);
    if (failure !== undefined) this.options.clock.after(0, () => done(failed(failure)));
  }

  /** {@link Calls.call} as a promise, which never rejects. */
  request(to: NodeId, method: Method, body: Uint8Array, timeoutMs: number): Promise<CallOutcome> {
    return new Promise((resolve) => this.call(to, method, body, timeoutMs, resolve));
  }

  /** Sends a one-way message, which may get lost, or dropped after `withinMs`. False if it was not even sent. */
  notify(to: NodeId, method: Method, body: Uint8Array, withinMs?: number): boolean {
    const writer = this.writerFor(body);
    if (withinMs !== undefined) this.writeDeadline(writer, to, withinMs);
    return this.transmit(to, method.id, writeNotice(writer, method.id, body)) === 'sent';
  }

  /** All but `pending` count since the start. */
  stats() {
    const { strayReplies, expired, malformed } = this;
    return { pending: this.pending.size, timeouts: this.pending.timeouts, strayReplies, expired, malformed };
  }

  /** @internal */
  sendReply(request: IncomingRequest, body: Uint8Array): void {
    if (this.isTooLate(request)) return;
    const message = writeReply(this.writerFor(body), request.nonce, request.id, body);
    this.transmit(request.from, request.method, message);
  }

  /** @internal */
  sendFailure(request: IncomingRequest, error: PeerError): void {
    if (this.isTooLate(request)) return;
    const message = writeFailure(this.withHeader(this.writer), request.nonce, request.id, error);
    this.transmit(request.from, request.method, message);
  }

  /** Returns why the call was not sent. */
  private send(
    to: NodeId,
    method: Method,
    body: Uint8Array,
    timeoutMs: number,
    done: CallDone,
  ): CallFailed['reason'] | undefined {
    if (this.isStopped) return 'stopped';
    if (timeoutMs <= 0) return 'timeout';
    if (this.pending.isFull(to)) return 'full';
    const id = this.nextId++;
    const writer = this.writerFor(body);
    if (method.hasDeadline) this.writeDeadline(writer, to, timeoutMs);
    const message = writeRequest(writer, this.nonce, id, method.id, timeoutMs, body);
    const outcome = this.transmit(to, method.id, message);
    if (outcome !== 'sent') return outcome === 'full' ? 'full' : 'unreachable';
    this.pending.add(to, id, timeoutMs, this.timed(to, method, done), method.isLong);
    return undefined;
  }

  private timed(to: NodeId, method: Method, done: CallDone): CallDone {
    const { peerLateness, clock } = this.options;
    const kind = method.latencyOf;
    if (peerLateness === undefined || kind === undefined) return done;
    const sentMs = clock.monotonicMs();
    peerLateness.sent(to, kind, sentMs);
    return (outcome) => {
      const nowMs = clock.monotonicMs();
      peerLateness.ended(to, kind, outcome.kind === 'reply' ? nowMs - sentMs : undefined, nowMs);
      done(outcome);
    };
  }

  private writeDeadline(writer: ByteWriter, to: NodeId, withinMs: number): void {
    const deadlineMs = this.times.of(to, this.options.clock.monotonicMs() + withinMs);
    if (deadlineMs !== undefined) writeDeadline(writer, deadlineMs);
  }

  private transmit(to: NodeId, method: number, message: ByteWriter): SendOutcome {
    const bytes = message.view();
    const outcome = this.options.transport.send(to, bytes);
    if (outcome === 'sent') this.sentBytes[method] = (this.sentBytes[method] ?? 0) + bytes.length + FRAME_HEADER_BYTES;
    return outcome;
  }

  private received(from: NodeId, message: Uint8Array): void {
    try {
      const reader = new ByteReader(message);
      this.dispatch(from, reader);
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      this.malformed++;
      this.options.logger.warn({ peer: from, reason: error.message }, 'malformed message');
    }
  }

  private dispatch(from: NodeId, reader: ByteReader): void {
    let timestamp = reader.varint() as Timestamp;
    this.hlc.observePeer(from, timestamp);
    let kind = reader.u8();
    const format = markedFormat(kind);
    if (format !== undefined) {
      this.folder.onPeerFormat(format);
      kind = reader.u8();
    }
    if (kind === ENVELOPE.led) {
      timestamp = (timestamp + reader.varint()) as Timestamp;
      kind = reader.u8();
    }
    this.options.cutClock?.observe(timestamp);
    let dueMs = Number.POSITIVE_INFINITY;
    if (kind === ENVELOPE.due) {
      dueMs = reader.varint();
      if (this.options.clock.monotonicMs() >= dueMs) {
        this.expired++;
        return;
      }
      kind = reader.u8();
    }
    switch (kind) {
      case ENVELOPE.request:
        return this.onRequest(from, reader, dueMs, format);
      case ENVELOPE.reply:
      case ENVELOPE.failure:
        return this.onReply(from, reader, kind);
      case ENVELOPE.notice:
        return this.onNotice(from, reader);
      default:
        throw new DecodeError(`unknown kind ${kind}`);
    }
  }

  private onRequest(from: NodeId, reader: ByteReader, dueMs: number, format: number | undefined): void {
    const nonce = reader.u32();
    const id = reader.varint();
    const method = reader.u8();
    const remainingMs = reader.varint();
    if (remainingMs === 0) {
      this.expired++;
      return;
    }
    const deadlineMs = Math.min(this.options.clock.monotonicMs() + remainingMs, dueMs);
    const request = new IncomingRequest(this, from, nonce, id, method, deadlineMs);
    const [known, handler] = [this.methods.get(method), this.requests.get(method)];
    if (known === undefined || handler === undefined)
      return request.fail({ code: 'not-supported', message: `method ${method} is unknown` });
    if (known.hasBlocks && format === FORMAT_WITHOUT_BLOCKS)
      return request.fail({ code: 'not-ready', message: `writes of folder format ${format} cannot be read` });
    const onServed = known.hasDeadline ? this.servedWithDeadline : this.served;
    if (!runHandler(handler, request, reader, this.options.logger, onServed)) return;
    this.serving++;
    if (known.hasDeadline) this.servingWithDeadline++;
  }

  private readonly served = (): void => {
    this.serving--;
  };

  private readonly servedWithDeadline = (): void => {
    this.serving--;
    this.servingWithDeadline--;
  };

  private onReply(from: NodeId, reader: ByteReader, kind: number): void {
    const nonce = reader.u32();
    const id = reader.varint();
    const outcome: CallOutcome =
      kind === ENVELOPE.reply ? { kind: 'reply', body: reader } : { kind: 'refused', ...readError(reader) };
    const done = nonce === this.nonce ? this.pending.take(from, id) : undefined;
    if (done === undefined) this.strayReplies++;
    else done(outcome);
  }

  private onNotice(from: NodeId, reader: ByteReader): void {
    const method = reader.u8();
    const handler = this.notices.get(method);
    if (handler === undefined) throw new DecodeError(`notice of unknown method ${method}`);
    handler(from, reader);
  }

  private isTooLate(request: IncomingRequest): boolean {
    if (this.options.clock.monotonicMs() < request.deadlineMs) return false;
    this.expired++;
    return true;
  }

  private writerFor(body: Uint8Array): ByteWriter {
    return this.withHeader(body.length > SHARED_WRITER_BYTES ? new ByteWriter() : this.writer);
  }

  private withHeader(writer: ByteWriter): ByteWriter {
    const { last } = this.hlc;
    const { format } = this.folder;
    writeFormatMark(writer.reset().varint(last), format);
    return writeLead(writer, (this.options.cutClock?.last ?? last) - last, format);
  }
}
