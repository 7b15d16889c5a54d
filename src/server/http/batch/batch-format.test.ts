import { expect, test } from 'vitest';
import { MESSAGE_PACK } from './batch-format.ts';

const fence = 2 ** 41 + 1;

test('a fence is an integer in MessagePack', () => {
  const integer = Buffer.alloc(9, 0xd3);
  integer.writeBigInt64BE(BigInt(fence), 1);
  expect(MESSAGE_PACK.write([{ status: 204, fence }]).includes(integer)).toBe(true);
});
