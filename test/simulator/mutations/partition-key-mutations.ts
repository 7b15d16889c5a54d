import type { Mutation } from './mutation.ts';

/** Listings that ask only the owners of one partition key. */
export const PARTITION_KEY_MUTATIONS: readonly Mutation[] = [
  {
    name: 'a key is placed by all of its name, and listed by its partition key',
    rule: 'quorums-intersect',
    file: 'core/ring/partitioner.js',
    find: 'hash64(partitionKeyOf(key))',
    replace: 'hash64(key)',
    checkers: ['listings'],
    features: ['keys', 'partition-keys'],
    seedsMax: 20,
  },
  {
    name: 'a range with two partition keys is listed from the partition of the first',
    rule: 'quorums-intersect',
    file: 'core/ring/partition-key.js',
    find: '<= 0 ? partitionKey : undefined',
    replace: '<= 0 ? partitionKey : partitionKey',
    checkers: ['listings'],
    features: ['keys', 'partition-keys'],
    seedsMax: 20,
  },
];
