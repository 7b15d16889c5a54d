/** E8: the metadata group has lost its majority for good, and is bootstrapped again from a remaining folder. */
import { beforeEach, describe, expect, it } from 'vitest';
import type { ClusterAccess } from '../../../src/core/cluster/access.ts';
import { nodeId } from '../../../src/core/ids.ts';
import { loadHashes } from '../../../src/platform/system/hash.ts';
import { systemRandom } from '../../../src/platform/system/system-random.ts';
import { SurvivingFolder } from '../../../src/replication/recovery/surviving-folder.ts';
import { openStore } from '../../../src/storage/open-store.ts';
import { messageKind } from '../../simulator/trace.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { itemAt, itemsUpTo, LargeList } from '../../support/large-lists.ts';
import { errorOf, get, put, valuesOf } from '../../support/requests.ts';

let cluster: InProcessCluster;
const quiet = { debug: () => {}, info: () => {}, warn: () => {}, error: () => {} };
const membershipOf = (id: string) => cluster.node(id).membership;
const stateOf = (id: string) => membershipOf(id).view?.state;
const write = (node: string, key: string, value: string, w: number | 'all' = 'all') =>
  cluster.settle(cluster.node(node).api.keys.write(put(key, value, { w })));
const read = async (node: string, key: string, r: number | 'all' = 1) =>
  valuesOf(await cluster.settle(cluster.node(node).api.keys.get(get(key, { r }))));
const whole = (...ids: string[]) =>
  cluster.until(() => ids.every((id) => membershipOf(id).servingState.mayCoordinate), `${ids} to have caught up`);

/** Does the same as `quorate recover`. */
async function recover(id: string, access?: ClusterAccess): Promise<number> {
  const { checksum32 } = await loadHashes();
  const disk = cluster.disk(id);
  const failed = (error: Error) => {
    throw error;
  };
  const { log, state } = disk;
  const store = await cluster.settle(
    openStore({ log, state, clock: cluster.clock, logger: quiet, checksum32, failed }),
  );
  const recovery = await cluster.settle(
    new SurvivingFolder(store).bootstrap(systemRandom(), cluster.clock.wallMs(), access),
  );
  await cluster.settle(store.close());
  disk.cutPower(() => 0);
  return recovery;
}

async function lose(...ids: string[]): Promise<void> {
  for (const id of ids) {
    await cluster.crash(id);
    cluster.wipe(id);
  }
}

describe('a cluster that is recovered from one data folder', () => {
  beforeEach(async () => {
    cluster = new InProcessCluster();
    await cluster.start();
  });

  it('keeps the tokens in the folder, unless the operator excludes them', async () => {
    const token = { id: 'one', name: 'web', digest: 'd', rules: { read: [], write: [], metrics: true, admin: false } };
    await cluster.settle(membershipOf('n3').proposals.changeAccess({ kind: 'add', token }, 5000));
    for (const [access, tokens] of [
      [undefined, [token]],
      [{ isClosed: false, tokens: [] }, []],
    ] as const) {
      await lose('n1', 'n2');
      await cluster.crash('n3');
      await recover('n3', access);
      for (const id of cluster.ids) await cluster.launch(id);
      await whole(...cluster.ids);
      expect(cluster.node('n1').api.tokens()).toEqual(tokens);
    }
  });

  it('keeps a large collection, and rejects commands on one whose pages the folder lacks, except DEL', async () => {
    const [kept, torn] = [new LargeList(cluster, 'kept'), new LargeList(cluster, 'torn')];
    await kept.createBucket();
    await kept.send('n3', ['RPUSH', ...itemsUpTo(100)]);
    await cluster.pass(1000);
    const pageMethods = ['changePages', 'sync', 'missing', 'compare', 'agree'];
    cluster.loses = (from, to, message) =>
      [from, to].includes(nodeId('n3')) && pageMethods.includes(messageKind(message)?.method ?? '');
    await torn.send('n1', ['RPUSH', ...itemsUpTo(100)]);
    await cluster.pass(100);
    await lose('n1', 'n2');
    await cluster.crash('n3');
    cluster.loses = () => false;
    await recover('n3');
    for (const id of cluster.ids) await cluster.launch(id);
    await whole(...cluster.ids);
    await cluster.pass(3000);
    expect(await kept.items('n1')).toEqual(itemsUpTo(100));
    const lacking = 'no owner that can be reached has a part of the collection';
    expect((await errorOf(torn.items('n1'))).message).toContain(lacking);
    expect((await errorOf(torn.send('n2', ['LPOP']))).message).toContain(lacking);
    expect(await torn.send('n2', ['DEL'], ['RPUSH', itemAt(0)])).toBe(':1\r\n:1\r\n');
    expect(await torn.items('n3')).toEqual(itemsUpTo(1));
  });

  it('has every fully replicated write on all nodes, survives the loss of any two disks, and keeps its identity', async () => {
    for (let i = 0; i < 20; i++) await write('n1', `k${i}`, `v${i}`);
    await cluster.settle(membershipOf('n1').proposals.changeBucket('b', { properties: { r: 1 } }, 5000));
    const before = stateOf('n3');
    await lose('n1', 'n2');
    await cluster.crash('n3');
    await recover('n3');
    for (const id of cluster.ids) await cluster.launch(id);
    await whole(...cluster.ids);
    for (const id of cluster.ids) for (let i = 0; i < 20; i++) expect(await read(id, `k${i}`)).toEqual([`v${i}`]);
    const { clusterId, secret, buckets, ownership } = stateOf('n1') ?? {};
    expect({ clusterId, secret, buckets }).toEqual({
      clusterId: before?.clusterId,
      secret: before?.secret,
      buckets: before?.buckets,
    });
    expect(ownership?.map(({ owners }) => owners)).toEqual(before?.ownership.map(({ owners }) => owners));
    expect((await write('n2', 'k0', 'after')).quorum.owners).toBe(3);
    await cluster.until(() => stateOf('n3')?.metadata.voters.length === 3, 'all to vote');
    expect(cluster.fatal.size).toBe(0);
  });

  it('reuses no incarnation that the lost group may have granted, and accepts the contexts that it issued', async () => {
    const { context } = await write('n1', 'k', 'before');
    const granted = Math.max(...(stateOf('n1')?.members.map(({ grant: incarnation }) => incarnation) ?? []));
    await lose('n1', 'n2');
    await cluster.crash('n3');
    await recover('n3');
    await cluster.start();
    await whole(...cluster.ids);
    for (const { grant: incarnation } of stateOf('n3')?.members ?? [])
      expect(incarnation).toBeGreaterThan(granted + 1_000_000);
    await cluster.settle(cluster.node('n2').api.keys.write(put('k', 'after', { w: 'all', context })));
    expect(await read('n3', 'k', 'all')).toEqual(['after']);
  });

  it('can be recovered again, even after it loses another majority', async () => {
    await write('n1', 'k', 'v');
    await lose('n1', 'n2');
    await cluster.crash('n3');
    const first = await recover('n3');
    await cluster.start();
    await whole(...cluster.ids);
    await write('n1', 'k2', 'v2');
    await lose('n2', 'n3');
    await cluster.crash('n1');
    expect(await recover('n1')).toBeGreaterThan(first);
    await cluster.start();
    await whole(...cluster.ids);
    expect([await read('n2', 'k'), await read('n3', 'k2')]).toEqual([['v'], ['v2']]);
  });

  it('serves no reads until it has asked the other owners for the data that the folder lacks', async () => {
    await lose('n1', 'n2');
    await cluster.crash('n3');
    await recover('n3');
    await cluster.launch('n3');
    await cluster.until(() => membershipOf('n3').servingState.actor !== undefined, 'n3 to be granted');
    expect((await errorOf(read('n3', 'k'))).code).toBe('quorum-impossible');
  });
});

describe('the other surviving members', () => {
  beforeEach(async () => {
    cluster = new InProcessCluster({ nodes: 5, n: 3 });
    await cluster.start();
  });

  it('rejoin with their objects, including those that only they have', async () => {
    for (let i = 0; i < 40; i++) await write('n1', `k${i}`, `v${i}`);
    await lose('n1', 'n2', 'n3');
    for (const id of ['n4', 'n5']) await cluster.crash(id);
    await recover('n4');
    await cluster.start();
    await whole(...cluster.ids);
    const isLeft = (key: string) =>
      cluster
        .node('n4')
        .api.ringOf('b', key)
        .owners.some((owner) => owner === 'n4' || owner === 'n5');
    const left = Array.from({ length: 40 }, (_, i) => `k${i}`).filter(isLeft);
    expect(left.length).toBeGreaterThan(20);
    for (const key of left) expect(await read('n1', key, 'all')).toEqual([key.replace('k', 'v')]);
  });
});

describe('the abandoned metadata group, if its majority returns after all', () => {
  beforeEach(async () => {
    cluster = new InProcessCluster();
    await cluster.start();
  });

  it('is fenced off, and its members join the recovered group with the writes they made in the meantime', async () => {
    await write('n1', 'k', 'v');
    for (const id of cluster.ids) await cluster.crash(id);
    await recover('n3');
    await cluster.start(['n1', 'n2']);
    await write('n1', 'late', 'late', 2);
    const lost = stateOf('n1')?.epoch ?? 0;
    await cluster.launch('n3');
    await whole(...cluster.ids);
    await cluster.until(() => cluster.ids.every((id) => (stateOf(id)?.epoch ?? 0) > lost + 1_000_000), 'one group');
    for (const id of cluster.ids) expect([await read(id, 'k'), await read(id, 'late')]).toEqual([['v'], ['late']]);
    expect((await write('n2', 'k', 'after')).quorum.owners).toBe(3);
    expect(cluster.fatal.size).toBe(0);
  });

  it('rejects a second recovery from another folder, and reports it', async () => {
    await write('n1', 'k', 'v');
    for (const id of cluster.ids) await cluster.crash(id);
    await recover('n3');
    await recover('n2');
    cluster.wipe('n1');
    for (const id of ['n1', 'n3']) await cluster.launch(id);
    await cluster.until(() => membershipOf('n1').servingState.actor !== undefined, 'n1 to be taken in by n3');
    await cluster.launch('n2');
    await cluster.until(() => cluster.fatal.has('n2'), 'n2 to refuse');
    expect(cluster.fatal.get('n2')).toMatchObject({
      exitCode: 2,
      message: expect.stringMatching(/after recovery \d+ and .* after recovery \d+/),
    });
    expect(cluster.fatal.size).toBe(1);
  });
});
