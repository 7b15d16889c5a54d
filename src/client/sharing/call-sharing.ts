/**
 * Lets the gets, puts and deletes of one event-loop tick share requests, so that each ends as it would have alone.
 *
 * 1. Calls share only if one request can treat them alike: gets are hedged, writes with an idempotency key fail over,
 *    and other writes are never repeated.
 * 2. A shared request is one more attempt before a call's own. If it has not served the call, and cannot have applied
 *    it, the call goes alone for the rest of its time. So retries and the wording of errors exist only once.
 * 3. A write waits for its companions. It goes alone if its caller might not wait as long as they can take.
 */

import timers from 'node:timers';
import { memoized } from '../../core/memoized.ts';
import { SHARED_BYTES_MAX, SHARED_CALLS_MAX } from '../../platform/contracts/sharing.ts';
import type { ReadOptions } from '../calls/call-options.ts';
import type { SentOptions, SpentTime } from '../calls/client-calls.ts';
import { checkBucketAndKey } from '../calls/object-path.ts';
import { ClientError } from '../client-error.ts';
import type { SentItem } from '../many-keys/batch.ts';
import type { SentBatchOptions } from '../many-keys/call-batcher.ts';
import type { ReadResult, WriteResult } from '../values/results.ts';
import { ALONE, type SharedCall, SharedRequest, type SharedRequestDeps, type Verdict } from './shared-request.ts';

/** Taken now: the fake timers of a program's tests stop the global one, and may replace that of the module. */
const { setImmediate } = timers;

/** More than the names of an item's fields take, with its options of a fixed size. */
const ITEM_BYTES = 256;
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
  private unsent: SharedRequest[] = [];
  /** Stands for the unknown size of a get. Large values gain nothing from sharing, and would be copied more often. */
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
    alone: (options: ReadOptions & SpentTime) => Promise<ReadResult>,
  ): Promise<ReadResult> {
    checkBucketAndKey(bucket, key);
    const item = { op: 'get', key } as const;
    const kind = `get ${r} ${pr}`;
    const bytes = sizeOf(item) + this.meanValueBytes;
    const verdict = await this.add(bucket, kind, { r, pr, sloppy, timeoutMs }, { item, bytes, signal });
    const result =
      verdict.kind === 'alone'
        ? await afterAttempt(verdict, alone({ r, pr, sloppy, timeoutMs, signal, spentMs: verdict.spentMs }))
        : verdict;
    if (result.kind === 'written') throw new TypeError('a read was answered as a write');
    this.meanValueBytes += MEAN_WEIGHT * (valueBytesOf(result) - this.meanValueBytes);
    return result;
  }

  async write(
    bucket: string,
    item: SentItem,
    given: SentOptions,
    alone: (options: SentOptions) => Promise<WriteResult>,
  ): Promise<WriteResult> {
    const { w, pw, sloppy, timeoutMs, signal, isFirstAttempt } = given;
    // A request cannot take back one of its writes.
    if (signal) return alone(given);
    checkBucketAndKey(bucket, item.key);
    // The program may change its options before the call is sent.
    const options = { ...given };
    const kind = `${item.idempotencyKey === undefined ? 'plain' : 'keyed'} ${isFirstAttempt} ${w} ${pw}`;
    const call = { item, bytes: sizeOf(item), signal: undefined };
    const verdict = await this.add(bucket, kind, { w, pw, sloppy, timeoutMs, isFirstAttempt }, call);
    if (verdict.kind === 'alone')
      return afterAttempt(verdict, alone(Object.assign(options, { spentMs: verdict.spentMs })));
    const { kind: _, ...result } = verdict;
    return result;
  }

  private add(bucket: string, kind: string, options: SentBatchOptions, call: SharedCall): Promise<Verdict> {
    if (call.bytes > SHARED_BYTES_MAX) return Promise.resolve(ALONE);
    const { key } = call.item;
    const name = `${kind} ${options.sloppy} ${options.timeoutMs} ${this.nodeOf(bucket, key)} ${bucket}`;
    const { counts, open } = memoized(this.companions, name, noCompanions);
    const earlier = counts.get(key) ?? 0;
    counts.set(key, earlier + 1);
    let request = open[earlier];
    if (request === undefined || request.size === SHARED_CALLS_MAX || request.bytes + call.bytes > SHARED_BYTES_MAX) {
      request = new SharedRequest(this.deps, bucket, options);
      open[earlier] = request;
      // Runs after this event-loop tick and all of its microtasks.
      if (this.unsent.push(request) === 1) setImmediate(this.sendAll);
    }
    return request.add(call);
  }

  private readonly sendAll = (): void => {
    const { unsent } = this;
    this.unsent = [];
    this.companions.clear();
    for (const request of unsent) void request.send();
  };
}

const noCompanions = (): Companions => ({ counts: new Map(), open: [] });

/** What a node has said of the call explains more than that no other node could be asked. */
function afterAttempt<Result>({ error }: Verdict & { kind: 'alone' }, alone: Promise<Result>): Promise<Result> {
  if (error === undefined) return alone;
  return alone.catch((later: unknown) => {
    const isSilent = later instanceof ClientError && (later.code === 'unreachable' || later.code === 'no-answer');
    throw isSilent && later.outcome !== 'unknown' ? error : later;
  });
}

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
