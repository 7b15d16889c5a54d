import { expect, it } from 'vitest';
import type { FeedRequest } from '../../../src/features/feeds/change-feed.ts';
import { LoadProgress } from '../../../src/features/feeds/load-progress.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { put } from '../../support/requests.ts';

const KEYS = Array.from({ length: 20 }, (_, i) => `room/${i}`);

/** The keys that a reader at this node has when it counts as loaded. Undefined if it does not within `steps`. */
async function load(cluster: InProcessCluster, node: string, request: FeedRequest, steps = 100) {
  const { feeds } = cluster.node(node).api;
  const progress = new LoadProgress(request.since, () => feeds.loadGoal(request));
  const keys = new Set<string>();
  let step = feeds.begin(request);
  for (let left = steps; !(await cluster.settle(progress.isLoadedAfter(step))); left--) {
    if (left === 0) return undefined;
    step = await cluster.settle(feeds.next(request, step));
    for (const event of step.events) if (event.kind === 'change') keys.add(event.entry.key);
  }
  return keys;
}

it.each([
  ['b', undefined],
  ['b~room', 'room/'],
])('a reader of %s has not loaded before it has the writes that its node had missed', async (bucket, prefix) => {
  const cluster = new InProcessCluster({ nodes: 3, partitions: 4, remembersWrites: true });
  await cluster.start();
  await cluster.crash('n3');
  for (const key of KEYS) await cluster.settle(cluster.node('n1').api.keys.write(put(key, 'v', { bucket })));
  // Its hints are gone with it.
  await cluster.crash('n1');
  await cluster.start(['n3']);
  expect(await load(cluster, 'n3', { bucket, prefix, since: 'beginning' })).toEqual(new Set(KEYS));
});

it('a reader does not load from a minority of the owners, but does once another is back', async () => {
  const cluster = new InProcessCluster({ nodes: 3, partitions: 4 });
  await cluster.start();
  const request = { bucket: 'b', prefix: undefined, since: 'beginning' };
  await cluster.crash('n2');
  await cluster.crash('n3');
  expect(await load(cluster, 'n1', request, 6)).toBeUndefined();
  await cluster.start(['n2']);
  expect(await load(cluster, 'n1', request)).toEqual(new Set());
});
