import type { Member } from '../../../core/cluster/cluster-state.ts';
import type { NodeId } from '../../../core/ids.ts';
import { type ErrorDetails, StoreError } from '../../../platform/contracts/errors.ts';
import { declined, isRejection, Rejection } from '../../../platform/rpc/transport/rejection.ts';
import type { Failure } from '../driver/machine.ts';
import { NO_SPACE, whyFailed, whySkipped } from '../node-failures.ts';
import { isOwner, type RequestPlan } from '../routing/request-plan.ts';

interface Attempt {
  readonly node: NodeId;
  /** Undefined while the node is silent. */
  failure: Failure | undefined;
}

/**
 * The nodes that were asked to coordinate one write, and what the client may be told if none succeeds (rule
 * honest-outcomes).
 */
export class StoreAttempts {
  private attempts: Attempt[] = [];

  copy(): StoreAttempts {
    const copy = new StoreAttempts();
    copy.attempts = this.attempts.map((attempt) => ({ ...attempt }));
    return copy;
  }

  /** Owners with a full disk come last: only they can tell whether the write would add data there. */
  next({ coordinators, skipped }: RequestPlan, readers: readonly Member[]): NodeId | undefined {
    for (const { node } of coordinators) if (this.find(node.id) === undefined) return node.id;
    const full = skipped.filter(({ node, status }) => status === 'full' && readers.includes(node));
    return full.find(({ node }) => this.find(node.id) === undefined)?.node.id;
  }

  asked(node: NodeId): void {
    this.attempts.push({ node, failure: undefined });
  }

  wasAsked(node: NodeId): boolean {
    return this.find(node) !== undefined;
  }

  failed(node: NodeId, failure: Failure): void {
    const attempt = this.find(node);
    if (attempt !== undefined) attempt.failure = failure;
  }

  /** The node has stored nothing, and may be asked again. */
  forget(node: NodeId): void {
    this.attempts = this.attempts.filter((attempt) => attempt.node !== node);
  }

  get silent(): readonly NodeId[] {
    return this.attempts.filter(({ failure }) => failure === undefined).map(({ node }) => node);
  }

  get mayHaveStored(): boolean {
    return this.attempts.some(({ failure }) => failure?.mayHaveBegun ?? true);
  }

  /** Set once a coordinator has ended the write with an error. Another one would usually find the same. */
  get decision(): StoreError | undefined {
    return this.attempts.findLast(({ failure }) => failure?.error !== undefined)?.failure?.error;
  }

  /** `wasApplied`: this is a retry, and its receipt was found. `details`: what all errors of the write report. */
  error(plan: RequestPlan, wasApplied: boolean, details: ErrorDetails): StoreError {
    const { decision, mayHaveStored, silent } = this;
    const mayBeApplied = mayHaveStored || (wasApplied && decision?.code !== 'idempotency-mismatch');
    if (decision !== undefined && (decision.details.outcome !== 'not_applied' || !mayBeApplied)) return decision;
    if (!mayHaveStored && !wasApplied) return this.noCoordinatorError(plan, details);
    const failed = this.failures();
    const lost = this.attempts.find(({ failure }) => failure?.mayHaveBegun);
    let detail = 'the write was applied before, but cannot reach its quorum now';
    if (lost !== undefined) detail = `the coordinating node ${lost.node} was lost`;
    if (silent.length > 0) detail = `no response from the coordinating node ${silent[0]} in time`;
    return new StoreError('quorum-not-met', detail, { ...details, failed, pending: silent, outcome: 'unknown' });
  }

  /**
   * The error for the node that has forwarded the write to `self`. If no coordinator has decided it, and nothing was
   * stored, that node may try another one.
   */
  errorForForwarder(self: NodeId, error: StoreError): StoreError {
    if (this.decision !== undefined || error.details.outcome !== 'not_applied') return error;
    const { code, cause, reason = error.message } = this.find(self)?.failure ?? {};
    if (code === undefined || !isRejection(code)) return declined(reason);
    return new Rejection(code, reason, {}, cause === 'declined' ? { subcode: cause } : {});
  }

  /** Reports a full disk, overload or clock skew if a node gave that reason: a retry may succeed soon. */
  private noCoordinatorError({ contacts, skipped }: RequestPlan, details: ErrorDetails): StoreError {
    const untried = [...skipped, ...contacts].filter((one) => isOwner(one) && this.find(one.node.id) === undefined);
    const failed = [
      ...this.failures(),
      ...untried.map(({ node, status }) => ({ node: node.id, ...whySkipped(status) })),
    ];
    const temporary = this.attempts.find(({ failure }) =>
      TEMPORARY_CODES.some((code) => code === failure?.code),
    )?.failure;
    const full = untried.some(({ status }) => status === 'full') ? NO_SPACE : undefined;
    const { code = 'quorum-impossible', reason = 'no node can coordinate the write' } = temporary ?? full ?? {};
    const all = { ...details, failed, pending: [], outcome: 'not_applied' } as const;
    return new StoreError(code, `${reason}; nothing was stored`, all);
  }

  private failures(): NonNullable<ErrorDetails['failed']> {
    return this.attempts.flatMap(({ node, failure }) => (failure === undefined ? [] : { node, ...whyFailed(failure) }));
  }

  private find(node: NodeId): Attempt | undefined {
    for (const attempt of this.attempts) if (attempt.node === node) return attempt;
    return undefined;
  }
}

const TEMPORARY_CODES = ['overloaded', 'disk-full', 'clock-skew'] as const;
