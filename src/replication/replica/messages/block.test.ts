import fc from 'fast-check';
import { expect, it } from 'vitest';
import { block, encoded, isSound, runOf } from '../../../../test/support/message-forms.ts';
import { ByteReader, DecodeError } from '../../../core/bytes.ts';
import { readBlock, writeBlock } from './block.ts';

const form = { value: block, write: writeBlock, read: readBlock };

isSound('a block', form);

it('is a block again if another one is appended', () => {
  fc.assert(
    fc.property(block, block, (first, second) => {
      const joined = Buffer.concat([encoded(form, first), encoded(form, second)]);
      expect(readBlock(new ByteReader(joined))).toEqual([...first, ...second]);
    }),
  );
});

it('has the context of a run once, and gives no entry the dots of later ones', () => {
  const writes = runOf(3);
  const [first = 0, second = 0] = writes.map((_, at) => encoded(form, writes.slice(0, at + 1)).length);
  expect([first, second - first]).toEqual([18, 11]);
  const contexts = readBlock(new ByteReader(encoded(form, writes))).map(({ container }) => container.context[0]?.runs);
  expect(contexts).toEqual([
    [1, 1],
    [1, 2],
    [1, 3],
  ]);
});

it('begins a new run after a write that has gone another way', () => {
  const writes = runOf(3).filter((_, at) => at !== 1);
  expect(readBlock(new ByteReader(encoded(form, writes)))).toEqual(writes);
});

it('is rejected if it begins within a run', () => {
  const writes = runOf(2);
  const rest = encoded(form, writes).subarray(encoded(form, writes.slice(0, 1)).length);
  expect(() => readBlock(new ByteReader(rest))).toThrow(new DecodeError('an entry outside a run'));
});
