/** One message of a request, from its sending to its outcome. */

import { DecodeError } from '../../../core/bytes.ts';
import type { NodeId } from '../../../core/ids.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import type { CallOutcome } from '../../../platform/rpc/calls.ts';
import { mayHaveBegun, Rejection } from '../../../platform/rpc/transport/rejection.ts';
import type { Channel, LocalChannel, LocalListener } from './channel.ts';
import type { Failed, Failure, Replied } from './machine.ts';

/** A message of a request, and what has become of it. Times count from the start of the request. */
export interface Exchange<Message, Reply> {
  readonly to: NodeId;
  readonly message: Message;
  readonly sentMs: number;
  /** Undefined while the node is silent. */
  outcome: Replied<Message, Reply> | Failed<Message> | undefined;
}

export interface ExchangeListener<Message, Reply> {
  replied(exchange: OpenExchange<Message, Reply>, reply: Reply): void;
  failed(exchange: OpenExchange<Message, Reply>, failure: Failure): void;
  abort(error: unknown): void;
}

const UNDECODABLE: Failure = { reason: 'malformed answer', code: undefined, mayHaveBegun: true, error: undefined };
const NO_LISTENER = { replied() {}, failed() {}, abort() {} };

export function failureOfCall(outcome: Exclude<CallOutcome, { kind: 'reply' }>): Failure {
  const isRefused = outcome.kind === 'refused';
  return {
    reason: isRefused ? outcome.message : outcome.reason,
    code: isRefused ? outcome.code : undefined,
    cause: isRefused ? outcome.subcode : outcome.reason,
    mayHaveBegun: mayHaveBegun(outcome),
    error: undefined,
  };
}

/** For an error of this node's handler, or one in a reply. Undefined if the error is a bug. */
export function failureOfError(error: unknown): Failure | undefined {
  if (error instanceof DecodeError) return UNDECODABLE;
  if (!(error instanceof StoreError)) return undefined;
  return {
    reason: error.message,
    code: error.code,
    cause: error instanceof Rejection ? error.subcode : undefined,
    mayHaveBegun: error.details.outcome !== 'not_applied',
    error: error instanceof Rejection ? undefined : error,
  };
}

/** Turns what a channel reports of one message into its outcome. */
export class OpenExchange<Message, Reply> implements Exchange<Message, Reply>, LocalListener<Reply> {
  outcome: Exchange<Message, Reply>['outcome'];
  cancel: (() => boolean) | undefined;
  /** The same message, as the requests see it that have left its lane since. */
  private followers: OpenExchange<Message, Reply>[] | undefined;

  constructor(
    private listener: ExchangeListener<Message, Reply>,
    readonly channel: Channel<Message, Reply> | LocalChannel<Message, Reply>,
    readonly to: NodeId,
    readonly message: Message,
    readonly sentMs: number,
    /** The time of a reply is measured only once. */
    readonly isFollower = false,
  ) {}

  /** An exchange that gets the same outcome as this one, for another listener. */
  follower(listener: ExchangeListener<Message, Reply>): OpenExchange<Message, Reply> {
    const follower = new OpenExchange(listener, this.channel, this.to, this.message, this.sentMs, true);
    this.followers ??= [];
    this.followers.push(follower);
    return follower;
  }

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
    this.listener = NO_LISTENER;
  }

  private get isAbandoned(): boolean {
    return this.listener === NO_LISTENER && (this.followers?.every((one) => one.isAbandoned) ?? true);
  }

  onOutcome(channel: Channel<Message, Reply>, outcome: CallOutcome): void {
    if (this.isAbandoned) return;
    if (outcome.kind !== 'reply') return this.failWith(failureOfCall(outcome));
    let reply: Reply;
    try {
      reply = channel.decode(outcome.body, this.message, this.to);
    } catch (error) {
      return this.failed(error);
    }
    this.done(reply);
  }

  done(reply: Reply): void {
    this.listener.replied(this, reply);
    if (this.followers !== undefined) for (const follower of this.followers) follower.done(reply);
  }

  failed(error: unknown): void {
    const failure = failureOfError(error);
    if (failure !== undefined) return this.failWith(failure);
    for (const { listener } of [this, ...(this.followers ?? [])]) listener.abort(error);
  }

  private failWith(failure: Failure): void {
    this.listener.failed(this, failure);
    if (this.followers !== undefined) for (const follower of this.followers) follower.failWith(failure);
  }

  cancelAtEnd(cancel: () => boolean): void {
    this.cancel = cancel;
  }
}
