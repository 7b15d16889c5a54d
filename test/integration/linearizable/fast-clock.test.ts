import { expect, it } from 'vitest';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { get, put, valuesOf } from '../../support/requests.ts';

const inNames = { bucket: 'names' };

it.each(['n1', 'n2', 'n3'])('keys are served after %s has run alone with a clock that was ahead', async (fast) => {
  const cluster = new InProcessCluster({ partitions: 1 });
  await cluster.start();
  await cluster.settle(cluster.node('n1').api.putBucket('names', { conflict: 'refuse' }, 2000));
  await cluster.pass(50);
  const keysAt = (node: string) => cluster.node(node).api.keys;
  const expectServed = async (key: string): Promise<void> => {
    await cluster.pass(10_000);
    for (const node of cluster.ids) {
      await cluster.settle(keysAt(node).write(put(key, node, inNames)));
      expect(valuesOf(await cluster.settle(keysAt(node).get(get(key, inNames))))).toEqual([node]);
    }
  };
  await expectServed('before');

  await cluster.stop(fast);
  cluster.loses = (from, to) => from === fast || to === fast;
  cluster.wallAheadMs.set(fast, 600_000);
  await cluster.launch(fast);
  await cluster.pass(5000);
  await expect(cluster.settle(keysAt(fast).write(put('alone', '', inNames)))).rejects.toThrow();
  cluster.loses = () => false;
  cluster.wallAheadMs.clear();
  await expectServed('after its return');
  await cluster.settle(keysAt(fast).write(put('promised', '', { ...inNames, w: 'all' })));

  // It has forgotten its promises, and asks the other owners to reject all ballots that it may have promised.
  await cluster.crash(fast);
  await cluster.start([fast]);
  await cluster.settle(keysAt(fast).write(put('advances its HLC', '')));
  await expectServed('after its crash');
});
