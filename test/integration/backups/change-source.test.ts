import { beforeEach, expect, it } from 'vitest';
import { readChanges } from '../../../src/features/backups/changes/change-format.ts';
import type { Poll } from '../../../src/features/backups/changes/poll.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { errorOf, put } from '../../support/requests.ts';

let cluster: InProcessCluster;
let after: string | undefined;

const ask = (poll: Partial<Poll> = {}) =>
  cluster.settle(cluster.node('n1').changes.poll({ follower: 'f', after, ...poll }));

/** Polls, and saves the reply. */
async function fetchChanges(poll: Partial<Poll> = {}) {
  const { blocks, beginsAt } = await ask(poll);
  after = beginsAt ?? blocks.at(-1)?.position;
  const changes = blocks.flatMap((block) => readChanges(block.changes).map(({ change }) => change));
  return {
    blocks,
    changes,
    keys: changes.flatMap((one) => ('key' in one ? one.key : [])),
    isNew: beginsAt !== undefined,
  };
}

const write = (key: string, value = 'v') => cluster.settleWrite(cluster.node('n1').api.keys.write(put(key, value)));

beforeEach(async () => {
  cluster = new InProcessCluster({ nodes: 3, partitions: 4 });
  await cluster.start();
  after = undefined;
  await fetchChanges();
});

it('sends a block until the follower has saved it, and never the secret', async () => {
  await write('a');
  const lost = await ask();
  await cluster.stop('n2');
  await cluster.start(['n2']);
  const { blocks, keys } = await fetchChanges();
  expect([blocks.slice(0, lost.blocks.length), keys.length]).toEqual([lost.blocks, 1]);
  expect((await fetchChanges()).keys).toEqual([]);
  const secret = Buffer.from(cluster.node('n1').membership.view?.state.secret ?? []);
  const sent = Buffer.concat(blocks.flatMap(({ changes, metadata }) => [changes, metadata ?? Buffer.alloc(0)]));
  expect([secret.length, sent.includes(secret)]).toEqual([32, false]);
});

it('goes on after a planned restart, but not after a crash', async () => {
  await write('before');
  await cluster.stop('n1');
  await cluster.start(['n1']);
  await write('after');
  expect(await fetchChanges()).toMatchObject({
    isNew: false,
    keys: [/before/, /after/].map((key) => expect.stringMatching(key)),
  });
  expect(cluster.store('n1').metaWithPrefix('handover/')).toEqual([]);
  await cluster.crash('n1');
  await cluster.start(['n1']);
  expect(await fetchChanges()).toMatchObject({ isNew: true });
});

it('does not go on in an old copy of the folder', async () => {
  await cluster.stop('n1');
  const copy = cluster.disk('n1').copy();
  await cluster.start(['n1']);
  await fetchChanges();
  await cluster.stop('n1');
  cluster.restore('n1', copy);
  await cluster.start(['n1']);
  expect(await fetchChanges()).toMatchObject({ isNew: true });
});

it('sends an object whole before its splices, in each chain', async () => {
  const store = cluster.store('n1');
  const kindsOf = async (count: number, poll?: Partial<Poll>) => {
    for (let i = 0; i < count; i++) await write('large', `${'x'.repeat(50_000)}${store.lastSequence}`);
    return [...new Set((await fetchChanges(poll)).changes.flatMap((one) => ('key' in one ? one.kind : [])))];
  };
  await cluster.pass(60_000);
  expect(await kindsOf(3, { beginsChain: true })).toEqual(['object', 'splice']);
  expect(await kindsOf(1)).toEqual(['object']);
});

it('stops recording for a follower that hangs, and lets the writes go on', async () => {
  const value = Buffer.alloc(1 << 20);
  for (let i = 0; i < 70; i++) {
    const store = cluster.store('n1');
    store.applyMeta([{ key: 'hint/0/none', value }]);
    await cluster.settle(store.durable(store.applyMeta([{ key: 'hint/0/none', value: undefined }]), 'flush'));
  }
  expect(await fetchChanges()).toMatchObject({ isNew: true });
});

it('refuses a second follower while the first one polls', async () => {
  expect((await errorOf(ask({ follower: 'other' }))).code).toBe('conflict');
  await cluster.pass(11_000);
  expect(await fetchChanges({ follower: 'other' })).toMatchObject({ isNew: true });
});
