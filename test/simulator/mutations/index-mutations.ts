import type { Mutation } from './mutation.ts';

const RULE = 'index-has-all-keys';
const DRAWN = { rule: RULE, checkers: ['listings'], features: ['keys', 'listings'], seedsMax: 60 } as const;
const TESTED = { rule: RULE, test: 'test/integration/listings/indexed-listings.test.ts' } as const;

export const INDEX_MUTATIONS: readonly Mutation[] = [
  {
    name: 'an index omits the keys that are written after it was built',
    file: 'features/listings/index/key-indexes.js',
    find: '!hasOnlyTombstones(after)',
    replace: 'index.isBuilding && !hasOnlyTombstones(after)',
    ...DRAWN,
  },
  {
    name: 'an index serves a partition whose keys are still being added',
    file: 'features/listings/index/index-build.js',
    find: 'if (isDone && mayGoOn())',
    replace: 'if (mayGoOn())',
    ...TESTED,
  },
  {
    name: 'an owner lists a partition although the read of a candidate has failed',
    file: 'features/listings/index/index-scan.js',
    find: 'return isServed;',
    replace: 'return true;',
    ...TESTED,
  },
  {
    name: 'an index remembers its checks although a read has failed',
    file: 'features/listings/index/checked-partitions.js',
    find: 'this.last.faults !== faults',
    replace: 'false',
    ...TESTED,
  },
  {
    name: 'a witness is trusted whatever its dot',
    file: 'features/listings/witness.js',
    find: 'sameDot(a, b)',
    replace: 'true',
    rule: 'witnesses-match',
    checkers: ['resurrection'],
    seedsMax: 1,
    scenario: 'a node lists values that were replaced while it was cut off, and a witness has the new ones',
  },
  {
    name: 'an index keeps the dot of a replaced value',
    file: 'features/listings/index/bucket-index.js',
    find: 'slots.slotOf(partition, dot))',
    replace: 'slots.slotOf(partition, dot), false)',
    rule: 'witnesses-match',
    test: 'test/integration/listings/witnesses.test.ts',
  },
  {
    name: 'a page by partition goes on beyond the end of an owner that has more keys',
    file: 'features/listings/traversal/by-partition.js',
    find: 'next: cut ?? this.startOf(',
    replace: 'next: this.startOf(',
    rule: RULE,
    test: 'test/integration/listings/partition-order.test.ts',
  },
];
