/** Forwards writes to eventual buckets (siblings or LWW) from the client's node to the coordinator. */
import type { ByteReader, ByteWriter } from '../../core/bytes.ts';
import { olderMember } from '../../core/cluster/member-status.ts';
import { type NodeId, type ObjectKey, objectKey } from '../../core/ids.ts';
import { NO_FACTS } from '../../core/kinds/context-facts.ts';
import { type OpenedContext, openContext, sealContext } from '../../core/kinds/context-token.ts';
import { CRDT_RULES } from '../../core/kinds/crdt/crdt-rules.ts';
import type { Receipt } from '../../core/kinds/receipt.ts';
import { requiredBy } from '../../core/quorum/quorum-spec.ts';
import { type ErrorDetails, StoreError } from '../../errors.ts';
import { type ForwardedWrite, readForwardedWrite, writeForwardedWrite } from '../../protocol.ts';
import type { NewVersions } from '../../replica/new-versions.ts';
import type { RequestHandler } from '../../rpc/incoming.ts';
import type { NoReply } from '../../rpc/rejection.ts';
import type { WriteRequest, WriteResult } from '../api.ts';
import { localZone, requireView, ttlMsOf } from '../coordinator-deps.ts';
import { explained, type WriteExplanation, type WriteFacts, WriteTimeline } from '../explanation.ts';
import { coordinatorHandler, type Decline, Forwarding } from '../forward.ts';
import { readForwardedOutcome, writeForwardedOutcome } from '../forwarded-messages.ts';
import {
  failureReason,
  isOwner,
  type RequestPlan,
  requireKnownQuorum,
  requirementsOf,
  requireQuorum,
} from '../request-plan.ts';
import { visibleSiblings } from '../visible-siblings.ts';
import { beginWrite } from './read-before-write.ts';
import type { ReadDeps } from './read-operation.ts';
import type { AppliedWrite, WriteDeps } from './write-operation.ts';

export interface EventualDeps extends ReadDeps, WriteDeps {
  readonly versions: Pick<NewVersions, 'digest'>;
}

export function writeEventual(deps: EventualDeps, request: WriteRequest, isInBatch: boolean): Promise<WriteResult> {
  return new Promise((resolve, reject) => new EventualForwarding(deps, request, isInBatch, resolve, reject).tryNext());
}

class EventualForwarding extends Forwarding<AppliedWrite> {
  declare protected readonly deps: EventualDeps;
  declare protected readonly request: WriteRequest;
  protected readonly planned: ForwardedWrite;
  /** Set for writes that are slow or need an explanation. */
  private timeline: WriteTimeline | undefined;

  constructor(
    deps: EventualDeps,
    request: WriteRequest,
    isInBatch: boolean,
    private readonly resolve: (result: WriteResult) => void,
    private readonly reject: (error: unknown) => void,
  ) {
    // Returned values may be large: each has a message of its own.
    super(deps, requireView(deps), request, deps.batched.write, isInBatch && !request.returnValue);
    const { view } = this;
    const { change } = request;
    if (change.kind === 'update') {
      const detail = `${request.bucket} is not linearizable: set its property conflict to refuse before its first use`;
      throw new StoreError('wrong-type', detail, { outcome: 'not_applied', retryable: false });
    }
    const older = change.kind === 'operate' && olderMember(view.state, CRDT_RULES[change.operation.type].since);
    if (older) {
      const detail = `${older.id} has yet to be upgraded: it does not know the type ${change.operation.type}`;
      throw new StoreError('not-supported', detail, { outcome: 'not_applied' });
    }
    const key = objectKey(request.bucket, request.key);
    const quorum = requireQuorum(view, 'w', request.bucket, request.w, request.pw);
    const partition = deps.partitionOf(key);
    const opened = request.context === undefined ? undefined : this.openToken(key, request.context);
    this.planned = {
      epoch: view.epoch,
      partition,
      key,
      w: quorum.total,
      pw: quorum.owners,
      sloppy: request.sloppy ?? true,
      returnValue: request.returnValue,
      context: opened?.context,
      change,
      ttlMs: ttlMsOf(view, request),
      idempotencyKey: request.idempotencyKey,
      receipts: opened?.receipts,
      sums: opened?.sums,
    };
    if (request.explain === true) this.ensureTimeline();
  }

  done(outcome: AppliedWrite): void {
    this.log(undefined, { dot: outcome.dot, timings: outcome.quorum.timings });
    try {
      this.resolve(this.resultOf(outcome));
    } catch (error) {
      this.reject(error);
    }
  }

  protected onFinalError(error: unknown): void {
    const { code, details = {} }: Partial<StoreError> = error instanceof StoreError ? error : {};
    this.log(code, details);
    this.reject(this.request.explain === true ? explained(error, this.explanation(details)) : error);
  }

  protected coordinateLocally(plan: RequestPlan, timeoutMs: number): void {
    const { deps, view, planned: write } = this;
    beginWrite(deps, { view, write, plan, timeoutMs, zone: localZone(deps, view) }, this);
  }

  protected encodeRequest(out: ByteWriter): void {
    writeForwardedWrite(out, this.planned);
  }

  protected readOutcome(reply: ByteReader): AppliedWrite {
    return readForwardedOutcome(reply, this.view);
  }

  /** There is never a second coordinator (H3): it would make another write, and the client would find both. */
  protected onCoordinatorLost(reply: NoReply): void {
    const { candidate: node = '' } = this;
    const isLost = reply.kind === 'failed' && reply.reason !== 'timeout';
    const detail = isLost
      ? `the coordinating node ${node} was lost`
      : `no response from the coordinating node ${node} in time`;
    const [failed, pending] = isLost ? [[{ node, reason: reply.reason }], []] : [[], [node]];
    this.ensureTimeline().ended(reply.kind === 'failed' ? reply.reason : reply.message);
    this.onFinalError(new StoreError('quorum-not-met', detail, this.details('unknown', failed, pending)));
  }

  protected override onCandidate(node: NodeId): void {
    super.onCandidate(node);
    this.timeline?.onCandidate(node);
  }

  protected override declined(reason: string, code?: StoreError['code']): void {
    this.ensureTimeline().ended(reason);
    super.declined(reason, code);
  }

  /** Starts recording candidates. Until now there was at most one, from the very start. */
  private ensureTimeline(): WriteTimeline {
    if (this.timeline !== undefined) return this.timeline;
    const { deps, view, candidate, required } = this;
    const owners = view.allOwnersOf(this.planned.partition).map(({ id }) => id);
    this.timeline = new WriteTimeline(deps.clock, this.startedMs, { epoch: view.epoch, required }, owners);
    if (candidate !== undefined) this.timeline.onCandidate(candidate, 0);
    return this.timeline;
  }

  protected override explanation(facts: WriteFacts): WriteExplanation {
    const timeline = this.ensureTimeline();
    timeline.ended();
    return timeline.explanation(facts);
  }

  private resultOf(outcome: AppliedWrite): WriteResult {
    const { view, planned: write, request } = this;
    const { context, durable, quorum, container, sums } = outcome;
    const { hlc, tokenMac } = this.deps;
    const facts = { receipts: this.receiptsAfter(outcome), sums };
    const result: WriteResult = {
      context: sealContext(write.key, context, hlc.last, [outcome], tokenMac(view), facts),
      durable,
      quorum,
    };
    if (request.explain === true)
      return { ...result, explanation: this.explanation({ dot: outcome.dot, timings: quorum.timings }) };
    if (!write.returnValue) return result;
    return { ...result, siblings: visibleSiblings(this.deps, write.key, container.siblings) };
  }

  /** The client's receipts plus this write's, in case the next coordinator has not received it yet. */
  private receiptsAfter({ dot }: AppliedWrite): readonly Receipt[] {
    const { idempotencyKey, change, receipts = NO_FACTS.receipts } = this.planned;
    if (idempotencyKey === undefined || change.kind === 'operate') return receipts;
    const digest = this.deps.versions.digest(this.planned);
    const others = receipts.filter((one) => one.idempotencyKey !== idempotencyKey);
    return [{ idempotencyKey, digest, dot, timestamp: this.deps.hlc.last }, ...others];
  }

  private openToken(key: ObjectKey, token: string): OpenedContext {
    const opened = openContext(key, token, this.deps.tokenMac(this.view));
    if (opened !== undefined) {
      this.deps.hlc.observe(opened.timestamp);
      return opened;
    }
    const detail = 'Causal-Context: expected an unchanged token that this cluster issued for this key';
    throw new StoreError('bad-context', detail, { field: 'Causal-Context' });
  }

  /** Reports a full disk, overload or clock skew if a node gave that reason: a retry may succeed soon. */
  protected noCoordinatorError({ contacts, skipped }: RequestPlan): StoreError {
    const untried = [...skipped, ...contacts].filter((contact) => isOwner(contact) && !this.hasDeclined(contact.node));
    const declines: readonly Decline[] = [
      ...this.declines,
      ...untried.map(({ node, status }) => ({
        node: node.id,
        reason: status === 'up' || status === 'stalled' ? 'no grant' : failureReason(status),
        code: status === 'full' ? ('disk-full' as const) : undefined,
      })),
    ];
    const full = declines.find(({ code }) => code === 'overloaded' || code === 'disk-full' || code === 'clock-skew');
    const failed = declines.map(({ node, reason }) => ({ node, reason }));
    return new StoreError(
      full?.code ?? 'quorum-impossible',
      `${full?.reason ?? 'no node can coordinate the write'}; nothing was stored`,
      this.details('not_applied', failed, []),
    );
  }

  private get required(): number {
    const { deps, view, planned: write } = this;
    const quorum = { total: write.w, owners: write.pw };
    return requiredBy(requirementsOf(quorum, view.readersOf(write.partition), localZone(deps, view)));
  }

  private details(
    outcome: 'not_applied' | 'unknown',
    failed: NonNullable<ErrorDetails['failed']>,
    pending: readonly string[],
  ): ErrorDetails {
    const { epoch } = this.view;
    return { required: this.required, acked: [], failed, pending, outcome, retryable: true, epoch };
  }
}

/** Coordinates writes that other nodes have forwarded. */
export function writeHandler(deps: EventualDeps): RequestHandler {
  return coordinatorHandler<AppliedWrite>(deps, (body, view, from) => {
    const write = readForwardedWrite(body);
    if (write.sloppy && !view.owns(deps.self, write.partition)) deps.fallback.check(write);
    else deps.replicas.ownership.check(write);
    requireKnownQuorum(view, { total: write.w, owners: write.pw });
    const plan = deps.plans.plan(view, write.partition, write.sloppy, write);
    const zone = view.member(from)?.zone ?? '';
    return {
      begin: (timeoutMs, listener) => beginWrite(deps, { view, write, plan, timeoutMs, zone }, listener),
      writeOutcome: (out, outcome) => writeForwardedOutcome(out, view, outcome, write.returnValue),
    };
  });
}
