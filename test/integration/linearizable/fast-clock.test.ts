import { describe, expect, it } from 'vitest';
import { runAloneWithFastClock } from '../../support/fast-clock.ts';
import { put, valuesOf } from '../../support/requests.ts';
import { startWithBucket } from '../../support/touches.ts';

async function start() {
  const started = await startWithBucket({ conflict: 'refuse' }, { nodes: 5, partitions: 1 });
  const { cluster, api, write, read } = started;
  const { owners } = api('n1').ringOf('b', 'k');
  async function expectServed(key: string): Promise<void> {
    for (const node of cluster.ids) {
      await write(put(key, node), node);
      expect(valuesOf(await read(key, node))).toEqual([node]);
    }
  }
  await cluster.pass(4000);
  return { ...started, expectServed, owners, outsider: cluster.ids.find((id) => !owners.includes(id)) as string };
}

describe('an owner that has run alone with a fast clock', () => {
  it.each([0, 1])('does not block the others, as owner %i', async (place) => {
    const { cluster, write, expectServed, owners } = await start();
    const fast = owners[place] as string;
    await runAloneWithFastClock(cluster, fast, 'b');
    await expectServed('after its return');

    // It forgets its promises, and asks the other owners to reject all ballots that it may have promised.
    await write(put('promised', '', { w: 'all' }), fast);
    await cluster.crash(fast);
    await cluster.start([fast]);
    await write(put('advances its clock', ''), fast);
    await cluster.pass(10_000);
    await expectServed('after its crash');
  });

  it('leaves proposals to the others even if a node that is no owner is as far ahead', async () => {
    const { cluster, expectServed, owners, outsider } = await start();
    for (const node of [owners[0] as string, outsider]) await runAloneWithFastClock(cluster, node, 'b');
    await expectServed('k');
  });

  it('serves reads that need no ballot', async () => {
    const { cluster, write, read, owners, outsider } = await start();
    await write(put('k', 'v', { w: 'all' }));
    await runAloneWithFastClock(cluster, owners[0] as string, 'b');
    for (const owner of owners.slice(1)) cluster.cut(outsider, owner);
    await cluster.pass(5000);
    expect(valuesOf(await read('k', outsider))).toEqual(['v']);
  });
});
