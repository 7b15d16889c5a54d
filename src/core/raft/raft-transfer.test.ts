/** Leadership transfer to a chosen voter (dissertation 3.10). */
import { describe, expect, it } from 'vitest';
import { bytes, RaftNetwork, voters } from '../../../test/support/raft/raft-network.ts';
import { raftId } from './types.ts';

const transfer = (network: RaftNetwork, to: number): boolean => network.node(1).transferLeadership(raftId(to));

/** Three voters, the first of which leads. */
function led(): RaftNetwork {
  const network = RaftNetwork.of(3);
  network.elect(1);
  return network;
}

/** 2 lacks an entry that 1 and 3 have. */
function ledWithout2(): RaftNetwork {
  const network = led();
  network.propose(1, 'x');
  network.process(1);
  network.drop(2);
  network.stabilize(1, 3);
  network.drop();
  return network;
}

describe('a transfer of leadership', () => {
  it('makes the voter the leader at once, although everybody hears the present one', () => {
    const network = led();
    expect(transfer(network, 2)).toBe(true);
    expect(network.process(1)).toEqual(['1->2 timeout-now@2']);
    network.deliver(2);
    expect(network.process(2)).toEqual(['2->1 vote@3 2/11', '2->3 vote@3 2/11']);
    network.stabilize();
    expect(network.roles()).toEqual(['follower', 'leader', 'follower']);
  });

  it('brings a voter up to date first, and takes no proposals meanwhile', () => {
    const network = ledWithout2();
    transfer(network, 2);
    expect(network.node(1).propose(bytes('y'))).toMatchObject({ kind: 'refused', reason: 'dropped' });
    expect(network.node(1).proposeReconfiguration(bytes('y'))).toMatchObject({ kind: 'refused' });
    expect(network.process(1)).toEqual([]);
    network.tick(1);
    expect(network.stabilize()).toContain('1->2 timeout-now@2');
    expect(network.node(2).status()).toMatchObject({ role: 'leader', term: 3, commit: 13 });
    network.propose(1, 'z');
    network.stabilize();
    expect(network.node(3).status().commit).toBe(14);
  });

  it('asks again with the next heartbeat if the voter has not heard', () => {
    const network = led();
    transfer(network, 2);
    network.process(1);
    network.drop();
    network.tick(1);
    network.stabilize();
    expect(network.node(2).status().role).toBe('leader');
  });

  it('is given up after an election time-out', () => {
    const network = led();
    transfer(network, 2);
    network.process(1);
    network.drop();
    for (let tick = 0; tick < 3; tick++) {
      expect(network.node(1).propose(bytes('x')).kind).toBe('refused');
      network.tick(1);
      network.stabilize(1, 3);
    }
    expect(network.node(1).status().role).toBe('leader');
    expect(network.node(1).propose(bytes('x')).kind).toBe('appended');
  });

  it('goes to one voter at a time, and neither to this node nor to one that does not vote', () => {
    const network = led();
    expect([1, 4].map((id) => transfer(network, id))).toEqual([false, false]);
    expect(network.node(2).transferLeadership(raftId(3))).toBe(false);
    expect([2, 3].map((id) => transfer(network, id))).toEqual([true, true]);
    expect(network.process(1)).toEqual(['1->2 timeout-now@2']);
  });

  it('ends when the voter loses its vote', () => {
    const network = led();
    transfer(network, 2);
    network.node(1).reconfigure(voters(1, 3));
    expect(network.node(1).propose(bytes('x')).kind).toBe('appended');
  });

  it('is refused by a node that has not applied all that is committed: that may have taken its vote', () => {
    const network = led();
    network.propose(1, 'x');
    network.process(1);
    network.deliver(2);
    network.deliver(3);
    for (const id of [2, 3, 1]) network.process(id);
    network.deliver(1);
    network.process(1);
    network.deliver(2);
    network.node(2).step({ from: raftId(1), to: raftId(2), term: network.node(1).status().term, kind: 'timeout-now' });
    expect(network.node(2).status()).toMatchObject({ role: 'follower', applied: 11, commit: 12 });
  });
});
