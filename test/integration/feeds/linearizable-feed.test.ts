import { expect, test } from 'vitest';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { put, valuesOf } from '../../support/requests.ts';

test('a feed tells of a write that only one owner had once the others have it, too', async () => {
  const cluster = new InProcessCluster({ nodes: 4, partitions: 16 });
  await cluster.start();
  const { api } = cluster.node('n4');
  await cluster.settle(api.putBucket('names', { conflict: 'refuse' }, 2000));
  const ownersOf = (key: string): readonly string[] => api.ringOf('names', key).owners;
  const names = Array.from({ length: 100 }, (_, index) => `name-${index}`);
  const key = names.find((one) => !ownersOf(one).includes('n4')) ?? '';
  const [first = '', ...others] = ownersOf(key);
  const write = (value: string) =>
    cluster.settle(cluster.node(first).api.keys.write(put(key, value, { bucket: 'names', timeoutMs: 500 })));
  const request = { bucket: 'names', prefix: undefined, since: 'now' };
  let step = await cluster.settle(api.feeds.next(request, api.feeds.begin(request)));
  const told = async (): Promise<readonly string[]> => {
    step = await cluster.settle(api.feeds.next(request, step));
    return step.events.flatMap((event) =>
      event.kind === 'change' && event.entry.found !== undefined ? valuesOf(event.entry.found) : [],
    );
  };
  await write('old');
  expect(await told()).toEqual(['old']);
  for (const other of others) cluster.cut(first, other);
  await expect(write('new')).rejects.toMatchObject({ details: { outcome: 'unknown' } });
  // The owner reports that the key has changed, and then nothing more. The others still agree on the old value.
  cluster.loses = (_, to, message) => to === first && Buffer.from(message).includes(key);
  expect(await told()).not.toContain('new');
  cluster.loses = () => false;
  for (const other of others) cluster.mend(first, other);
  // The owners repair each other without a request for the key.
  await cluster.pass(3000);
  expect(await told()).toEqual(['new']);
});
