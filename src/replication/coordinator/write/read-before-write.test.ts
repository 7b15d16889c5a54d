import { expect, it } from 'vitest';
import { dot } from '../../../../test/support/causality.ts';
import { EMPTY_DOTS } from '../../../core/causality/dot-set.ts';
import { timestampAt } from '../../../core/causality/timestamp.ts';
import { EncodedReceipt } from '../../../core/versions/receipt.ts';
import { isAheadOfRetries } from './read-before-write.ts';

const ARRIVAL_MS = 10_000;

it.each([
  ['earlier writes', [-1, -2, -3], true],
  ['writes that overlap with its read', [5, 3, 1], true],
  ['too few later writes to have displaced the receipt of a retry', [500, 400], true],
  ['a write that came while it waited', [500, -1, -2], false],
])('a first attempt whose read shows %s (%j ms) may replace them: %s', (_, offsetsMs, expected) => {
  const receipts = offsetsMs.map((ms, i) =>
    EncodedReceipt.of({ idempotencyKey: `${i}`, tag: 0, dot: dot('1.1.1'), timestamp: timestampAt(ARRIVAL_MS + ms) }),
  );
  const timestamp = timestampAt(ARRIVAL_MS + 1000);
  const summary = {
    context: EMPTY_DOTS,
    timestamp,
    latest: timestamp,
    receipts,
    sums: [],
    hasWrite: false,
    mayHaveForgotten: false,
    isPartial: false,
  };
  expect(isAheadOfRetries({ write: { attempt: 'first' }, arrivedAt: timestampAt(ARRIVAL_MS) }, summary)).toBe(expected);
});
