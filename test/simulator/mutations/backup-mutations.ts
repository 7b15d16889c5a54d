import type { Mutation } from './mutation.ts';

const MERGE = { file: 'features/backups/merged-copies.js', checkers: ['backups'] } as const;

/** Restores of a whole cluster. */
export const BACKUP_MUTATIONS: readonly Mutation[] = [
  {
    name: 'a restore keeps a failed linearizable write beside the acknowledged one',
    rule: 'one-merge',
    find: 'tryDecode(() => reduce(withSharedTouches(siblings, siblings, isLww), NO_TIMESTAMP)) ?? siblings',
    replace: 'siblings',
    features: ['backups', 'linearizable', 'cut'],
    seedsMax: 100,
    ...MERGE,
  },
  {
    name: 'a restore brings back the keys of a bucket that was deleted between the backups',
    rule: 'bucket-stays-deleted',
    find: '!this.deletedInPartitions[partition]?.has(bucketOf(ownerKeyOf(key)))',
    replace: 'true',
    features: ['backups', 'bucket-deletions'],
    seedsMax: 300,
    ...MERGE,
  },
  {
    name: 'a restore keeps values that another backup has replaced',
    rule: 'one-merge',
    find: 'fill(value ? decodeContainer(value) : EMPTY_CONTAINER, causalClock)',
    replace: '(value ? decodeContainer(value) : EMPTY_CONTAINER)',
    features: ['backups', 'keys'],
    seedsMax: 20,
    ...MERGE,
  },
  {
    name: 'a restore drops values that one of the backups lacks',
    rule: 'clock-matches-data',
    find: 'strip(joined(copies, votes), causalClock)',
    replace: 'strip(joined(copies.map(({ value }) => ({ value, causalClock })), votes), causalClock)',
    features: ['backups', 'crdts'],
    seedsMax: 20,
    ...MERGE,
  },
  {
    name: 'a follower gets splices of an object that it has never had',
    rule: 'clock-matches-data',
    file: 'storage/engine.js',
    find: 'this.checkpointer.completed >= since ? logged : [record]',
    replace: 'logged',
    features: ['backups', 'crdts'],
    checkers: ['backups'],
    seedsMax: 300,
  },
  {
    name: 'messages do not carry the lead of the cut clock',
    rule: 'backups-are-cuts',
    file: 'platform/rpc/calls.js',
    find: 'this.options.cutClock?.observe(timestamp);',
    replace: '',
    features: ['backups', 'keys'],
    checkers: ['backups'],
    seedsMax: 100,
  },
];
