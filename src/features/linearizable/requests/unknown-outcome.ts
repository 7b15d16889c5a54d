import { StoreError } from '../../../contracts/errors.ts';
import { isRejection } from '../../../rpc/transport/rejection.ts';

export const UNCHANGED = 'nothing was changed';
export const MAYBE_CHANGED = 'the write may have been applied';

/** For a write that may have been applied. Replaces codes (status 429 and 503) and texts that promise the opposite. */
export function withUnknownOutcome(error: StoreError): StoreError {
  const { code, message, details } = error;
  const impliesNotApplied = code === 'quorum-impossible' || isRejection(code);
  const { retryAfterS: _, ...others } = details;
  const unknown = { ...others, outcome: 'unknown' } as const;
  // Of the errors that such a write can get, only `noQuorumError` has both. It may come from another node.
  const saysUnchanged = details.outcome === 'not_applied' && details.required !== undefined;
  const detail =
    saysUnchanged && message.endsWith(UNCHANGED) ? message.slice(0, -UNCHANGED.length) + MAYBE_CHANGED : message;
  return new StoreError(impliesNotApplied ? 'quorum-not-met' : code, detail, unknown, { cause: error });
}
