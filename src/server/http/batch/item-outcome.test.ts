import { expect, test } from 'vitest';
import { batchMessagePack, type ItemOutcome } from './item-outcome.ts';

const fence = 2 ** 41 + 1;
const outcome = {
  kind: 'written',
  fencing: { etag: '"e"', fence },
  result: { context: '' },
} as unknown as ItemOutcome;

test('a fence is an integer in MessagePack', () => {
  const integer = Buffer.alloc(9, 0xd3);
  integer.writeBigInt64BE(BigInt(fence), 1);
  expect(batchMessagePack([outcome]).includes(integer)).toBe(true);
});
