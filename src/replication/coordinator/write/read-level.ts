/** The `r` of a write: it replaces what a read with that quorum would see (rule read-before-write). */

import { isBelowMajority, type QuorumLevel } from '../../../core/quorum/quorum-spec.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import type { MembershipView } from '../../membership/membership-view.ts';
import type { WriteRequest } from '../api.ts';
import { requireQuorum } from '../routing/request-plan.ts';

/** For a write to an eventual bucket. Undefined: it reads a majority if it can. Errors: bad-parameter. */
export function readLevelOf(view: MembershipView, request: WriteRequest): QuorumLevel | undefined {
  const { bucket, change, context, idempotencyKey } = request;
  if (change.kind === 'touch') return undefined;
  if (idempotencyKey !== undefined)
    requireMajorityRead(view, request, 'a write with an Idempotency-Key must find its earlier attempts');
  const r = request.r ?? (idempotencyKey === undefined ? view.state.buckets.get(bucket)?.writeR : undefined);
  if (r !== undefined) requireQuorum(view, 'r', bucket, r, undefined);
  return context === undefined ? r : undefined;
}

/** Errors: bad-parameter, with the `reason`, if the request has an `r` below a majority, or above `n`. */
export function requireMajorityRead(view: MembershipView, { bucket, r }: WriteRequest, reason: string): void {
  if (r === undefined) return;
  requireQuorum(view, 'r', bucket, r, undefined);
  if (!isBelowMajority(r, view.state.n)) return;
  const details = { field: 'r', outcome: 'not_applied' } as const;
  throw new StoreError('bad-parameter', `r: expected at least a majority, not ${r}, because ${reason}`, details);
}
