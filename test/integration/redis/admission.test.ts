/** The flows that Redis commands enter, and what these pay for them. */
import { beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { AdmissionControl } from '../../../src/server/serving/admission/admission-control.ts';
import { Flow } from '../../../src/server/serving/admission/flow.ts';
import { connectRedis } from '../../support/cluster-redis.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';

let cluster: InProcessCluster;
const ask = (id: string, ...words: string[]) => cluster.settle(connectRedis(cluster, id)(...words));

beforeEach(async () => {
  cluster = new InProcessCluster({ partitions: 2 });
  await cluster.start();
  await cluster.pass(500);
  await ask('n1', 'SET', 'k', '0');
  onTestFinished(() => void vi.restoreAllMocks());
});

it.each([
  [1, 'keys', 1],
  [2, 'few-keys', 1],
  [32, 'few-keys', 1],
  [33, 'batches', 1 / 4],
])('the %i keys of an MGET are admitted as %s, for %d seats each', async (count, kind, cost) => {
  const schedule = vi.spyOn(AdmissionControl.prototype, 'schedule');
  await ask('n1', 'MGET', ...Array.from({ length: count }, (_, i) => `k${i}`));
  expect(schedule.mock.calls.map(([demand]) => demand)).toMatchObject(Array(count).fill({ kind, cost }));
});

it.each(['EVAL', 'EVAL_RO'])('a flow pays for the steps of %s, whichever node runs the script', async (command) => {
  const noteCost = vi.spyOn(Flow.prototype, 'noteCost');
  for (const id of cluster.ids) {
    const costOfLoop = async (rounds: number) => {
      noteCost.mockClear();
      expect(await ask(id, command, `for i = 1, ${rounds} do end return 1`, '1', 'k')).toBe(':1\r\n');
      return noteCost.mock.calls[0]?.[0] ?? 0;
    };
    expect(await costOfLoop(1)).toBeLessThan(4);
    expect(await costOfLoop(200_000)).toBeGreaterThanOrEqual(20);
  }
});
