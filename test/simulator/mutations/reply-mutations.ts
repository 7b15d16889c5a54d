import type { Mutation } from './mutation.ts';

const KEPT = { rule: 'replies-with-version', test: 'test/integration/redis/kept-replies.test.ts' } as const;

export const REPLY_MUTATIONS: readonly Mutation[] = [
  {
    name: 'an accept carries no replies',
    file: 'features/linearizable/proposer/acceptor-calls.js',
    find: 'message.version, message.replies',
    replace: 'message.version, undefined',
    ...KEPT,
  },
  {
    name: 'a promise carries no replies',
    file: 'features/linearizable/acceptor/paxos-messages.js',
    find: 'repliesOf?.(accepted.dot)',
    replace: 'undefined',
    ...KEPT,
  },
  {
    name: 'a version that is proposed again loses its replies',
    file: 'features/linearizable/proposer/round-machine.js',
    find: 'unchosen?.dot',
    replace: 'undefined',
    ...KEPT,
  },
  {
    name: 'no other owner is asked for a missing reply',
    file: 'features/linearizable/requests/request-machine.js',
    find: 'this.askOthersThan(attempt.to)',
    replace: 'NO_EFFECTS',
    ...KEPT,
  },
  {
    name: 'updates share a round although their replies do not fit in its version',
    file: 'features/linearizable/proposer/round-machine.js',
    find: '!fitInOneVersion(proposer.repliesToKeep)',
    replace: 'false',
    ...KEPT,
  },
];
