import type { Condition } from '../../../core/condition.ts';
import { TIMEOUT_MS_MAX } from '../../../core/timeout.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import { EndOfStep } from '../../../platform/scheduling/end-of-step.ts';
import type { WriteRequest, WriteResult } from '../../../replication/coordinator/api.ts';
import { costOfBytes, type Demand, FEW_KEYS_MAX, itemsDemand, patchDemand } from '../../serving/admission/demand.ts';
import { type SharedPermit, sharedAmong } from '../../serving/admission/shared-permit.ts';
import type { Permit } from '../../serving/admission/work.ts';
import type { HttpContext } from '../http-context.ts';
import type { batchParameters } from '../request/query-parameters.ts';
import type { RequestContext } from '../request/request-context.ts';
import { ageOf, traceparentOf } from '../request/request-headers.ts';
import { writeCondition } from '../request/write-condition.ts';
import { outcomeOf } from '../request-runner.ts';
import { asStoreError } from '../response/error-response.ts';
import { PROBLEMS } from '../response/response.ts';
import { type BatchItem, checkOversized, itemPermission, keepingTtl, lineError } from './batch-items.ts';
import { type ItemOutcome, valueBytesOf, withFencing } from './item-outcome.ts';

export type ItemDone = (outcome: ItemOutcome) => void;

/** So many small writes cost as much as a flow may start in one turn. They also begin together, and so share a lane. */
const ITEMS_PER_PERMIT = 64;

/** Runs a request's items: those of one key in order, others concurrently. Writes of one tick are sent together. */
export class BatchRunner {
  readonly traceparent: string | undefined;
  readonly ageMs: number | undefined;
  /** The items' place in their flow. Undefined for a stream, which could otherwise keep later batches out for ever. */
  placeMs: number | undefined;
  /** The most keys that the request was admitted for, which decides the flow of its items. */
  admittedKeys = Number.POSITIVE_INFINITY;
  private readonly latest = new Map<string, RunningItem>();
  /** Small writes that have yet to ask for their permit. */
  private unqueued: RunningItem[] = [];
  private readonly queueing = new EndOfStep(() => this.queueTogether());
  private unsent = { items: [] as RunningItem[], requests: [] as WriteRequest[] };
  private readonly sending = new EndOfStep(() => this.writeAll());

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
    if (before === undefined) this.queue(running);
    else before.next = running;
  }

  private queue(running: RunningItem): void {
    const { http, bucket, admittedKeys, parameters } = this;
    // A shared request was admitted for all its items.
    if (parameters.isShared) return running.start(undefined, http.options.clock.monotonicMs());
    const { change } = running.item;
    if (change?.kind === 'patch')
      return this.schedule([running], patchDemand(bucket, admittedKeys, change.text.length, http.api.keys));
    const sentBytes = change?.kind === 'put' ? change.value.length : 0;
    const isSmallWrite = change !== undefined && !parameters.returnValue && costOfBytes(sentBytes) === 0;
    if (!isSmallWrite || admittedKeys <= FEW_KEYS_MAX)
      return this.schedule([running], itemsDemand(bucket, 1, admittedKeys, sentBytes));
    if (this.unqueued.push(running) === ITEMS_PER_PERMIT) this.queueTogether();
    else this.queueing.request();
  }

  private queueTogether(): void {
    const { unqueued: items } = this;
    if (items.length === 0) return;
    this.unqueued = [];
    this.schedule(items, itemsDemand(this.bucket, items.length, this.admittedKeys));
  }

  private schedule(items: readonly RunningItem[], demand: Demand): void {
    const { admission, options } = this.http;
    const queuedMs = options.clock.monotonicMs();
    const start = (permit: Permit): void => {
      const shared = sharedAmong(items.length, permit);
      const fromMs = queuedMs + this.ctx.clientWaitedMs(queuedMs);
      for (const item of items) item.start(shared, queuedMs, fromMs);
    };
    admission.schedule(demand, { start }, this.placeMs ?? queuedMs);
  }

  write(item: RunningItem, request: WriteRequest): void {
    this.unsent.items.push(item);
    this.unsent.requests.push(request);
    this.sending.request();
  }

  private writeAll(): void {
    const { items, requests } = this.unsent;
    this.unsent = { items: [], requests: [] };
    this.http.api.keys.writeAll(requests).forEach((result, index) => {
      items[index]?.awaitWrite(result);
    });
  }

  ended(item: RunningItem): void {
    const { key } = item.item;
    if (this.latest.get(key) === item) this.latest.delete(key);
    if (item.next !== undefined) this.queue(item.next);
  }
}

/** No item begins once its client has gone (rule no-late-writes). Nobody reads this outcome, and it does not count. */
const ABANDONED: ItemOutcome = { kind: 'failed', error: new StoreError('overloaded', 'the client has disconnected') };

class RunningItem {
  /** The next item of the same key. */
  next: RunningItem | undefined;
  /**
   * The time that the item may take. The wait in the admission queue is added to it, but only while the client is
   * known to be waiting: a write must not be applied long after its client has given up (rule no-late-writes).
   */
  private readonly timeoutMs: number;
  private deadlineMs: number;
  private queuedMs = 0;
  private permit: SharedPermit | undefined;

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

  /** `fromMs`: until when the client was known to be waiting, since the item was queued. */
  start(permit: SharedPermit | undefined, queuedMs: number, fromMs = queuedMs): void {
    this.permit = permit;
    this.queuedMs = queuedMs;
    this.deadlineMs = Math.min(this.deadlineMs, fromMs + this.timeoutMs);
    if (this.item.oversized === undefined) return this.send();
    checkOversized(this.runner, this.item).then(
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
      http.guard?.check(ctx, () => itemPermission(bucket, this.item));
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
      this.runner.write(this, {
        bucket,
        key,
        timeoutMs,
        change,
        condition,
        context,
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
      });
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
    const weight = api.load.draw(nowMs);
    if (weight > 0) this.countLoad(outcome, weight);
    this.leave(outcome);
  }

  private countLoad(outcome: ItemOutcome, weight: number): void {
    const { http, ctx, bucket } = this.runner;
    const { key, change } = this.item;
    const bytes = valueBytesOf(outcome) + (change?.kind === 'put' ? change.value.length : 0);
    const client = http.clientOf(ctx, ctx.socket.remoteAddress);
    const [isWrite, isError] = [change !== undefined, outcome.kind === 'failed'];
    http.api.load.count({ client, bucket, key, isWrite, bytes, isError }, weight);
  }

  private leave(outcome: ItemOutcome): void {
    this.permit?.release(costOfBytes(valueBytesOf(outcome)));
    this.runner.ended(this);
    this.done(withFencing(outcome, this.runner.http.creation));
  }
}

function lateError(isRead: boolean): StoreError {
  const detail = 'it timed out before it began; nothing was done';
  return isRead
    ? new StoreError('deadline-exceeded', detail)
    : new StoreError('quorum-impossible', detail, { outcome: 'not_applied' });
}
