/**
 * Nodes join, leave and are replaced, and N changes, while clients read, write and delete: none of them notices. Real
 * processes.
 */
import { afterEach, beforeEach, expect, it } from 'vitest';
import { QuorateClient } from '../../../src/client/quorate-client.ts';
import { BalancedLoad } from '../faults/balanced-load.ts';
import { change, join, launchNewcomers, leave, replace } from '../support/member-changes.ts';
import { RealCluster } from '../support/real-cluster.ts';

const SEED = 7;
const FOUNDERS = ['n1', 'n2', 'n3'];

let cluster: RealCluster;
let operator: QuorateClient;

beforeEach(async () => {
  cluster = await RealCluster.create({
    nodes: 8,
    founders: FOUNDERS.length,
    timeouts: { drainNotice: '3s' },
  });
  await cluster.start(FOUNDERS);
  operator = new QuorateClient([cluster.url('n1')]);
});
afterEach(() => cluster.remove());

async function changeAll(): Promise<void> {
  await launchNewcomers(cluster, 'n4', 'n5');
  await change(operator, join('n4'), join('n5'));
  await launchNewcomers(cluster, 'n6', 'n7');
  await change(operator, join('n6'), join('n7'));
  await cluster.kill(['n2']);
  await launchNewcomers(cluster, 'n8');
  await change(operator, replace('n2', 'n8'));
  await change(operator, { kind: 'replication', n: 5 });
  await change(operator, { kind: 'replication', n: 3 });
  await change(operator, leave('n3'), leave('n5'), leave('n6'));
  for (const id of ['n3', 'n5', 'n6']) expect((await cluster.end(cluster.process(id))).code, id).toBe(0);
}

it('3 nodes become 5, 7 and 4, a lost one is replaced, N is 5 for a while, and nothing is lost', async () => {
  const load = new BalancedLoad(cluster, { seed: SEED, ids: FOUNDERS });
  await changeAll().finally(() => load.end());
  process.stdout.write(`${JSON.stringify(load.totals)}\n`);
  expect(load.failures).toEqual([]);
  expect(load.ids).toEqual(['n1', 'n4', 'n7', 'n8']);
  const { violations, copies } = await load.judge();
  expect(violations).toEqual([]);
  // A delete leaves a tombstone for a minute, and its next owners need a minute more.
  await expect.poll(() => load.objects(), { interval: 500, timeout: 180_000 }).toBe(copies);
  for (const id of cluster.ids) expect(cluster.process(id).stderr, id).not.toContain('"level":"error"');
});
