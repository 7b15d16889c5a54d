import { type ErrorCode, type ErrorDetails, StoreError, type Subcode } from '../../contracts/errors.ts';
import type { CallOutcome } from '../calls.ts';

/**
 * Why a node refuses to coordinate a request, so that others may:
 *
 * - `not-ready`: it has no incarnation for the partition yet, or does not know enough of the key's past;
 * - `clock-skew`: its clock is ahead of the others, and the bucket is LWW or linearizable;
 * - `conflict`: it does not own the key, or no owner is unreachable, so that no fallback is needed;
 * - `storage-failed`: its record of the key is damaged, or its store has failed;
 * - `overloaded`, `disk-full`: it has no space for more hints or requests, or for more values.
 */
const REJECTION_CODES = ['not-ready', 'clock-skew', 'conflict', 'storage-failed', 'overloaded', 'disk-full'] as const;

type RejectionCode = (typeof REJECTION_CODES)[number];

export function isRejection(code: ErrorCode): code is RejectionCode {
  return REJECTION_CODES.some((rejection) => rejection === code);
}

/**
 * This node refuses to coordinate the request, and nothing of it was stored anywhere: another node may (rule
 * hedge-same-write).
 *
 * Between nodes a rejection is a failed request. Every other outcome is a reply, errors included. So a failure with one
 * of these codes proves that nothing was stored.
 */
export class Rejection extends StoreError {
  readonly subcode: Subcode | undefined;

  constructor(
    code: RejectionCode,
    message: string,
    details?: ErrorDetails,
    more?: ErrorOptions & { subcode?: Subcode },
  ) {
    super(code, message, { ...details, outcome: 'not_applied' }, more);
    this.subcode = more?.subcode;
  }
}

/** The rejection of a node that is neither starting nor overloaded, but lacks what this request needs. */
export const declined = (message: string, options?: ErrorOptions): Rejection =>
  new Rejection('not-ready', message, {}, { ...options, subcode: 'declined' });

/** The error of a step that has failed as a whole. It is a rejection if another node may succeed. */
export function notApplied(error: StoreError): StoreError {
  if (error instanceof Rejection) return error;
  const { code, message, details } = error;
  if (isRejection(code)) return new Rejection(code, message, details, { cause: error });
  return new StoreError(code, message, { ...details, outcome: 'not_applied' }, { cause: error });
}

/** Whether the node may have begun the request: false if it rejected it, or was never sent it. */
export function mayHaveBegun(outcome: Exclude<CallOutcome, { kind: 'reply' }>): boolean {
  if (outcome.kind === 'refused') return !isRejection(outcome.code);
  return outcome.reason === 'timeout' || outcome.reason === 'disconnected' || outcome.reason === 'stopped';
}
