import fc from 'fast-check';
import { expect, test } from 'vitest';
import { Dictionary } from './dictionary.ts';
import { jsonParts, plainValue } from './json-form.ts';
import { List } from './list.ts';
import { pieceAt, withPiece } from './pieces.ts';
import { SortedSet } from './sorted-set.ts';
import { type Collection, contentBytesOfValue, sizeOf } from './value.ts';

const SEEDED = { seed: 69, numRuns: 40 };

const collections: fc.Arbitrary<Collection> = fc
  .record({
    type: fc.constantFrom('list', 'set', 'zset', 'hash'),
    size: fc.constantFrom(1, 2, 999, 1000, 1001, 2500),
    largeEvery: fc.constantFrom(300, 5000),
  })
  .map(({ type, size, largeEvery }): Collection => {
    const nameAt = (index: number): string => `${index}\xff`.padEnd(index % largeEvery === 1 ? 40_000 : 0, '.');
    const names = Array.from({ length: size }, (_, index) => nameAt(index));
    const scored = names.map((name, index) => [name, 1000 + ((index * 37) % 100)] as const);
    if (type === 'list') return { type, items: List.of(names) };
    if (type === 'set') return { type, members: Dictionary.ofNames(names) };
    if (type === 'zset') return { type, scores: SortedSet.of(scored) };
    const expiries = SortedSet.of(scored.filter((_, index) => index % 3 === 0));
    return { type, fields: Dictionary.of(names.map((name) => [name, 'value'])), expiries };
  });

const textOf = (value: Collection): string => Buffer.from(plainValue(value).value).toString();

function contentOf(value: Collection): unknown {
  const json = JSON.parse(textOf(value));
  return value.type === 'set' ? json.sort() : json;
}

test('the pieces of a collection are small, and add up to it', () => {
  const property = fc.property(collections, (value) => {
    let sum: Collection | undefined;
    for (let position = 0; position < sizeOf(value); position = sizeOf(sum)) {
      const piece = pieceAt(value, position);
      expect(sizeOf(piece)).toBeLessThanOrEqual(1000);
      // The members up to 64 KiB, and one more. A hash has the names of expiring fields twice.
      expect(contentBytesOfValue(piece)).toBeLessThan((piece.type === 'hash' ? 2 : 1) * 115_000);
      sum = withPiece(sum, piece, 0);
    }
    expect(sum && contentOf(sum)).toEqual(contentOf(value));
  });
  fc.assert(property, SEEDED);
});

test('the parts of the JSON add up to it', () => {
  const property = fc.property(collections, fc.constantFrom(333, 1000), (value, step) => {
    const parts = jsonParts(value, step).map((part) => part());
    expect(parts.join('')).toBe(textOf(value));
  });
  fc.assert(property, SEEDED);
});

test('a field takes the expiry that it has in the piece, or none, and is removed if that has passed', () => {
  const hash = (expiries: Record<string, number>): Collection => {
    const fields = Dictionary.of(['a', 'b', 'c'].map((name) => [name, name]));
    return { type: 'hash', fields, expiries: SortedSet.of(Object.entries(expiries)) };
  };
  const after = withPiece(hash({ a: 300, b: 300 }), hash({ b: 200, c: 100 }), 100);
  expect(contentOf(after)).toEqual({ a: 'a', b: 'b', '\0expires': { fields: { b: 200 } } });
});
