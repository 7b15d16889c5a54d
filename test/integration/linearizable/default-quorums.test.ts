import { expect, it } from 'vitest';
import { errorOf, put, valuesOf } from '../../support/requests.ts';
import { startWithBucket } from '../../support/touches.ts';

/** A linearizable bucket whose owner n3 is cut off, and has missed the latest write. */
async function withStaleOwner(level: 1 | 'one' | 'all', of: 'cluster' | 'bucket') {
  const world = await startWithBucket({ conflict: 'refuse', ...(of === 'bucket' && { r: level }) });
  const { cluster, api, write } = world;
  if (of === 'cluster') await cluster.settle(api('n1').putSettings({ r: level }, 2000));
  await write(put('k', 'old', { w: 'all' }));
  await cluster.pass(500);
  for (const other of ['n1', 'n2']) cluster.cut('n3', other);
  await write(put('k', 'new', { timeoutMs: 10_000 }));
  return world;
}

it.each([
  [1, 'cluster'],
  ['one', 'bucket'],
] as const)('a linearizable read is stale only if it asks for that, not by r=%s of the %s', async (level, of) => {
  const { api, read } = await withStaleOwner(level, of);
  expect(await errorOf(read('k', 'n3'))).toMatchObject({ code: expect.stringMatching(/^quorum-/) });
  expect(valuesOf(await read('k', 'n2'))).toEqual(['new']);
  expect(valuesOf(await read('k', 'n3', { r: 1 }))).toEqual(['old']);
  expect(api('n1').bucket('b').r).toBe('quorum');
});

it.each(['cluster', 'bucket'] as const)('a default of the %s raises the quorum of a linearizable read', async (of) => {
  const { read } = await withStaleOwner('all', of);
  expect(await errorOf(read('k'))).toMatchObject({ code: expect.stringMatching(/^quorum-/) });
  expect(valuesOf(await read('k', 'n1', { r: 'quorum' }))).toEqual(['new']);
});
