/**
 * One round of a call: it asks the nodes in order, until one gives a final response.
 *
 * 1. The next node is asked when all earlier ones have failed or hang. One more is asked as a *hedge* when a node is
 *    late, if it is a peer of that node: one whose response the program could not tell apart.
 * 2. Several nodes may have the handshake of a write, but only the first that responds gets the write. Another gets it
 *    too only if the first has rejected it, or has failed or hangs with an idempotent one.
 * 3. The first success ends the round. An error waits for the other attempts, which may still succeed. If one of them
 *    hangs with a write, the outcome is unknown.
 * 4. Once a node has missed the quorum, and no other is left to ask, the call does not wait for those that hang. After
 *    any other rejection it does: the cluster may be whole, and their pause brief.
 */

import { jitteredBackoffMs } from '../../core/backoff.ts';
import { invariant } from '../../core/invariant.ts';
import { isMissedQuorum } from '../../platform/contracts/errors.ts';
import { ClientError } from '../client-error.ts';
import type { KeyUse, NodeFacts, NodeOrder } from '../routing/node-order.ts';
import { Attempt, type AttemptResult, type NodeRequest, type Step } from './attempt.ts';
import type { Deadline } from './deadline.ts';
import type { HedgedRequest, Hedging, WaitKind } from './hedging.ts';
import type { HttpNode } from './http-node.ts';
import { isNotFound, type NodeResponse, problemOf } from './response.ts';

export interface RoundRequest extends NodeRequest {
  /** Without it, the request is about the node itself, and is not hedged. */
  readonly use?: KeyUse | undefined;
  /** The nodes to ask, in place of the client's order. */
  readonly urls?: readonly string[] | undefined;
  /** Default: only the handshake of a write is hedged. */
  readonly hedgeAs?: HedgedRequest | undefined;
  /** When a write was first sent, by `performance.now()`. Default: unknown, so the write is sent without an age. */
  readonly firstSentMs?: number | undefined;
  /** Whether no node can have applied a write with its `Idempotency-Key` when the round begins. Default: one may. */
  readonly isFirstAttempt?: boolean | undefined;
  /** A node's report of a missed quorum ends the call: the caller chooses the next node. */
  readonly endsAtMissedQuorum?: boolean | undefined;
  /** Another node has missed a quorum, so this is the only round, and it does not wait for nodes that hang. */
  readonly followsMissedQuorum?: boolean | undefined;
}

/** A node's error for a call that was an item of a shared request. */
export interface ItemFailure {
  readonly url: string;
  readonly error: ClientError;
}

export interface RoundNodes {
  readonly order: NodeOrder;
  /** Undefined: turned off. */
  readonly hedging: Hedging | undefined;
  node(url: string): HttpNode;
}

export interface RoundResult {
  readonly result: AttemptResult;
  /** If no node served the request: the pause after which all may be asked again. Undefined: they may not. */
  readonly pauseMs: number | undefined;
}

/** Errors that concern only the node that was asked, and not the others. */
export const NODE_FAILED: ReadonlySet<string> = new Set([
  'unreachable',
  'no-answer',
  'not-ready',
  'overloaded',
  'quorum-impossible',
]);

/** The node's timeout has passed. It may be cut off from its peers, so another one may be in time. */
export const isTimeout = ({ problem }: ClientError): boolean => problem.status === 504;

/** The node has not reached the quorum of the request, or knows that it cannot. */
export const lacksQuorum = ({ code }: ClientError): boolean => isMissedQuorum(code);

/**
 * The pause between two rounds over all nodes. Heartbeats come every 300 ms: by then the nodes know that one is back.
 * The server still has its whole timeout, since the client waits a second longer than that.
 */
export const PAUSE_MS = 400;

interface Running {
  readonly attempt: Attempt;
  /** Its headers mark it as the first attempt. */
  readonly isMarked: boolean;
  isHung: boolean;
  /** Its node has responded to the handshake, but another one had the write. It will be asked again. */
  isSecond: boolean;
  /** The step that is being timed. */
  wait: { readonly kind: WaitKind; readonly end: (hasResponded: boolean) => void } | undefined;
}

export class Round {
  /** The nodes that are yet to be asked. */
  private readonly urls: string[];
  private readonly peers: readonly string[];
  private readonly hedging: Hedging | undefined;
  private readonly running = new Set<Running>();
  /** The attempt that has the write, while no other may get it. */
  private writer: Running | undefined;
  /** The attempts that were given the write, and have not reported that it was not applied. */
  private readonly mayHaveApplied = new Set<Running>();
  private hedge: Running | undefined;
  /** The call's own wait, from the first attempt that begins a step to the first that ends it. */
  private wait: { readonly kind: WaitKind; readonly sinceMs: number; timer?: NodeJS.Timeout } | undefined;
  private error: AttemptResult | undefined;
  /** The error is the result, unless a running attempt succeeds. */
  private isFinal = false;
  /** Whether a node has missed the quorum, in this round or before it. */
  private isQuorumMissed: boolean;
  private pauseMs: number | undefined = PAUSE_MS;

  constructor(
    private readonly nodes: RoundNodes,
    private readonly request: RoundRequest,
    private readonly deadline: Deadline,
    private readonly resolve: (result: RoundResult) => void,
  ) {
    const { use, urls = nodes.order.urlsFor(use) } = request;
    this.isQuorumMissed = request.followsMissedQuorum === true;
    this.hedging = use && urls.length > 1 ? nodes.hedging : undefined;
    this.peers = use && this.hedging?.isWarm ? this.hedging.fastestFirst(nodes.order.peersAmong(urls, use)) : [];
    this.urls = [...this.peers, ...urls.filter((url) => !this.peers.includes(url))];
  }

  /** Call it before the first {@link advance}: the failure counts as the round's first attempt. */
  follow({ url, error }: ItemFailure): void {
    if (this.urls.includes(url)) this.urls.splice(this.urls.indexOf(url), 1);
    if (isNodeFailure(this.request, error) && error.outcome !== 'unknown') this.nodeFailed(url, error, error);
    else this.failedForGood(url, error, error);
  }

  /** Asks the next node if no attempt is promising, or ends the round if none is left. */
  advance(): void {
    const isStuck = this.writer === undefined && [...this.running].every(({ isHung }) => isHung);
    if (isStuck && this.mayAsk()) return void this.askNext();
    if (this.isFinal) this.dropUnpromising();
    else if (isStuck && this.isQuorumMissed) this.cancelHanging();
    if (this.running.size > 0) return;
    invariant(this.error !== undefined, 'there is a node to ask');
    const isLast = this.isFinal || this.deadline.isExpired || this.request.followsMissedQuorum;
    this.finish(this.error, isLast ? undefined : this.pauseMs);
  }

  /** Each attempt then ends with its own error, which says whether its node may have the write. */
  private cancelHanging(): void {
    for (const { attempt } of this.running) {
      this.pauseMs = undefined;
      attempt.cancel();
    }
  }

  private mayAsk(): boolean {
    const isTooLate = this.deadline.isExpired && (this.error !== undefined || this.running.size > 0);
    return this.urls.length > 0 && !this.isFinal && !isTooLate;
  }

  private askNext(): Running {
    const url = this.urls.shift();
    invariant(url !== undefined, 'there is a node to ask');
    const listener = {
      waits: (step: Step) => this.waits(running, step),
      responded: () => this.responded(running),
      maySend: () => this.maySend(running),
      late: () => this.hedgeFor(running),
      hangs: () => this.hangs(running),
      ended: (result: AttemptResult) => this.ended(running, result),
    };
    // After a missed quorum, the last node may well hang. Its handshake keeps the outcome known.
    const hasOthers = this.urls.length > 0 || this.running.size > 0 || this.isQuorumMissed;
    const isMarked = this.request.isFirstAttempt === true && this.mayHaveApplied.size === 0;
    const request = withAge(this.request, isMarked);
    const attempt = new Attempt(this.nodes.node(url), request, this.deadline, listener, hasOthers);
    const running: Running = { attempt, isMarked, isHung: false, isSecond: false, wait: undefined };
    this.running.add(running);
    attempt.begin();
    return running;
  }

  private waits(running: Running, step: Step): void {
    const { hedging } = this;
    const kind = step === 'handshake' ? step : this.request.hedgeAs;
    if (hedging === undefined || kind === undefined) return;
    running.wait = { kind, end: hedging.time(kind, running.attempt.node.url) };
    if (this.wait !== undefined) return;
    this.wait = { kind, sinceMs: performance.now() };
    const { wait } = this;
    const delayMs = this.peers.length > 1 ? hedging.delayMs(kind) : undefined;
    if (delayMs === undefined) return;
    const hedgeIfLate = (): void => {
      if (this.wait === wait) this.hedgeFor(running);
    };
    // A response that has arrived while this process was busy is read first.
    wait.timer = setTimeout(() => setImmediate(hedgeIfLate), Math.ceil(delayMs));
  }

  private responded(running: Running): void {
    const { wait } = running;
    running.isHung = false;
    running.wait = undefined;
    if (wait === undefined) return;
    wait.end(true);
    if (wait.kind !== this.wait?.kind) return;
    this.hedging?.record(wait.kind, performance.now() - this.wait.sinceMs);
    this.endWait();
  }

  private endWait(): void {
    clearTimeout(this.wait?.timer);
    this.wait = undefined;
  }

  private maySend(running: Running): boolean {
    const isMarkOutdated = running.isMarked && this.mayHaveApplied.size > 0;
    running.isSecond = this.writer !== undefined || isMarkOutdated || !this.running.has(running);
    if (running.isSecond) return false;
    this.writer = running;
    this.mayHaveApplied.add(running);
    running.isHung = false;
    return true;
  }

  private hedgeFor(late: Running): void {
    if (!this.running.has(late) || this.writer !== undefined) return;
    if (this.hedge !== undefined && this.hedge !== late && this.running.has(this.hedge)) return;
    if (this.mayAsk() && this.peers.includes(this.urls[0] ?? '') && this.hedging?.spend()) this.hedge = this.askNext();
  }

  private hangs(running: Running): void {
    if (running.isHung || !this.running.has(running)) return;
    running.isHung = true;
    this.nodes.order.failed(running.attempt.node.url);
    if (this.writer === running && this.request.isIdempotent) this.writer = undefined;
    this.advance();
  }

  private ended(running: Running, result: AttemptResult): void {
    running.wait?.end(false);
    if (!this.running.delete(running)) return;
    if (this.writer === running) this.writer = undefined;
    if (this.running.size === 0) this.endWait();
    const { url } = running.attempt.node;
    const isMissing = this.request.isRead && !(result instanceof ClientError) && isNotFound(result);
    const problem = isMissing ? undefined : problemIn(result);
    if (problem?.outcome === 'not_applied') this.mayHaveApplied.delete(running);
    if (running.isSecond) this.urls.unshift(url);
    else if (problem === undefined) {
      this.served(result);
      return this.finish(this.mayHaveApplied.size > 1 ? afterUnknown(result) : result, undefined);
    } else if (isNodeFailure(this.request, problem)) {
      this.nodeFailed(url, result, problem);
      const [late] = this.running;
      if (running === this.hedge && late !== undefined && !late.isHung) this.hedgeFor(late);
    } else this.failedForGood(url, result, problem);
    this.advance();
  }

  /** Whether a write is retried after its timeout is for the caller to decide. */
  private failedForGood(url: string, result: AttemptResult, problem: ClientError): void {
    if (isTimeout(problem) || lacksQuorum(problem)) this.nodes.order.failed(url);
    else this.served(result);
    if (!isUnknown(this.error) && (!this.isFinal || isUnknown(result))) this.error = result;
    this.isFinal = true;
  }

  private served(response: AttemptResult): void {
    if (response instanceof ClientError) return;
    // A node that is about to stop closes its connections, each with a response, while it still serves.
    if (response.headers.get('connection') === 'close') this.nodes.order.failed(response.url);
    else this.nodes.order.served(response.url, factsIn(response));
  }

  private nodeFailed(url: string, result: AttemptResult, problem: ClientError): void {
    this.nodes.order.failed(url);
    if (lacksQuorum(problem)) this.isQuorumMissed = true;
    if (problem.code === 'overloaded') this.pauseMs = overloadPauseMs(this.pauseMs, problem.problem.retryAfterS);
    if (isTimeout(problem)) this.pauseMs = undefined;
    // Keeps the most informative error: an unknown outcome, then a final error, then any response, then `unreachable`.
    const isWorse = problem.code === 'unreachable' || (!isResponse(result) && isResponse(this.error));
    const isBetter = problem.outcome === 'unknown' || (!this.isFinal && !isWorse);
    if (this.error === undefined || (isBetter && !isUnknown(this.error))) this.error = result;
    // A write that may have been applied is treated as applied.
    if (problem.outcome === 'unknown' && !this.request.isIdempotent) this.isFinal = true;
  }

  /** After a final error, only attempts whose node has the request and does not hang are worth waiting for. */
  private dropUnpromising(): void {
    for (const running of this.running) {
      const { attempt, isHung } = running;
      if (attempt.isSent && !isHung) continue;
      // Its error will say that the outcome is unknown.
      if (attempt.isSent && !this.request.isRead) attempt.cancel();
      else this.abandon(running);
    }
  }

  private abandon(running: Running): void {
    this.running.delete(running);
    running.attempt.abandon();
  }

  private finish(result: AttemptResult, pauseMs: number | undefined): void {
    this.endWait();
    for (const running of this.running) this.abandon(running);
    this.resolve({ result, pauseMs });
  }
}

/**
 * Adds `Idempotency-Age`. A node that does not remember writes for that long must not apply a retry again. The age 0
 * marks a first attempt, which a node may apply even if it cannot look for its receipt at a majority. Any other age
 * makes the key remember the write for longer (rule retries-stay-remembered).
 */
function withAge(request: RoundRequest, isMarked: boolean): NodeRequest {
  if (request.firstSentMs === undefined) return request;
  if (!isMarked && (request.isRead || !request.isIdempotent)) return request;
  const ageMs = isMarked ? 0 : Math.max(1, Math.ceil(performance.now() - request.firstSentMs));
  return { ...request, headers: { ...request.headers, 'idempotency-age': String(ageMs) } };
}

/** `Retry-After` with jitter. Undefined if some overloaded node has not sent one. */
function overloadPauseMs(pauseMs: number | undefined, retryAfterS: number | undefined): number | undefined {
  if (pauseMs === undefined || retryAfterS === undefined) return undefined;
  return Math.max(pauseMs, jitteredBackoffMs({ firstMs: retryAfterS * 1000, jitter: [1, 2] }, 0, Math.random()));
}

export const afterUnknown = (result: AttemptResult): AttemptResult =>
  result instanceof ClientError ? result : { ...result, followsUnknown: true };

export function problemIn(result: AttemptResult): ClientError | undefined {
  if (result instanceof ClientError) return result;
  return result.status < 400 ? undefined : problemOf(result);
}

const isResponse = (result: AttemptResult | undefined): boolean =>
  (result instanceof ClientError ? result.problem : result)?.status !== undefined;

export function isUnknown(result: AttemptResult | undefined): boolean {
  return result !== undefined && problemIn(result)?.outcome === 'unknown';
}

/** Whether another node may serve what this one has not. */
function isNodeFailure({ isRead, endsAtMissedQuorum }: RoundRequest, error: ClientError): boolean {
  const { code, status = 0, outcome } = error.problem;
  if (endsAtMissedQuorum && lacksQuorum(error)) return false;
  if (NODE_FAILED.has(code)) return true;
  return status >= 500 && (isRead || (outcome === 'not_applied' && !isTimeout(error)));
}

function factsIn({ headers }: NodeResponse): NodeFacts {
  const epoch = headers.get('quorate-epoch');
  return { node: headers.get('quorate-node'), epoch: epoch === undefined ? undefined : Number(epoch) };
}
