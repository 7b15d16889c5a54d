import { expect, it } from 'vitest';
import type { FeedEvent } from '../../../src/features/feeds/change-feed.ts';
import { LoadProgress } from '../../../src/features/feeds/load-progress.ts';
import { PAGE_BYTES } from '../../../src/features/listings/page-values.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { put, valuesOf } from '../../support/requests.ts';

const PARTITIONS = 64;

/** The events of each step, until the reader has loaded. */
async function load(cluster: InProcessCluster, node: string, bucket: string): Promise<(readonly FeedEvent[])[]> {
  const { feeds } = cluster.node(node).api;
  const request = { bucket, prefix: undefined, since: 'beginning' };
  const progress = new LoadProgress(request.since, () => feeds.loadGoal(request));
  const steps: (readonly FeedEvent[])[] = [];
  for (let step = feeds.begin(request); !(await cluster.settle(progress.isLoadedAfter(step))); steps.push(step.events))
    step = await cluster.settle(feeds.next(request, step, progress.waitMs));
  return steps;
}

it.each([
  { keys: 'few keys', bucket: 'b', count: 10, bytes: 1, stepsMax: 5 },
  { keys: 'few linearizable keys', bucket: 'agreed', count: 10, bytes: 1, stepsMax: 5 },
  { keys: 'several pages of keys', bucket: 'b', count: 1500, bytes: 1, stepsMax: 10 },
  { keys: 'one large partition key', bucket: 'b~room', count: 1100, bytes: 1, stepsMax: 8 },
  { keys: 'large values', bucket: 'b', count: 20, bytes: 300_000, stepsMax: 14 },
])(
  'snapshots of $keys come one after another, in steps of at most a page',
  async ({ bucket, count, bytes, stepsMax }) => {
    const cluster = new InProcessCluster({ nodes: 5, partitions: PARTITIONS, remembersWrites: true });
    await cluster.start();
    const { api } = cluster.node('n1');
    await cluster.settle(api.putBucket('agreed', { conflict: 'refuse' }, 2000));
    const keys = Array.from({ length: count }, (_, i) => `room/${i}`);
    for (const key of keys) await cluster.settle(api.keys.write(put(key, 'v'.repeat(bytes), { bucket })));
    await cluster.pass(1000);

    const steps = await load(cluster, 'n2', bucket);
    const changesIn = (events: readonly FeedEvent[]) => events.filter((event) => event.kind === 'change');
    const changes = changesIn(steps.flat());
    expect(changes.map(({ entry }) => entry.key).toSorted()).toEqual(keys.toSorted());
    const completed = steps.flat().flatMap(({ kind, partition }) => (kind === 'complete' ? partition : []));
    expect([completed.length, new Set(completed).size]).toEqual([PARTITIONS, PARTITIONS]);
    const expected = completed.flatMap((partition) => [
      { kind: 'reset', partition },
      ...changes
        .filter(({ entry }) => api.ringOf(bucket, entry.key).partition === partition)
        .map(() => ({ kind: 'change', partition })),
      { kind: 'complete', partition },
    ]);
    expect(steps.flat().map(({ kind, partition }) => ({ kind, partition }))).toEqual(expected);
    for (const step of steps) {
      const values = changesIn(step).flatMap(({ entry }) => (entry.found ? valuesOf(entry.found) : []));
      expect(values.join('').length).toBeLessThanOrEqual(PAGE_BYTES);
    }
    expect(steps.length).toBeLessThanOrEqual(stepsMax);
  },
);

it('a reader whose node lags only in another bucket loads without waiting for a heartbeat', async () => {
  const cluster = new InProcessCluster({ nodes: 3, partitions: 4, remembersWrites: true });
  await cluster.start();
  const { feeds, keys } = cluster.node('n1').api;
  const request = { bucket: 'b', prefix: undefined, since: 'beginning' };
  const snapshots = await cluster.settle(feeds.next(request, feeds.begin(request)));
  await cluster.settle(keys.write(put('k', 'v', { bucket: 'other', w: 'all' })));
  const progress = new LoadProgress(request.since, () => feeds.loadGoal(request));
  expect(await cluster.settle(progress.isLoadedAfter(snapshots))).toBe(false);
  const startMs = cluster.clock.monotonicMs();
  const step = await cluster.settle(feeds.next(request, snapshots, progress.waitMs));
  expect(await progress.isLoadedAfter(step)).toBe(true);
  expect(cluster.clock.monotonicMs() - startMs).toBeLessThan(100);
  expect(progress.waitMs).toBeUndefined();
});
