import { ByteWriter, DecodeError } from '../../../core/bytes.ts';
import type { NodeId } from '../../../core/ids.ts';
import { InvariantViolation, invariant } from '../../../core/invariant.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import type { Clock } from '../../../platform/contracts/ports.ts';
import type { CallOutcome } from '../../../platform/rpc/calls.ts';
import { mayHaveBegun, Rejection } from '../../../platform/rpc/transport/rejection.ts';
import type { GetRequest, WriteRequest } from '../api.ts';
import type { ReadExplanation, WriteExplanation } from '../explanation.ts';
import type { SlowLog } from '../slow-log.ts';
import type { Channel, Channels, LocalChannel, LocalListener } from './channel.ts';
import type { HedgePermit, Hedges } from './hedges.ts';
import type { Effect, Failed, Failure, Machine, Replied, RequestEvent } from './machine.ts';
import type { RequestUnit, RequestUnits, UnitMember } from './request-units.ts';

export interface DriverDeps {
  readonly self: NodeId;
  readonly clock: Clock;
  readonly slowLog: SlowLog;
  readonly hedges: Hedges;
  readonly units: RequestUnits;
}

type Explanation = ReadExplanation | WriteExplanation;

/** A message of a request, and what has become of it. Times count from the start of the request. */
export interface Exchange<Message, Reply> {
  readonly to: NodeId;
  readonly message: Message;
  readonly sentMs: number;
  /** Undefined while the node is silent. */
  outcome: Replied<Message, Reply> | Failed<Message> | undefined;
}

export interface DrivenRequest<Message, Reply, Result, Explained extends Explanation = never> {
  readonly machine: Machine<Message, Reply, Result>;
  readonly channels: Channels<Message, Reply>;
  readonly timeoutMs: number;
  /** How many requests share its messages, which then take longer. */
  readonly batchSize?: number;
  /** The client's request, for the slow log and `explain=true`. Undefined if the machine serves a part of one. */
  readonly request?: GetRequest | WriteRequest;
  /** Called only if the request was slow, or has asked for it. */
  explain?(exchanges: readonly Exchange<Message, Reply>[], outcome: Result | StoreError): Explained;
  /** If it throws, `failed` gets the error. */
  done(result: Result, explanation: Explained | undefined): void;
  /** `startedMs`: when the machine was started, on the monotonic clock. */
  failed(error: unknown, startedMs: number): void;
}

/** Runs a request's machine until the request has ended, and all its messages have an outcome. */
export function drive<Message, Reply, Result, Explained extends Explanation = never>(
  deps: DriverDeps,
  driven: DrivenRequest<Message, Reply, Result, Explained>,
): void {
  new Driver(deps, driven).dispatch(START);
}

const START = { kind: 'start' } as const;
const TIMER = { kind: 'timer' } as const;
const DEADLINE = { kind: 'deadline' } as const;
/** The delay doubles with each hedge of a request, but only this often. */
const HEDGE_DOUBLINGS_MAX = 4;
/** A batch is not hedged before this time for each request: a large one exceeds the usual delay at a healthy node. */
const BATCH_ITEM_MS = 1;

const NONE: readonly never[] = [];
const encoded = new ByteWriter();

/**
 * Owns all that a machine must not touch: its timer, its messages, and the record of both.
 *
 * 1. The machine gets one event at a time. The next one waits until all effects of the last were carried out.
 * 2. `done` or `failed` is called once, at the latest at the deadline. No timer is left after that.
 * 3. An error that is not a `StoreError` is a bug. It fails the request, and the machine gets no more events.
 */
class Driver<Message, Reply, Result, Explained extends Explanation> implements UnitMember {
  /** When the machine's timer is due, or else the deadline. */
  dueMs: number;
  private readonly startedMs: number;
  /** The last reading of the clock. */
  private nowMs: number;
  private state: 'running' | 'ended' | 'aborted' = 'running';
  private readonly exchanges: OpenExchange<Message, Reply>[] = [];
  /** Events that came while effects were carried out, such as this node's own replies. Undefined between events. */
  private queued: readonly RequestEvent<Message, Reply>[] | undefined;
  /** A request that ends in its first step joins none. */
  private unit: RequestUnit | undefined;
  private indexInUnit = 0;
  /** If the timer needs a permit to hedge: how long to wait again without one. */
  private deferralMs: number | undefined;
  private isCostly = false;
  /** Set while the effects of such a timer are carried out. */
  private permit: HedgePermit | undefined;

  constructor(
    private readonly deps: DriverDeps,
    private readonly driven: DrivenRequest<Message, Reply, Result, Explained>,
  ) {
    this.startedMs = deps.clock.monotonicMs();
    this.nowMs = this.startedMs;
    this.dueMs = this.deadlineMs;
  }

  dispatch(first: RequestEvent<Message, Reply>): void {
    if (this.queued !== undefined) {
      this.queued = [...this.queued, first];
      return;
    }
    this.queued = NONE;
    try {
      for (let next = 0, event: typeof first | undefined = first; event !== undefined; event = this.queued[next++]) {
        // A call gets all the time that its request has left. If the call has timed out, so has the request.
        if (event.kind === 'failure' && event.cause === 'timeout' && this.state === 'running') this.step(DEADLINE);
        if (this.state !== 'aborted') this.step(event);
      }
    } catch (error) {
      this.abort(error);
    } finally {
      this.queued = undefined;
    }
    if (this.state === 'running') this.setTimer();
  }

  /** A broken invariant stops the process, and so does a bug that has no request left to fail. */
  abort(error: unknown): void {
    if (error instanceof InvariantViolation || this.state !== 'running') throw error;
    this.stop('aborted');
    this.driven.failed(error, this.startedMs);
  }

  replied(exchange: OpenExchange<Message, Reply>, reply: Reply): void {
    const { to: from, message, channel } = exchange;
    const nowMs = this.readClock();
    const ms = this.elapsedMs;
    // The replies of a slow node would raise the hedge delay until that node is no longer hedged.
    const isTypical = channel.hedge !== undefined && from !== this.deps.self && !this.deps.hedges.isSlow(from, nowMs);
    if (isTypical) channel.hedge?.record(ms - exchange.sentMs);
    channel.measured?.(message, ms - exchange.sentMs, nowMs, from);
    exchange.outcome = { kind: 'reply', from, message, reply, ms };
    this.dispatch(exchange.outcome);
  }

  failed(exchange: OpenExchange<Message, Reply>, failure: Failure): void {
    const { to: from, message } = exchange;
    exchange.outcome = { kind: 'failure', from, message, ...failure, ms: this.readClock() - this.startedMs };
    this.dispatch(exchange.outcome);
  }

  private step(event: RequestEvent<Message, Reply>): void {
    let previous: Effect<Message, Result> | undefined;
    for (const effect of this.driven.machine.step(event)) {
      if (this.state === 'aborted') return;
      this.carryOut(effect, previous);
      previous = effect;
    }
    this.permit = undefined;
    invariant(event !== DEADLINE || this.state !== 'running', 'a request ends at its deadline');
  }

  private carryOut(effect: Effect<Message, Result>, previous: Effect<Message, Result> | undefined): void {
    switch (effect.kind) {
      case 'send': {
        const isEncoded = previous?.kind === 'send' && previous.message === effect.message;
        return this.send(effect.to, effect.message, isEncoded && previous.to !== this.deps.self);
      }
      case 'hedge': {
        const { hedge } = this.driven.channels(effect.message);
        invariant(hedge !== undefined, 'only messages with a hedge delay are hedged');
        const delayMs = hedge.delayMs * 2 ** Math.min(effect.earlier, HEDGE_DOUBLINGS_MAX);
        this.wakeIn(effect.needsNoPermit === true ? Math.max(delayMs, this.batchMs) : delayMs);
        this.deferralMs = effect.needsNoPermit === true ? undefined : delayMs;
        this.isCostly = effect.isCostly === true;
        return;
      }
      case 'wait':
        this.wakeIn(effect.ms);
        this.deferralMs = undefined;
        return;
      case 'respond':
        return this.respond(effect.result);
      case 'fail':
        return this.fail(effect.error);
    }
  }

  private send(to: NodeId, message: Message, isEncoded: boolean): void {
    const channel = this.driven.channels(message);
    // The process may have been paused since the event, which must not prolong the deadline (rule no-late-writes).
    const exchange = new OpenExchange(this, channel, to, message, this.readClock() - this.startedMs);
    const leftMs = this.driven.timeoutMs - exchange.sentMs;
    this.exchanges.push(exchange);
    if (to === this.deps.self) return exchange.handleLocally(leftMs);
    invariant('call' in channel, 'a local message is sent to this node');
    this.deps.hedges.sent(this.permit);
    if (!isEncoded) channel.encode(encoded.reset(), message);
    channel.call(to, encoded.view(), leftMs, (outcome) => exchange.onOutcome(channel, outcome), message);
  }

  private wakeIn(delayMs: number): void {
    this.dueMs = Math.min(this.deadlineMs, this.nowMs + delayMs);
  }

  private setTimer(): void {
    if (this.unit === undefined) {
      this.unit = this.deps.units.unitAt(this.nowMs);
      this.indexInUnit = this.unit.join(this);
    }
    this.unit.wakeBy(this.dueMs);
  }

  wake(): void {
    const isOver = Math.max(this.readClock(), this.dueMs) >= this.deadlineMs;
    this.dueMs = this.deadlineMs;
    if (isOver) this.dispatch(DEADLINE);
    else if (this.deferralMs === undefined) this.dispatch(TIMER);
    else this.hedgeOrDefer(this.deferralMs);
  }

  private hedgeOrDefer(deferralMs: number): void {
    const silent = this.exchanges.filter(
      ({ outcome, channel }) => outcome === undefined && channel.hedge !== undefined,
    );
    const leastMs = this.isCostly ? this.driven.timeoutMs / 2 : this.batchMs;
    const awaited = silent.map(({ to, sentMs, channel }) => ({
      node: to,
      sinceMs: this.startedMs + sentMs,
      patienceMs: Math.max(leastMs, channel.patienceMs?.(to) ?? 0),
    }));
    const permit = this.deps.hedges.permit(awaited, this.nowMs);
    if (permit === 'later') {
      this.wakeIn(deferralMs);
      return this.setTimer();
    }
    this.permit = permit;
    this.dispatch(TIMER);
  }

  private respond(result: Result): void {
    const explanation = this.end(result);
    try {
      this.driven.done(result, explanation);
    } catch (error) {
      // A value that cannot be decoded must fail this request, not the handling of the last reply.
      if (error instanceof InvariantViolation) throw error;
      this.driven.failed(error, this.startedMs);
    }
  }

  private fail(error: StoreError): void {
    const { code, message, details } = error;
    const explain = this.end(error);
    this.driven.failed(
      explain ? new StoreError(code, message, { ...details, explain }, { cause: error }) : error,
      this.startedMs,
    );
  }

  /** Returns the explanation, if the client has asked for one. */
  private end(outcome: Result | StoreError): Explained | undefined {
    invariant(this.state === 'running', 'a request ends once');
    const explanation = this.report(outcome);
    this.stop('ended');
    return explanation;
  }

  private report(outcome: Result | StoreError): Explained | undefined {
    const { request } = this.driven;
    if (request === undefined) return undefined;
    const { nowMs, elapsedMs: tookMs } = this;
    if (this.deps.slowLog.isSlow(tookMs, nowMs)) this.logSlow(request, tookMs, outcome);
    return request.explain === true ? this.driven.explain?.(this.exchanges, outcome) : undefined;
  }

  private logSlow(request: GetRequest | WriteRequest, tookMs: number, outcome: Result | StoreError): void {
    const { driven, exchanges } = this;
    const code = outcome instanceof StoreError ? outcome.code : undefined;
    this.deps.slowLog.write(request, tookMs, code, () => driven.explain?.(exchanges, outcome));
  }

  private stop(state: 'ended' | 'aborted'): void {
    this.state = state;
    this.unit?.leave(this.indexInUnit);
    for (const exchange of this.exchanges) if (exchange.outcome === undefined) this.endIfUnneeded(exchange);
  }

  private endIfUnneeded(exchange: OpenExchange<Message, Reply>): void {
    if (exchange.cancel?.() === true) return this.failed(exchange, CANCELLED);
    if (exchange.channel.abandonsSuspects !== true || !this.deps.hedges.isSuspect(exchange.to, this.nowMs)) return;
    exchange.abandon();
    this.failed(exchange, ABANDONED);
  }

  private get batchMs(): number {
    const { batchSize = 0, timeoutMs } = this.driven;
    return Math.min(timeoutMs / 2, batchSize * BATCH_ITEM_MS);
  }

  private get elapsedMs(): number {
    return this.nowMs - this.startedMs;
  }

  private get deadlineMs(): number {
    return this.startedMs + this.driven.timeoutMs;
  }

  private readClock(): number {
    this.nowMs = this.deps.clock.monotonicMs();
    return this.nowMs;
  }
}

const CANCELLED: Failure = { reason: 'cancelled', code: undefined, mayHaveBegun: false, error: undefined };
const ABANDONED: Failure = { reason: 'suspect', code: undefined, mayHaveBegun: true, error: undefined };
const UNDECODABLE: Failure = { reason: 'malformed answer', code: undefined, mayHaveBegun: true, error: undefined };

const NO_DRIVER = { replied() {}, failed() {}, abort() {} };

function failureOf(outcome: Exclude<CallOutcome, { kind: 'reply' }>): Failure {
  const isRefused = outcome.kind === 'refused';
  return {
    reason: isRefused ? outcome.message : outcome.reason,
    code: isRefused ? outcome.code : undefined,
    cause: isRefused ? outcome.subcode : outcome.reason,
    mayHaveBegun: mayHaveBegun(outcome),
    error: undefined,
  };
}

/** Turns what a channel reports of one message into its outcome. */
class OpenExchange<Message, Reply> implements Exchange<Message, Reply>, LocalListener<Reply> {
  outcome: Exchange<Message, Reply>['outcome'];
  cancel: (() => boolean) | undefined;

  constructor(
    private driver: Pick<Driver<Message, Reply, unknown, never>, 'replied' | 'failed' | 'abort'>,
    readonly channel: Channel<Message, Reply> | LocalChannel<Message, Reply>,
    readonly to: NodeId,
    readonly message: Message,
    readonly sentMs: number,
  ) {}

  handleLocally(timeoutMs: number): void {
    try {
      this.channel.local(this.message, timeoutMs, this);
    } catch (error) {
      if (this.outcome !== undefined) throw error;
      this.failed(error);
    }
  }

  /** Ignores the outcome of the call, which then no longer keeps the request in memory. */
  abandon(): void {
    this.driver = NO_DRIVER;
  }

  onOutcome(channel: Channel<Message, Reply>, outcome: CallOutcome): void {
    if (this.driver === NO_DRIVER) return;
    if (outcome.kind !== 'reply') return this.driver.failed(this, failureOf(outcome));
    let reply: Reply;
    try {
      reply = channel.decode(outcome.body, this.message, this.to);
    } catch (error) {
      return this.failed(error);
    }
    this.done(reply);
  }

  done(reply: Reply): void {
    this.driver.replied(this, reply);
  }

  failed(error: unknown): void {
    if (error instanceof DecodeError) return this.driver.failed(this, UNDECODABLE);
    if (!(error instanceof StoreError)) return this.driver.abort(error);
    this.driver.failed(this, {
      reason: error.message,
      code: error.code,
      cause: error instanceof Rejection ? error.subcode : undefined,
      mayHaveBegun: error.details.outcome !== 'not_applied',
      error: error instanceof Rejection ? undefined : error,
    });
  }

  cancelAtEnd(cancel: () => boolean): void {
    this.cancel = cancel;
  }
}
