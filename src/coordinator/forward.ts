import { type ByteReader, ByteWriter, DecodeError } from '../core/bytes.ts';
import type { Member } from '../core/cluster/cluster-state.ts';
import type { NodeId } from '../core/ids.ts';
import { type ErrorCode, StoreError } from '../errors.ts';
import type { MembershipView } from '../membership/membership-view.ts';
import type { CallBatcher } from '../rpc/call-batcher.ts';
import type { RequestHandler } from '../rpc/incoming.ts';
import { mayHaveBegun, type NoReply, Rejection } from '../rpc/rejection.ts';
import type { GetRequest, OutcomeListener, WriteRequest } from './api.ts';
import { type ClusterDeps, type RpcDeps, requireView } from './coordinator-deps.ts';
import { writeForwardedError } from './forwarded-messages.ts';
import type { PlannedRequest, RequestPlan } from './request-plan.ts';

/** A node that does not coordinate the request, and has not begun it. */
export interface Decline {
  readonly node: NodeId;
  readonly reason: string;
  /** Undefined if the node was unreachable. */
  readonly code: ErrorCode | undefined;
}

const NO_DECLINES: readonly Decline[] = [];
const LOST = { kind: 'failed', reason: 'disconnected' } as const;
const message = new ByteWriter();

/**
 * Finds a coordinator for one request of a client:
 *
 * 1. The plan names the candidates, best first. Owners with a full disk come last: only they can tell whether the
 *    write would add data there.
 * 2. This node coordinates the request if it is the next candidate. Otherwise it forwards it, for one hop only.
 * 3. If the candidate rejects it or is unreachable, it has not begun the request, and the next one is tried.
 * 4. If the candidate was lost, it may have: see {@link Forwarding.onCoordinatorLost}.
 */
export abstract class Forwarding<Outcome> implements OutcomeListener<Outcome> {
  protected readonly startedMs: number;
  protected declines = NO_DECLINES;
  /** The node that was tried last. */
  protected candidate: NodeId | undefined;
  protected abstract readonly planned: PlannedRequest;

  constructor(
    protected readonly deps: ClusterDeps & RpcDeps,
    protected readonly view: MembershipView,
    protected readonly request: GetRequest | WriteRequest,
    private readonly calls: CallBatcher,
    /** Whether the request may share its messages with others of a batch. */
    private readonly isBatched: boolean,
  ) {
    this.startedMs = deps.clock.monotonicMs();
  }

  /** Plans again each time, because the last attempt may have shown which nodes are unreachable. */
  tryNext(): void {
    const { deps, view, planned } = this;
    const nowMs = deps.clock.monotonicMs();
    const leftMs = this.deadlineMs - nowMs;
    const plan = deps.plans.plan(view, planned.partition, planned.sloppy, {
      change: planned.change,
      viaFirstOwner: true,
    });
    const node = this.candidateOf(plan);
    if (node === undefined || leftMs < 1) return this.onFinalError(this.noCoordinatorError(plan));
    this.onCandidate(node.id);
    if (node.id === deps.self) this.coordinateLocally(plan, leftMs);
    else this.forward(node, nowMs, this.attemptTimeoutMs(leftMs, this.candidateOf(plan, node) === undefined));
  }

  abstract done(outcome: Outcome): void;

  failed(error: unknown): void {
    if (error instanceof Rejection) this.declined(error.message, error.code);
    else this.onFinalError(error);
  }

  protected abstract coordinateLocally(plan: RequestPlan, timeoutMs: number): void;
  protected abstract encodeRequest(out: ByteWriter): void;
  /** Errors: the StoreError that the coordinator has sent; DecodeError. */
  protected abstract readOutcome(reply: ByteReader): Outcome;
  /** The candidate may have begun the request. It starts nothing after `untilMs`. */
  protected abstract onCoordinatorLost(reply: NoReply, untilMs: number): void;
  protected abstract noCoordinatorError(plan: RequestPlan): StoreError;
  protected abstract onFinalError(error: unknown): void;

  protected get deadlineMs(): number {
    return this.startedMs + this.request.timeoutMs;
  }

  protected onCandidate(node: NodeId): void {
    this.candidate = node;
  }

  protected declined(reason: string, code?: ErrorCode): void {
    const { candidate: node = this.deps.self } = this;
    this.declines = [...this.declines, { node, reason, code }];
    this.tryNext();
  }

  protected attemptTimeoutMs(leftMs: number, _isLast: boolean): number {
    return leftMs;
  }

  protected log(code: ErrorCode | undefined, _facts: object): void {
    const { clock, slowLog } = this.deps;
    const nowMs = clock.monotonicMs();
    const tookMs = nowMs - this.startedMs;
    if (slowLog.isSlow(tookMs, nowMs)) slowLog.write(this.request, tookMs, code, () => undefined);
  }

  private forward(to: Member, nowMs: number, timeoutMs: number): void {
    this.encodeRequest(message.reset());
    const untilMs = nowMs + timeoutMs;
    const call = this.isBatched ? 'call' : 'callAlone';
    this.calls[call](to.id, message.view(), timeoutMs, (reply) => {
      if (reply.kind !== 'reply') return this.onNoReply(reply, untilMs);
      let outcome: Outcome;
      try {
        outcome = this.readOutcome(reply.body);
      } catch (error) {
        return error instanceof DecodeError ? this.onNoReply(LOST, untilMs) : this.failed(error);
      }
      this.done(outcome);
    });
  }

  private onNoReply(reply: NoReply, untilMs: number): void {
    if (mayHaveBegun(reply)) this.onCoordinatorLost(reply, untilMs);
    else if (reply.kind === 'refused') this.declined(reply.message, reply.code);
    else this.declined(reply.reason);
  }

  /** A loop instead of `find`: every write runs this, and the callback would take 100 bytes. */
  private candidateOf({ coordinators, skipped }: RequestPlan, except?: Member): Member | undefined {
    for (const { node } of coordinators) if (node !== except && !this.hasDeclined(node)) return node;
    const readers = this.view.readersOf(this.planned.partition);
    for (const { node, status } of skipped)
      if (status === 'full' && readers.includes(node) && node !== except && !this.hasDeclined(node)) return node;
    return undefined;
  }

  protected hasDeclined({ id }: Member): boolean {
    for (const { node } of this.declines) if (node === id) return true;
    return false;
  }
}

export interface Forwarded<Outcome> {
  /** Errors: as {@link OutcomeListener.failed}. */
  begin(timeoutMs: number, listener: OutcomeListener<Outcome>): void;
  writeOutcome(out: ByteWriter, outcome: Outcome): void;
}

/** Coordinates or rejects forwarded requests (H3). `read` throws a StoreError if this node may not coordinate. */
export function coordinatorHandler<Outcome>(
  deps: ClusterDeps,
  read: (body: ByteReader, view: MembershipView, from: NodeId) => Forwarded<Outcome>,
): RequestHandler {
  const out = new ByteWriter();
  return (body, request) =>
    new Promise((resolve, reject) => {
      const forwarded = read(body, requireView(deps), request.from);
      const timeoutMs = request.workMs(deps.clock.monotonicMs());
      // The request may have waited for a later view (`awaitingEpoch`).
      if (timeoutMs <= 0) throw new Rejection('not-ready', 'the request timed out before it began');
      forwarded.begin(timeoutMs, {
        done(outcome) {
          forwarded.writeOutcome(out.reset(), outcome);
          resolve(request.reply(out.view()));
        },
        failed(error) {
          if (!(error instanceof StoreError) || error instanceof Rejection) return reject(error);
          writeForwardedError(out.reset(), error);
          resolve(request.reply(out.view()));
        },
      });
    });
}
