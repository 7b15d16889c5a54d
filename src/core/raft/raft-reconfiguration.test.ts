/** Single-server membership changes: a committed entry has the change, which takes effect when it is applied. */
import { describe, expect, it } from 'vitest';
import {
  bytes,
  ids,
  RaftHost,
  RaftNetwork,
  raftConfig,
  stored,
  voters,
} from '../../../test/support/raft/raft-network.ts';
import { term } from '../ids.ts';
import { InvariantViolation } from '../invariant.ts';
import { joiningState, raftId } from './types.ts';

const without2 = { voters: ids(1, 3), outgoing: [], learners: ids(4) };
const joint = { voters: ids(1, 2, 3), outgoing: ids(3, 4, 5), learners: ids(6) };
const with4 = { voters: ids(1, 3, 4), outgoing: [], learners: [] };

/** Three voters, 1 the leader of a term that has committed its first entry. */
function led(): RaftNetwork {
  const network = RaftNetwork.of(3);
  network.elect(1);
  network.stabilize();
  return network;
}

describe('one-voter-at-a-time: a change of the configuration', () => {
  it('one-voter-at-a-time: is taken by a leader alone, and only once an entry of its term is committed', () => {
    const network = RaftNetwork.of(3);
    network.node(1).campaign();
    while (network.node(1).status().role !== 'leader') {
      for (const id of [2, 1]) {
        network.process(id);
        network.deliver(id);
      }
    }
    expect(network.node(1).status().role).toBe('leader');
    expect(network.node(1).proposeReconfiguration(bytes('x'))).toMatchObject({ kind: 'refused', reason: 'dropped' });
    expect(network.node(2).proposeReconfiguration(bytes('x'))).toMatchObject({ kind: 'refused', reason: 'no-leader' });
    network.stabilize();
    expect(network.node(1).proposeReconfiguration(bytes('x')).kind).toBe('appended');
  });

  it('one-voter-at-a-time: waits until the one before is applied', () => {
    const network = led();
    expect(network.node(1).proposeReconfiguration(bytes('x')).kind).toBe('appended');
    expect(network.node(1).proposeReconfiguration(bytes('y'))).toMatchObject({ kind: 'refused', reason: 'dropped' });
    network.stabilize();
    expect(network.node(1).proposeReconfiguration(bytes('y')).kind).toBe('appended');
  });

  it('one-voter-at-a-time: is left alone by a new leader until what its predecessor left is committed', () => {
    const network = led();
    network.node(1).proposeReconfiguration(bytes('x'));
    network.process(1);
    network.deliver(3);
    while (network.process(3).length > 0);
    network.drop();
    network.elect(3, 2, 3);
    expect(network.node(3).status().role).toBe('leader');
    expect(network.node(3).status().commit).toBeGreaterThanOrEqual(12);
    expect(network.node(3).proposeReconfiguration(bytes('y')).kind).toBe('appended');
  });

  it('counts the voters that are left, and brings a newcomer the whole log', () => {
    const network = led();
    network.add(4, joiningState());
    for (const id of [1, 2, 3]) network.node(id).reconfigure(without2);
    network.tick(1);
    network.stabilize(1, 3, 4);
    network.tick(1);
    network.stabilize(1, 3, 4);
    network.propose(1, 'x');
    network.stabilize(1, 3, 4);
    expect(network.node(1).status().commit).toBe(12);
    expect(network.node(4).status()).toMatchObject({ lastIndex: 12, configuration: { voters: ids(1, 2, 3) } });
  });

  it('lets fewer voters commit what waited for one that is gone', () => {
    const network = led();
    network.propose(1, 'x');
    network.process(1);
    network.drop();
    expect(network.node(1).status().commit).toBe(11);
    network.node(1).reconfigure({ voters: ids(1), outgoing: [], learners: [] });
    expect(network.node(1).status().commit).toBe(12);
  });

  it('removed-leader-resigns: a leader that no longer votes steps down', () => {
    const network = led();
    network.node(1).reconfigure({ voters: ids(2, 3), outgoing: [], learners: [] });
    expect(network.node(1).status()).toMatchObject({ role: 'follower', leader: undefined });
    network.node(1).campaign();
    expect(network.node(1).status().role).toBe('follower');
  });

  it('is not campaigned past: who has not applied what it knows to be committed may not know the voters', () => {
    const network = new RaftNetwork();
    const host = network.add(1, stored(voters(1), { terms: [1], commit: 11 }));
    host.node.campaign();
    expect(host.node.status().role).toBe('follower');
    host.process();
    host.node.campaign();
    expect(host.node.status().role).toBe('candidate');
  });

  it('gives a learner that has caught up its vote', () => {
    const network = led();
    network.add(4, stored(without2));
    for (const id of [1, 3]) network.node(id).reconfigure(with4);
    network.node(4).reconfigure(with4);
    network.tick(1);
    network.stabilize(1, 3, 4);
    network.propose(1, 'x');
    network.stabilize(1, 4);
    expect(network.node(1).status().commit).toBe(12);
  });

  it('keeps the progress of members that stay, and drops that of the others', () => {
    const network = led();
    network.node(1).reconfigure(voters(1, 2));
    expect(network.progress(1)).toEqual(['1: replicate match=11 next=12', '2: replicate match=11 next=12']);
  });

  it('names nobody twice', () => {
    expect(() => led().node(1).reconfigure(voters(1, 1))).toThrow(InvariantViolation);
  });
});

describe('a joint configuration', () => {
  it('elects with both majorities only; learners do not count, and the first answer of a voter does', () => {
    const { node } = new RaftHost(raftConfig(1), stored(joint));
    const reply = (from: number, granted: boolean): string => {
      const replied = term(granted ? 2 : 1);
      node.step({ from: raftId(from), to: raftId(1), term: replied, kind: 'pre-vote-reply', granted });
      return node.status().role;
    };
    node.campaign();
    const roles = [reply(2, true), reply(6, true), reply(4, false), reply(4, true), reply(3, true)];
    expect(new Set(roles)).toEqual(new Set(['pre-candidate']));
    expect(reply(5, true)).toBe('candidate');
  });

  it('commits with both majorities only', () => {
    const network = new RaftNetwork();
    for (const id of [1, 2, 3, 4, 5, 6]) network.add(id, stored(joint));
    network.elect(1);
    network.propose(1, 'x');
    network.stabilize(1, 2, 3, 6);
    expect(network.node(1).status().commit).toBe(11);
    network.stabilize(1, 4);
    expect(network.node(1).status().commit).toBe(12);
  });
});
