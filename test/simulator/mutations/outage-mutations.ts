import type { Mutation } from './mutation.ts';

const WITHOUT_MAJORITY = 'test/integration/writes/without-majority.test.ts';
const STALE_COORDINATOR = 'test/integration/writes/stale-coordinator.test.ts';
const MISSING_KEYS = 'test/integration/linearizable/missing-keys.test.ts';
const FULL_DISK = 'test/integration/coordinator/full-disk.test.ts';
const EXPIRY_ENTRY = 'src/core/crdt/expiry-entry.test.ts';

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
  {
    name: 'an owner that may be behind applies an operation at once',
    rule: 'current-key-first',
    file: 'coordinator/write/key-refresh.js',
    find: ' && mayBeBehind(deps, message)',
    replace: ' && false',
    test: STALE_COORDINATOR,
  },
  {
    name: 'an owner counts as current as soon as it hears the others again',
    rule: 'current-key-first',
    file: 'coordinator/write/key-refresh.js',
    find: ' || !hasSynced || completedSync.startedMs < heardSinceMs',
    replace: '',
    test: STALE_COORDINATOR,
  },
  {
    name: 'an owner rejects a write for a type whose delete it has missed',
    rule: 'current-key-first',
    file: 'coordinator/write/key-refresh.js',
    find: "error.code === 'wrong-type'",
    replace: 'false',
    test: STALE_COORDINATOR,
  },
  {
    name: 'the retry of an addition does not read for its receipt',
    rule: 'idempotent-retries',
    file: 'coordinator/write/write-machine.js',
    find: ' || mayRestore(this.task)',
    replace: '',
    test: STALE_COORDINATOR,
  },
  {
    name: 'an addition gives the expiry no entry of its own',
    rule: 'removals-keep-expiry',
    file: 'core/crdt/apply-operation.js',
    find: 'if (expiry === undefined)',
    replace: 'if (expiry === undefined || !isRemoval)',
    test: EXPIRY_ENTRY,
  },
  {
    name: 'a removal writes the expiry that it knows with a new timestamp',
    rule: 'removals-keep-expiry',
    file: 'core/crdt/apply-operation.js',
    find: "field: '' }, expiry)",
    replace: "field: '' }, { ...expiry, timestamp })",
    test: EXPIRY_ENTRY,
  },
  {
    name: "a removal applies its bucket's ttl",
    rule: 'removals-keep-expiry',
    file: 'coordinator/write/eventual-writes.js',
    find: 'onlyRemoves(change.operation)',
    replace: 'false',
    test: STALE_COORDINATOR,
  },
  {
    name: 'a read of a missing key needs a ballot while promises are in doubt',
    rule: 'misses-store-nothing',
    file: 'features/linearizable/proposer/fast-read-machine.js',
    find: 'electorate.showsMissing(replies)',
    replace: 'false',
    test: MISSING_KEYS,
  },
  {
    name: 'a read without a quorum prepares a ballot for a missing key',
    rule: 'misses-store-nothing',
    file: 'features/linearizable/proposer/round-machine.js',
    find: 'read.hasFoundNothing ?',
    replace: 'false ?',
    test: MISSING_KEYS,
  },
  {
    name: 'a write trusts a missing version while promises are in doubt',
    rule: 'misses-store-nothing',
    file: 'features/linearizable/proposer/round-machine.js',
    find: "state.kind !== 'chosen' && ",
    replace: "state.kind === 'undecided' && ",
    test: MISSING_KEYS,
  },
  {
    name: 'reads may use none of a reserve that was never free',
    rule: 'monotonic-reads',
    file: 'storage/space-monitor.js',
    find: '(this.reserveFound ?? reserve)',
    replace: 'reserve',
    test: FULL_DISK,
  },
];
