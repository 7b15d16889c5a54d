/** The message of `idempotency-mismatch`. Its outcome `not_applied` concerns only this request, and so could mislead. */
export const MISMATCH_DETAIL =
  'Idempotency-Key: a write with this key was applied before, with another body or other parameters. That write stands, and this one was not applied: repeat the first one unchanged to get its result, or use a new key for a new write';
