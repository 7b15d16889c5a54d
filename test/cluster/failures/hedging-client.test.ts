/** A program whose own node stutters, freezes and is killed. */
import { setTimeout } from 'node:timers/promises';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { QuorateClient } from '../../../src/client/quorate-client.ts';
import { WARM_CALLS } from '../../../src/client/requests/hedging.ts';
import { RealCluster } from '../support/real-cluster.ts';

let cluster: RealCluster;

beforeAll(async () => {
  cluster = await RealCluster.create({ timeouts: { request: '10s' } });
  await cluster.start();
});
afterAll(() => cluster.remove());

it.each([{}, { batch: false }])(
  'sees no error, reads its own writes, and has each applied once: %o',
  async (options) => {
    const client = new QuorateClient(
      cluster.ids.map((id) => cluster.url(id)),
      options,
    );
    const key = crypto.randomUUID();
    // Elements are only added: on an overloaded machine a node may seem to hang, and a duplicate may undo a removal.
    const [counter, set] = [client.counter('counters', key), client.set('sets', key)];
    let steps = 0;
    const run = async (count: number): Promise<void> => {
      for (const end = steps + count; steps < end; ) {
        const step = ++steps;
        await Promise.all([
          counter.increment(),
          set.add(String(step)),
          client.put('values', key, String(step)),
          client.delete('values', 'other'),
        ]);
        const [count, { size }, read] = await Promise.all([
          counter.get(),
          set.get(),
          client.get('values', key),
          client.get('values', 'other'),
          client.list('values'),
        ]);
        expect([count, size, read.kind === 'value' && read.text()]).toEqual([step, step, String(step)]);
      }
    };
    await run(WARM_CALLS + 10);
    for (let stutter = 0; stutter < 4; stutter++) {
      cluster.freeze('n1');
      await Promise.all([run(5), setTimeout(200).then(() => cluster.thaw('n1'))]);
      await run(5);
    }
    cluster.freeze('n1');
    await run(20).finally(() => cluster.thaw('n1'));
    await run(20);
    await cluster.kill(['n1']);
    await run(20).finally(() => cluster.start(['n1']));
    await expect.poll(() => counter.get({ r: 'all' })).toBe(steps);
  },
);
