import { expect, test } from 'vitest';
import { noHeaders } from '../request/request-headers.ts';
import { batchMessagePack, type ItemOutcome } from './batch-runner.ts';

const fence = 2 ** 41 + 1;
const outcome = {
  kind: 'written',
  fencing: { etag: '"e"', fence },
  result: { context: '' },
} as unknown as ItemOutcome;

test('a fence is an integer in MessagePack, but for clients that read floats alone', () => {
  const bytes = (userAgent: string | undefined) => batchMessagePack([outcome], { ...noHeaders(), userAgent });
  const integer = Buffer.alloc(9, 0xd3);
  integer.writeBigInt64BE(BigInt(fence), 1);
  const float = Buffer.alloc(9, 0xcb);
  float.writeDoubleBE(fence, 1);
  expect(bytes('Go-http-client/1.1').includes(integer)).toBe(true);
  expect(bytes(undefined).includes(float)).toBe(true);
});
