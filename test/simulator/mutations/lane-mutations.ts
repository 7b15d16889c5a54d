import type { Mutation } from './mutation.ts';

const LANES = 'test/integration/writes/lanes.test.ts';
const REPLACEMENT = 'src/core/reduction/replacement.test.ts';
const SLOW_DISKS = 'batches are written at one owner while the others have slow disks, and the power fails';

/** Writes that share a machine, and the shortcut of the merge. */
export const LANE_MUTATIONS: readonly Mutation[] = [
  {
    name: 'a write with an unusual reply stays in its lane',
    rule: 'as-if-alone',
    file: 'replication/coordinator/driver/driver.js',
    find: 'if (leaving.length === 0)',
    replace: 'if (true)',
    test: LANES,
  },
  {
    name: 'a summary with a receipt counts as usual',
    rule: 'as-if-alone',
    file: 'replication/coordinator/write/usual-replies.js',
    find: '!reply.summary.hasWrite &&',
    replace: '',
    test: 'src/replication/coordinator/write/write-machine.test.ts',
  },
  {
    name: 'writes with different quorums share a lane',
    rule: 'as-if-alone',
    file: 'replication/coordinator/write/lanes.js',
    find: 'one.w === other.w &&',
    replace: '',
    test: LANES,
  },
  {
    name: 'writes with different timeouts share a lane',
    rule: 'as-if-alone',
    file: 'replication/coordinator/write/lanes.js',
    find: 'areSimilarTimeouts(first.timeoutMs, entrant.timeoutMs) &&',
    replace: '',
    test: LANES,
  },
  {
    name: 'a write that leaves its lane misses the replies that are under way',
    rule: 'as-if-alone',
    file: 'replication/coordinator/driver/exchange.js',
    find: 'this.followers.push(follower);',
    replace: '',
    test: 'src/replication/coordinator/driver/driver.test.ts',
  },
  {
    name: 'an owner acknowledges a lane before its flush',
    rule: 'ack-after-flush',
    file: 'platform/rpc/batch-handler.js',
    find: 'if (flushes.size === 0)',
    replace: 'if (true)',
    checkers: ['copies', 'acknowledgements', 'strict quorum', 'acknowledged writes', 'shown values'],
    seedsMax: 1,
    scenario: SLOW_DISKS,
  },
  {
    name: 'a write continues the run of a block although its context differs',
    rule: 'clock-matches-data',
    file: 'replication/replica/messages/block.js',
    find: 'equalDotSets(addDots(previous.container.context, write.dots), write.container.context)',
    replace: 'true',
    test: 'src/replication/replica/messages/block.test.ts',
  },
  {
    name: 'a write whose key is cold is not sent again',
    rule: 'as-if-alone',
    file: 'replication/coordinator/write/usual-replies.js',
    find: "outcome.cause !== 'cold-key'",
    replace: 'true',
    test: 'test/integration/coordinator/cold-keys.test.ts',
  },
  {
    name: 'a write replaces all of a key although its dot is known',
    rule: 'one-merge',
    file: 'core/reduction/replacement.js',
    find: ' || hasSeen(mine, causalClock, dot)',
    replace: '',
    test: REPLACEMENT,
  },
  {
    name: 'a write replaces a sibling that it does not cover',
    rule: 'one-merge',
    file: 'core/reduction/replacement.js',
    find: ' && hasDot(container.context, old.dot)',
    replace: '',
    checkers: ['invariant', 'crash'],
    seedsMax: 10,
  },
  {
    name: 'a write replaces a sibling without its receipts',
    rule: 'one-merge',
    file: 'core/reduction/replacement.js',
    find: 'inheritsReceipts(old, next));',
    replace: 'true);',
    test: REPLACEMENT,
  },
  {
    name: 'a write replaces a winner without its rank',
    rule: 'one-merge',
    file: 'core/reduction/replacement.js',
    find: 'return keepsWinner &&',
    replace: 'return true &&',
    test: REPLACEMENT,
  },
];
