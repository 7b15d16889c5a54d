// The fake timers of a program's tests stop the global `setImmediate`.
import { setImmediate } from 'node:timers';
import { setTimeout } from 'node:timers/promises';
import type { BatchOptions } from '../call-options.ts';
import { ClientError } from '../client-error.ts';
import { whenAborted } from '../requests/deadline.ts';
import { isTimeout, NODE_FAILED } from '../requests/round.ts';
import type { ReadResult, WrittenResult } from '../results.ts';
import type { FailedResult, SentItem } from './batch.ts';

type Success = ReadResult | WrittenResult;

export interface SentBatchOptions extends BatchOptions {
  /** Whether all writes with an `Idempotency-Key` are first attempts. One header says so for the whole batch. */
  readonly isFirstAttempt?: boolean | undefined;
}

export interface BatchedCall {
  readonly bucket: string;
  readonly item: SentItem;
  /** The options of a read, with `r` and `pr`, or of a write, with `w` and `pw`. */
  readonly options: SentBatchOptions;
  alone(): Promise<Success>;
}

export type SendBatch = (
  bucket: string,
  items: readonly SentItem[],
  options: SentBatchOptions,
) => Promise<readonly (Success | FailedResult)[]>;

const CALLS_MAX = 1000;
const BYTES_MAX = 4 * 1024 * 1024;
/** The most attempts in a row that serve no call. The first retry goes to another node; later ones follow a pause. */
const ATTEMPTS_MAX = 4;
const PAUSE_MS = 400;

interface Waiting {
  readonly call: BatchedCall;
  readonly keyId: string;
  readonly resolve: (result: Success) => void;
  readonly reject: (error: unknown) => void;
}

interface Group {
  /** Groups wait only for those with a smaller number. */
  readonly number: number;
  readonly bucket: string;
  /** The preferred owner of these keys, if it is known. */
  readonly node: string | undefined;
  readonly options: SentBatchOptions;
  readonly calls: Waiting[];
  bytes: number;
  /** Groups that must complete first, since they share a key with this one. */
  readonly after: Set<Promise<void>>;
  readonly done: Promise<void>;
  readonly end: () => void;
}

/**
 * Batches the calls of one event-loop tick, with one batch for each preferred owner of their keys. Calls for one
 * key run in the order in which they were made, even in different batches.
 *
 * Each call ends as it would have ended alone. Those that a node could not serve are retried together, and only invalid
 * ones are sent alone: otherwise an overloaded cluster would get a thousand requests for one that it has rejected.
 */
export class CallBatcher {
  private open: Group[] = [];
  private groups = 0;
  /** By bucket and key: the latest group with an incomplete call for it. */
  private readonly latest = new Map<string, Group>();

  /** `deadlineMs`: for calls without `timeoutMs`. */
  constructor(
    private readonly send: SendBatch,
    private readonly deadlineMs: number,
    private readonly nodeOf: (bucket: string, key: string) => string | undefined = () => undefined,
  ) {}

  add(call: BatchedCall): Promise<Success> {
    const keyId = `${call.bucket}/${call.item.key}`;
    const before = this.latest.get(keyId);
    // A put whose bytes are read later is sent alone.
    const { op, value } = call.item;
    const bytes = value?.length ?? (op === 'put' ? Number.POSITIVE_INFINITY : 0);
    const node = this.nodeOf(call.bucket, call.item.key);
    const mayTake = (one: Group): boolean =>
      one.number >= (before?.number ?? 0) && one.node === node && hasCapacity(one, bytes) && fits(one, call);
    const group = this.open.findLast(mayTake) ?? this.openGroup(call.bucket, node);
    if (before !== undefined && before !== group) group.after.add(before.done);
    this.latest.set(keyId, group);
    Object.assign(group.options, call.options);
    group.bytes += bytes;
    return new Promise((resolve, reject) => group.calls.push({ call, keyId, resolve, reject }));
  }

  private openGroup(bucket: string, node: string | undefined): Group {
    let end = (): void => {};
    const done = new Promise<void>((resolve) => {
      end = resolve;
    });
    const number = ++this.groups;
    const group: Group = { number, bucket, node, options: {}, calls: [], bytes: 0, after: new Set(), done, end };
    // Runs after this event-loop tick and all of its microtasks.
    if (this.open.length === 0) setImmediate(() => this.close());
    this.open.push(group);
    return group;
  }

  private close(): void {
    for (const group of this.open.splice(0)) void this.run(group);
  }

  /** Never rejects. */
  private async run(group: Group): Promise<void> {
    await new Promise<void>((resolve) => {
      // An aborted group sends nothing, so it need not wait for the groups before it.
      const ignoreSignal = whenAborted(group.options.signal, resolve);
      void Promise.all(group.after)
        .then(() => resolve())
        .finally(ignoreSignal);
    });
    await this.sendBatched(group.calls, group);
    // Later groups wait only for this one, so even an aborted one must not end before those that it follows.
    await Promise.all(group.after);
    for (const { keyId } of group.calls) if (this.latest.get(keyId) === group) this.latest.delete(keyId);
    group.end();
  }

  /** Never rejects. `invalidCount`: how often something in the batch was invalid. */
  private async sendBatched(calls: readonly Waiting[], group: Group, invalidCount = 0): Promise<void> {
    const endMs = performance.now() + (group.options.timeoutMs ?? this.deadlineMs);
    let left = calls;
    for (let failures = 0; left.length > 1; ) {
      const again = await this.attempt(left, group, invalidCount);
      failures = again.length < left.length ? 0 : failures + 1;
      const isLast = failures === ATTEMPTS_MAX || performance.now() > endMs;
      for (const { waiting, error } of again) if (isLast) waiting.reject(error);
      left = isLast ? [] : again.map(({ waiting }) => waiting);
      if (failures > 1 && !isLast) await setTimeout(PAUSE_MS);
    }
    await sendAlone(left);
  }

  /** Returns those that can be retried, with their errors. */
  private async attempt(calls: readonly Waiting[], group: Group, invalidCount: number): Promise<readonly Retry[]> {
    let results: readonly (Success | FailedResult)[];
    try {
      const items = calls.map(({ call }) => call.item);
      results = await this.send(group.bucket, items, optionsOf(calls, group));
    } catch (error) {
      await this.batchFailed(calls, group, invalidCount, error);
      return [];
    }
    const hasWrites = calls.some(({ call }) => call.item.op !== 'get');
    const last = new Map(calls.map((waiting) => [waiting.call.item.key, waiting]));
    return calls.flatMap((waiting, index) => {
      const result = results[index];
      if (result === undefined) return [];
      if (result.kind !== 'failed') waiting.resolve(result);
      // A retry after a later write of the same key would undo that.
      else if (last.get(waiting.call.item.key) !== waiting || !mayRetry(waiting.call, result.error, hasWrites))
        waiting.reject(result.error);
      else return [{ waiting, error: result.error }];
      return [];
    });
  }

  private async batchFailed(
    calls: readonly Waiting[],
    group: Group,
    invalidCount: number,
    error: unknown,
  ): Promise<void> {
    const { status, outcome, detail } = error instanceof ClientError ? error.problem : NO_PROBLEM;
    // The node rejects the whole batch for its first invalid item. That item is sent alone, to get its own error. More
    // may be invalid, so each rejection doubles the number sent alone. A batch that is too large is halved.
    const invalid = status === 400 ? /^items\.(\d+)/.exec(detail)?.[1] : undefined;
    const [from, to] =
      invalid === undefined
        ? [calls.length >> 1, calls.length >> 1]
        : [Number(invalid), Number(invalid) + 2 ** invalidCount];
    if (invalid !== undefined || status === 413) {
      await this.sendBatched(calls.slice(0, from), group, invalidCount);
      await sendAlone(calls.slice(from, to));
      return this.sendBatched(calls.slice(to), group, invalidCount + 1);
    }
    // The parameters of reads do not affect writes, and the reverse. And reads can be retried after a lost response.
    const wrong = status === 400 ? /^p?([rw]): /.exec(detail)?.[1] : undefined;
    const isRetried = ({ call }: Waiting): boolean =>
      call.item.op === 'get' ? wrong === 'w' || outcome === 'unknown' : wrong === 'r';
    for (const waiting of calls) if (!isRetried(waiting)) waiting.reject(error);
    await this.sendBatched(calls.filter(isRetried), group);
  }
}

interface Retry {
  readonly waiting: Waiting;
  readonly error: ClientError;
}

const NO_PROBLEM = { status: undefined, outcome: undefined, detail: '' };

async function sendAlone(calls: readonly Waiting[]): Promise<void> {
  const latest = new Map<string, Promise<void>>();
  for (const { call, resolve, reject } of calls) {
    const { key } = call.item;
    const before = latest.get(key) ?? Promise.resolve();
    latest.set(key, before.then(() => call.alone()).then(resolve, reject));
  }
  await Promise.all(latest.values());
}

function optionsOf(calls: readonly Waiting[], { options }: Group): SentBatchOptions {
  const { r, pr, w, pw, ...others } = options;
  const reads = calls.filter(({ call }) => call.item.op === 'get').length;
  return { ...others, ...(reads > 0 ? { r, pr } : {}), ...(reads < calls.length ? { w, pw } : {}) };
}

/** A batch without writes has been at other nodes already after a timeout. */
function mayRetry({ item }: BatchedCall, error: ClientError, hasWrites: boolean): boolean {
  if (item.op === 'get') return NODE_FAILED.has(error.code) || (hasWrites && isTimeout(error));
  return NODE_FAILED.has(error.code) && error.outcome === 'not_applied';
}

const hasCapacity = ({ calls, bytes }: Group, more: number): boolean =>
  calls.length < CALLS_MAX && bytes + more <= BYTES_MAX;

/** Whether the group has the options of the call. Those that apply only to the other kind of call do not matter. */
function fits(group: Group, { bucket, options }: BatchedCall): boolean {
  if (group.bucket !== bucket) return false;
  const names = Object.keys(options) as (keyof SentBatchOptions)[];
  return names.every((name) => !(name in group.options) || group.options[name] === options[name]);
}
