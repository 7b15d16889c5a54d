import type { Mutation } from './mutation.ts';

const WITHOUT_MAJORITY = 'test/integration/writes/without-majority.test.ts';

/** Writes while owners are down, or have just returned. */
export const OUTAGE_MUTATIONS: readonly Mutation[] = [
  {
    name: 'fallbacks end the read before a write, although an owner is up',
    rule: 'read-before-write',
    file: 'coordinator/write/summary-read.js',
    find: ' || this.awaitsOwner()',
    replace: '',
    test: WITHOUT_MAJORITY,
  },
  {
    name: 'a delete that has read no owner is acknowledged',
    rule: 'read-before-write',
    file: 'coordinator/write/read-before-write.js',
    find: "return change.kind === 'delete' && !isLww;",
    replace: 'return false;',
    test: WITHOUT_MAJORITY,
  },
  {
    name: 'the first attempt of a put only adds a sibling without a majority',
    rule: 'idempotent-retries',
    file: 'coordinator/write/eventual-writes.js',
    find: 'request.ageMs === 0',
    replace: 'false',
    test: WITHOUT_MAJORITY,
  },
  {
    name: 'a put without an age passes for a first attempt',
    rule: 'idempotent-retries',
    file: 'coordinator/write/eventual-writes.js',
    find: 'request.ageMs === 0',
    replace: '!request.ageMs',
    test: WITHOUT_MAJORITY,
  },
];
