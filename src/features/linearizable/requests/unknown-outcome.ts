import { StoreError } from '../../../platform/contracts/errors.ts';
import { isRejection, notApplied, Rejection } from '../../../platform/rpc/transport/rejection.ts';

export const MAYBE_CHANGED = 'the write may have been applied';

/** A proposer cannot tell whether a client's retry was applied before. Another owner may have seen more writes. */
export const missingHistory = (): StoreError =>
  new Rejection('not-ready', 'this node has not seen all writes to the key since this one was sent', {
    retryable: true,
  });

export const withOutcome = (error: StoreError, outcome: 'unknown' | 'not_applied'): StoreError =>
  outcome === 'unknown' ? withUnknownOutcome(error) : notApplied(error);

/** For a write that may have been applied. Replaces codes (status 429 and 503) and texts that promise the opposite. */
export function withUnknownOutcome(error: StoreError): StoreError {
  const { code, message, details } = error;
  const impliesNotApplied = code === 'quorum-impossible' || isRejection(code);
  const { retryAfterS: _, ...others } = details;
  const unknown = { ...others, outcome: 'unknown' } as const;
  // Only the wording depends on this: a round that has missed its quorum says that nothing was changed, which is true
  // of its own attempt, but not of the others. No other error has both of these details.
  const saysUnchanged = details.outcome === 'not_applied' && details.required !== undefined;
  const detail = saysUnchanged ? `the owners have not agreed on the last attempt; ${MAYBE_CHANGED}` : message;
  return new StoreError(impliesNotApplied ? 'quorum-not-met' : code, detail, unknown, { cause: error });
}
