/**
 * Two nodes on each of three machines, which the setting `machine` names. Nodes join, leave and are replaced, and a
 * machine is lost with its disks, while clients read and write. No machine ever has two copies of a partition, so that
 * clients notice nothing, and nothing is lost. Real processes.
 */
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { QuorateClient } from '../../../src/client/quorate-client.ts';
import { BalancedLoad } from '../faults/balanced-load.ts';
import { change, join, launchNewcomers, leave, replace } from '../support/member-changes.ts';
import { keyOfEachPartition } from '../support/partition-keys.ts';
import { RealCluster } from '../support/real-cluster.ts';

const SEED = 11;
const MACHINES = 3;
const FOUNDERS = ['n1', 'n2', 'n3', 'n4', 'n5', 'n6'];

let cluster: RealCluster;
let operator: QuorateClient;

beforeEach(async () => {
  cluster = await RealCluster.create({
    ...{ nodes: 8, founders: FOUNDERS.length, machines: MACHINES, n: 3 },
    timeouts: { drainNotice: '3s' },
  });
  await cluster.start(FOUNDERS);
  operator = new QuorateClient([cluster.url('n1')]);
});
afterEach(() => cluster.remove());

/** Every partition has a copy on each of the three machines, and the node that is asked knows that. */
async function expectApart(): Promise<void> {
  const { members, sharedMachines } = await operator.cluster();
  const machines = new Map(members.map(({ id, machine }) => [id, machine]));
  const { partitions } = await operator.ring();
  const placed = partitions.map(({ owners }) =>
    owners
      .map((id) => machines.get(id))
      .sort()
      .join(),
  );
  expect([...new Set(placed)]).toEqual(['m1,m2,m3']);
  expect(sharedMachines).toBeUndefined();
}

it('keep their copies apart, and one machine may go at any time', async () => {
  // A founder reports its machine only after it has become ready.
  await vi.waitFor(expectApart, { timeout: 30_000 });
  // What one owner alone has acknowledged may be lost with its disk.
  const load = new BalancedLoad(cluster, { seed: SEED, ids: FOUNDERS, w: 'quorum' });
  const keys = await keyOfEachPartition('b');
  const happen = async (): Promise<void> => {
    await launchNewcomers(cluster, 'n7');
    await change(operator, join('n7'));
    await expectApart();
    await change(operator, leave('n2'));
    await expectApart();

    const lost = ['n3', 'n6'];
    await cluster.kill(lost);
    for (const id of lost) cluster.wipe(id);
    for (const key of keys) await operator.put('b', key, key, { sloppy: false });
    await cluster.start(lost);
    for (const key of keys) expect((await operator.get('b', key)).kind, key).toBe('value');
    await expectApart();

    await cluster.kill(['n5']);
    await launchNewcomers(cluster, 'n8');
    await change(operator, replace('n5', 'n8'));
    await expectApart();
  };
  await happen().finally(() => load.end());
  process.stdout.write(`${JSON.stringify(load.totals)}\n`);
  expect(load.failures).toEqual([]);
  expect(load.ids).toEqual(['n1', 'n3', 'n4', 'n6', 'n7', 'n8']);
  const { violations, copies } = await load.judge();
  expect(violations).toEqual([]);
  await expect.poll(() => load.objects(), { interval: 500 }).toBe(copies + MACHINES * keys.length);
});
