import type { Mutation } from './mutation.ts';

/** What a replica decides about versions by itself: which one is the last, what has expired, what has come again. */
export const VERSION_MUTATIONS: readonly Mutation[] = [
  {
    name: 'a value is shown after its time',
    rule: 'fixed-expiry',
    file: 'core/reduction/value.js',
    find: '!one.isTombstone && !isExpired(one, nowMs)',
    replace: '!one.isTombstone',
    checkers: ['expiry'],
    seedsMax: 20,
    features: ['special-buckets'],
  },
  {
    name: 'expired values stay on the disk',
    rule: 'fixed-expiry',
    file: 'replication/replica/expiry/expiry-index.js',
    find: 'dueTimesOf(changed.added)',
    replace: '[]',
    checkers: ['expiry', 'last write'],
    seedsMax: 20,
    features: ['special-buckets'],
  },
  {
    name: 'nothing warns that values expire late after the time was set back',
    rule: 'fixed-expiry',
    file: 'replication/replica/hybrid-clock.js',
    find: 'timestampMs(this.last) - Math.floor(this.nowMs())',
    replace: '0',
    test: 'test/integration/admin/late-expiry.test.ts',
  },
  {
    name: 'where the last write wins, the first one does',
    rule: 'causal-timestamps',
    file: 'core/reduction/value.js',
    find: 'compareTimestamps(one, other) < 0',
    replace: 'compareTimestamps(one, other) > 0',
    checkers: ['last write'],
    seedsMax: 20,
    features: ['special-buckets'],
  },
  {
    name: 'a write that comes again is carried out again',
    rule: 'idempotent-retries',
    file: 'replication/replica/writes/new-versions.js',
    find: 'return receipt?.dots;',
    replace: 'return undefined;',
    checkers: ['repeated writes'],
    seedsMax: 20,
    features: ['special-buckets'],
  },
];
