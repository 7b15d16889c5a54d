import { expect, it } from 'vitest';
import { nodeId } from '../../../src/core/ids.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { change, writeFile } from '../../support/newcomers.ts';

/** Each prepares a running cluster, and returns the node to start. */
const STARTS = {
  async 'with its own folder'(cluster: InProcessCluster) {
    await cluster.stop('n3');
    return 'n3';
  },
  async 'with an emptied folder'(cluster: InProcessCluster) {
    await cluster.stop('n3');
    cluster.wipe('n3');
    return 'n3';
  },
  async 'with an older folder'(cluster: InProcessCluster) {
    await cluster.stop('n3');
    const copy = cluster.disk('n3').copy();
    await cluster.start(['n3']);
    await cluster.stop('n3');
    cluster.restore('n3', copy);
    return 'n3';
  },
  async 'as a newcomer'(cluster: InProcessCluster) {
    writeFile(cluster, 'n4');
    await cluster.launch('n4');
    await cluster.until(() => cluster.node('n4').membership.admission !== undefined, 'n4 to wait');
    await cluster.stop('n4');
    await change(cluster, 'n1', { kind: 'join', id: nodeId('n4') });
    return 'n4';
  },
};

/** Starts the node, and stops it while it waits for that flush. False if it was ready after fewer flushes. */
async function stopAtFlush(cluster: InProcessCluster, id: string, flush: number): Promise<boolean> {
  const disk = cluster.disk(id);
  await cluster.launch(id);
  const isReady = () => cluster.node(id).api.notReady() === undefined;
  for (let count = 0; count < flush && !isReady(); count++) {
    disk.release();
    disk.hold();
    await cluster.until(() => disk.hasHeldFlush || isReady(), 'a flush');
  }
  const wasStarting = !isReady();
  const stopped = cluster.stop(id);
  disk.release();
  await stopped;
  return wasStarting;
}

it.each(Object.entries(STARTS))('a node that starts %s can be stopped at each flush', async (_, prepare) => {
  let flush = 0;
  for (let wasStarting = true; wasStarting; ) {
    const cluster = new InProcessCluster();
    await cluster.start();
    const id = await prepare(cluster);
    wasStarting = await stopAtFlush(cluster, id, ++flush);
    await cluster.pass(3000);
    await cluster.start([id]);
    expect(cluster.fatal, `flush ${flush}`).toEqual(new Map());
  }
  expect(flush).toBeGreaterThan(2);
});
