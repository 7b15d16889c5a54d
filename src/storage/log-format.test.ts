import fc from 'fast-check';
import { expect, it } from 'vitest';
import { key } from '../../test/support/storage.ts';
import { ByteWriter, DecodeError } from '../core/bytes.ts';
import { recordsOf, spliceBetween, spliced } from './log-format.ts';

it('a record of a kind that this build does not write is an error, and never taken for a removed object', () => {
  const records = (kind: number) => {
    const body = new ByteWriter().u8(kind).varint(1).string(key('a')).varint(0).copy();
    return recordsOf({ first: 1, count: 1, flushed: 0, body, end: 0 });
  };
  expect(records(2)).toMatchObject([{ kind: 'object', key: key('a'), object: undefined }]);
  expect(() => records(5)).toThrow(DecodeError);
});

const few = fc.uint8Array({ min: 0, max: 1, maxLength: 12 });

it('a splice makes the one of the other, and none is shorter', () => {
  fc.assert(
    fc.property(few, few, few, few, (head, before, after, tail) => {
      const [from, to] = [Buffer.concat([head, before, tail]), Buffer.concat([head, after, tail])];
      const splice = spliceBetween(from, to);
      expect(spliced(from, splice)).toEqual(to);
      expect(splice.inserted.length).toBeLessThanOrEqual(after.length);
      expect(splice.removed).toBeLessThanOrEqual(before.length);
    }),
    { numRuns: 2000 },
  );
});
