import type { Mutation } from './mutation.ts';

const among = 'bad-node plans';

/** What keeps requests from waiting for one bad node. */
export const BAD_NODE_MUTATIONS: readonly Mutation[] = [
  {
    name: 'no request is hedged',
    rule: 'no-single-wait',
    file: 'replication/coordinator/driver/driver.js',
    find: "if (permit === 'later') {",
    replace: 'if (true) {',
    checkers: ['latency'],
    seedsMax: 20,
    among,
  },
  {
    name: 'no peer is ranked as slow',
    rule: 'no-single-wait',
    file: 'core/hedging/peer-lateness.js',
    find: 'peer.penaltyMs = Math.min(PENALTY_MS_MAX, leftMs + Math.min(lateMs, sinceMs));',
    replace: 'peer.penaltyMs = 0;',
    checkers: ['latency'],
    seedsMax: 20,
    among,
  },
];
