import { ByteWriter, DecodeError } from '../../core/bytes.ts';
import type { NodeId } from '../../core/ids.ts';
import { InvariantViolation, invariant } from '../../core/invariant.ts';
import { type ErrorCode, StoreError } from '../../errors.ts';
import type { Clock, Timer } from '../../ports.ts';
import type { CallOutcome } from '../../rpc/calls.ts';
import { mayHaveBegun, Rejection } from '../../rpc/rejection.ts';
import type { GetRequest, OutcomeListener, WriteRequest } from '../api.ts';
import { explained, type ReadExplanation, type WriteExplanation } from '../explanation.ts';
import { MALFORMED } from '../request-plan.ts';
import type { SlowLog } from '../slow-log.ts';
import type { Channel, Channels } from './channel.ts';
import type { Effect, Failed, Machine, Replied, RequestEvent } from './machine.ts';

export interface DriverDeps {
  readonly self: NodeId;
  readonly clock: Clock;
  readonly slowLog: SlowLog;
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
  /** The client's request, for the slow log and `explain=true`. Undefined if the machine serves a part of one. */
  readonly request?: GetRequest | WriteRequest;
  /** Called only if the request was slow, or has asked for it. */
  explain?(exchanges: readonly Exchange<Message, Reply>[], outcome: Result | StoreError): Explained;
  done(result: Result, explanation: Explained | undefined): void;
  failed(error: unknown): void;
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
/** A request that keeps hedging looks again at least this often. */
const HEDGE_DOUBLINGS_MAX = 4;

const encoded = new ByteWriter();

/** Owns all that a machine must not touch: its timer, its messages, and the record of both. */
class Driver<Message, Reply, Result, Explained extends Explanation> {
  private readonly startedMs: number;
  private readonly exchanges: Exchange<Message, Reply>[] = [];
  /** Events that came while effects were carried out, such as this node's own replies. */
  private queued: RequestEvent<Message, Reply>[] | undefined;
  private isStepping = false;
  private timer: Timer | undefined;
  /** The time until the machine wants its `timer` event, if it has just said so. */
  private wakeInMs: number | undefined;
  private hasEnded = false;

  constructor(
    private readonly deps: DriverDeps,
    private readonly driven: DrivenRequest<Message, Reply, Result, Explained>,
  ) {
    this.startedMs = deps.clock.monotonicMs();
  }

  dispatch(first: RequestEvent<Message, Reply>): void {
    if (this.isStepping) {
      this.queued ??= [];
      this.queued.push(first);
      return;
    }
    this.isStepping = true;
    try {
      for (let event: typeof first | undefined = first; event !== undefined; event = this.queued?.shift()) {
        if (event.kind === 'failure' && event.reason === 'timeout' && !this.hasEnded) this.step(DEADLINE);
        this.step(event);
      }
    } catch (error) {
      this.abort(error);
    } finally {
      this.isStepping = false;
    }
    if (!this.hasEnded) this.setTimer();
  }

  private step(event: RequestEvent<Message, Reply>): void {
    let previous: Effect<Message, Result> | undefined;
    for (const effect of this.driven.machine.step(event)) {
      this.carryOut(effect, previous);
      previous = effect;
    }
    invariant(event !== DEADLINE || this.hasEnded, 'a request ends at its deadline');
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
        this.wakeInMs = hedge.delayMs * 2 ** Math.min(effect.earlier, HEDGE_DOUBLINGS_MAX);
        return;
      }
      case 'wait':
        this.wakeInMs = effect.ms;
        return;
      case 'respond':
        return this.driven.done(effect.result, this.end(effect.result, undefined));
      case 'fail': {
        const explanation = this.end(effect.error, effect.error.code);
        return this.driven.failed(explanation === undefined ? effect.error : explained(effect.error, explanation));
      }
    }
  }

  private send(to: NodeId, message: Message, isEncoded: boolean): void {
    const channel = this.driven.channels(message);
    const exchange: Exchange<Message, Reply> = { to, message, sentMs: this.elapsedMs, outcome: undefined };
    const leftMs = this.driven.timeoutMs - exchange.sentMs;
    this.exchanges.push(exchange);
    if (to === this.deps.self) return this.sendToSelf(channel, exchange, leftMs);
    if (!isEncoded) channel.encode(encoded.reset(), message);
    channel.call(to, encoded.view(), leftMs, (outcome) => this.onOutcome(channel, exchange, outcome), message);
  }

  private sendToSelf(channel: Channel<Message, Reply>, exchange: Exchange<Message, Reply>, leftMs: number): void {
    const listener: OutcomeListener<Reply> = {
      done: (reply) => this.replied(exchange, reply, this.elapsedMs),
      failed: (error) => this.onError(exchange, error),
    };
    try {
      channel.local(exchange.message, leftMs, listener);
    } catch (error) {
      listener.failed(error);
    }
  }

  private onOutcome(channel: Channel<Message, Reply>, exchange: Exchange<Message, Reply>, outcome: CallOutcome): void {
    if (outcome.kind === 'refused') return this.failed(exchange, outcome.message, outcome.code, mayHaveBegun(outcome));
    if (outcome.kind === 'failed') return this.failed(exchange, outcome.reason, undefined, mayHaveBegun(outcome));
    const ms = this.elapsedMs;
    channel.hedge?.record(ms - exchange.sentMs);
    let reply: Reply;
    try {
      reply = channel.decode(outcome.body, exchange.message);
    } catch (error) {
      return this.onError(exchange, error);
    }
    this.replied(exchange, reply, ms);
  }

  private onError(exchange: Exchange<Message, Reply>, error: unknown): void {
    if (error instanceof DecodeError) this.failed(exchange, MALFORMED, undefined, true);
    else if (!(error instanceof StoreError)) this.abort(error);
    else {
      const decision = error instanceof Rejection ? undefined : error;
      this.failed(exchange, error.message, error.code, error.details.outcome !== 'not_applied', decision);
    }
  }

  private replied(exchange: Exchange<Message, Reply>, reply: Reply, ms: number): void {
    exchange.outcome = { kind: 'reply', from: exchange.to, message: exchange.message, reply, ms };
    this.dispatch(exchange.outcome);
  }

  private failed(
    exchange: Exchange<Message, Reply>,
    reason: string,
    code: ErrorCode | undefined,
    mayHaveBegun: boolean,
    error?: StoreError,
  ): void {
    const { to: from, message } = exchange;
    exchange.outcome = { kind: 'failure', from, message, reason, code, mayHaveBegun, error, ms: this.elapsedMs };
    this.dispatch(exchange.outcome);
  }

  /** One timer serves the machine and then the deadline. A request that ends in its first step never sets it. */
  private setTimer(): void {
    const { wakeInMs } = this;
    if (wakeInMs === undefined && this.timer !== undefined) return;
    const { clock } = this.deps;
    const leftMs = this.driven.timeoutMs - this.elapsedMs;
    this.wakeInMs = undefined;
    this.timer?.cancel();
    if (wakeInMs === undefined || wakeInMs >= leftMs) this.timer = clock.after(Math.ceil(leftMs), () => this.fire());
    // A busy process runs its timers before it reads its sockets, so the reply may have arrived already.
    else
      this.timer = clock.after(wakeInMs, () => {
        this.timer = clock.after(0, () => this.fire(TIMER));
      });
  }

  private fire(event: typeof TIMER | typeof DEADLINE = DEADLINE): void {
    this.timer = undefined;
    this.dispatch(this.elapsedMs < this.driven.timeoutMs ? event : DEADLINE);
  }

  /** Returns the explanation, if the client has asked for one. */
  private end(outcome: Result | StoreError, code: ErrorCode | undefined): Explained | undefined {
    invariant(!this.hasEnded, 'a request ends once');
    this.hasEnded = true;
    this.timer?.cancel();
    const { driven, exchanges } = this;
    const { request } = driven;
    if (request === undefined) return undefined;
    const { clock, slowLog } = this.deps;
    const nowMs = clock.monotonicMs();
    const tookMs = nowMs - this.startedMs;
    if (slowLog.isSlow(tookMs, nowMs)) slowLog.write(request, tookMs, code, () => driven.explain?.(exchanges, outcome));
    return request.explain === true ? driven.explain?.(exchanges, outcome) : undefined;
  }

  /** A bug fails its request. A broken invariant stops the process, and so does an error that has no request left. */
  private abort(error: unknown): void {
    if (error instanceof InvariantViolation || this.hasEnded) throw error;
    this.hasEnded = true;
    this.timer?.cancel();
    this.driven.failed(error);
  }

  private get elapsedMs(): number {
    return this.deps.clock.monotonicMs() - this.startedMs;
  }
}
