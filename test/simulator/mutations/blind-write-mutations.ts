import type { Mutation } from './mutation.ts';

/** What a write without a context replaces. */
export const BLIND_WRITE_MUTATIONS: readonly Mutation[] = [
  {
    name: 'a blind write replaces only what its coordinator holds',
    rule: 'C13',
    file: 'coordinator/eventual/write-operation.js',
    find: 'if (this.missed === undefined || this.missed.dots.length === 0)',
    replace: 'if (true)',
    checkers: ['blind writes'],
    seedsMax: 1,
    scenario: 'the first owner misses a value, and then deletes or replaces the key',
  },
  {
    name: 'of two blind puts that are told of each other each replaces the other',
    rule: 'C13',
    file: 'core/kinds/missed-writes.js',
    find: 'return (!isOrdered || timestamp < blind.timestamp || (timestamp === blind.timestamp && compareDots(sibling.dot, dot) < 0));',
    replace: 'return true;',
    checkers: ['replacements'],
    seedsMax: 1,
    scenario: 'two owners that cannot see each other put the same key at the same time',
  },
];
