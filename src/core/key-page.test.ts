import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { type ObjectKey, objectKey } from './ids.ts';
import { ASCENDING, DESCENDING, type KeyOrder } from './key-order.ts';
import { inKeyOrder, type Keyed, type KeyPage, laggingSources, mergePages } from './key-page.ts';
import { ALL_KEYS } from './key-range.ts';

/** Sources that each know their keys up to some point. */
const source = fc.record({
  keys: fc.uniqueArray(fc.integer({ min: 0, max: 99 }), { maxLength: 30 }),
  known: fc.integer({ min: 0, max: 40 }),
});
const sources = fc.array(source, { minLength: 1, maxLength: 5 });
const keyOfNumber = (number: number): ObjectKey => objectKey('b', String(number).padStart(2, '0'));

function pageOf(keys: readonly number[], known: number, order: KeyOrder): KeyPage<Keyed> {
  const all = keys.map(keyOfNumber).sort(order.compare);
  const last = all[known - 1];
  const next = known >= all.length ? undefined : last === undefined ? order.startOf(ALL_KEYS) : order.after(last);
  return { entries: all.slice(0, known).map((key) => ({ key })), next };
}

const keysOf = ({ entries }: KeyPage<Keyed>) => entries.map(({ key }) => key);

describe.each([ASCENDING, DESCENDING])('a merged page (reverse: $isReverse)', (order) => {
  it('is the beginning of all keys, each once, and says where the rest begins', () => {
    fc.assert(
      fc.property(sources, fc.integer({ min: 1, max: 50 }), (parts, limit) => {
        const all = [...new Set(parts.flatMap(({ keys }) => keys))].map(keyOfNumber).sort(order.compare);
        const { next, ...page } = mergePages(
          parts.map(({ keys, known }) => pageOf(keys, known, order)),
          { limit, order },
        );
        const found = keysOf({ next, ...page });
        expect(found.length).toBeLessThanOrEqual(limit);
        expect(found).toEqual(all.slice(0, found.length));
        const rest = next === undefined ? [] : all.filter((key) => !order.isBefore(key, next));
        expect([...found, ...rest]).toEqual(all);
      }),
    );
  });

  it('is full, or the last, once no source is behind', () => {
    fc.assert(
      fc.property(sources, fc.integer({ min: 1, max: 50 }), (parts, limit) => {
        const pages = parts.map(({ keys, known }) => pageOf(keys, known, order));
        const found = inKeyOrder(
          pages.map(({ entries }) => entries),
          order,
        );
        if (laggingSources(pages, found, { limit, order }).length > 0) return;
        const page = mergePages(pages, { limit, order });
        expect(page.entries.length === limit || page.next === undefined).toBe(true);
      }),
    );
  });
});
