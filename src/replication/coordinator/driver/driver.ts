import { ByteWriter } from '../../../core/bytes.ts';
import type { NodeId } from '../../../core/ids.ts';
import { InvariantViolation, invariant } from '../../../core/invariant.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import type { Clock } from '../../../platform/contracts/ports.ts';
import type { GetRequest, WriteRequest } from '../api.ts';
import type { ReadExplanation, WriteExplanation } from '../explanation.ts';
import type { SlowLog } from '../slow-log.ts';
import type { Channels } from './channel.ts';
import { type Exchange, type ExchangeListener, OpenExchange } from './exchange.ts';
import type { HedgePermit, Hedges } from './hedges.ts';
import type { Effect, Failure, LaneMachine, Machine, Replied, RequestEvent } from './machine.ts';
import type { RequestUnit, RequestUnits, UnitMember } from './request-units.ts';

export interface DriverDeps {
  readonly self: NodeId;
  readonly clock: Clock;
  readonly slowLog: SlowLog;
  readonly hedges: Hedges;
  readonly units: RequestUnits;
}

type Explanation = ReadExplanation | WriteExplanation;

/** A machine, with what it needs to run. */
export interface Run<Message, Reply, Result> {
  readonly machine: Machine<Message, Reply, Result>;
  readonly channels: Channels<Message, Reply>;
  readonly timeoutMs: number;
  /** From when the timeout counts, on the monotonic clock. Default: now. */
  readonly startedMs?: number;
  /** How many requests share its messages, which then take longer. */
  readonly batchSize?: number;
}

/** Waits for the end of a machine. */
export interface Caller<Message, Reply, Result, Explained extends Explanation = never> {
  /** The client's request, for the slow log and `explain=true`. Undefined if the machine serves a part of one. */
  readonly request?: GetRequest | WriteRequest | undefined;
  /** Called only if the request was slow, or has asked for it. */
  explain?(exchanges: readonly Exchange<Message, Reply>[], outcome: Result | StoreError): Explained;
  /** If it throws, `failed` gets the error. */
  done(result: Result, explanation: Explained | undefined): void;
  /** `startedMs`: when the machine was started, on the monotonic clock. */
  failed(error: unknown, startedMs: number): void;
}

export type DrivenRequest<Message, Reply, Result, Explained extends Explanation = never> = Run<Message, Reply, Result> &
  Caller<Message, Reply, Result, Explained>;

/** Runs a request's machine until the request has ended, and all its messages have an outcome. */
export function drive<Message, Reply, Result, Explained extends Explanation = never>(
  deps: DriverDeps,
  driven: DrivenRequest<Message, Reply, Result, Explained>,
): void {
  new Driver(deps, driven, driven.machine, [driven]).dispatch(START);
}

/** As {@link drive}, for the machine of a lane. A request that leaves the lane keeps its deadline and its timer. */
export function driveLane<Message, Reply, Result, Member, Explained extends Explanation = never>(
  deps: DriverDeps,
  run: Run<Message, Reply, Result> & { readonly machine: LaneMachine<Message, Reply, Result, Member> },
  members: readonly (Member & Caller<Message, Reply, Result, Explained>)[],
): void {
  new Driver(deps, run, run.machine, members).dispatch(START);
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
 * 2. `done` or `failed` is called once for each caller, at the latest at the deadline. No timer is left after that.
 * 3. An error that is not a `StoreError` is a bug. It fails the request, and the machine gets no more events.
 * 4. Before the machine of a lane gets a reply, each request for which that is unusual leaves with a driver of its own.
 */
class Driver<Message, Reply, Result, Explained extends Explanation>
  implements UnitMember, ExchangeListener<Message, Reply>
{
  /** When the machine's timer is due, or else the deadline. */
  dueMs: number;
  private readonly startedMs: number;
  /** The last reading of the clock. */
  private nowMs: number;
  private state: 'running' | 'ended' | 'aborted' = 'running';
  private exchanges: OpenExchange<Message, Reply>[] = [];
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
    private readonly run: Omit<Run<Message, Reply, Result>, 'machine'>,
    private machine: Machine<Message, Reply, Result>,
    private callers: readonly Caller<Message, Reply, Result, Explained>[],
    startedMs = run.startedMs ?? deps.clock.monotonicMs(),
  ) {
    this.startedMs = startedMs;
    this.nowMs = startedMs;
    this.dueMs = this.deadlineMs;
  }

  dispatch(first: RequestEvent<Message, Reply>, later: readonly RequestEvent<Message, Reply>[] = NONE): void {
    if (this.queued !== undefined) {
      this.queued = [...this.queued, first];
      return;
    }
    this.queued = later;
    let departures: readonly (() => void)[] = NONE;
    try {
      for (let next = 0, event: typeof first | undefined = first; event !== undefined; event = this.queued[next++]) {
        if (event.kind === 'reply' && this.callers.length > 1)
          departures = [...departures, ...this.divide(event, this.queued.slice(next))];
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
    for (const depart of departures) depart();
  }

  /**
   * `later`: the events that wait behind the reply. Returns the next step of each request that leaves. It must wait until
   * this driver has handled its own events, or its error would pass for one of this machine.
   */
  private divide(
    event: Replied<Message, Reply>,
    later: readonly RequestEvent<Message, Reply>[],
  ): readonly (() => void)[] {
    const { callers } = this;
    const machine = this.machine as LaneMachine<Message, Reply, Result, (typeof callers)[number]>;
    const leaving = callers.filter((caller) => !machine.isUsual(event.reply, caller));
    if (leaving.length === 0) return NONE;
    const usual = callers.filter((caller) => machine.isUsual(event.reply, caller));
    this.callers = usual.length > 0 ? usual : leaving.splice(-1);
    this.machine = machine.copyFor(this.callers);
    const copies = leaving.map((caller) => this.copyFor(machine.copyFor([caller]), caller));
    return copies.map((copy) => () => copy.dispatch(event, later));
  }

  private copyFor(machine: Machine<Message, Reply, Result>, caller: Caller<Message, Reply, Result, Explained>) {
    const copy = new Driver(this.deps, this.run, machine, [caller], this.startedMs);
    copy.exchanges = this.exchanges.map((one) => (one.outcome === undefined ? one.follower(copy) : one));
    copy.state = this.state;
    copy.nowMs = this.nowMs;
    copy.dueMs = this.dueMs;
    copy.deferralMs = this.deferralMs;
    copy.isCostly = this.isCostly;
    return copy;
  }

  /** A broken invariant stops the process, and so does a bug that has no request left to fail. */
  abort(error: unknown): void {
    if (error instanceof InvariantViolation || this.state !== 'running') throw error;
    this.stop('aborted');
    for (const caller of this.callers) caller.failed(error, this.startedMs);
  }

  replied(exchange: OpenExchange<Message, Reply>, reply: Reply): void {
    const { to: from, message } = exchange;
    this.readClock();
    if (!exchange.isFollower) this.measure(exchange);
    exchange.outcome = { kind: 'reply', from, message, reply, ms: this.elapsedMs };
    this.dispatch(exchange.outcome);
  }

  private measure({ to: from, message, channel, sentMs }: OpenExchange<Message, Reply>): void {
    const { nowMs, elapsedMs: ms } = this;
    // The replies of a slow node would raise the hedge delay until that node is no longer hedged.
    const isTypical = channel.hedge !== undefined && from !== this.deps.self && !this.deps.hedges.isSlow(from, nowMs);
    if (isTypical) channel.hedge?.record(ms - sentMs);
    channel.measured?.(message, ms - sentMs, nowMs, from);
  }

  failed(exchange: OpenExchange<Message, Reply>, failure: Failure): void {
    const { to: from, message } = exchange;
    exchange.outcome = { kind: 'failure', from, message, ...failure, ms: this.readClock() - this.startedMs };
    this.dispatch(exchange.outcome);
  }

  private step(event: RequestEvent<Message, Reply>): void {
    let previous: Effect<Message, Result> | undefined;
    for (const effect of this.machine.step(event)) {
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
        const { hedge } = this.run.channels(effect.message);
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
    const channel = this.run.channels(message);
    // The process may have been paused since the event, which must not prolong the deadline (rule no-late-writes).
    const exchange = new OpenExchange(this, channel, to, message, this.readClock() - this.startedMs);
    const leftMs = this.run.timeoutMs - exchange.sentMs;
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
    const leastMs = this.isCostly ? this.run.timeoutMs / 2 : this.batchMs;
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
    const explanations = this.end(result);
    this.callers.forEach((caller, index) => {
      try {
        caller.done(result, explanations?.[index]);
      } catch (error) {
        // A value that cannot be decoded must fail this request, not the handling of the last reply.
        if (error instanceof InvariantViolation) throw error;
        caller.failed(error, this.startedMs);
      }
    });
  }

  private fail(error: StoreError): void {
    const { code, message, details } = error;
    const explanations = this.end(error);
    this.callers.forEach((caller, index) => {
      const explain = explanations?.[index];
      const explained = explain ? new StoreError(code, message, { ...details, explain }, { cause: error }) : error;
      caller.failed(explained, this.startedMs);
    });
  }

  /** Returns the explanation for each caller, if a client has asked for one. */
  private end(outcome: Result | StoreError): readonly (Explained | undefined)[] | undefined {
    invariant(this.state === 'running', 'a request ends once');
    const { callers, exchanges } = this;
    if (this.deps.slowLog.isSlow(this.elapsedMs, this.nowMs))
      for (const caller of callers) this.logSlow(caller, outcome);
    const explanations = callers.some(wantsExplanation)
      ? callers.map((caller) => (wantsExplanation(caller) ? caller.explain?.(exchanges, outcome) : undefined))
      : undefined;
    this.stop('ended');
    return explanations;
  }

  private logSlow(caller: Caller<Message, Reply, Result, Explained>, outcome: Result | StoreError): void {
    if (caller.request === undefined) return;
    const { exchanges } = this;
    const code = outcome instanceof StoreError ? outcome.code : undefined;
    this.deps.slowLog.write(caller.request, this.elapsedMs, code, () => caller.explain?.(exchanges, outcome));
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
    const { batchSize = 0, timeoutMs } = this.run;
    return Math.min(timeoutMs / 2, batchSize * BATCH_ITEM_MS);
  }

  private get elapsedMs(): number {
    return this.nowMs - this.startedMs;
  }

  private get deadlineMs(): number {
    return this.startedMs + this.run.timeoutMs;
  }

  private readClock(): number {
    this.nowMs = this.deps.clock.monotonicMs();
    return this.nowMs;
  }
}

const wantsExplanation = ({ request }: Pick<Caller<never, never, never>, 'request'>): boolean =>
  request?.explain === true;

const CANCELLED: Failure = { reason: 'cancelled', code: undefined, mayHaveBegun: false, error: undefined };
const ABANDONED: Failure = { reason: 'suspect', code: undefined, mayHaveBegun: true, error: undefined };
