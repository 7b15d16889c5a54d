import { describe, expect, it } from 'vitest';
import { objectKey } from '../../../src/core/ids.ts';
import { put, remove, valuesOf } from '../../support/requests.ts';
import { startWithBucket, touch } from '../../support/touches.ts';

const HOUR_MS = 3_600_000;
const TTL_MS = 9000;

describe.each(['siblings', 'lww'] as const)(
  'with %s, a touch survives another copy of its put (latest-touch-wins)',
  (conflict) => {
    it.each([
      ['n1', 'n3', 2000],
      ['n3', 'n1', 2000],
      ['n1', 'n3', 15_000],
      ['n3', 'n1', 15_000],
    ])('that only %s has, after a retry at %s and %i ms', async (first, second, awayMs) => {
      const { cluster, write, read } = await startWithBucket({ conflict });
      const request = put('k', 'v', { ttlMs: TTL_MS, idempotencyKey: 'once', context: (await read('k')).context });
      cluster.loses = (from, to) => from === first || to === first;
      await write({ ...request, w: 1 }, first);
      await cluster.pass(4000);
      await write(request, second);
      await write(touch('k', HOUR_MS), second);
      await cluster.pass(awayMs);
      cluster.loses = () => false;
      await cluster.pass(2 * TTL_MS);
      expect(valuesOf(await read('k', second, { r: 'all' }))).toEqual(['v']);
    });
  },
);

it.each([
  { isDeleted: false, values: ['v'] },
  { isDeleted: true, values: [] },
])(
  'with lww, a touch survives the copy that a hedge has left, and returns $values if deleted is $isDeleted',
  async ({ isDeleted, values }) => {
    const { cluster, api, write, read } = await startWithBucket({ conflict: 'lww' }, { nodes: 4, partitions: 8 });
    // The copy of the first owner wins, since it has the highest dot.
    const key =
      Array.from({ length: 100 }, (_, i) => `k${i}`).find((one) => api('n1').ringOf('b', one).owners[0] === 'n4') ?? '';
    const { owners, partition } = api('n1').ringOf('b', key);
    const outsider = cluster.ids.find((id) => !owners.includes(id));
    const hasCopy = () => cluster.store('n4').read(partition, objectKey('b', key)) !== undefined;
    cluster.loses = (from, to) => (from === 'n4' || to === 'n4') && hasCopy();
    await write(put(key, 'v', { ttlMs: TTL_MS }), outsider);
    expect(hasCopy()).toBe(true);
    await cluster.pass(4000);
    await write(touch(key, HOUR_MS), outsider);
    if (isDeleted) await write(remove(key), outsider);
    await cluster.pass(2 * TTL_MS);
    cluster.loses = () => false;
    await cluster.pass(TTL_MS);
    for (const owner of owners) expect(valuesOf(await read(key, owner, { r: 1 }))).toEqual(values);
  },
);
