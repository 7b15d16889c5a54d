import type { Mutation } from './mutation.ts';

const ABANDONED = 'test/integration/writes/abandoned-attempts.test.ts';
const FINAL = { rule: 'final-timestamps', test: ABANDONED } as const;
const TWINS = { rule: 'attempts-end-together', test: 'src/core/crdt/duplicate-entries.slow.test.ts' } as const;
const RETRIES = { rule: 'retries-stay-remembered', test: ABANDONED } as const;
const SIMULATED = { among: 'retry plans', seedsMax: 150 } as const;

/** What keeps an abandoned attempt from doing harm. */
export const ATTEMPT_MUTATIONS: readonly Mutation[] = [
  {
    name: 'the expiry of a value does not record its beginning',
    rule: 'expiry-names-beginning',
    file: 'core/crdt/apply-operation.js',
    find: '? this.beganMs : this.sinceMs',
    replace: '? this.sinceMs : this.sinceMs',
    test: ABANDONED,
  },
  {
    name: 'the first attempt of an operation does not read for its receipt',
    file: 'coordinator/write/write-policy.js',
    find: 'holds(row[1], isKeyed)',
    replace: "holds(row[1], isKeyed) && write.attempt !== 'first'",
    ...FINAL,
  },
  {
    name: 'an operation is raised above the entries that have arrived since its read',
    file: 'replica/writes/crdt-operations.js',
    find: 'isTimestampFinal ? given',
    replace: 'false ? given',
    ...FINAL,
  },
  {
    name: 'an operation replaces entries that are later than its read',
    file: 'core/crdt/apply-operation.js',
    find: 'timestamp > this.ctx.timestamp',
    replace: 'false',
    ...FINAL,
  },
  {
    name: 'an operation gets a new timestamp after it has waited for a majority in vain',
    file: 'coordinator/write/read-before-write.js',
    find: 'hasMajority ? summary.timestamp : summary.latest + 1',
    replace: 'summary.timestamp',
    ...FINAL,
  },
  {
    name: 'an operation without a majority ignores the entries that it has read',
    file: 'coordinator/write/read-before-write.js',
    find: 'summary.latest + 1',
    replace: '0',
    ...FINAL,
  },
  {
    name: 'a summary ignores the timestamps of a large value',
    file: 'replica/messages/key-summaries.js',
    find: 'values === siblings ? NO_TIMESTAMP',
    replace: 'values === siblings || siblings.length > 64 ? NO_TIMESTAMP',
    ...FINAL,
  },
  {
    name: 'an entry is shown although a removal has taken its twin',
    file: 'core/crdt/crdt-kind.js',
    find: 'hidden.size === 0 ? values',
    replace: 'true ? values',
    ...TWINS,
  },
  {
    name: 'an entry is hidden whatever its attempt has replaced',
    file: 'core/crdt/duplicate-entries.js',
    find: 'own.replaced !== NOTHING_REPLACED && own.replaced !== twin.replaced',
    replace: 'false',
    ...TWINS,
  },
  {
    name: 'an attempt does not count the entries that it removes as replaced',
    file: 'core/crdt/apply-operation.js',
    find: 'one.sibling.dot)) && this.cover(one))',
    replace: 'one.sibling.dot)) && this.cover(one) && false)',
    ...TWINS,
  },
  {
    name: 'the expiry of a twin hides an entry',
    file: 'core/crdt/duplicate-entries.js',
    find: '<= timestampMs(twin.timestamp)',
    replace: '<= Infinity',
    ...TWINS,
  },
  {
    name: 'receipts go before the entry that they hide',
    file: 'core/crdt/crdt-kind.js',
    find: ' && !hiding?.has(sibling)',
    replace: '',
    ...TWINS,
  },
  {
    name: 'no owner deletes a hidden entry',
    rule: 'attempts-end-together',
    file: 'replica/partition/partition-replica.js',
    find: 'hidden.length > 0 &&',
    replace: 'false &&',
    test: ABANDONED,
  },
  {
    name: 'later writes evict the receipt of a retry like any other',
    file: 'core/idempotency/receipts.js',
    find: ' || isAmongRetries',
    replace: '',
    ...RETRIES,
  },
  {
    name: 'the receipt of a retry goes because time has passed',
    file: 'repair/anti-entropy/spent-receipts.js',
    find: 'return this.stability.isStable(',
    replace: 'return true || this.stability.isStable(',
    ...RETRIES,
  },
  {
    name: 'in a simulation, the expiry of a value does not record its beginning',
    rule: 'expiry-names-beginning',
    file: 'core/crdt/apply-operation.js',
    find: '? this.beganMs : this.sinceMs',
    replace: '? this.sinceMs : this.sinceMs',
    checkers: ['lost update', 'early expiry', 'exact value'],
    ...SIMULATED,
  },
  {
    name: 'in a simulation, the first attempt of an operation does not read for its receipt',
    rule: 'final-timestamps',
    file: 'coordinator/write/write-policy.js',
    find: 'holds(row[1], isKeyed)',
    replace: "holds(row[1], isKeyed) && write.attempt !== 'first'",
    checkers: ['lost update', 'early expiry', 'late expiry', 'exact value'],
    ...SIMULATED,
  },
  {
    name: 'in a simulation, an entry is shown although a removal has taken its twin',
    rule: 'attempts-end-together',
    file: 'core/crdt/crdt-kind.js',
    find: 'hidden.size === 0 ? values',
    replace: 'true ? values',
    checkers: ['removed update'],
    ...SIMULATED,
  },
  {
    name: 'in a simulation, an entry is hidden whatever its attempt has replaced',
    rule: 'attempts-end-together',
    file: 'core/crdt/duplicate-entries.js',
    find: 'own.replaced !== NOTHING_REPLACED && own.replaced !== twin.replaced',
    replace: 'false',
    checkers: ['lost update'],
    ...SIMULATED,
  },
];
