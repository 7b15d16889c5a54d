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
];
