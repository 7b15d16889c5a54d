import { expect, it } from 'vitest';
import { type LogIndex, logIndex, nodeId, term } from '../../../core/ids.ts';
import type { RaftMessage } from '../../../core/raft/message.ts';
import type { RaftNode } from '../../../core/raft/raft-node.ts';
import { raftId } from '../../../core/raft/types.ts';
import { Forks } from './forks.ts';

const PEER = nodeId('n2');
const quiet = { debug() {}, info() {}, warn() {}, error() {} };

/** A node in term 7, whose log has these terms from index 1, and is committed up to 3. */
function forksOf(role: 'leader' | 'follower', terms = [1, 1, 5, 7]): Forks {
  const status = { commit: logIndex(3), lastIndex: logIndex(terms.length), role, term: term(7) };
  const raft = { status: () => status, termAt: (index: LogIndex) => terms[index - 1] } as unknown as RaftNode;
  return new Forks(raft, { idOf: () => raftId(2) }, { excludes: () => false }, quiet);
}

const check = (forks: Forks, position: readonly unknown[] | undefined, id = 2): boolean =>
  forks.check(PEER, { from: raftId(id) } as RaftMessage, { position });

it.each<readonly [string, 'leader' | 'follower', readonly unknown[] | undefined, boolean]>([
  ['has committed the same entry', 'follower', [3, 5, 7, false], false],
  ['has committed another one there', 'follower', [3, 6, 7, false], true],
  ['is ahead of a follower', 'follower', [9, 7, 7, false], false],
  ['has committed what its leader lacks', 'leader', [9, 6, 6, false], true],
  ['is ahead of a leader of an earlier term', 'leader', [9, 8, 8, false], false],
  ['has found the fork itself', 'follower', [9, 7, 7, true], true],
  ['runs the previous release', 'leader', undefined, false],
])('a peer that %s', (_name, role, position, isForked) => {
  expect(check(forksOf(role), position)).toBe(isForked);
});

it('a forked peer is told so, and is ignored until it has another id', () => {
  const forks = forksOf('leader');
  check(forks, [3, 6, 7, false]);
  expect([forks.nodes, forks.position(PEER, raftId(2)).at(-1)]).toEqual([[PEER], true]);
  expect([check(forks, [3, 5, 7, false]), check(forks, [3, 5, 7, false], 99)]).toEqual([true, false]);
});
