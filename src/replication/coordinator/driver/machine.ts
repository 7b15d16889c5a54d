/**
 * A request as a pure state machine: events in, effects out. It has no clock, socket or disk, so a test can play any
 * order of events to it. `./driver.ts` carries out the effects, and turns what happens into events.
 */

import type { NodeId } from '../../../core/ids.ts';
import type { ErrorCode, StoreError, Subcode } from '../../../platform/contracts/errors.ts';
import type { CallFailed } from '../../../platform/rpc/calls.ts';

export interface Machine<Message, Reply, Result> {
  /** Returns the effects of the event, in the order in which they must happen. */
  step(event: RequestEvent<Message, Reply>): readonly Effect<Message, Result>[];
}

/**
 * One machine for a *lane*: requests to the same nodes, to which the same has happened so far. It does for each of its
 * members what a machine of its own would, with one message for all. Only a lane of one member gets unusual replies.
 */
export interface LaneMachine<Message, Reply, Result, Member> extends Machine<Message, Reply, Result> {
  /** Whether the member's part of the reply leads to the same step as every other usual one. */
  isUsual(reply: Reply, member: Member): boolean;
  /** A machine in the same state for some of the members. It shares nothing that either of them changes. */
  copyFor(members: readonly Member[]): LaneMachine<Message, Reply, Result, Member>;
}

/**
 * 1. `start` comes first.
 * 2. Each message gets one `reply` or one `failure`, even after the request has ended.
 * 3. `timer` and `deadline` come only until then, and the machine must end the request at its `deadline`.
 */
export type RequestEvent<Message, Reply> =
  | { readonly kind: 'start' }
  | Replied<Message, Reply>
  | Failed<Message>
  | { readonly kind: 'timer' }
  | { readonly kind: 'deadline' };

export interface Replied<Message, Reply> {
  readonly kind: 'reply';
  readonly from: NodeId;
  readonly message: Message;
  readonly reply: Reply;
  /** Since the start of the request. */
  readonly ms: number;
}

export interface Failed<Message> extends Failure {
  readonly kind: 'failure';
  readonly from: NodeId;
  readonly message: Message;
  readonly ms: number;
}

export interface Failure {
  /** A text for clients. A machine decides by `code` and `cause`, never by this. */
  readonly reason: string;
  /** Undefined if the node did not respond. */
  readonly code: ErrorCode | undefined;
  /** The subcode of the node's rejection, or why the call got no response. */
  readonly cause?: Subcode | CallFailed['reason'] | undefined;
  /** False proves that the message had no effect, and never will. */
  readonly mayHaveBegun: boolean;
  /** Set if the node has decided the request with this error, instead of leaving it to another one. */
  readonly error: StoreError | undefined;
}

/** A request has one timer: `hedge` and `wait` replace what was set before. `respond` and `fail` end the request. */
export type Effect<Message, Result> =
  | { readonly kind: 'send'; readonly to: NodeId; readonly message: Message }
  /** Sets the timer to the hedge delay of such messages. It fires only once `./hedges.ts` also permits a hedge. */
  | {
      readonly kind: 'hedge';
      readonly message: Message;
      /** How many hedges the request has made before. Each doubles the delay. */
      readonly earlier: number;
      /** For a timer that ends a wait which the request can do without: the hedge budget must not prolong that. */
      readonly needsNoPermit?: boolean;
      /** For a hedge with lasting costs: it waits until the silent node is clearly slow, or for half of the timeout. */
      readonly isCostly?: boolean;
    }
  | { readonly kind: 'wait'; readonly ms: number }
  | { readonly kind: 'respond'; readonly result: Result }
  | { readonly kind: 'fail'; readonly error: StoreError };

export const NO_EFFECTS: readonly never[] = [];
