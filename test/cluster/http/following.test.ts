/** Programs that follow a bucket while the node that serves them stops, stands still or is killed. */
import { afterAll, beforeAll, expect, it } from 'vitest';
import { QuorateClient } from '../../../src/client/quorate-client.ts';
import { eventually } from '../../support/eventually.ts';
import { RealCluster } from '../support/real-cluster.ts';

let cluster: RealCluster;

beforeAll(async () => {
  cluster = await RealCluster.create({ timeouts: { request: '10s' } });
  await cluster.start();
});
afterAll(() => cluster.remove());

it('the client has the last state of every key, whatever happens to its node', async () => {
  const writer = new QuorateClient([cluster.url('n3')]);
  const controller = new AbortController();
  const [seen, breaks] = [new Map<string, string | undefined>(), [] as string[]];
  const completeParts = new Set<number>();
  const follow = async (): Promise<void> => {
    const reader = new QuorateClient([cluster.url('n1'), cluster.url('n2')]);
    for await (const event of reader.changes('carts', { since: 'beginning', signal: controller.signal })) {
      if (event.kind === 'interrupted') breaks.push(event.error.code);
      if (event.kind === 'complete') completeParts.add(event.part);
      if (event.kind === 'change') seen.set(event.key, event.siblings[0]?.text());
    }
  };
  const following = follow();
  // A write that a node has taken may fail with it.
  const done = (write: () => Promise<unknown>) =>
    eventually(() =>
      write().then(
        () => true,
        () => undefined,
      ),
    );
  const changed = async (text: string): Promise<void> => {
    for (const key of ['a', 'b']) await done(() => writer.put('carts', key, text));
    await done(() => writer.delete('carts', 'b'));
    await eventually(async () => (seen.get('a') === text && seen.has('b') && !seen.get('b') ? true : undefined));
  };
  // A snapshot does not mention a key that has come and gone before it.
  const { partitions } = await writer.cluster();
  await eventually(async () => completeParts.size === partitions);
  await changed('before');
  cluster.freeze('n1');
  await changed('while n1 stands still');
  cluster.thaw('n1');
  await cluster.kill(['n2'], 'SIGTERM');
  await changed('without n2');
  await cluster.start(['n2']);
  await cluster.kill(['n1']);
  await changed('without n1');
  expect(breaks.length).toBeGreaterThanOrEqual(3);
  controller.abort();
  await following;
  await cluster.start(['n1']);
});

it('`quorate changes` prints what is written, and ends with Ctrl-C', async () => {
  const program = cluster.run(['changes', 'news', '--url', cluster.url('n1')]);
  await cluster.says(program, /"cursor"/);
  await new QuorateClient([cluster.url('n2')]).put('news', 'today', 'rain');
  await cluster.says(program, /"key":"today".*"rain"/);
  program.child.kill('SIGINT');
  expect(await cluster.end(program)).toMatchObject({ code: 0, stderr: '' });
});
