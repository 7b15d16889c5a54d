import fc from 'fast-check';
import { expect, it } from 'vitest';
import { runs } from '../../../../test/support/times.ts';
import { List } from '../../../features/collections/types/list.ts';
import { SortedSet } from '../../../features/collections/types/sorted-set.ts';
import { type Entry, NEVER } from '../../../features/collections/types/value.ts';
import { type End, fingerprintOf, type Item, itemsFrom, putBack, TAKE, takenIn } from './take.ts';

const env = { nowMs: 0, seed: 0, bytesMax: 1000 };
const LONG = 'long '.repeat(20);

const listOf = (items: readonly string[]): Entry | undefined =>
  items.length === 0 ? undefined : { value: { type: 'list', items: List.of(items) }, expiresMs: NEVER };

const scoresOf = (items: readonly string[]): Entry | undefined =>
  items.length === 0
    ? undefined
    : { value: { type: 'zset', scores: SortedSet.of(items.map((item, score) => [item, score])) }, expiresMs: NEVER };

const textsOf = (entry: Entry | undefined, end: End): readonly string[] =>
  itemsFrom(entry, end, Number.POSITIVE_INFINITY).map(({ text }) => text);

function take(before: Entry | undefined, end: End, most: number, mode: string, seen: readonly Item[]) {
  const [reply, after] = TAKE.apply(before, { ...env, args: [end, String(most), mode, ...seen.map(fingerprintOf)] });
  const [start, count] = takenIn(Number(reply));
  return { taken: seen.slice(start, start + count), after };
}

const few = fc.array(fc.constantFrom('a', 'b', 'c', LONG), { maxLength: 6 });
const ends = fc.constantFrom<End>('LEFT', 'RIGHT', 'MIN', 'MAX');

it('what is missing then is what the answer names, in its order', () => {
  fc.assert(
    fc.property(few, few, ends, fc.integer({ min: 1, max: 4 }), (now, before, end, most) => {
      const entryOf = end === 'LEFT' || end === 'RIGHT' ? listOf : scoresOf;
      const current = entryOf(now);
      const { taken, after } = take(current, end, most, 'first', itemsFrom(entryOf(before), end, 10));
      expect(taken.length).toBeLessThanOrEqual(most);
      expect([...taken.map(({ text }) => text), ...textsOf(after, end)]).toEqual(textsOf(current, end));
    }),
    { numRuns: runs(5000) },
  );
});

it('all is taken that was seen, as far as it was asked for, and can be put back', () => {
  const current = listOf(['a', LONG, 'b', 'c']);
  const { taken, after } = take(current, 'RIGHT', 3, 'first', itemsFrom(current, 'RIGHT', 10));
  expect(taken.map(({ text }) => text)).toEqual(['c', 'b', LONG]);
  expect([textsOf(after, 'LEFT'), putBack('RIGHT', taken)]).toEqual([['a'], { name: 'RPUSH', args: [LONG, 'b', 'c'] }]);
});

it('what others have pushed before it does not keep it from being taken in the end', () => {
  const seen = itemsFrom(listOf(['b', 'c']), 'LEFT', 10);
  const current = listOf(['new', 'c', 'd']);
  expect(take(current, 'LEFT', 1, 'first', seen)).toEqual({ taken: [], after: current });
  const { taken, after } = take(current, 'LEFT', 1, 'any', seen);
  expect([taken, textsOf(after, 'LEFT')]).toEqual([[{ text: 'c' }], ['new', 'd']]);
});

it('nothing is taken from a key that has got another type', () => {
  const current = scoresOf(['a']);
  expect(take(current, 'LEFT', 1, 'any', [{ text: 'a' }])).toEqual({ taken: [], after: current });
});
