import type { Mutation } from './mutation.ts';

const TRANSACTION = 'features/transactions/transaction.js';
const ATTEMPT = 'features/transactions/attempt.js';
const RECORDS = 'features/transactions/records.js';
const STEPS = 'features/linearizable/paxos/lock-steps.js';
const PROPOSER = 'features/linearizable/paxos/proposer.js';
const CHAIN = 'features/linearizable/paxos/version-chain.js';
const WRITE = 'features/linearizable/paxos/linearizable-write.js';
const RENEWALS = 'features/transactions/renewals.js';
const QUEUES = 'features/linearizable/proposer/lock-queues.js';

const SERIALIZABILITY = { checkers: ['agreement'], among: 'transaction plans', seedsMax: 30 } as const;
const CUTS = { ...SERIALIZABILITY, file: 'features/backups/backed-up-keys.js', checkers: ['cuts'] } as const;
const STEP_TESTS = 'src/features/linearizable/paxos/lock-steps.test.ts';
const COORDINATORS = 'test/integration/transactions/coordinators.test.ts';
const CONTENTION = 'test/integration/transactions/contention.test.ts';
const LOCKED_KEYS = 'test/integration/transactions/locked-keys.test.ts';
const LIMITS = 'test/integration/transactions/limits.test.ts';

/** Transactions: their locks, their records, and the requests that wait for them. */
export const TRANSACTION_MUTATIONS: readonly Mutation[] = [
  {
    name: 'a read passes the lock of a transaction',
    rule: 'only-unlock-changes',
    file: 'features/linearizable/proposer/round-machine.js',
    find: "verdict === 'read' && hasLock(current) &&",
    replace: 'false &&',
    ...SERIALIZABILITY,
  },
  {
    name: 'a read without a ballot passes the lock of a transaction',
    rule: 'only-unlock-changes',
    file: 'features/linearizable/requests/request-machine.js',
    find: 'hasLock(state.current) && !read.isOneEnough',
    replace: 'false',
    ...SERIALIZABILITY,
  },
  {
    name: 'a write passes the lock of a transaction',
    rule: 'only-unlock-changes',
    file: WRITE,
    find: 'if (hasLock(current))',
    replace: 'if (hasLock(current) && write.step !== undefined)',
    test: STEP_TESTS,
  },
  {
    name: 'a listing ignores the locks of transactions',
    rule: 'only-unlock-changes',
    file: 'features/listings/key-source.js',
    find: 'stored?.siblings.find(hasLock)',
    replace: 'undefined',
    test: LOCKED_KEYS,
  },
  {
    name: 'the lock of a transaction changes the ETag',
    rule: 'only-unlock-changes',
    file: PROPOSER,
    find: 'const { record, since, patienceMs, lifeMs, isWrite } = step;',
    replace: `const { record, since, patienceMs, lifeMs, isWrite } = step;
      if (!isAbsent(chain.current)) chain.write({ ...write, idempotencyKey: record }, origin);`,
    test: STEP_TESTS,
  },
  {
    name: 'the expiry of a value replaces the lock of a transaction',
    rule: 'only-unlock-changes',
    file: WRITE,
    find: 'return !hasLock(current) && isExpired(',
    replace: 'return isExpired(',
    test: LOCKED_KEYS,
  },
  {
    name: 'a tombstone is purged with the lock of a transaction',
    rule: 'only-unlock-changes',
    file: 'core/reduction/linearizable.js',
    find: 'if (isLocked(sibling.version)) {',
    replace: 'if (isLocked(sibling.version) && !headOf(sibling.version).isTombstone) {',
    test: LOCKED_KEYS,
  },
  {
    name: 'a check of a transaction takes no lock',
    rule: 'record-decides',
    file: ATTEMPT,
    find: 'this.locks.set(item, lock);',
    replace: `{ this.locks.set(item, lock);
      if (!isWrite) await Promise.all(unlockAll(deps, record, [{ bucket, key, id: lock.id, isApplied: false }], plan.endMs)); }`,
    test: COORDINATORS,
  },
  {
    name: 'the locks of a transaction share one id',
    rule: 'record-decides',
    file: CHAIN,
    find: 'id: this.ballot.timestamp, dueMs',
    replace: 'id: 1, dueMs',
    test: STEP_TESTS,
  },
  {
    name: 'a blocked request drops the lock of a transaction without a claim',
    rule: 'record-decides',
    file: RECORDS,
    find: 'await claim(deps, lock, undefined, endMs);',
    replace: 'isRecordKey(stored) ? await claim(deps, lock, undefined, endMs) : undefined;',
    ...SERIALIZABILITY,
  },
  {
    name: 'a transaction is refused without a claim',
    rule: 'record-decides',
    file: TRANSACTION,
    find: 'if (attempt.holdsLocks) {',
    replace: 'if (refusal !== undefined) await attempt.drop(); else {',
    test: COORDINATORS,
  },
  {
    name: 'a later claim of a transaction replaces the first',
    rule: 'record-decides',
    file: STEPS,
    find: "receiptsIn(current).length === 0 || isLaterAbort(step, current) ? 'change' : 'done'",
    replace: "'change'",
    test: STEP_TESTS,
  },
  {
    name: 'the record of a transaction ends with the bucket of its first key',
    rule: 'record-decides',
    file: RECORDS,
    find: 'return lockOf(current);',
    replace: `const [first] = lockOf(current)?.commit?.members ?? [];
      return first && isDeleted(deps, first.bucket) ? undefined : lockOf(current);`,
    test: LOCKED_KEYS,
  },
  {
    name: 'a read of several keys, as a transaction, reads them once',
    rule: 'record-decides',
    file: TRANSACTION,
    find: '(await readAgain()).hasChanged',
    replace: 'false',
    test: 'test/integration/transactions/transactions.test.ts',
  },
  {
    name: 'a dump drops the locks of a committed transaction',
    rule: 'record-decides',
    find: 'isApplied ? asIfApplied(locked)',
    replace: 'false ? asIfApplied(locked)',
    ...CUTS,
  },
  {
    name: 'a dump applies the locks of a transaction without a commit',
    rule: 'record-decides',
    find: 'isApplied ? asIfApplied(locked)',
    replace: 'true ? asIfApplied(locked)',
    ...CUTS,
  },
  {
    name: 'a cut ignores the order of the messages of a transaction',
    rule: 'backups-are-cuts',
    ...CUTS,
    file: 'replication/replica/cut-clock.js',
    find: 'this.highest = timestampAfter(last, nowMs + this.offsetMs);',
    replace: 'this.own = timestampAfter(this.own ?? NO_TIMESTAMP, clock.wallMs()); return this.own;',
  },
  {
    name: 'only the first abort of a transaction stores its stamp',
    rule: 'aborts-stay',
    file: STEPS,
    find: '|| isLaterAbort(step, current)',
    replace: '',
    test: STEP_TESTS,
  },
  {
    name: 'the commit of a transaction ignores the floor',
    rule: 'aborts-stay',
    file: PROPOSER,
    find: 'commit === undefined || mayHaveAborted',
    replace: 'commit === undefined',
    test: STEP_TESTS,
  },
  {
    name: 'the commit of a transaction stores nothing below the floor',
    rule: 'aborts-stay',
    file: PROPOSER,
    find: 'write.step && verdictOnStep(write.step, current);',
    replace: `write.step?.commit && this.local.floor() > write.step.stamp
      ? 'done' : write.step && verdictOnStep(write.step, current);`,
    test: STEP_TESTS,
  },
  {
    name: 'the record of a transaction is unlocked with its keys',
    rule: 'record-ends-last',
    file: ATTEMPT,
    find: 'const results = new Map(',
    replace: 'void unlockRecord(deps, ofRecord); const results = new Map(',
    test: COORDINATORS,
  },
  {
    name: 'the lock of a transaction ignores its receipt',
    rule: 'receipts-tell-commits',
    file: WRITE,
    find: 'if (receipt !== undefined)\n        return isSame',
    replace: "if (receipt !== undefined && write.step?.kind !== 'lock') return isSame",
    ...SERIALIZABILITY,
  },
  {
    name: 'the generated name of a transaction is forgotten like that of a write',
    rule: 'receipts-tell-commits',
    file: TRANSACTION,
    find: 'GENERATED_NAME + deps.newIdempotencyKey()',
    replace: 'deps.newIdempotencyKey()',
    test: COORDINATORS,
  },
  {
    name: 'nothing settles the overdue lock of a transaction',
    rule: 'bounded-locks',
    file: 'features/linearizable/proposer/expiry.js',
    find: 'return this.settle(key, lock);',
    replace: 'return Promise.resolve();',
    ...SERIALIZABILITY,
    checkers: ['locks'],
  },
  {
    name: 'the lock of a transaction is overdue after a second',
    rule: 'bounded-locks',
    file: CHAIN,
    find: 'Math.floor(this.nowMs) + lifeMs',
    replace: 'Math.floor(this.nowMs) + Math.min(lifeMs, 1000)',
    test: COORDINATORS,
  },
  {
    name: 'the patience of a transaction grows with its own timeout',
    rule: 'bounded-locks',
    file: TRANSACTION,
    find: 'share * deps.requestMs',
    replace: 'share * this.request.timeoutMs',
    test: COORDINATORS,
  },
  {
    name: 'the patience of a transaction does not grow',
    rule: 'bounded-locks',
    file: TRANSACTION,
    find: 'wantedMs *= 2',
    replace: 'wantedMs *= 1',
    test: COORDINATORS,
  },
  {
    name: 'a blocked request aborts a transaction at once',
    rule: 'bounded-locks',
    file: QUEUES,
    find: 'this.settleAfter(lock.patienceMs,',
    replace: 'this.settleAfter(0,',
    test: CONTENTION,
  },
  {
    name: 'a blocked request never aborts a transaction',
    rule: 'bounded-locks',
    file: QUEUES,
    find: 'this.deps.settle(key, lock)',
    replace: 'Promise.resolve()',
    test: COORDINATORS,
  },
  {
    name: 'a transaction does not renew its locks',
    rule: 'bounded-locks',
    file: RENEWALS,
    find: 'for (const owner of new Set(owners',
    replace: 'for (const owner of new Set([]',
    test: COORDINATORS,
  },
  {
    name: 'a transaction that is stuck renews its locks',
    rule: 'bounded-locks',
    file: RENEWALS,
    find: 'clock.monotonicMs() <= this.endMs',
    replace: 'true',
    test: COORDINATORS,
  },
  {
    name: 'a transaction keeps its keys while it waits for an older one',
    rule: 'bounded-locks',
    file: STEPS,
    find: '!step.holdsOthers',
    replace: 'true',
    test: STEP_TESTS,
  },
  {
    name: 'the youngest transaction gets a busy key first',
    rule: 'bounded-locks',
    file: STEPS,
    find: 'return step.since;',
    replace: 'return Number.MAX_SAFE_INTEGER - step.since;',
    test: CONTENTION,
  },
  {
    name: 'a quota ignores the value in the lock of a transaction',
    rule: 'quota-counts-data',
    file: 'features/linearizable/proposer/proposal-storage.js',
    find: '? applied : dropped',
    replace: '? dropped : dropped',
    test: LIMITS,
  },
];
