/** All clocks have been an hour ahead. The ballots of that time stay, and nodes that come later must exceed them. */
import { expect, it } from 'vitest';
import { nodeId } from '../../../src/core/ids.ts';
import { writeFile } from '../../support/newcomers.ts';
import { put, valuesOf } from '../../support/requests.ts';
import { startWithBucket } from '../../support/touches.ts';

async function start() {
  const started = await startWithBucket({ conflict: 'refuse' }, { partitions: 1 });
  const { cluster, write, read } = started;
  for (const id of cluster.ids) cluster.wallAheadMs.set(id, 3_600_000);
  await cluster.pass(10_000);
  await write(put('k', 'ahead', { w: 'all' }));
  cluster.wallAheadMs.clear();
  await cluster.pass(10_000);
  async function expectServed(nodes: readonly string[]): Promise<void> {
    expect(valuesOf(await read('k', nodes[0]))).toEqual(['ahead']);
    for (const node of nodes) {
      await write(put('k', node, { w: 'all' }), node);
      expect(valuesOf(await read('k', node))).toEqual([node]);
    }
  }
  return { ...started, expectServed };
}

it('nodes that have replaced most owners serve the key', async () => {
  const { cluster, api, expectServed } = await start();
  const newcomers = ['n4', 'n5'];
  for (const id of newcomers) {
    writeFile(cluster, id);
    await cluster.launch(id);
  }
  await cluster.pass(5000);
  const { membership } = cluster.node('n1');
  for (const id of newcomers) await cluster.settle(membership.proposals.stage({ kind: 'join', id: nodeId(id) }, 5000));
  for (const id of ['n2', 'n3'])
    await cluster.settle(membership.proposals.stage({ kind: 'leave', id: nodeId(id) }, 5000));
  await cluster.settle(api('n1').changes.apply(api('n1').cluster().epoch, 5000));
  await cluster.pass(30_000);
  expect([...api('n1').ringOf('b', 'k').owners].sort()).toEqual(['n1', 'n4', 'n5']);
  await expectServed(['n4', 'n5', 'n1']);
});

it('owners that have lost their data vote again', async () => {
  const { cluster, expectServed } = await start();
  for (const id of ['n2', 'n3']) {
    await cluster.crash(id);
    cluster.wipe(id);
    await cluster.start([id]);
    await cluster.pass(40_000);
  }
  await expectServed(cluster.ids);
});
