import { expect, it } from 'vitest';
import { CLOCKS_FIRST, chooseWay, type ListingFacts, type ListingWay, PAGES_FIRST, PAGES_ONLY } from './listing-way.ts';

const SMALL_INDEXED_PAGE: ListingFacts = {
  isEventual: true,
  partitionCount: 256,
  listed: 'keys',
  limit: 64,
  index: { size: 1000, listedBytes: 4096 },
  hasDiffered: false,
};
const LARGER = { index: { size: 1000, listedBytes: 4097 } };

it.each<[string, Partial<ListingFacts>, ListingWay]>([
  ['101 indexed keys', { limit: 101 }, PAGES_FIRST],
  ['102 indexed keys', { limit: 102 }, CLOCKS_FIRST],
  ['102 tiny values', { limit: 102, listed: 'values', index: { size: 1000, listedBytes: 1 } }, CLOCKS_FIRST],
  ['all keys of a small bucket', { limit: 1000, index: { size: 101, listedBytes: 1 } }, PAGES_FIRST],
  ['256 KiB of values', { listed: 'values' }, PAGES_FIRST],
  ['more than 256 KiB of values', { ...LARGER, listed: 'values' }, CLOCKS_FIRST],
  ['more than 256 KiB of heads', { ...LARGER, listed: 'heads' }, CLOCKS_FIRST],
  ['only the keys of such values', LARGER, PAGES_FIRST],
  ['a bucket without an index', { index: undefined }, CLOCKS_FIRST],
  ['one partition', { partitionCount: 1 }, CLOCKS_FIRST],
  ['two partitions', { partitionCount: 2 }, PAGES_FIRST],
  ['owners that have differed', { hasDiffered: true }, CLOCKS_FIRST],
])('chooses the way for %s, and never compares clocks in a linearizable bucket', (_, facts, way) => {
  expect(chooseWay({ ...SMALL_INDEXED_PAGE, ...facts })).toBe(way);
  expect(chooseWay({ ...SMALL_INDEXED_PAGE, ...facts, isEventual: false })).toBe(PAGES_ONLY);
});

it('allows a second round beyond 16 divergent keys, and no third', () => {
  expect(chooseWay(SMALL_INDEXED_PAGE)).toEqual({ isClocksFirst: false, divergentMax: 16 });
  const second = chooseWay({ ...SMALL_INDEXED_PAGE, hasDiffered: true });
  expect(second).toEqual({ isClocksFirst: true, divergentMax: Number.POSITIVE_INFINITY });
});
