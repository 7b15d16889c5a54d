import type { Call } from '../calls/call.ts';
import type { ClientCalls } from '../calls/client-calls.ts';
import { ClientError } from '../client-error.ts';
import { type BatchResult, type SentItem, sharedResults } from '../many-keys/batch.ts';
import type { BatchSender } from '../many-keys/batch-sender.ts';
import type { BatchedResult, SentBatchOptions } from '../many-keys/call-batcher.ts';
import { whenAborted } from '../requests/deadline.ts';
import { type NodeResponse, problemOf, writeProblemOf } from '../requests/response.ts';
import { isNodeFailure, isTimeout, lacksQuorum } from '../requests/round.ts';
import type { Transport } from '../requests/transport.ts';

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

/** The result of a call, or that it must go alone. `error`: what a node has said of it before. */
export type Verdict =
  | BatchedResult
  | { readonly kind: 'alone'; readonly spentMs?: number; readonly error?: ClientError | undefined };

interface Waiting {
  readonly call: SharedCall;
  readonly resolve: (verdict: Verdict) => void;
  readonly reject: (error: unknown) => void;
}

export const ALONE: Verdict = { kind: 'alone' };
/** So many items take about as much of a node's time as a single request. */
const ITEMS_PER_PERMIT = 4;

/** One request for several calls, which are all gets or all writes. */
export class SharedRequest {
  bytes = 0;
  private waiting: Waiting[] = [];
  private sentMs = 0;

  constructor(
    private readonly deps: SharedRequestDeps,
    private readonly bucket: string,
    private readonly options: SentBatchOptions,
  ) {}

  get size(): number {
    return this.waiting.length;
  }

  /** Rejects with the call's error if that is final. */
  add(call: SharedCall): Promise<Verdict> {
    this.bytes += call.bytes;
    return new Promise((resolve, reject) => this.waiting.push({ call, resolve, reject }));
  }

  /** Never rejects. Settles every call. */
  async send(): Promise<void> {
    const { waiting } = this;
    const items = waiting.map(({ call }) => call.item);
    const call = this.callFor(items);
    if (call === undefined) return this.sendAllAlone(ALONE);
    const isRead = call.isRead === true;
    const { signal, ignoreSignals } = this.watchSignals();
    this.sentMs = performance.now();
    try {
      const response = await this.deps.calls.send({ ...call, signal });
      if (response.status !== 200) throw isRead ? problemOf(response) : writeProblemOf(response);
      const results = sharedResults(response, this.bucket, items);
      for (const [index, one] of waiting.entries()) this.settle(one, results[index], response, isRead);
    } catch (error) {
      if (isAboutRequest(error, isRead)) this.sendAllAlone(this.alone());
      else for (const { reject } of waiting) reject(copyOf(error));
    } finally {
      ignoreSignals();
    }
  }

  /** Undefined if the calls must go alone. */
  private callFor(items: readonly SentItem[]): Call | undefined {
    if (items.length === 1 || !this.isWelcome(items)) return undefined;
    try {
      const call = this.deps.batches.callOf(this.bucket, items, this.options);
      const permits = Math.max(1, items.length / ITEMS_PER_PERMIT);
      return { ...call, query: { ...call.query, shared: true }, permits, hedgeAs: call.isRead ? 'read' : undefined };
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

  /** Treats an item's error as a `Round` treats that of a single request. */
  private settle(
    { resolve, reject }: Waiting,
    result: BatchResult | undefined,
    response: NodeResponse,
    isRead: boolean,
  ): void {
    if (result?.kind !== 'failed') return resolve(result ?? this.alone());
    const { error } = result;
    const isOfNode = isNodeFailure({ isRead }, error);
    if (isOfNode || isTimeout(error) || lacksQuorum(error)) this.deps.transport.avoid(response);
    if (isOfNode && (isRead || error.outcome === 'not_applied')) resolve(this.alone(error));
    else reject(error);
  }

  private alone(error?: ClientError): Verdict {
    return { kind: 'alone', spentMs: performance.now() - this.sentMs, error };
  }

  private sendAllAlone(verdict: Verdict): void {
    for (const { resolve } of this.waiting) resolve(verdict);
  }
}

/**
 * Whether the request was refused for what it is, and not for the state of the cluster: it has an invalid item, or has
 * reached a proxy or an earlier release that does not take it.
 */
function isAboutRequest(error: unknown, isRead: boolean): boolean {
  if (!(error instanceof ClientError)) return false;
  const { status, outcome } = error.problem;
  return status !== undefined && status < 500 && status !== 429 && (isRead || outcome === 'not_applied');
}

/** A program may add to the error that it has caught. */
const copyOf = (error: unknown): unknown =>
  error instanceof ClientError ? new ClientError(error.problem, 'cause' in error ? { cause: error.cause } : {}) : error;
