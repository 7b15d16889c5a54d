import { ByteReader, DecodeError } from '../../core/bytes.ts';
import { type Epoch, epoch as epochOf, type NodeId } from '../../core/ids.ts';
import { InvariantViolation, invariant } from '../../core/invariant.ts';
import { FatalError, messageOf, type PeerError, StoreError } from '../contracts/errors.ts';
import type { Clock, Logger, Store } from '../contracts/ports.ts';
import { ColdRequests } from './cold-requests.ts';
import type { Method } from './method.ts';

/** `body` is valid during the call only: copy what is kept. If it throws or rejects, the caller gets a failure. */
export type RequestHandler<Body = ByteReader> = (body: Body, request: IncomingRequest) => void | Promise<void>;

export type NoticeHandler = (from: NodeId, body: ByteReader) => void;

export interface ReplySender {
  sendReply(request: IncomingRequest, body: Uint8Array): void;
  sendFailure(request: IncomingRequest, error: PeerError): void;
}

/** A tenth of a request's time is reserved for the reply's way back, but no more than this. */
const REPLY_MS_MAX = 50;
/** The same for a reply to batched requests: if it were late, the outcome of all would be unknown. */
const BATCH_REPLY_MS_MAX = 500;

/** What the requests of one message share. */
export interface RequestBatch {
  readonly size: number;
  /** The reply waits for these. */
  readonly flushes: Set<Promise<void>>;
  cold: ColdRequests | undefined;
}

/** A request that awaits one reply or one failure, at any time. Without one the caller times out. */
export class IncomingRequest {
  hasReplied = false;
  private isReturned = false;

  constructor(
    private readonly sender: ReplySender,
    readonly from: NodeId,
    readonly nonce: number,
    readonly id: number,
    readonly method: number,
    /** The deadline on this node's monotonic clock. A later reply is not sent. */
    readonly deadlineMs: number,
    /** Undefined for a single request. */
    readonly batch?: RequestBatch,
  ) {}

  /** The time for the work, so that the reply arrives before the deadline. */
  workMs(nowMs: number): number {
    const leftMs = this.deadlineMs - nowMs;
    return leftMs - Math.min(this.batch === undefined ? REPLY_MS_MAX : BATCH_REPLY_MS_MAX, leftMs / 10);
  }

  /** `body` may be reused immediately. */
  reply(body: Uint8Array): void {
    if (this.isReturned) return;
    this.markReplied();
    this.sender.sendReply(this, body);
  }

  /** Replies once `flush` resolves. Undefined: everything is durable already. `body` must not change until then. */
  replyAfter(flush: Promise<void> | undefined, body: Uint8Array): void | Promise<void> {
    if (flush !== undefined && (this.batch === undefined || this.isReturned)) return flush.then(() => this.reply(body));
    if (flush !== undefined) this.batch?.flushes.add(flush);
    this.reply(body);
  }

  /** The message is truncated to 256 characters. */
  fail(error: PeerError): void {
    this.markReplied();
    this.sender.sendFailure(this, error);
  }

  /** As {@link IncomingRequest.fail}, but the handler may go on. Its reply is then dropped. */
  returnWith(error: PeerError): void {
    this.fail(error);
    this.isReturned = true;
  }

  private markReplied(): void {
    invariant(!this.hasReplied, `method ${this.method} was answered twice`);
    this.hasReplied = true;
  }
}

/**
 * Returns whether the handler is still running; then `onDone` is called once it is done. A broken invariant propagates
 * as an exception or an unhandled rejection: either stops the process.
 */
export function runHandler<Body>(
  handler: RequestHandler<Body>,
  request: IncomingRequest,
  body: Body,
  logger: Logger,
  onDone: () => void,
): boolean {
  try {
    const rest = handler(body, request);
    // `catch` and `finally` would make six more promises.
    rest?.then(onDone, (error: unknown) => {
      onDone();
      handlerFailed(error, request, logger);
    });
    return rest !== undefined;
  } catch (error) {
    handlerFailed(error, request, logger);
    return false;
  }
}

function handlerFailed(error: unknown, request: IncomingRequest, logger: Logger): void {
  if (error instanceof InvariantViolation || error instanceof FatalError) throw error;
  const { from, method, hasReplied } = request;
  const text = messageOf(error);
  if (error instanceof StoreError) logger.debug({ from, method, code: error.code, reason: text }, 'request refused');
  else logger.error({ from, method, error }, 'a request handler failed');
  if (hasReplied) return;
  if (error instanceof StoreError) request.fail(error);
  else request.fail({ code: 'internal', message: error instanceof DecodeError ? `malformed request: ${text}` : text });
}

export interface ViewDeps {
  readonly onLaterEpoch?: (epoch: Epoch) => void;
  /** 0 while there is none. */
  readonly currentEpoch: () => Epoch;
  /** Resolves when this node has the view of that epoch, or a later one, or after `withinMs`. */
  readonly waitForEpoch: (epoch: Epoch, withinMs: number) => Promise<void>;
}

/** The metadata group brings a new view to all reachable nodes within milliseconds. */
const VIEW_WAIT_MS = 1000;

/**
 * Serves requests about a partition, which begin with the sender's epoch. If the sender has a later view, this node may
 * not know yet that it owns the partition: instead of rejecting the request, it waits for the view.
 */
export function awaitingEpoch(views: ViewDeps, handler: RequestHandler): RequestHandler {
  return (body, request) => {
    const epoch = epochOf(body.peekVarint());
    if (!isLaterEpoch(views, epoch)) return handler(body, request);
    // The message's buffer is reused after this call.
    const message = Uint8Array.from(body.rest());
    return inLaterView(views, epoch, request, () => handler(new ByteReader(message), request));
  };
}

/** False while this node has no view. */
export function isLaterEpoch({ currentEpoch }: ViewDeps, epoch: Epoch): boolean {
  const known = currentEpoch();
  return epoch > known && known > 0;
}

/** Serves a request at once. If this node's view rejects it, serves it again in the view of the sender. */
export async function inLaterView(
  { onLaterEpoch, waitForEpoch }: ViewDeps,
  epoch: Epoch,
  request: IncomingRequest,
  serve: () => void | Promise<void>,
): Promise<void> {
  onLaterEpoch?.(epoch);
  try {
    await serve();
  } catch (error) {
    if (!(error instanceof StoreError) || error.code !== 'conflict' || request.hasReplied) throw error;
    await waitForEpoch(epoch, VIEW_WAIT_MS);
    await serve();
  }
}

export interface PrefetchDeps {
  readonly store: Pick<Store, 'isCold' | 'prefetch' | 'preload'>;
  readonly clock: Pick<Clock, 'monotonicMs' | 'after'>;
  readonly isStopped: () => boolean;
}

/**
 * Serves a request once its key is in memory. Requests for other keys, and heartbeats, do not wait for it (rule
 * prefetch-keeps-order). The handler checks epoch and ownership, so that happens after the wait.
 */
export function awaitingKey(deps: PrefetchDeps, method: Method, handler: RequestHandler): RequestHandler {
  const [{ store }, { keyOf }] = [deps, method];
  if (keyOf === undefined) return handler;
  return (body, request) => {
    if (!store.isCold) return handler(body, request);
    const message = body.rest();
    const { partition, key } = keyOf(new ByteReader(message));
    const prefetch = store.prefetch(partition, key, message.length);
    if (prefetch === undefined) return handler(new ByteReader(message), request);
    // The message's buffer is reused after this call.
    const copy = Buffer.from(message);
    return afterPrefetch(deps, method, prefetch, request, () => handler(new ByteReader(copy), request));
  };
}

/**
 * A request that is returned meanwhile is still served in its turn, since a later one must not miss its write. Only one
 * with a deadline is dropped: it begins something, which its repetition would begin again.
 */
export function afterPrefetch(
  { clock, isStopped }: PrefetchDeps,
  { hasDeadline, returnsColdKeys }: Method,
  prefetch: Promise<void>,
  request: IncomingRequest,
  serve: () => void | Promise<void>,
): Promise<void> {
  const batch = returnsColdKeys ? request.batch : undefined;
  if (batch !== undefined) batch.cold ??= new ColdRequests(batch.size, clock, isStopped);
  batch?.cold?.add(request);
  return prefetch.then(() => {
    batch?.cold?.delete(request);
    if (isStopped() || (hasDeadline && (request.hasReplied || clock.monotonicMs() >= request.deadlineMs)))
      throw new StoreError('not-ready', 'the key was not read from the disk in time', { outcome: 'not_applied' });
    return serve();
  });
}
