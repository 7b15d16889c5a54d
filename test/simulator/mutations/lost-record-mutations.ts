import type { Mutation } from './mutation.ts';

const LOST_RECORDS = 'test/integration/recovery/lost-records.test.ts';
const FLIPPED_KEYS = 'src/storage/keys/flipped-keys.slow.test.ts';

/** Records that a disk loses without an error, and versions that a message omits. */
export const LOST_RECORD_MUTATIONS: readonly Mutation[] = [
  {
    name: 'a record that a running node has lost counts as absent',
    rule: 'loss-is-noticed',
    file: 'storage/contents.js',
    find: 'this.lost.confirmAbsent(partition, stateKey);',
    replace: '{}',
    checkers: [
      'acknowledged writes',
      'strict quorum',
      'monotonic reads',
      'clocks',
      'contents',
      'convergence',
      'damage',
    ],
    seedsMax: 1,
    scenario: 'running nodes lose objects while everybody reads',
  },
  {
    name: 'a start does not compare the digests of its keys',
    rule: 'loss-is-noticed',
    file: 'storage/keys/table-repair.js',
    find: 'ownRecordOf(table).hasDigests',
    replace: 'false',
    test: FLIPPED_KEYS,
  },
  {
    name: 'a state file whose keys are out of order is not rebuilt',
    rule: 'loss-is-noticed',
    file: 'storage/keys/table-repair.js',
    find: 'await state.rebuild(keeps);',
    replace: '',
    test: FLIPPED_KEYS,
  },
  {
    name: 'a scan does not check where its search ends',
    rule: 'loss-is-noticed',
    file: 'storage/state/state-format.js',
    find: 'return this.table.misleads(key);',
    replace: 'return false;',
    test: FLIPPED_KEYS,
  },
  {
    name: 'a hidden record is forgotten before the rebuild that would find it',
    rule: 'loss-is-noticed',
    file: 'storage/keys/lost-keys.js',
    find: 'this.needsRepair || !this.remove(partition, fingerprint)',
    replace: '!this.remove(partition, fingerprint)',
    test: FLIPPED_KEYS,
  },
  {
    name: 'a full comparison omits the keys that its sender has lost',
    rule: 'loss-is-noticed',
    file: 'repair/anti-entropy/messages/compare.js',
    find: 'store.lostKeys.verify(partition);',
    replace: '{}',
    test: LOST_RECORDS,
  },
  {
    name: 'only the last page of a full comparison is verified',
    rule: 'loss-is-noticed',
    file: 'repair/anti-entropy/messages/compare.js',
    find: 'store.lostKeys.verifyRange(partition, after, last);',
    replace: '{}',
    test: LOST_RECORDS,
  },
  {
    name: 'a lost record is forgotten without asking the other owners for its key',
    rule: 'loss-is-noticed',
    file: 'recovery/lost-key-search.js',
    find: 'others.length === 0',
    replace: 'true',
    test: LOST_RECORDS,
  },
  {
    name: 'one lost record makes its owner forget the deletes of the partition',
    rule: 'no-resurrection',
    file: 'storage/keys/written-keys.js',
    find: 'written?.onlyMissingIn(keys.digest)',
    replace: 'undefined',
    test: LOST_RECORDS,
  },
  {
    name: 'a reply with only dots omits a tombstone',
    rule: 'latest-touch-wins',
    file: 'core/causality/partial-container.js',
    find: '!mayBeLaterCopy(version)',
    replace: '!mayBeLaterCopy(version) || version[0] === 2',
    test: 'test/integration/replica/dots-only-replies.test.ts',
  },
];
