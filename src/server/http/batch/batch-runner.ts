import type { Condition } from '../../../core/condition.ts';
import { stringifyExact } from '../../../core/text/exact-json.ts';
import { TIMEOUT_MS_MAX } from '../../../core/timeout.ts';
import { OutOfBounds, PreconditionFailed } from '../../../features/linearizable/requests/precondition-failed.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import { jsonValue } from '../../../platform/encoding/json-value.ts';
import { binaryValue, packDocument } from '../../../platform/encoding/message-pack.ts';
import type { GetResult, SiblingView, WriteRequest, WriteResult } from '../../../replication/coordinator/api.ts';
import { siblingFields, type ValueFields, versionFields } from '../../../replication/coordinator/sibling-json.ts';
import { costOfBytes, itemsDemand, patchDemand } from '../../serving/admission/demand.ts';
import type { Permit, Work } from '../../serving/admission/work.ts';
import { permissionOf } from '../data/key-requests.ts';
import type { HttpContext } from '../http-context.ts';
import type { batchParameters } from '../request/query-parameters.ts';
import type { RequestContext } from '../request/request-context.ts';
import { ageOf, traceparentOf } from '../request/request-headers.ts';
import { writeCondition } from '../request/write-condition.ts';
import { outcomeOf } from '../request-runner.ts';
import { asStoreError } from '../response/error-response.ts';
import { etagOf } from '../response/representations.ts';
import { PROBLEMS } from '../response/response.ts';
import { type BatchItem, checkOversized, keepingTtl, lineError } from './batch-items.ts';

export type ItemOutcome = (
  | { readonly kind: 'read'; readonly result: GetResult }
  | { readonly kind: 'written'; readonly result: WriteResult }
  | { readonly kind: 'failed'; readonly error: StoreError }
) & {
  /** The ETag and fencing token of a value in a linearizable bucket. */
  readonly fencing?: { readonly etag: string; readonly fence: number } | undefined;
};

export type ItemDone = (outcome: ItemOutcome) => void;

/** Runs a request's items: those of one key in order, others concurrently. Writes of one tick are sent together. */
export class BatchRunner {
  readonly traceparent: string | undefined;
  readonly ageMs: number | undefined;
  /** The items' place in their flow. Undefined for a stream, which could otherwise keep later batches out for ever. */
  placeMs: number | undefined;
  /** The most keys that the request was admitted for, which decides the flow of its items. */
  admittedKeys = Number.POSITIVE_INFINITY;
  private readonly latest = new Map<string, RunningItem>();
  private pendingWrites: { readonly item: RunningItem; readonly request: WriteRequest }[] = [];

  constructor(
    readonly http: HttpContext,
    readonly ctx: RequestContext,
    readonly bucket: string,
    readonly parameters: ReturnType<typeof batchParameters>,
  ) {
    this.traceparent = traceparentOf(ctx.headers);
    this.ageMs = ageOf(ctx.headers);
  }

  /**
   * `done` is called once, never synchronously. An explicit `timeout` includes the wait for earlier items;
   * `defaultMs` does not, or a bulk load or a long series of changes to one key would time out.
   */
  run(item: BatchItem, defaultMs: number, done: ItemDone): void {
    const running = new RunningItem(this, item, defaultMs, done);
    const before = this.latest.get(item.key);
    this.latest.set(item.key, running);
    if (before === undefined) running.queue();
    else before.next = running;
  }

  write(item: RunningItem, request: WriteRequest): void {
    if (this.pendingWrites.push({ item, request }) === 1) queueMicrotask(() => this.writeAll());
  }

  private writeAll(): void {
    const { pendingWrites } = this;
    this.pendingWrites = [];
    const results = this.http.api.keys.writeAll(pendingWrites.map(({ request }) => request));
    for (const [index, result] of results.entries()) pendingWrites[index]?.item.awaitWrite(result);
  }

  ended(item: RunningItem): void {
    const { key } = item.item;
    if (this.latest.get(key) === item) this.latest.delete(key);
    item.next?.queue();
  }
}

/** No item begins once its client has gone (rule no-late-writes). Nobody reads this outcome, and it does not count. */
const ABANDONED: ItemOutcome = { kind: 'failed', error: new StoreError('overloaded', 'the client has disconnected') };

class RunningItem implements Work {
  /** The next item of the same key. */
  next: RunningItem | undefined;
  /**
   * The time that the item may take. The wait in the admission queue is added to it, but only while the client is
   * known to be waiting: a write must not be applied long after its client has given up (rule no-late-writes).
   */
  private readonly timeoutMs: number;
  private deadlineMs: number;
  private queuedMs = 0;
  private permit: Permit | undefined;

  constructor(
    private readonly runner: BatchRunner,
    readonly item: BatchItem,
    defaultMs: number,
    private readonly done: ItemDone,
  ) {
    const { http, ctx } = runner;
    const { timeoutMs } = runner.parameters;
    const spentMs = ctx.deadline.spentByItem(item.change !== undefined, timeoutMs);
    this.timeoutMs = (timeoutMs ?? defaultMs) - spentMs;
    this.deadlineMs = http.options.clock.monotonicMs() + (timeoutMs ?? TIMEOUT_MS_MAX) - spentMs;
  }

  queue(): void {
    const { http, bucket, placeMs, admittedKeys } = this.runner;
    const { change } = this.item;
    this.queuedMs = http.options.clock.monotonicMs();
    const sentBytes = change?.kind === 'put' ? change.value.length : 0;
    const demand =
      change?.kind === 'patch'
        ? patchDemand(bucket, admittedKeys, change.text.length, http.api.keys)
        : itemsDemand(bucket, 1, admittedKeys, sentBytes);
    http.admission.schedule(demand, this, placeMs ?? this.queuedMs);
  }

  start(permit: Permit): void {
    this.permit = permit;
    const { http, ctx, bucket } = this.runner;
    const fromMs = this.queuedMs + ctx.clientWaitedMs(this.queuedMs);
    this.deadlineMs = Math.min(this.deadlineMs, fromMs + this.timeoutMs);
    if (this.item.oversized === undefined) return this.send();
    checkOversized(http, bucket, this.item).then(
      () => this.send(),
      (error: unknown) => this.failed(error instanceof StoreError ? lineError(error) : error),
    );
  }

  private send(): void {
    const { http, ctx, bucket, parameters, traceparent, ageMs } = this.runner;
    if (ctx.socket.destroyed) return queueMicrotask(() => this.leave(ABANDONED));
    const { key, headers, ttlMs = parameters.ttlMs } = this.item;
    const change = parameters.keepsTtl === true ? keepingTtl(this.item.change) : this.item.change;
    const timeoutMs = this.deadlineMs - http.options.clock.monotonicMs();
    const { r, pr, w, pw, sloppy, explain } = parameters;
    let condition: Condition | undefined;
    try {
      http.guard?.check(ctx, () => permissionOf(change === undefined ? 'read' : 'write', { bucket, key }));
      condition = writeCondition(http, bucket, headers);
    } catch (error) {
      return queueMicrotask(() => this.failed(error));
    }
    if (timeoutMs < 1) {
      queueMicrotask(() => this.failed(lateError(change === undefined)));
    } else if (change === undefined) {
      http.api.keys
        .get({ bucket, key, timeoutMs, r, pr, sloppy, dot: undefined, explain, traceparent })
        .then((result) => this.end({ kind: 'read', result }), this.failed);
    } else {
      const { causalContext: context, idempotencyKey } = headers;
      const returnValue = parameters.returnValue && change.kind !== 'delete';
      const options = {
        r: this.item.r,
        w,
        pw,
        sloppy,
        ttlMs,
        idempotencyKey,
        ageMs: ctx.deadline.ageNow(ageMs),
        returnValue,
        explain,
        traceparent,
      };
      this.runner.write(this, { bucket, key, timeoutMs, change, condition, context, ...options });
    }
  }

  awaitWrite(result: Promise<WriteResult>): void {
    result.then((written) => this.end({ kind: 'written', result: written }), this.failed);
  }

  private readonly failed = (thrown: unknown): void => {
    const { http, ctx } = this.runner;
    const error = asStoreError(http, ctx, thrown, this.item.change === undefined);
    http.metrics.countError(error.code, ctx.area);
    this.end({ kind: 'failed', error });
  };

  private end(outcome: ItemOutcome): void {
    const { api, options } = this.runner.http;
    const nowMs = options.clock.monotonicMs();
    const counted = outcome.kind === 'failed' ? outcomeOf(PROBLEMS[outcome.error.code].status) : 'served';
    api.requests.count(this.item.change === undefined ? 'reads' : 'writes', counted, nowMs - this.queuedMs, nowMs);
    this.leave(outcome);
  }

  private leave(outcome: ItemOutcome): void {
    this.permit?.release(costOfBytes(valueBytesOf(outcome)));
    this.runner.ended(this);
    const value = linearizableValue(outcome);
    if (value?.fencingToken === undefined) return this.done(outcome);
    const etag = etagOf(this.runner.http.creation, [value], 'value');
    this.done({ ...outcome, fencing: { etag, fence: value.fencingToken } });
  }
}

function linearizableValue(outcome: ItemOutcome): SiblingView | undefined {
  if (outcome.kind === 'failed') return outcome.error instanceof PreconditionFailed ? outcome.error.current : undefined;
  const [first] = outcome.result.siblings ?? [];
  return outcome.kind === 'written' ? (outcome.result.written ?? first) : first;
}

function lateError(isRead: boolean): StoreError {
  const detail = 'it timed out before it began; nothing was done';
  return isRead
    ? new StoreError('deadline-exceeded', detail)
    : new StoreError('quorum-impossible', detail, { outcome: 'not_applied' });
}

const NOT_FOUND = { code: 'not-found', detail: 'the key does not exist' };

export function batchJson(outcomes: readonly ItemOutcome[]): Buffer {
  return Buffer.from(stringifyExact({ items: outcomes.map((outcome) => itemResponse(outcome, jsonValue)) }));
}

/** Fencing tokens exceed 32 bits, so msgpackr writes them as floats unless they are BigInts. */
export function batchMessagePack(outcomes: readonly ItemOutcome[]): Buffer {
  const items = outcomes.map((outcome) => itemResponse(outcome, binaryValue));
  return packDocument({
    items: items.map((item) => ('fence' in item ? { ...item, fence: BigInt(Number(item.fence)) } : item)),
  });
}

export function lineOf(outcome: ItemOutcome): string {
  return `${stringifyExact(itemResponse(outcome, jsonValue))}\n`;
}

export function valueBytesOf(outcome: ItemOutcome): number {
  let bytes = 0;
  if (outcome.kind !== 'failed') for (const { value } of outcome.result.siblings ?? []) bytes += value.length;
  return bytes;
}

/** Drops values that cannot be sent. A read then fails; a write was applied, so it still succeeds. */
export function withoutValues(outcome: ItemOutcome, error: StoreError): ItemOutcome {
  return outcome.kind === 'written' ? withoutSiblings(outcome) : { kind: 'failed', error };
}

export function withoutSiblings(outcome: Extract<ItemOutcome, { kind: 'written' }>): ItemOutcome {
  return { ...outcome, result: { ...outcome.result, siblings: [] } };
}

/** Whether the outcome shows something that was read. */
export function hasData(outcome: ItemOutcome): boolean {
  if (outcome.kind === 'failed') return outcome.error instanceof OutOfBounds;
  return outcome.kind === 'read' || (outcome.result.siblings?.length ?? 0) > 0;
}

/** Removes what was read for a client that has lost its permission since. */
export function redacted(outcome: ItemOutcome, rejection: StoreError): ItemOutcome {
  return hasData(outcome) ? withoutValues(outcome, rejection) : outcome;
}

/** An item's response, with the status of an equivalent single request. */
function itemResponse(outcome: ItemOutcome, valueFields: ValueFields): object {
  if (outcome.kind === 'failed') {
    const { code, message: detail, details } = outcome.error;
    const { outcome: writeOutcome, operation, failed, pending, explain } = details;
    const nodes = { ...(failed && { failed }), ...(pending && { pending }) };
    const counter = outcome.error instanceof OutOfBounds && outcome.error.current;
    const error = {
      code,
      detail,
      ...(writeOutcome && { outcome: writeOutcome }),
      ...(operation !== undefined && { operation }),
      ...nodes,
      ...(counter && { present: versionFields(counter, jsonValue) }),
      ...(explain && { explain }),
    };
    return { status: PROBLEMS[code].status, ...outcome.fencing, error };
  }
  const { siblings = [], explanation: explain } = outcome.result;
  const [first] = siblings;
  const context = outcome.result.context === '' ? outcome.fencing : { context: outcome.result.context };
  if (first === undefined && outcome.kind === 'read')
    return { status: 404, ...context, error: explain === undefined ? NOT_FOUND : { ...NOT_FOUND, explain } };
  if (explain !== undefined) return { status: 200, ...context, explain };
  if (outcome.kind === 'written' && outcome.result.isValueLost) return { status: 204, ...context, valueLost: true };
  if (first === undefined) return { status: 204, ...context };
  if (siblings.length === 1) return { status: 200, ...context, ...versionFields(first, valueFields) };
  return { status: 300, ...context, siblings: siblings.map((sibling) => siblingFields(sibling, valueFields)) };
}
