/** A leader that is drained and stopped: the others have a leader all the time. */
import { afterAll, beforeAll, beforeEach, expect, it } from 'vitest';
import { quorate } from '../../support/command-line.ts';
import { eventually } from '../../support/eventually.ts';
import { jsonOf, send } from '../support/http-request.ts';
import { RealCluster } from '../support/real-cluster.ts';

let cluster: RealCluster;
let leader: string;

beforeAll(async () => {
  cluster = await RealCluster.create({ timeouts: { drainNotice: '0ms' } });
  await cluster.start();
});
afterAll(() => cluster.remove());

const leaderAt = async (id: string) => jsonOf(await send(cluster.httpPort(id), '/v1/cluster')).leader;

// The test before may have left a node stopped, or an election unfinished.
beforeEach(async () => {
  await cluster.start(cluster.ids.filter((id) => !cluster.process(id).isRunning));
  leader = await eventually(async () => {
    const [first, ...others] = await Promise.all(cluster.ids.map(leaderAt));
    return typeof first === 'string' && others.every((each) => each === first) && first;
  });
});

it('`quorate drain` has another node lead, and says when the node can be stopped', async () => {
  const drain = (...args: readonly string[]) => quorate(['drain', ...args, '--url', cluster.url(leader)]);
  expect(await drain()).toMatchObject({ code: 0, stderr: expect.stringContaining(`${leader} has handed over`) });
  expect(await leaderAt(leader)).not.toBe(leader);
  expect(await eventually(async () => (await leaderAt(leader)) ?? undefined)).not.toBe(leader);
  expect((await send(cluster.httpPort(leader), '/readyz')).status).toBe(503);
  expect((await drain('--cancel')).code).toBe(0);
  expect((await send(cluster.httpPort(leader), '/readyz')).status).toBe(200);
});

it('a leader that is told to stop hands over before it ends', async () => {
  const [other = ''] = cluster.ids.filter((id) => id !== leader);
  const [end] = await cluster.kill([leader], 'SIGTERM');
  expect(end?.code).toBe(0);
  expect([null, leader]).not.toContain(await leaderAt(other));
  await cluster.start([leader]);
  await eventually(async () => ((await leaderAt(leader)) === null ? undefined : true));
});
