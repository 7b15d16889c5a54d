/** Real processes of an idle cluster tell the operator which node or link is at fault. */
import { setTimeout } from 'node:timers/promises';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { QuorateClient } from '../../../src/client/quorate-client.ts';
import { send } from '../support/http-request.ts';
import { RealCluster } from '../support/real-cluster.ts';

let cluster: RealCluster;

beforeAll(async () => {
  cluster = await RealCluster.create({ isProxied: true });
  await cluster.start();
});
afterAll(() => cluster.remove());

async function problemsAt(id: string): Promise<readonly string[]> {
  const { problems } = await new QuorateClient([cluster.url(id)]).health();
  return problems.map(({ problem }) => problem);
}

it('all name the direction in which messages are lost, and none advises a restart', async () => {
  for (const id of cluster.ids) await expect.poll(() => problemsAt(id)).toEqual([]);
  cluster.network.oneWay('n1', 'n3', 'held');
  try {
    for (const id of cluster.ids)
      await expect.poll(() => problemsAt(id)).toContain('the messages of n1 do not reach n3');
    await expect.poll(async () => (await problemsAt('n3')).join()).not.toMatch(/not responding|unreachable/);
  } finally {
    cluster.network.heal();
  }
});

it('all name a node that is paused most of the time, until that ends', async () => {
  const problem = 'n2 gets too little processor time';
  let isSick = true;
  const stuttering = (async () => {
    while (isSick) {
      cluster.freeze('n2');
      await setTimeout(800);
      cluster.thaw('n2');
      await setTimeout(200);
    }
  })();
  try {
    for (const id of cluster.ids) await expect.poll(() => problemsAt(id)).toContain(problem);
    expect(await problemsAt('n1')).not.toContain('the disk of n2 is slow');
    const metrics = async (): Promise<string> => (await send(cluster.httpPort('n1'), '/metrics')).body.toString();
    await expect.poll(metrics).toMatch(/^quorate_findings [1-9]/m);
    await expect.poll(metrics).toMatch(/^quorate_peer_round_trip_seconds\{peer="n2"\} (?!0$|0\.000)/m);
  } finally {
    isSick = false;
    await stuttering;
  }
  for (const id of cluster.ids) await expect.poll(() => problemsAt(id)).not.toContain(problem);
});
