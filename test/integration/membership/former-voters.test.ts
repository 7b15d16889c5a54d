import { expect, it } from 'vitest';
import { startWithBucket } from '../../support/touches.ts';

it('a node that has lost its vote does not take the former voters for a majority (current-view-first)', async () => {
  const { cluster, api } = await startWithBucket({ ttl: '5s' }, { nodes: 4, n: 3, zones: 1 });
  await cluster.pass(2000);
  const absent = new Set<string>();
  const delayed: [string, string, Uint8Array][] = [];
  cluster.loses = (from, to, message) => {
    if (absent.has(from) || !absent.has(to)) return false;
    delayed.push([from, to, message.slice()]);
    return true;
  };
  for (const id of ['n3', 'n2']) {
    absent.add(id);
    cluster.pause(id);
    await cluster.pass(10_000);
  }
  await cluster.settle(api('n1').putBucket('b', {}, 5000));
  for (const id of absent) cluster.resume(id);
  const { properties } = cluster.node('n3').membership;
  const epoch = Promise.resolve(properties.whenCurrent()).then(() => properties.epoch);
  await cluster.pass(100);
  absent.clear();
  for (const message of delayed) cluster.send(...message);
  expect(await cluster.settle(epoch)).toBe(cluster.node('n1').membership.properties.epoch);
});
