import type { Mutation } from './mutation.ts';

const scenario = 'keys are replaced, deleted, and expire all at once, in every kind of bucket';

/** What is left of keys that come and go. */
export const CHURN_MUTATIONS: readonly Mutation[] = [
  {
    name: 'deletes are remembered for ever where the last write wins',
    rule: 'no-resurrection',
    file: 'core/reduction/value.js',
    find: 'return timestamp > lwwUntil || isStable(timestamp);',
    replace: 'return timestamp > lwwUntil;',
    checkers: ['remains'],
    seedsMax: 1,
    scenario,
  },
  {
    name: 'deletes that were agreed on are remembered for ever',
    rule: 'floor-before-forgetting',
    file: 'core/reduction/linearizable.js',
    find: 'if (head.isTombstone && isStable(head.timestamp, sibling.dot))',
    replace: 'if (false)',
    checkers: ['remains'],
    seedsMax: 1,
    scenario,
  },
  {
    name: 'the time at which a value would have ended outlives the value',
    rule: 'no-resurrection',
    file: 'replication/replica/expiry/expiry-index.js',
    find: 'obsoleteTimesOf(changed.removed, after.siblings)',
    replace: '[]',
    checkers: ['remains'],
    seedsMax: 1,
    scenario,
  },
  {
    name: 'a promise outlives the version that it was given for',
    rule: 'keep-promises',
    file: 'features/linearizable/acceptor/promise-store.js',
    find: 'this.open.delete(record);\n        if',
    replace: 'if',
    checkers: ['remains'],
    seedsMax: 1,
    scenario,
  },
  {
    name: 'a remembered delete stays beside the value that follows it',
    rule: 'no-resurrection',
    file: 'storage/checkpoint.js',
    find: 'before !== undefined && oldRegion !== region',
    replace: "before !== undefined && region === 'nowhere'",
    test: 'test/integration/replica/replaced-tombstones.test.ts',
  },
];
