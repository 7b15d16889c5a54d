import type { Mutation } from './mutation.ts';

const ABANDONED = 'test/integration/writes/abandoned-attempts.test.ts';
const FINAL = { rule: 'final-timestamps', test: ABANDONED } as const;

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
];
