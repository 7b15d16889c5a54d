import { expect, test } from 'vitest';
import { parseExact } from '../../core/text/exact-json.ts';
import { pack, packDocument, unpack } from './message-pack.ts';

test('packs an exact number as a float', () => {
  expect(unpack(packDocument({ price: parseExact('19.90') }))).toEqual({ price: 19.9 });
});

test('packs maps with as many fields as a value may have', () => {
  const fields = Object.fromEntries(Array.from({ length: 70_000 }, (_, i) => [`field-${i}`, i]));
  expect(unpack(packDocument({ fields }))).toEqual({ fields });
});

test.each([
  ['pack', pack],
  ['packDocument', packDocument],
])('the result of %s holds no memory but its own, even after a large value', (_, encode) => {
  const large = encode({ value: Buffer.alloc(1_000_000, 1) });
  const small = encode({ ttl: 30 });
  expect([large.buffer.byteLength, small.buffer.byteLength]).toEqual([large.length, small.length]);
  expect(unpack(small)).toEqual({ ttl: 30 });
  expect(Buffer.alloc(1_000_000, 1).equals((unpack(large) as { value: Buffer }).value)).toBe(true);
});

test('unpacked bytes do not hold the message that brought them', () => {
  const message = pack({ command: Buffer.from('small'), snapshot: Buffer.alloc(100_000) });
  const { command } = unpack(message) as { command: Buffer };
  expect([command.toString(), command.buffer.byteLength]).toEqual(['small', 5]);
});
