import type { Mutation } from './mutation.ts';

const COMMON = { checkers: ['collections', 'pages', 'space'], features: ['collections'] } as const;

/** Large collections. */
export const PAGE_MUTATIONS: readonly Mutation[] = [
  {
    name: 'a head is proposed while only its proposer has the new pages',
    rule: 'pages-before-head',
    file: 'features/collections/pages/change-pages.js',
    find: 'await replicatePages(deps, changes, electorate, timeoutMs);',
    replace: '',
    seedsMax: 5,
    ...COMMON,
  },
  {
    name: 'pages are deleted although a later proposal may refer to them',
    rule: 'sweep-older-pages',
    file: 'features/collections/pages/page-sweeper.js',
    find: 'compareBallots(birth, chosen) < 0',
    replace: 'true',
    seedsMax: 50,
    ...COMMON,
  },
  {
    name: 'pages that nothing reaches stay',
    rule: 'sweep-older-pages',
    file: 'features/collections/pages/page-sweeper.js',
    find: 'if (names.length > 0)',
    replace: 'if (false)',
    seedsMax: 5,
    ...COMMON,
  },
  {
    name: 'a reader keeps all garbage of its key',
    rule: 'bounded-garbage',
    file: 'features/collections/pages/page-sweeper.js',
    find: 'if (dueMs > this.nowMs)',
    replace: 'if (dueMs > this.nowMs || this.holdsOf(candidate).length > 0)',
    seedsMax: 30,
    ...COMMON,
  },
  {
    name: 'a sweep deletes the pages that a reader holds',
    rule: 'bounded-garbage',
    file: 'features/collections/pages/page-sweeper.js',
    find: 'this.deps.pageHolds.of(key)',
    replace: '[]',
    seedsMax: 30,
    ...COMMON,
  },
  {
    name: 'removed members stay in their pages for as long as their edits are small',
    rule: 'bounded-garbage',
    file: 'features/collections/tree/tree-balance.js',
    find: 'removed > REMOVED_SHARE * bytes',
    replace: 'false',
    seedsMax: 30,
    ...COMMON,
  },
  {
    name: 'a full disk keeps garbage that is a small share of its key',
    rule: 'bounded-garbage',
    file: 'features/collections/pages/page-sweeper.js',
    find: 'this.isFull ? 0 : GARBAGE_SHARE * keptBytes',
    replace: 'GARBAGE_SHARE * keptBytes',
    seedsMax: 30,
    ...COMMON,
  },
  {
    name: 'replaced pages count for the quota',
    rule: 'bounded-garbage',
    file: 'replication/replica/writes/quotas.js',
    find: 'localBytes += this.bytesOf(partition, bucket);',
    replace: `localBytes += this.deps.store.scan(partition, undefined, Infinity)
      .reduce((sum, { key, object }) => sum + (key.includes(bucket) ? (object?.length ?? 0) : 0), 0);`,
    seedsMax: 30,
    ...COMMON,
    features: ['collections', 'quotas'],
  },
];
