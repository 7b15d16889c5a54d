import type { Call } from '../calls/call.ts';
import type { ClientCalls } from '../calls/client-calls.ts';
import { ClientError, withoutOutcome } from '../client-error.ts';
import { type BatchResult, type SentItem, sharedResults } from '../many-keys/batch.ts';
import type { BatchSender } from '../many-keys/batch-sender.ts';
import type { BatchedResult, SentBatchOptions } from '../many-keys/call-batcher.ts';
import { whenAborted } from '../requests/deadline.ts';
import { type NodeResponse, problemOf, writeProblemOf } from '../requests/response.ts';
import type { SharedAttempt, Transport } from '../requests/transport.ts';

export interface SharedRequestDeps {
  readonly calls: ClientCalls;
  readonly batches: BatchSender;
  readonly transport: Transport;
}

export interface SharedCall {
  readonly item: SentItem;
  readonly bytes: number;
  /** Only a get has one. */
  readonly signal: AbortSignal | undefined;
}

/** The result of a call, or that it must go on alone. */
export type Verdict = BatchedResult | { readonly kind: 'alone'; readonly shared?: SharedAttempt };

interface Waiting {
  readonly call: SharedCall;
  readonly resolve: (verdict: Verdict) => void;
  readonly reject: (error: unknown) => void;
}

export const ALONE: Verdict = { kind: 'alone' };
/** So many items take about as much of a node's time as a single request. */
const ITEMS_LIKE_ONE_REQUEST = 4;
/** Statuses below 500 that concern the moment, and not the request. */
const TRANSIENT_STATUSES: readonly number[] = [408, 429];

/** One request for several calls, which are all gets or all writes. */
export class SharedRequest {
  bytes = 0;
  private readonly waiting: Waiting[] = [];
  private sentMs = 0;

  constructor(
    private readonly deps: SharedRequestDeps,
    private readonly bucket: string,
    private readonly options: SentBatchOptions,
  ) {}

  get size(): number {
    return this.waiting.length;
  }

  /** Rejects if the whole request has failed, at every node that it could ask. */
  add(call: SharedCall): Promise<Verdict> {
    this.bytes += call.bytes;
    return new Promise((resolve, reject) => this.waiting.push({ call, resolve, reject }));
  }

  /** Never rejects. Settles every call. */
  async send(): Promise<void> {
    const items = this.waiting.map(({ call }) => call.item);
    const request = this.requestFor(items);
    if (request === undefined) return this.resolveAll(ALONE);
    const isRead = request.isRead === true;
    const { signal, ignoreSignals } = this.watchSignals();
    this.sentMs = performance.now();
    try {
      const response = await this.deps.calls.send({ ...request, signal });
      if (response.status !== 200) return this.refused(response, isRead);
      const results = sharedResults(response, this.bucket, items);
      for (const [index, { resolve }] of this.waiting.entries()) resolve(this.verdictOf(results[index], response));
    } catch (error) {
      for (const { reject } of this.waiting) reject(isRead ? withoutOutcome(copyOf(error)) : copyOf(error));
    } finally {
      ignoreSignals();
    }
  }

  /** Undefined if the calls must go alone. */
  private requestFor(items: readonly SentItem[]): Call | undefined {
    if (items.length === 1 || !this.isWelcome(items)) return undefined;
    try {
      const batch = this.deps.batches.callOf(this.bucket, items, this.options);
      // A node that hangs takes its plain writes with it, so it gets no more of them at a time than without sharing.
      const permits = batch.hasIdempotencyKey ? Math.ceil(items.length / ITEMS_LIKE_ONE_REQUEST) : items.length;
      return { ...batch, query: { ...batch.query, shared: true }, permits, hedgeAs: batch.isRead ? 'read' : undefined };
    } catch {
      // One call has an option that cannot be encoded. Alone, only that one fails.
      return undefined;
    }
  }

  /** Whether the first node to be asked serves shared requests, and responds to writes before the calls end. */
  private isWelcome(items: readonly SentItem[]): boolean {
    const { calls, batches, transport } = this.deps;
    const [url] = calls.urlsFor(batches.useOf(this.bucket, items));
    const defaultMs = url === undefined ? undefined : transport.node(url).sharedTimeoutMs;
    return defaultMs !== undefined && (items[0]?.op === 'get' || calls.outwaits(this.options.timeoutMs, defaultMs));
  }

  /** An aborted get goes alone, which reports that without sending anything. The request ends with its last get. */
  private watchSignals(): { readonly signal: AbortSignal | undefined; ignoreSignals(): void } {
    const abortable = this.waiting.filter(({ call }) => call.signal);
    const controller = abortable.length === this.size ? new AbortController() : undefined;
    let left = abortable.length;
    const removers = abortable.map(({ call, resolve }) =>
      whenAborted(call.signal, () => {
        resolve(ALONE);
        if (--left === 0) controller?.abort();
      }),
    );
    const ignoreSignals = (): void => {
      for (const remove of removers) remove();
    };
    return { signal: controller?.signal, ignoreSignals };
  }

  /**
   * The calls go alone if the request was refused for what it is: it has an invalid item, or has reached a proxy
   * that does not take it. Throws any other error, and that of writes which may have been applied.
   */
  private refused(response: NodeResponse, isRead: boolean): void {
    const error = isRead ? problemOf(response) : writeProblemOf(response);
    if (response.status >= 500 || TRANSIENT_STATUSES.includes(response.status)) throw error;
    if (error.code === 'bad-answer') this.deps.transport.node(response.url).refusesSharing = true;
    if (!isRead && error.outcome !== 'not_applied') throw error;
    this.resolveAll(this.verdictOf(undefined, response));
  }

  private verdictOf(result: BatchResult | undefined, { url, followsUnknown }: NodeResponse): Verdict {
    if (result !== undefined && result.kind !== 'failed') return result;
    const spentMs = performance.now() - this.sentMs;
    if (result === undefined) return { kind: 'alone', shared: { spentMs } };
    const error = followsUnknown ? earlierAttemptError(result.error) : result.error;
    return { kind: 'alone', shared: { spentMs, failure: { url, error } } };
  }

  private resolveAll(verdict: Verdict): void {
    for (const { resolve } of this.waiting) resolve(verdict);
  }
}

/** Why a later attempt was refused says nothing about the call: its condition may have failed because of the earlier one. */
function earlierAttemptError(cause: ClientError): ClientError {
  const detail = 'from the first node that had the write';
  return new ClientError({ code: 'no-answer', title: 'No answer', detail, outcome: 'unknown' }, { cause });
}

/** A program may add to the error that it has caught. */
const copyOf = (error: unknown): unknown =>
  error instanceof ClientError ? new ClientError(error.problem, 'cause' in error ? { cause: error.cause } : {}) : error;
