import { setTimeout } from 'node:timers/promises';
import type { BatchOptions } from '../calls/call-options.ts';
import { ClientError, withoutOutcome } from '../client-error.ts';
import { isTimeout, NODE_FAILED } from '../requests/round.ts';
import type { ReadResult, WrittenResult } from '../values/results.ts';
import { afterTick } from './after-tick.ts';
import type { FailedResult, SentItem } from './batch.ts';

export type BatchedResult = ReadResult | WrittenResult;

export interface SentBatchOptions extends BatchOptions {
  /** Whether all writes with an `Idempotency-Key` are first attempts. One header says so for the whole batch. */
  readonly isFirstAttempt?: boolean | undefined;
}

export interface BatchedCall {
  readonly bucket: string;
  readonly item: SentItem;
  /** The options of a read, with `r` and `pr`, or of a write, with `w` and `pw`. */
  readonly options: SentBatchOptions;
  alone(): Promise<BatchedResult>;
}

export type SendBatch = (
  bucket: string,
  items: readonly SentItem[],
  options: SentBatchOptions,
) => Promise<readonly (BatchedResult | FailedResult)[]>;

const CALLS_MAX = 1000;
const BYTES_MAX = 4 * 1024 * 1024;
/** The most attempts in a row that serve no call. The first retry goes to another node; later ones follow a pause. */
const ATTEMPTS_MAX = 4;
const PAUSE_MS = 400;

interface Waiting {
  readonly call: BatchedCall;
  readonly resolve: (result: BatchedResult) => void;
  readonly reject: (error: unknown) => void;
}

export interface Batch {
  readonly bucket: string;
  /** The preferred owner of these keys, if it is known. */
  readonly node: string | undefined;
  readonly options: SentBatchOptions;
  readonly calls: Waiting[];
  bytes: number;
  isOpen: boolean;
}

/**
 * Batches the calls of one event-loop tick, with one batch for each preferred owner of their keys. Within a batch, the
 * calls for one key keep their order. Batches are sent concurrently: `KeyOrder` holds back a call that must wait.
 *
 * Each call ends as it would have ended alone. Those that a node could not serve are retried together, and only invalid
 * ones are sent alone: otherwise an overloaded cluster would get a thousand requests for one that it has rejected.
 */
export class CallBatcher {
  private readonly open: Batch[] = [];

  /** `deadlineMs`: for calls without `timeoutMs`. */
  constructor(
    private readonly send: SendBatch,
    private readonly deadlineMs: number,
    private readonly nodeOf: (bucket: string, key: string) => string | undefined = () => undefined,
  ) {}

  /** `batch`: what {@link batchFor} has just returned for the call. */
  add(call: BatchedCall, batch = this.batchFor(call)): Promise<BatchedResult> {
    Object.assign(batch.options, call.options);
    batch.bytes += sizeOf(call);
    return new Promise((resolve, reject) => batch.calls.push({ call, resolve, reject }));
  }

  /** An open batch that accepts the call, or a new one. */
  batchFor(call: BatchedCall, preferred?: Batch): Batch {
    const node = this.nodeOf(call.bucket, call.item.key);
    if (preferred !== undefined && this.accepts(preferred, call, node)) return preferred;
    return this.open.findLast((one) => this.accepts(one, call, node)) ?? this.openBatch(call.bucket, node);
  }

  accepts(batch: Batch, call: BatchedCall, node = this.nodeOf(call.bucket, call.item.key)): boolean {
    return batch.isOpen && batch.node === node && hasCapacity(batch, sizeOf(call)) && fits(batch, call);
  }

  private openBatch(bucket: string, node: string | undefined): Batch {
    const batch: Batch = { bucket, node, options: {}, calls: [], bytes: 0, isOpen: true };
    if (this.open.length === 0) afterTick(() => this.close());
    this.open.push(batch);
    return batch;
  }

  private close(): void {
    for (const batch of this.open.splice(0)) {
      batch.isOpen = false;
      void this.sendBatched(batch.calls, batch);
    }
  }

  /** Never rejects. `invalidCount`: how often something in the batch was invalid. */
  private async sendBatched(calls: readonly Waiting[], batch: Batch, invalidCount = 0): Promise<void> {
    const endMs = performance.now() + (batch.options.timeoutMs ?? this.deadlineMs);
    let left = calls;
    for (let failures = 0; left.length > 1; ) {
      const again = await this.attempt(left, batch, invalidCount);
      failures = again.length < left.length ? 0 : failures + 1;
      const isLast = failures === ATTEMPTS_MAX || performance.now() > endMs;
      for (const { waiting, error } of again) if (isLast) waiting.reject(error);
      left = isLast ? [] : again.map(({ waiting }) => waiting);
      if (failures > 1 && !isLast) await setTimeout(PAUSE_MS);
    }
    await sendAlone(left);
  }

  /** Returns those that can be retried, with their errors. */
  private async attempt(calls: readonly Waiting[], batch: Batch, invalidCount: number): Promise<readonly Retry[]> {
    let results: readonly (BatchedResult | FailedResult)[];
    try {
      const items = calls.map(({ call }) => call.item);
      results = await this.send(batch.bucket, items, optionsOf(calls, batch));
    } catch (error) {
      await this.batchFailed(calls, batch, invalidCount, error);
      return [];
    }
    const hasWrites = calls.some(({ call }) => call.item.op !== 'get');
    const errors = new Map<Waiting, ClientError>();
    for (const [index, waiting] of calls.entries()) {
      const result = results[index];
      if (result?.kind === 'failed') errors.set(waiting, result.error);
      else if (result !== undefined) waiting.resolve(result);
    }
    if (errors.size === 0) return [];
    const retried = retriedInOrder(calls, (waiting) => {
      const error = errors.get(waiting);
      return error !== undefined && mayRetry(waiting.call, error, hasWrites);
    });
    for (const [waiting, error] of errors) if (!retried.has(waiting)) waiting.reject(error);
    return [...errors].flatMap(([waiting, error]) => (retried.has(waiting) ? [{ waiting, error }] : []));
  }

  private async batchFailed(
    calls: readonly Waiting[],
    batch: Batch,
    invalidCount: number,
    error: unknown,
  ): Promise<void> {
    const { status, outcome, field = '' } = error instanceof ClientError ? error.problem : NO_PROBLEM;
    // The node rejects the whole batch for its first invalid item. That item is sent alone, to get its own error. More
    // may be invalid, so each rejection doubles the number sent alone. A batch that is too large is halved.
    const invalid = status === 400 ? /^items\.(\d+)/.exec(field)?.[1] : undefined;
    const [from, to] =
      invalid === undefined
        ? [calls.length >> 1, calls.length >> 1]
        : [Number(invalid), Number(invalid) + 2 ** invalidCount];
    if (invalid !== undefined || status === 413) {
      await this.sendBatched(calls.slice(0, from), batch, invalidCount);
      await sendAlone(calls.slice(from, to));
      return this.sendBatched(calls.slice(to), batch, invalidCount + 1);
    }
    // The parameters of reads do not affect writes, and the reverse. And reads can be retried after a lost response.
    const wrong = status === 400 ? /^p?([rw])$/.exec(field)?.[1] : undefined;
    const isRetried = ({ call }: Waiting): boolean =>
      call.item.op === 'get' ? wrong === 'w' || outcome === 'unknown' : wrong === 'r';
    // A node that rejects a parameter has run no item, so no retry can be out of order.
    const retried = wrong === undefined ? retriedInOrder(calls, isRetried) : new Set(calls.filter(isRetried));
    const ofReads = withoutOutcome(error);
    for (const waiting of calls)
      if (!retried.has(waiting)) waiting.reject(waiting.call.item.op === 'get' ? ofReads : error);
    await this.sendBatched([...retried], batch);
  }
}

interface Retry {
  readonly waiting: Waiting;
  readonly error: ClientError;
}

const NO_PROBLEM = { status: undefined, outcome: undefined, field: undefined };

/**
 * The calls that may be retried, except those whose retry would follow a later call of their key: a write would undo
 * that call, and a read would see it. Reads commute, and an `update` item only follows calls that it may pass.
 */
function retriedInOrder(calls: readonly Waiting[], isRetryable: (waiting: Waiting) => boolean): ReadonlySet<Waiting> {
  const [read, written] = [new Set<string>(), new Set<string>()];
  const retried: Waiting[] = [];
  for (const waiting of calls.toReversed()) {
    const { op, key } = waiting.call.item;
    const isOvertaken = written.has(key) || (op !== 'get' && read.has(key));
    if (!isOvertaken && isRetryable(waiting)) retried.push(waiting);
    else if (op !== 'update') (op === 'get' ? read : written).add(key);
  }
  return new Set(retried.reverse());
}

async function sendAlone(calls: readonly Waiting[]): Promise<void> {
  const latest = new Map<string, Promise<void>>();
  for (const { call, resolve, reject } of calls) {
    const { key } = call.item;
    const before = latest.get(key) ?? Promise.resolve();
    latest.set(key, before.then(() => call.alone()).then(resolve, reject));
  }
  await Promise.all(latest.values());
}

function optionsOf(calls: readonly Waiting[], { options }: Batch): SentBatchOptions {
  const { r, pr, w, pw, ...others } = options;
  const reads = calls.filter(({ call }) => call.item.op === 'get').length;
  return { ...others, ...(reads > 0 ? { r, pr } : {}), ...(reads < calls.length ? { w, pw } : {}) };
}

/** A batch without writes has been at other nodes already after a timeout. */
function mayRetry({ item }: BatchedCall, error: ClientError, hasWrites: boolean): boolean {
  if (item.op === 'get') return NODE_FAILED.has(error.code) || (hasWrites && isTimeout(error));
  return NODE_FAILED.has(error.code) && error.outcome === 'not_applied';
}

/** A put whose bytes are read later is sent alone. */
const sizeOf = ({ item: { op, value } }: BatchedCall): number =>
  value?.length ?? (op === 'put' ? Number.POSITIVE_INFINITY : 0);

const hasCapacity = ({ calls, bytes }: Batch, more: number): boolean =>
  calls.length < CALLS_MAX && bytes + more <= BYTES_MAX;

/** Whether the batch has the options of the call. Those that apply only to the other kind of call do not matter. */
function fits(batch: Batch, { bucket, options }: BatchedCall): boolean {
  if (batch.bucket !== bucket) return false;
  const names = Object.keys(options) as (keyof SentBatchOptions)[];
  return names.every((name) => !(name in batch.options) || batch.options[name] === options[name]);
}
