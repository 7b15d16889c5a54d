import type { Mutation } from './mutation.ts';

/** Readers that follow the changes of a bucket. */
export const FEED_MUTATIONS: readonly Mutation[] = [
  {
    name: 'a reader is not told of a change',
    rule: 'cursor-follows-data',
    file: 'features/listings/changed-keys.js',
    find: 'entries.push({ key, container });',
    replace: 'if (entries.length !== 1) entries.push({ key, container });',
    checkers: ['feeds'],
    seedsMax: 60,
    features: ['feeds'],
  },
];
