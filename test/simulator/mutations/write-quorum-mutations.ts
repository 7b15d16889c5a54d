import type { Mutation } from './mutation.ts';

const WRITE_QUORUMS = 'test/integration/writes/write-quorums.test.ts';

/** The `r` of writes. */
export const WRITE_QUORUM_MUTATIONS: readonly Mutation[] = [
  {
    name: 'a put with r=1 counts as checked by a majority',
    rule: 'ranked-races',
    file: 'replication/coordinator/write/summary-read.js',
    find: 'if (this.wantsMinority)',
    replace: 'if (false)',
    test: WRITE_QUORUMS,
  },
  {
    name: 'a write with an Idempotency-Key may have r=1',
    rule: 'idempotent-retries',
    file: 'replication/coordinator/write/read-level.js',
    find: 'if (!isBelowMajority(r, view.state.n))',
    replace: 'if (true)',
    test: WRITE_QUORUMS,
  },
];
