import fc from 'fast-check';
import { expect, it } from 'vitest';
import { anyDot, damaged } from '../../../test/support/causality.ts';
import { runs } from '../../../test/support/times.ts';
import { ByteReader, ByteWriter, tryDecode } from '../bytes.ts';
import { readDot } from '../causality/dot.ts';
import type { Timestamp } from '../causality/timestamp.ts';
import { copyReceipts, EncodedReceipt, GENERATED_PREFIX, readReceipts, writeReceipts } from './receipt.ts';

const anyReceipt = fc.record({
  idempotencyKey: fc.string({ unit: fc.constantFrom(GENERATED_PREFIX, 'a', 'é', 'b'.repeat(130)), maxLength: 2 }),
  tag: fc.constantFrom(0, 97, 2 ** 32 - 1),
  sum: fc.option(fc.maxSafeInteger(), { nil: undefined, freq: 2 }),
  dot: anyDot,
  timestamp: fc.oneof(fc.constant(0), fc.maxSafeNat()).map((timestamp) => timestamp as Timestamp),
});
const anyRetry = anyReceipt.map(({ sum: _, ...fields }) => ({ ...fields, isRetry: true }));
const anyReceipts = fc.array(fc.oneof(anyReceipt, anyRetry), { minLength: 1 });

function encoded(receipts: readonly EncodedReceipt[]): Uint8Array {
  const out = new ByteWriter();
  writeReceipts(out, receipts);
  return out.copy();
}
const read = (bytes: Uint8Array) => readReceipts(new ByteReader(bytes));

it('answers from its bytes as it would from its fields', () => {
  fc.assert(
    fc.property(anyReceipts, (receipts) => {
      const views = read(encoded(receipts.map(EncodedReceipt.of)));
      expect(views.map((one) => one.decode())).toEqual(receipts);
      for (const one of views) {
        expect(one.isGenerated).toBe(one.idempotencyKey.startsWith(GENERATED_PREFIX));
        expect(one.hasTimestamp).toBe(one.timestamp > 0);
        const sameNames = receipts.map((other) => other.idempotencyKey === one.idempotencyKey);
        expect(views.map((other) => one.isSameWrite(other))).toEqual(sameNames);
        expect(views.map((other) => one.hasName(other.idempotencyKey))).toEqual(sameNames);
        expect(one.equals(EncodedReceipt.of(one))).toBe(true);
        expect(one.equals(EncodedReceipt.of({ ...one.decode(), tag: 1 }))).toBe(false);
      }
    }),
  );
});

it('writes any selection from several lists', () => {
  const anySelection = fc
    .array(anyReceipts, { minLength: 1, maxLength: 3 })
    .map((lists) => lists.flatMap((list) => read(encoded(list.map(EncodedReceipt.of)))))
    .chain((views) => fc.subarray(views, { minLength: 1 }));
  fc.assert(fc.property(anySelection, (views) => void expect(read(encoded(views))).toEqual(views)));
});

it('outlives the buffer of its message', () => {
  const receipts = fc.sample(anyReceipt, 3).map(EncodedReceipt.of);
  const message = encoded(receipts);
  const copies = copyReceipts(new ByteReader(message));
  message.fill(0);
  expect(copies).toEqual(receipts);
});

it('accepts exactly the dots and timestamps that their own decoders accept', () => {
  const anyLimit = fc.constantFrom(0, 1, 2 ** 20 - 1, 2 ** 20, 2 ** 32 - 1, 2 ** 32, Number.MAX_SAFE_INTEGER);
  const anyNumbers = fc
    .array(anyLimit, { minLength: 4, maxLength: 7 })
    .map((numbers) => Uint8Array.from(numbers.reduce((out, number) => out.varint(number), new ByteWriter()).view()));
  fc.assert(
    fc.property(fc.oneof(anyNumbers, damaged(anyNumbers)), (numbers) => {
      const source = new ByteReader(numbers);
      const expected = tryDecode(() => {
        if (numbers[0] === 0 && source.u8() === 0) source.signed();
        return [[readDot(source), source.varint()]];
      });
      const bytes = new ByteWriter().varint(1).string('a').u32(0).raw(numbers).view();
      expect(tryDecode(() => read(bytes))?.map(({ dot, timestamp }) => [dot, timestamp])).toEqual(expected);
    }),
    { numRuns: runs(2000) },
  );
});

it('reads the mark of folder format 8 as that of a retry', () => {
  const [name, tag, mark, dot, timestamp] = [[1, 97], [7, 0, 0, 0], [0, 2], [1, 2, 3], [9]];
  const [stored] = read(Uint8Array.from([1, name, tag, mark, dot, timestamp].flat()));
  expect(stored?.decode()).toMatchObject({ idempotencyKey: 'a', tag: 7, isRetry: true, timestamp: 9 });
});
