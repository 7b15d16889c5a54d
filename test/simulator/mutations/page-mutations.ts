import type { Mutation } from './mutation.ts';

const COMMON = { checkers: ['collections', 'pages'], features: ['collections'] } as const;

/** Large collections. */
export const PAGE_MUTATIONS: readonly Mutation[] = [
  {
    name: 'a head is proposed while only its proposer has the new pages',
    rule: 'L13',
    file: 'coordinator/pages/page-writer.js',
    find: 'await replicatePages(deps, deps.pageStore.create(address, some, birth, isGrowth), electorate);',
    replace: 'deps.pageStore.create(address, some, birth, isGrowth);',
    seedsMax: 5,
    ...COMMON,
  },
  {
    name: 'pages are deleted although a later proposal may refer to them',
    rule: 'L14',
    file: 'coordinator/pages/page-sweeper.js',
    find: 'compareBallots(birth, chosen) < 0',
    replace: 'true',
    seedsMax: 200,
    ...COMMON,
  },
  {
    name: 'pages that nothing reaches stay',
    rule: 'L14',
    file: 'coordinator/pages/page-sweeper.js',
    find: 'if (names.length > 0)',
    replace: 'if (false)',
    seedsMax: 5,
    ...COMMON,
  },
];
