import type { Mutation } from './mutation.ts';

const WORKAROUNDS = 'storage/state/free-list-workarounds.js';
const TABLE = 'storage/state/lmdb-state-table.js';
const INJECTED = { rule: 'commits-get-through', test: 'src/storage/state/free-list-workarounds.test.ts' };
const REAL = { ...INJECTED, test: 'src/storage/state/free-list-workarounds.slow.test.ts' };

/** The workarounds for LMDB's list of free pages. */
export const FREE_LIST_MUTATIONS: readonly Mutation[] = [
  {
    ...REAL,
    name: 'a start repeats the commit that has ended the last one',
    file: WORKAROUNDS,
    find: 'isChangeDue = true;\n        this.readers',
    replace: 'isChangeDue = false;\n        this.readers',
  },
  {
    ...INJECTED,
    name: 'no commit is tried again',
    file: WORKAROUNDS,
    find: '!isFreeListFault(error)',
    replace: 'true',
  },
  {
    ...INJECTED,
    name: 'a commit to a damaged file is tried again',
    file: WORKAROUNDS,
    find: '!isFreeListFault(error)',
    replace: 'false',
  },
  {
    ...INJECTED,
    name: 'every attempt of a commit meets the same free pages',
    file: WORKAROUNDS,
    find: 'attempt === PLAIN_ATTEMPTS',
    replace: 'false',
  },
  {
    ...INJECTED,
    name: 'a write fails because the unchanged record cannot be committed',
    file: WORKAROUNDS,
    find: ' && !isLastAttempt',
    replace: '',
  },
  {
    ...INJECTED,
    name: 'a commit does not wait for prefetches',
    file: WORKAROUNDS,
    find: 'await Promise.allSettled(this.readers);',
    replace: '',
  },
  {
    ...INJECTED,
    name: 'the commit that releases pages is not tried again',
    file: TABLE,
    find: 'this.workarounds.changeList()',
    replace: 'this.rewriteRecord()',
  },
  {
    ...INJECTED,
    name: 'a large value is rewritten to change the list of free pages',
    file: TABLE,
    find: 'first.value.length > REWRITTEN_BYTES_MAX',
    replace: 'false',
  },
  {
    ...INJECTED,
    name: 'a retry keeps the checks for missing keys of the failed commit',
    file: TABLE,
    find: 'const checks = [];',
    replace: 'const checks = (batch.checks ??= []);',
  },
  {
    ...INJECTED,
    name: 'retries of commits to a copy are not counted',
    file: 'storage/state/state-files.js',
    find: 'this.table.retries',
    replace: 'undefined',
  },
  {
    ...REAL,
    name: 'a scan that ends early leaves its cursor open',
    file: 'storage/state/state-format.js',
    find: 'this.table.range(start, end, order.isReverse)',
    replace:
      '{ [Symbol.iterator]: () => ((all) => ({ next: () => all.next() }))(this.table.range(start, end, order.isReverse)[Symbol.iterator]()) }',
  },
  {
    ...INJECTED,
    name: 'a merge of two scans leaves a cursor open',
    file: 'storage/merge-sorted.js',
    find: 'first.return?.();',
    replace: '',
    test: 'src/storage/contents.test.ts',
  },
];
