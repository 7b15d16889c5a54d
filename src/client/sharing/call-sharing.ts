/**
 * Lets the gets, puts and deletes of one event-loop tick share requests, so that each ends as it would have alone.
 *
 * 1. Calls share only if one request can treat them alike: gets are hedged, writes with an idempotency key fail over,
 *    and other writes are never repeated.
 * 2. A shared request is the first attempt of its calls. One that it has not served goes on alone, for the rest of its
 *    time, as it would after such an attempt of its own. So failover and retries exist only once.
 * 3. A write waits for its companions. It goes alone if its caller might not wait as long as they can take.
 */

import { memoized } from '../../core/memoized.ts';
import { SHARED_BYTES_MAX, SHARED_CALLS_MAX } from '../../core/sharing.ts';
import type { ReadOptions } from '../calls/call-options.ts';
import type { AfterSharing, SentOptions } from '../calls/client-calls.ts';
import { checkBucketAndKey } from '../calls/object-path.ts';
import { afterTick } from '../many-keys/after-tick.ts';
import type { SentItem } from '../many-keys/batch.ts';
import type { SentBatchOptions } from '../many-keys/call-batcher.ts';
import type { ReadResult, WriteResult } from '../values/results.ts';
import { ALONE, type SharedCall, SharedRequest, type SharedRequestDeps, type Verdict } from './shared-request.ts';

/** More than the names of an item's fields take, with its options of a fixed size. */
const ITEM_BYTES = 256;
/** Larger values gain nothing from sharing, and would be copied more often. */
const CALL_BYTES_MAX = 32 * 1024;
/** The weight of one result in the moving average of their sizes. */
const MEAN_WEIGHT = 1 / 16;

/** The calls of one tick that have the same kind, bucket, options and preferred node. */
interface Companions {
  /** How many calls each key has had. */
  readonly counts: Map<string, number>;
  /** The request that takes a key's first call, the one for its second, and so on. */
  readonly open: SharedRequest[];
}

export class CallSharing {
  private readonly companions = new Map<string, Companions>();
  /** Stands for the unknown size of a get. */
  private meanValueBytes = 0;

  constructor(
    private readonly deps: SharedRequestDeps,
    private readonly nodeOf: (bucket: string, key: string) => string | undefined,
  ) {}

  /** `alone`: makes the call as a request of its own. */
  async get(
    bucket: string,
    key: string,
    { r, pr, sloppy, timeoutMs, signal }: ReadOptions,
    alone: (options: ReadOptions & AfterSharing) => Promise<ReadResult>,
  ): Promise<ReadResult> {
    checkBucketAndKey(bucket, key);
    const item = { op: 'get', key } as const;
    const kind = `get ${r} ${pr}`;
    const bytes = sizeOf(item) + this.meanValueBytes;
    const verdict = await this.add(bucket, kind, { r, pr, sloppy, timeoutMs }, { item, bytes, signal });
    const result =
      verdict.kind === 'alone' ? await alone({ r, pr, sloppy, timeoutMs, signal, shared: verdict.shared }) : verdict;
    if (result.kind === 'written') throw new TypeError('a read was answered as a write');
    this.meanValueBytes += MEAN_WEIGHT * (valueBytesOf(result) - this.meanValueBytes);
    return result;
  }

  async write(
    bucket: string,
    item: SentItem,
    options: SentOptions,
    alone: (options: SentOptions) => Promise<WriteResult>,
  ): Promise<WriteResult> {
    const { w, pw, sloppy, timeoutMs, signal, isFirstAttempt } = options;
    // A request cannot take back one of its writes.
    if (signal) return alone(options);
    checkBucketAndKey(bucket, item.key);
    const kind = `${item.idempotencyKey === undefined ? 'plain' : 'keyed'} ${isFirstAttempt} ${w} ${pw}`;
    const call = { item, bytes: sizeOf(item), signal: undefined };
    const verdict = await this.add(bucket, kind, { w, pw, sloppy, timeoutMs, isFirstAttempt }, call);
    if (verdict.kind === 'alone') return alone(verdict.shared ? { ...options, shared: verdict.shared } : options);
    const { kind: _, ...result } = verdict;
    return result;
  }

  private add(bucket: string, kind: string, options: SentBatchOptions, call: SharedCall): Promise<Verdict> {
    if (call.bytes > CALL_BYTES_MAX) return Promise.resolve(ALONE);
    const { key } = call.item;
    const name = `${kind} ${options.sloppy} ${options.timeoutMs} ${this.nodeOf(bucket, key)} ${bucket}`;
    const { counts, open } = memoized(this.companions, name, noCompanions);
    const earlier = counts.get(key) ?? 0;
    counts.set(key, earlier + 1);
    let request = open[earlier];
    if (request === undefined || request.size === SHARED_CALLS_MAX || request.bytes + call.bytes > SHARED_BYTES_MAX) {
      request = this.openRequest(bucket, options);
      open[earlier] = request;
    }
    return request.add(call);
  }

  private openRequest(bucket: string, options: SentBatchOptions): SharedRequest {
    const request = new SharedRequest(this.deps, bucket, options);
    afterTick(() => {
      this.companions.clear();
      void request.send();
    });
    return request;
  }
}

const noCompanions = (): Companions => ({ counts: new Map(), open: [] });

/** An upper bound of the item's bytes in a request. Infinite for a put whose bytes are read later. */
function sizeOf(item: SentItem): number {
  if (item.op === 'put' && item.value === undefined) return Number.POSITIVE_INFINITY;
  return ITEM_BYTES + (item.value?.length ?? 0) + textBytesIn(item) + textBytesIn(item.meta ?? {});
}

/** UTF-8 takes up to three bytes for each code unit. */
function textBytesIn(fields: object): number {
  let units = 0;
  for (const [name, text] of Object.entries(fields)) if (typeof text === 'string') units += name.length + text.length;
  return 3 * units;
}

function valueBytesOf(result: ReadResult): number {
  if (result.kind === 'missing') return 0;
  if (result.kind === 'value') return result.value.length;
  return result.siblings.reduce((bytes, one) => bytes + (one.tooLarge === undefined ? one.value.length : 0), 0);
}
