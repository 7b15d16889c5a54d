import type { Call } from '../calls/call.ts';
import type { ClientCalls } from '../calls/client-calls.ts';
import { bucketPath } from '../calls/object-path.ts';
import type { ClientError } from '../client-error.ts';
import { type NodeResponse, writeProblemOf } from '../requests/response.ts';
import { isTimeout, NODE_FAILED } from '../requests/round.ts';
import type { Transport } from '../requests/transport.ts';
import type { KeyUse } from '../routing/node-order.ts';
import type { RingRouter } from '../routing/ring-router.ts';
import { type BatchResult, batchResults, encodeBatch, type SentItem } from './batch.ts';
import type { SentBatchOptions } from './call-batcher.ts';

/** Sends a batch to the node that suits it best. */
export class BatchSender {
  constructor(
    private readonly calls: ClientCalls,
    private readonly transport: Transport,
    private readonly router: RingRouter | undefined,
  ) {}

  async send(bucket: string, items: readonly SentItem[], options: SentBatchOptions): Promise<readonly BatchResult[]> {
    const call = this.callOf(bucket, items, options);
    const resultsOf = (response: NodeResponse) => this.resultsOfBatch(response, bucket, items);
    if (call.isRead) return this.calls.readAll(call, resultsOf, (results) => results.filter(isUnavailable).length);
    const response = await this.calls.send(call);
    if (response.status !== 200) throw writeProblemOf(response);
    return resultsOf(response);
  }

  callOf(
    bucket: string,
    items: readonly SentItem[],
    { r, pr, w, pw, sloppy, timeoutMs, signal, ttl, isFirstAttempt }: SentBatchOptions,
  ): Call {
    const isRead = items.every(({ op }) => op === 'get');
    return {
      method: 'POST',
      path: bucketPath(bucket, 'batch'),
      query: { r, pr, w, pw, sloppy, ttl },
      timeoutMs,
      signal,
      ...encodeBatch(items),
      use: this.useOf(bucket, items),
      isRead,
      hedgeAs: isRead ? 'batch-read' : undefined,
      hasIdempotencyKey: items.every(({ op, idempotencyKey }) => op === 'get' || idempotencyKey !== undefined),
      isFirstAttempt: isFirstAttempt && !isRead,
    };
  }

  /**
   * If the node has failed some items, other nodes are asked first from now on. Not so for an overloaded owner with
   * ring-aware routing: the others would only forward the items to it.
   */
  private resultsOfBatch(response: NodeResponse, bucket: string, items: readonly SentItem[]): readonly BatchResult[] {
    const results = batchResults(response, bucket, items);
    const isOfNode = (error: ClientError): boolean =>
      error.code === 'overloaded' ? this.router === undefined : NODE_FAILED.has(error.code) || isTimeout(error);
    if (results.some((one) => one.kind === 'failed' && isOfNode(one.error))) this.transport.avoid(response);
    return results;
  }

  /** Sends a batch whose keys all have the same preferred owner to that node. */
  useOf(bucket: string, items: readonly SentItem[]): KeyUse {
    const [first] = items;
    const node = first && this.router?.nodeOf(bucket, first.key);
    const isOfOneNode = node !== undefined && items.every(({ key }) => this.router?.nodeOf(bucket, key) === node);
    return isOfOneNode ? { bucket, key: first?.key, prefersFirstOwner: true } : { bucket };
  }
}

const isUnavailable = (item: BatchResult): boolean =>
  item.kind === 'failed' && (item.error.problem.status === 503 || isTimeout(item.error));
