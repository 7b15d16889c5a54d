import type { Mutation } from './mutation.ts';

const LASTING = { rule: 'lasting-receipts', test: 'test/integration/linearizable/lasting-receipts.test.ts' } as const;

/** The archive of linearizable receipts, and the upgrade that it needs. */
export const RECEIPT_MUTATIONS: readonly Mutation[] = [
  {
    name: 'the retry of an increment returns the current sum',
    rule: 'atomic-updates',
    file: 'features/linearizable/requests/requests.js',
    find: 'receiptOf(current, write)?.sum',
    replace: 'undefined',
    checkers: ['agreement'],
    features: ['linearizable'],
    seedsMax: 20,
  },
  {
    name: 'the receipt of another write counts for an increment',
    rule: 'idempotent-retries',
    file: 'features/linearizable/paxos/linearizable-write.js',
    find: ' && write.change.digest === undefined',
    replace: '',
    test: 'test/integration/linearizable/counters.test.ts',
  },
  {
    name: 'receipts that leave a linearizable version stay only in memory',
    file: 'features/linearizable/paxos/proposer.js',
    find: 'nextChunk(current, first, nowMs)',
    replace: 'undefined',
    ...LASTING,
  },
  {
    name: 'a write that may be a retry is applied although the archive has a gap',
    file: 'features/linearizable/paxos/key-past.js',
    find: '? isArchiveComplete :',
    replace: '? true :',
    ...LASTING,
  },
  {
    name: 'the tombstone of an expired value drops the archived receipts',
    file: 'features/linearizable/paxos/linearizable-write.js',
    find: 'const { receipts, roundSize, receiptChunk } = receiptLogOf(current);',
    replace: 'const { receipts, roundSize } = receiptLogOf(current), receiptChunk = undefined;',
    ...LASTING,
  },
  {
    name: 'a node stores the writes of an upgraded one in a folder of the previous format',
    rule: 'upgrade-before-data',
    file: 'platform/rpc/calls.js',
    find: 'this.folder.onPeerFormat(format);',
    replace: '',
    test: 'test/integration/membership/upgraded-folders.test.ts',
  },
];
