import { expect, test } from 'vitest';
import { StoreError } from '../../../platform/contracts/errors.ts';
import { withUnknownOutcome } from './unknown-outcome.ts';

test('an error about a missed quorum stops claiming that nothing was changed', () => {
  const message = 'the owners have not agreed in time; nothing was changed';
  const error = new StoreError('quorum-impossible', message, { required: 2, outcome: 'not_applied' });
  expect(withUnknownOutcome(error)).toMatchObject({
    code: 'quorum-not-met',
    message: 'the owners have not agreed on the last attempt; the write may have been applied',
    details: { required: 2, outcome: 'unknown' },
  });
});

test('other errors keep their text', () => {
  const error = new StoreError('overloaded', '1000 requests wait for this key', { outcome: 'not_applied' });
  expect(withUnknownOutcome(error)).toMatchObject({ message: error.message, details: { outcome: 'unknown' } });
});
