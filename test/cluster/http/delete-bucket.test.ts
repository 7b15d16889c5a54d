/** `quorate bucket --delete`, with real processes. */
import { expect, it, onTestFinished } from 'vitest';
import { QuorateClient } from '../../../src/client/quorate-client.ts';
import { quorate } from '../../support/command-line.ts';
import { RealCluster } from '../support/real-cluster.ts';

it('deletes a bucket only when told to, and says what it waits for', async () => {
  const cluster = await RealCluster.create();
  onTestFinished(() => cluster.remove());
  await cluster.start();
  const client = new QuorateClient([cluster.url('n1')]);
  const run = (...words: string[]) => quorate([...words, '--url', cluster.url('n1')]);
  await client.bucket('b').configure({ conflict: 'refuse' });
  await expect.poll(() => client.put('b', 'k', 'old').then(Boolean, () => false)).toBe(true);

  const reset = await run('bucket', 'b', '--conflict', 'default');
  expect(reset).toMatchObject({ code: 1, stderr: expect.stringContaining('or delete this one') });
  const advice = await run('delete', 'b', '--prefix', '');
  expect(advice).toMatchObject({ code: 2, stderr: expect.stringContaining('bucket b --delete --yes') });
  for (const words of [['--delete'], ['--yes'], ['--delete', '--yes', '--ttl', '1d']])
    expect(await run('bucket', 'b', ...words)).toMatchObject({ code: 2 });
  expect(await client.get('b', 'k')).toMatchObject({ kind: 'value' });

  expect(await run('bucket', 'b', '--delete', '--yes')).toMatchObject({ code: 0 });
  expect(await client.get('b', 'k')).toMatchObject({ kind: 'missing' });
  const again = await run('bucket', 'b', '--delete', '--yes');
  expect(again).toMatchObject({ code: 1, stderr: expect.stringContaining('there is no bucket b') });

  await client.put('b', 'k', 'second', { w: 'all' });
  await cluster.kill(['n3']);
  await expect
    .poll(
      () =>
        client
          .bucket('other')
          .configure({ r: 1 })
          .then(
            () => true,
            () => false,
          ),
      { timeout: 30_000 },
    )
    .toBe(true);
  const waiting = await run('bucket', 'b', '--delete', '--yes');
  expect(waiting).toMatchObject({ code: 1, stderr: expect.stringContaining('n3 cannot be reached') });
  await expect(client.get('b', 'k')).rejects.toMatchObject({ code: 'conflict' });
  await cluster.start(['n3']);
  await expect
    .poll(() => client.get('b', 'k', { r: 'all' }).catch(() => {}), { timeout: 30_000 })
    .toMatchObject({ kind: 'missing' });
});
