/** After the time was set back, a `ttl` counts from the hybrid clock. Health and the log say so. */
import { describe, expect, it } from 'vitest';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { get, put } from '../../support/requests.ts';

const WARNING = 'n1 warn the time was set back';
const ALL_CLEAR = 'n1 info new values and locks expire on time again';
/** Nodes keep their old time for 16 heartbeats. */
const FOLLOW_MS = 6000;

it('a value that has expired, and is not dropped yet, reappears when the time is set back', async () => {
  const cluster = new InProcessCluster({ nodes: 1, n: 1 });
  await cluster.start();
  const { keys } = cluster.node('n1').api;
  await cluster.settle(keys.write(put('k', 'v', { ttlMs: 1000 })));
  await cluster.pass(1100);
  expect((await cluster.settle(keys.get(get('k')))).siblings).toHaveLength(0);
  cluster.wallAheadMs.set('n1', -60_000);
  expect((await cluster.settle(keys.get(get('k')))).siblings).toHaveLength(1);
});

describe.each([1, 3])('with %d nodes', (nodes) => {
  async function start() {
    const cluster = new InProcessCluster({ nodes, n: nodes });
    await cluster.start();
    const api = () => cluster.node('n1').api;
    const write = (key: string, ttlMs: number) => cluster.settle(api().keys.write(put(key, 'v', { ttlMs })));
    async function setClocks(aheadMs: number): Promise<void> {
      for (const id of cluster.ids) cluster.wallAheadMs.set(id, aheadMs);
      await cluster.pass(FOLLOW_MS);
    }
    const logged = (text: string) => cluster.log.filter((line) => line.includes(text));
    await cluster.until(() => api().health().status === 'ok', 'all to be well');
    return { cluster, api, write, setClocks, logged };
  }

  it('health and the log say how late values expire, and until when, also after a restart', async () => {
    const { cluster, api, write, setClocks, logged } = await start();
    await setClocks(7_200_000);
    await write('before', 1000);
    expect(api().health().status).toBe('ok');
    await setClocks(0);
    await write('k', 3000);
    const [value] = (await cluster.settle(api().keys.get(get('k')))).siblings;
    const lateMs = (value?.expiresMs ?? 0) - 3000 - cluster.node('n1').membership.peerClocks.nowMs();
    expect(Math.round(lateMs / 60_000)).toBe(120);
    const effect = 'new values and locks expire 120 min late; the delay shrinks, and ends in about 120 min';
    for (const id of cluster.ids)
      expect(cluster.node(id).api.health()).toMatchObject({
        status: 'degraded',
        problems: [{ problem: `the time of ${id} was set back`, effect }],
      });
    expect(logged(WARNING)).toHaveLength(1);
    for (const id of cluster.ids) await cluster.crash(id);
    await cluster.start();
    await cluster.until(() => api().health().summary.includes('expire 120 min late'), 'health to warn again');
    await cluster.until(() => logged(WARNING).length === 2, 'the log to warn again');
  });

  it('each step is logged once, and the warning ends when the time has caught up', async () => {
    const { cluster, api, write, setClocks, logged } = await start();
    await write('before', 1000);
    await setClocks(-20_000);
    await setClocks(-40_000);
    expect([logged(WARNING).length, logged(ALL_CLEAR).length]).toEqual([2, 0]);
    await cluster.pass(40_000);
    expect([logged(WARNING).length, logged(ALL_CLEAR).length]).toEqual([2, 1]);
    expect(api().health().status).toBe('ok');
    await write('k', 1000);
    await cluster.pass(1100);
    expect((await cluster.settle(api().keys.get(get('k')))).siblings).toEqual([]);
  });

  it.each([128, 1000, 3000])('a correction by %d ms raises no warning', async (stepMs) => {
    const { cluster, api, write, logged } = await start();
    await write('before', 1000);
    for (const id of cluster.ids) cluster.wallAheadMs.set(id, -stepMs);
    for (let passedMs = 0; passedMs < FOLLOW_MS; passedMs += 250) {
      await write('k', 1000);
      expect(api().health().summary).not.toContain('expire');
      await cluster.pass(250);
    }
    expect(logged('expire')).toEqual([]);
  });
});

it('one clock that is set back raises no warning of late expiry, since its node uses the time of the others', async () => {
  const cluster = new InProcessCluster();
  await cluster.start();
  await cluster.pass(FOLLOW_MS);
  await cluster.settle(cluster.node('n1').api.keys.write(put('k', 'v')));
  cluster.wallAheadMs.set('n1', -7_200_000);
  await cluster.pass(FOLLOW_MS);
  const { problems } = cluster.node('n1').api.health();
  expect(problems).toMatchObject([{ problem: 'the clock of n1 disagrees with those of most nodes' }]);
  expect(cluster.log.filter((line) => line.includes('expire'))).toEqual([]);
});
