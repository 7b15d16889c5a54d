import type { Mutation } from './mutation.ts';

const LATE = 'partitions change their owners again and again, and not everybody hears of it in time';
const STAND_INS = 'partitions change their owners again and again, and some are cut off and write for others';
const STEPS_BACK = 'joint partitions lose most of their next owners, step back, and go on';
const STAGES_TEST = 'src/core/cluster/ownership-change.test.ts';
const SUSPENDED_TEST = 'test/integration/repair/suspended-moves.test.ts';

const LOSSES = [
  'quorums',
  'acknowledged writes',
  'strict quorum',
  'monotonic reads',
  'convergence',
  'hints',
  'acknowledgements',
];

/** Partitions that change their owners while they are read and written. */
export const OWNERSHIP_MUTATIONS: readonly Mutation[] = [
  {
    name: 'a plan for fewer copies keeps those of a lost member',
    rule: 'keep-reachable-owners',
    file: 'core/ring/planner.js',
    find: 'if (unreachable.size === 0)',
    replace: 'if (true)',
    checkers: ['availability'],
    seedsMax: 1,
    scenario: 'a node is lost, and there are to be fewer copies',
  },
  {
    name: 'an owner serves requests from whatever view',
    rule: 'epoch-check',
    file: 'replication/replica/ownership.js',
    find: 'if (epoch < since && epoch < (this.previousStage(partition)?.since ?? since)) {',
    replace: 'if (false) {',
    checkers: LOSSES,
    seedsMax: 1,
    scenario: LATE,
  },
  {
    name: 'a request that has failed under an outdated view is not started again',
    rule: 'restart-in-newer-view',
    file: 'replication/coordinator/restartable-request.js',
    find: 'latest <= failedIn',
    replace: 'true',
    checkers: ['stale views'],
    seedsMax: 20,
    features: ['keys', 'linearizable', 'move', 'late-views'],
  },
  {
    name: 'the new owners are read before they have everything',
    rule: 'staged-handover',
    file: 'core/cluster/ownership-change.js',
    find: "if (stage === 'switched' || !others.every((member) => done.includes(member)))",
    replace: "if (stage === 'switched')",
    checkers: LOSSES,
    seedsMax: 1,
    scenario: LATE,
  },
  {
    name: 'old and new owners count as one set',
    rule: 'staged-handover',
    file: 'replication/coordinator/write/store-here.js',
    find: 'others.length === 0 ? requirements : [...requirements, ...requirementsOf(quorum, others, zone)]',
    replace: 'requirementsOf(quorum, plan.owners, zone)',
    checkers: LOSSES,
    seedsMax: 1,
    scenario: LATE,
  },
  {
    name: 'a move goes on in the epoch in which it was suspended',
    rule: 'joint-steps-back',
    file: 'core/cluster/ownership-change.js',
    find: 'return joint(partition, suspended.next, since);',
    replace: 'return joint(partition, suspended.next, partition.since);',
    test: STAGES_TEST,
  },
  {
    name: 'a suspended partition switches as soon as its next owners are back',
    rule: 'joint-steps-back',
    file: 'core/cluster/ownership-change.js',
    find: 'return joint(partition, suspended.next, since);',
    replace:
      "return { owners: suspended.next, since, change: { stage: 'switched', others: partition.owners, done: [] } };",
    checkers: LOSSES,
    seedsMax: 1,
    scenario: STEPS_BACK,
  },
  {
    name: 'a switched partition steps back',
    rule: 'joint-steps-back',
    file: 'core/cluster/ownership-change.js',
    find: "if (change?.stage !== 'joint')\n",
    replace: 'if (change === undefined)\n',
    test: STAGES_TEST,
  },
  {
    name: 'a new leader takes unreachable members for reachable',
    rule: 'joint-steps-back',
    file: 'replication/membership/raft-group/leadership.js',
    find: 'before.includes(number) ? !recentlyActive : silentTicks >= UNREACHABLE_TICKS',
    replace: 'silentTicks >= UNREACHABLE_TICKS',
    test: SUSPENDED_TEST,
  },
  {
    name: 'promises are no longer in doubt although a standby may have accepted a version',
    rule: 'acceptor-recovery',
    file: 'features/linearizable/proposer/promise-resolver.js',
    find: ' && hasOnlyOwners',
    replace: '',
    test: SUSPENDED_TEST,
  },
  {
    name: 'a new owner forgets what it has written as a fallback',
    rule: 'loss-is-noticed',
    file: 'replication/replica/partition/own-dots.js',
    find: 'return lastOutsideClock?.actor === actor ? Math.max(inClock, lastOutsideClock.counter) : inClock;',
    replace: 'return inClock;',
    checkers: ['contents', 'minting', 'lost folders', ...LOSSES],
    seedsMax: 1,
    scenario: STAND_INS,
  },
  {
    name: 'a standby waits until each old owner has all its writes',
    rule: 'joint-steps-back',
    file: 'replication/repair/rebalancing/ownership-steps.js',
    find: "partition, 'any')",
    replace: "partition, 'each')",
    test: 'test/integration/repair/suspended-moves.test.ts',
  },
];
