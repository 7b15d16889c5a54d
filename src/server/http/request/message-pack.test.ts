import fc from 'fast-check';
import { pack } from 'msgpackr';
import { expect, test } from 'vitest';
import { readItem } from '../batch/batch-items.ts';
import { readMessagePack } from './message-pack.ts';

test('reads what msgpackr writes', () => {
  const leaf = fc.oneof(
    fc.string({ unit: 'binary' }),
    fc.string({ minLength: 200, maxLength: 300 }),
    fc.integer(),
    fc.maxSafeInteger(),
    // Zero is added because msgpackr writes -0 as the integer 0.
    fc.double({ noNaN: true }).map((number) => number + 0),
    fc.boolean(),
    fc.constant(null),
    fc.uint8Array({ maxLength: 300 }).map((bytes) => Buffer.from(bytes)),
  );
  const value = fc.oneof(
    leaf,
    fc.array(leaf, { maxLength: 40 }),
    fc.dictionary(fc.string({ minLength: 1 }), fc.array(leaf), { noNullPrototype: true }),
  );
  fc.assert(
    fc.property(value, (sent) => {
      expect(readMessagePack(pack(sent))).toEqual(sent);
    }),
  );
});

test('reads maps as they are loaded from a dump, whatever their fields are named and hold', () => {
  const assign = JSON.parse(`${'{"a":'.repeat(100)}1${'}'.repeat(100)}`);
  const operation = { update: JSON.parse(`{"__proto__":{"assign":${JSON.stringify(assign)}}}`) };
  const items = [{ op: 'update', key: 'k', type: 'map', operation }];
  const read = readMessagePack(pack({ items }));
  expect(JSON.stringify(read)).toBe(JSON.stringify({ items }));
  expect(() => readItem((read as { items: unknown[] }).items[0], { value: 10_000, operation: 10_000 })).not.toThrow();
});

test.each([
  ['a list that claims more than there is', [0xdd, 0xff, 0xff, 0xff, 0xff, 0xc0]],
  ['such lists in each other', Array.from({ length: 500 }, () => [0xdd, 0x01, 0xff, 0xff, 0xff]).flat()],
  ['bytes that are missing', [0xc4, 0x02, 0x01]],
  ['text that is not UTF-8', [0xa1, 0xff]],
  ['a name that is given twice', [0x82, 0xa1, 0x61, 0x01, 0xa1, 0x61, 0x02]],
  ['a name that is no text', [0x81, 0x01, 0x01]],
  ['an extension', [0xd4, 0x00, 0x00]],
  ['two values', [0x01, 0x01]],
  ['nothing', []],
])('refuses %s', (_, bytes) => {
  expect(() => readMessagePack(Buffer.from(bytes))).toThrow(expect.objectContaining({ code: 'bad-body' }));
});
