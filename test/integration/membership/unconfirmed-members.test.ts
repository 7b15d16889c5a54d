/** A change of properties names the members that are not known to have it (rule current-view-first). */
import { describe, expect, it } from 'vitest';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { isPropertyFetch, isRaft, requestMethod } from '../../support/messages.ts';
import { METHOD } from '../../support/methods.ts';

async function start() {
  const cluster = new InProcessCluster({ nodes: 5, partitions: 2 });
  await cluster.start();
  await cluster.pass(1000);
  const { membership } = cluster.node('n1');
  const leader = membership.leader ?? 'n1';
  const [follower = '', ...others] = cluster.ids.filter((id) => id !== leader);
  return { cluster, leader, follower, others };
}

describe.each(['leader', 'follower'] as const)('a change at the %s', (role) => {
  async function startAtRole() {
    const started = await start();
    const { cluster } = started;
    const { api } = cluster.node(started[role]);
    return { ...started, api, change: () => cluster.settle(api.putBucket('b', { ttl: '1h' }, 5000)) };
  }

  it('names nobody while all members are healthy', async () => {
    const { cluster, api, change } = await startAtRole();
    expect(await change()).toEqual([]);
    expect(await cluster.settle(api.putBucket('locks', { conflict: 'refuse' }, 5000))).toEqual([]);
  });

  it.each([0, 3000])('names the members that were cut off %i ms ago, until they are back', async (agoMs) => {
    const { cluster, api, others, change } = await startAtRole();
    const cutOff = others.slice(1);
    await cluster.settle(api.putBucket('locks', { conflict: 'refuse' }, 5000));
    cluster.loses = (from, to) => cutOff.includes(from) !== cutOff.includes(to);
    await cluster.pass(agoMs);
    expect(await change()).toEqual(cutOff);
    expect(await cluster.settle(api.putBucket('locks', { ttl: '1h' }, 5000))).toEqual(cutOff);
    expect(await cluster.settle(api.putSettings({ w: 1 }, 5000))).toEqual(cutOff);
    cluster.loses = () => false;
    await cluster.pass(5000);
    expect(await change()).toEqual([]);
  });

  it('names a member that replies, but cannot get the change', async () => {
    const { cluster, others, change } = await startAtRole();
    const [late] = others;
    cluster.loses = (from, to, message) =>
      (to === late && isRaft(message)) || (from === late && isPropertyFetch(message));
    expect(await change()).toEqual([late]);
  });
});

it('a follower that gets no reply from the leader asks the members itself', async () => {
  const { cluster, leader, follower, others } = await start();
  const [crashed = ''] = others;
  await cluster.crash(crashed);
  cluster.loses = (from, to, message) =>
    from === follower && to === leader && requestMethod(message) === METHOD.confirmEpoch;
  expect(await cluster.settle(cluster.node(follower).api.putBucket('b', { ttl: '1h' }, 5000))).toEqual([crashed]);
});
