import { beforeEach, describe, expect, it } from 'vitest';
import { readChanges } from '../../../src/features/backups/changes/change-format.ts';
import { type Poll, TAKEOVER_MS } from '../../../src/features/backups/changes/poll.ts';
import { backupOf, restoreFolders } from '../../support/backups.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { errorOf, put } from '../../support/requests.ts';

let cluster: InProcessCluster;
let after: string | undefined;

const ask = (poll: Partial<Poll> = {}) =>
  cluster.settle(cluster.node('n1').changes.poll({ follower: 'f', process: 'p', after, ...poll }));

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
  const sent = Buffer.concat(
    blocks.flatMap((one) => [one.changes, one.metadata ?? one.metadataChange ?? Buffer.alloc(0)]),
  );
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

it('sends the change of a bucket without the other buckets', async () => {
  const sizes: number[] = [];
  for (let i = 0; i < 30; i++) {
    await cluster.settle(cluster.node('n1').api.putBucket(`bucket-${i}`, { ttl: '1h' }, 5000));
    const { blocks } = await fetchChanges();
    sizes.push(blocks.reduce((sum, one) => sum + ((one.metadata ?? one.metadataChange)?.length ?? 0), 0));
  }
  expect(Math.max(...sizes.slice(2))).toBeLessThan(200);
});

describe('a second process', () => {
  const second = { process: 'second' };

  it.each([
    ['f', TAKEOVER_MS],
    ['other', 30_000],
  ])('with the folder %s is refused until the first is silent', async (follower, silentMs) => {
    for (const intent of ['ask', 'check', 'leave', undefined] as const)
      expect((await errorOf(ask({ ...second, follower, intent }))).code).toBe('conflict');
    await write('meanwhile');
    await cluster.pass(silentMs);
    expect(await fetchChanges({ ...second, follower })).toMatchObject({ isNew: follower === 'other' });
    expect((await errorOf(ask())).code).toBe('conflict');
  });

  it('takes over at once from one that has left, but only with its folder', async () => {
    await ask({ intent: 'leave' });
    expect((await errorOf(ask({ ...second, follower: 'other' }))).code).toBe('conflict');
    await ask({ ...second, follower: 'other', intent: 'check' });
    await ask({ process: 'third', intent: 'ask' });
    expect(await fetchChanges(second)).toMatchObject({ isNew: false });
  });

  it('with another folder does not take a node that has just restarted', async () => {
    await cluster.stop('n1');
    await cluster.start(['n1']);
    expect((await errorOf(ask({ ...second, follower: 'other' }))).code).toBe('conflict');
  });
});

describe('the lag', () => {
  const lagOf = (id: string) => cluster.node(id).changes.lagMs;

  it('is the reported age, and grows however much the follower appends', async () => {
    await ask({ isProbe: true, ageMs: 3000 });
    for (let i = 0; i < 10; i++) {
      await cluster.pass(1000);
      await fetchChanges({ isCovered: true });
    }
    expect(lagOf('n1')).toBeGreaterThanOrEqual(13_000);
    await ask({ isProbe: true, ageMs: 500 });
    expect(lagOf('n1')).toBeLessThan(1000);
  });

  it('grows on a node that no follower has reached, also with a new folder, until the expectation ends', async () => {
    await cluster.crash('n2');
    cluster.wipe('n2');
    await cluster.start(['n2']);
    await cluster.pass(5000);
    expect(lagOf('n2')).toBeGreaterThanOrEqual(5000);
    await ask({ isProbe: true });
    expect((await errorOf(cluster.settle(cluster.node('n3').changes.unfollow('other', 2000)))).code).toBe('conflict');
    await cluster.settle(cluster.node('n3').changes.unfollow('f', 2000));
    await cluster.pass(1000);
    expect(cluster.ids.map(lagOf)).toEqual([0, 0, 0]);
  });

  it('grows in a restored cluster', async () => {
    await cluster.pass(1000);
    const backups = [];
    for (const id of cluster.ids) backups.push(await backupOf(cluster, id));
    await restoreFolders(cluster, backups);
    await cluster.start();
    await cluster.pass(5000);
    expect(Math.min(...cluster.ids.map(lagOf))).toBeGreaterThanOrEqual(5000);
  });
});

it('gives a follower of release 0.15.0 only what it knows, and counts its appends as the lag', async () => {
  const old = { process: undefined, isCovered: true };
  await cluster.pass(TAKEOVER_MS);
  expect(await fetchChanges(old)).toMatchObject({ isNew: true });
  await write('a');
  await cluster.settle(cluster.node('n1').api.putBucket('other', { ttl: '1h' }, 5000));
  const { blocks } = await fetchChanges(old);
  const kinds = blocks.flatMap((block) => readChanges(block.changes).map((one) => [one.timestamp, one.change.kind]));
  expect(new Set(kinds.map(String))).toEqual(new Set(['0,object', '0,meta']));
  expect(blocks.filter((block) => block.timestamp ?? block.metadataChange)).toEqual([]);
  await fetchChanges(old);
  expect(cluster.node('n1').changes.lagMs).toBeLessThan(1000);
});

describe('a temporary recording', () => {
  const temporary = (poll: Partial<Poll> = {}) =>
    cluster.settle(cluster.node('n2').changes.poll({ follower: 't', isTemporary: true, ...poll }));

  it('runs beside the follower, and ends when its command is silent', async () => {
    await cluster.settle(cluster.node('n2').changes.poll({ follower: 'f', process: 'p' }));
    const { beginsAt } = await temporary();
    await write('a');
    const { blocks } = await temporary({ after: beginsAt });
    expect(blocks.flatMap((block) => readChanges(block.changes)).some(({ change }) => 'key' in change)).toBe(true);
    await cluster.pass(31_000);
    expect((await errorOf(temporary({ after: blocks.at(-1)?.position }))).code).toBe('conflict');
  });

  it('is no follower to miss, and there are at most four', async () => {
    await cluster.pass(1000);
    await ask({ isProbe: true });
    await cluster.settle(cluster.node('n1').changes.unfollow('f', 2000));
    for (const follower of ['a', 'b', 'c', 'd']) await temporary({ follower });
    expect((await errorOf(temporary())).code).toBe('overloaded');
    await temporary({ follower: 'a', intent: 'leave' });
    await temporary();
    await cluster.pass(60_000);
    expect(cluster.node('n2').changes.lagMs).toBe(0);
  });
});
