import { expect, it } from 'vitest';
import { StoreError } from '../../errors.ts';
import { withUnknownOutcome } from './paxos-round.ts';

it.each([
  ['overloaded', 'quorum-not-met'],
  ['not-ready', 'quorum-not-met'],
  ['quorum-impossible', 'quorum-not-met'],
  ['quorum-not-met', 'quorum-not-met'],
  ['internal', 'internal'],
] as const)('a write that may have been carried out does not end with a promise of the opposite: %s', (code, told) => {
  const error = withUnknownOutcome(
    new StoreError(code, 'why', { outcome: 'not_applied', retryable: true, retryAfterS: 1 }),
  );
  expect(error).toMatchObject({ code: told, message: 'why' });
  expect(error.details).toEqual({ outcome: 'unknown', retryable: true });
});
