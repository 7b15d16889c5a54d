import { expect, it } from 'vitest';
import { connectRedis } from '../../support/cluster-redis.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { isHeartbeat } from '../../support/messages.ts';
import { get, put, remove, valuesOf } from '../../support/requests.ts';

it('a node is ready once the default quorums can be had through it, also where others coordinate', async () => {
  const cluster = new InProcessCluster({ nodes: 5, n: 3 });
  const { api } = await launched(cluster, (to, message) => to === 'n4' && isHeartbeat(message));
  const blind = 'n4 coordinates writes, and has not seen the default quorums yet';
  await cluster.until(() => api.notReady()?.startsWith(blind) === true, 'n1 to see that n4 is blind');
  await cluster.pass(2000);
  expect(api.notReady()).toContain(blind);
  const rejections = async () => {
    const writes = Array.from({ length: 40 }, (_, i) => api.keys.write(remove(`k${i}`)));
    const ended = await cluster.settle(Promise.allSettled(writes));
    return ended.flatMap((one) => (one.status === 'rejected' ? one.reason.code : []));
  };
  expect(await rejections()).toContain('quorum-impossible');
  cluster.loses = () => false;
  await cluster.until(() => api.notReady() === undefined, 'n1 to be ready');
  expect(await rejections()).toEqual([]);
});

it('nodes are ready without one that is down for good, also when both start anew', async () => {
  const cluster = new InProcessCluster();
  await cluster.start();
  await cluster.crash('n3');
  for (const id of ['n1', 'n2']) await cluster.stop(id);
  await cluster.start(['n1', 'n2']);
  expect(cluster.isRunning('n3')).toBe(false);
});

it.each([
  ['until it does', true, 1000],
  ['but not for ever', false, 40_000],
])('a restarted node is not ready while a running member does not reach it, %s', async (_, isMended, withinMs) => {
  const cluster = new InProcessCluster();
  await cluster.start();
  await cluster.stop('n1');
  cluster.loses = (from, to, message) => from === 'n3' && to === 'n1' && isHeartbeat(message);
  await cluster.launch('n1');
  await cluster.pass(10_000);
  const { api } = cluster.node('n1');
  expect(api.notReady()).toContain('n3 runs, but has not reached this node yet');
  expect(api.notServing()).toBeUndefined();
  if (isMended) cluster.loses = () => false;
  await cluster.pass(withinMs);
  expect(api.notReady()).toBeUndefined();
});

it('a node serves after a restart as before it, while two of five are down', async () => {
  const cluster = new InProcessCluster({ nodes: 5, n: 3, partitions: 16 });
  await cluster.start();
  for (const id of ['n4', 'n5']) await cluster.crash(id);
  await cluster.pass(2000);
  expect(cluster.node('n1').api.notServing()).toBeUndefined();
  await cluster.stop('n1');
  await cluster.launch('n1');
  const { api } = cluster.node('n1');
  expect(api.notServing()).toBeDefined();
  await cluster.until(() => api.notServing() === undefined, 'n1 to serve');
  expect(api.notReady()).toContain('has not been reachable yet');
  expect(await cluster.settle(connectRedis(cluster, 'n1')('INFO'))).toContain('loading:0');
  api.drain(true);
  expect(api.notServing()).toContain('draining');
  api.drain(false);
  await cluster.crash('n3');
  await cluster.until(() => api.notServing()?.includes('cut off') === true, 'n1 to be cut off');
});

/** Launches all nodes while these messages are lost, and returns the first one. */
async function launched(cluster: InProcessCluster, isLost: (to: string, message: Uint8Array) => boolean) {
  cluster.loses = (_, to, message) => isLost(to, message);
  for (const id of cluster.ids) await cluster.launch(id);
  return cluster.node('n1');
}

it('a node that returns with an empty folder is ready once it has its data, though others lose theirs meanwhile', async () => {
  const cluster = new InProcessCluster({ partitions: 64 });
  await cluster.start();
  const keys = Array.from({ length: 300 }, (_, i) => `k${i}`);
  await cluster.settle(Promise.all(keys.map((key) => cluster.node('n1').api.keys.write(put(key, 'v', { w: 'all' })))));
  for (const id of ['n2', 'n3']) {
    await cluster.crash(id);
    cluster.wipe(id);
    await cluster.launch(id);
    await cluster.until(() => cluster.node(id).membership.servingState.mayRead, `${id} to have a grant`);
    expect(cluster.node(id).api.notReady()).toContain('compares its data with other owners');
    expect(cluster.node(id).api.notServing()).toContain('compares its data with other owners');
    const voters = () => cluster.node('n1').membership.view?.state.metadata.voters ?? [];
    await cluster.until(() => voters().length === 3, `${id} to vote`);
  }
  await cluster.until(() => cluster.node('n3').api.notReady() === undefined, 'n3 to be ready');
  const replies = keys.map((key) => cluster.node('n3').api.keys.get(get(key, { timeoutMs: 200 })));
  expect((await cluster.settle(Promise.all(replies))).map(valuesOf)).toEqual(keys.map(() => ['v']));
});
