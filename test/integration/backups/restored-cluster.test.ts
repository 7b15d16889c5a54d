import { beforeEach, describe, expect, it } from 'vitest';
import { partition } from '../../../src/core/ids.ts';
import { restoredCluster } from '../../../src/features/backups/restored-cluster.ts';
import { systemRandom } from '../../../src/platform/system/system-random.ts';
import { backupOf, restoreFolders, restoreTo, type TakenBackup } from '../../support/backups.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { writeFile } from '../../support/newcomers.ts';
import { errorOf, get, put, remove, valuesOf } from '../../support/requests.ts';

const PARTITIONS = 8;
let cluster: InProcessCluster;
const membershipOf = (id: string) => cluster.node(id).membership;
const stateOf = (id: string) => membershipOf(id).view?.state;
const write = (node: string, key: string, value: string) =>
  cluster.settle(cluster.node(node).api.keys.write(put(key, value, { w: 'all' })));
const read = async (node: string, key: string) =>
  valuesOf(await cluster.settle(cluster.node(node).api.keys.get(get(key, { r: 'all' }))));
const whole = () =>
  cluster.until(() => cluster.ids.every((id) => membershipOf(id).servingState.mayCoordinate), 'all to have caught up');

async function restart(id: string): Promise<void> {
  await cluster.crash(id);
  await cluster.start([id]);
}

async function restoreAll(backups: readonly TakenBackup[]): Promise<void> {
  await restoreFolders(cluster, backups);
  await cluster.start();
  await whole();
}

describe('a node that is restored from a backup', () => {
  beforeEach(async () => {
    cluster = new InProcessCluster({ partitions: PARTITIONS });
    await cluster.start();
  });

  it('joins as a restored folder, each time and although the cluster knows no later start', async () => {
    await write('n1', 'k', 'old');
    const backup = await backupOf(cluster, 'n2');
    const ids = new Set([membershipOf('n2').view?.state.members.find(({ id }) => id === 'n2')?.raft]);
    for (const value of ['first', 'second']) {
      await cluster.crash('n2');
      await cluster.settle(cluster.node('n1').api.keys.write(put('k', value)));
      await restoreTo(cluster, backup);
      await cluster.launch('n2');
      await whole();
      ids.add(stateOf('n1')?.members.find(({ id }) => id === 'n2')?.raft);
      expect(await read('n2', 'k')).toEqual([value]);
    }
    expect(ids.size).toBe(3);
    expect(cluster.fatal.size).toBe(0);
  });
});

describe('a cluster that is restored beside the one that it came from', () => {
  const backups = () => Promise.all(cluster.ids.map((id) => backupOf(cluster, id)));
  const membersOf = (of: InProcessCluster, id: string) => of.node(id).membership.view?.state.members;
  const portsOf = (of: InProcessCluster, id: string) => membersOf(of, id)?.map(({ rpc }) => rpc);
  const listed = (of: InProcessCluster) => of.config.nodes.map(({ rpc }) => rpc);
  /** Whether nodes of this cluster have been in contact with those of another one, by their logs. */
  const metAnother = (of: InProcessCluster) => of.log.some((line) => line.includes('belong to two clusters'));
  const valueIn = async (of: InProcessCluster, id: string) =>
    valuesOf(await of.settle(of.node(id).api.keys.get(get('k', { r: 'all' }))));
  let drill: InProcessCluster;

  beforeEach(async () => {
    cluster = new InProcessCluster({ partitions: PARTITIONS });
    await cluster.start();
    await write('n1', 'k', 'old');
    drill = new InProcessCluster({ partitions: PARTITIONS, beside: cluster });
  });

  it('starts where its own file says, and leaves the other one alone', async () => {
    await restoreFolders(drill, await backups());
    await drill.start();
    expect(portsOf(drill, 'n2')).toEqual(listed(drill));
    await drill.settle(drill.node('n1').api.keys.write(put('k', 'new', { w: 'all' })));
    expect([await valueIn(drill, 'n3'), await valueIn(cluster, 'n3')]).toEqual([['new'], ['old']]);
    expect(portsOf(cluster, 'n2')).toEqual(listed(cluster));
    expect([cluster.fatal.size, drill.fatal.size, metAnother(cluster), metAnother(drill)]).toEqual([
      0,
      0,
      false,
      false,
    ]);
  });

  it('has the default quorums of the cluster and its buckets', async () => {
    const { api } = cluster.node('n1');
    await cluster.settle(api.putSettings({ sloppy: true }, 5000));
    await cluster.settle(api.putBucket('own', { sloppy: false, writeR: 1 }, 5000));
    await restoreFolders(drill, await backups());
    await drill.start();
    expect(drill.node('n2').api.bucket('own')).toMatchObject({ sloppy: false, writeR: 1 });
    expect(drill.node('n2').api.bucket('b').sloppy).toBe(true);
  });

  it('does not look for members that were not restored, and that its file does not name', async () => {
    const [n1, n2] = await backups();
    if (n1 === undefined || n2 === undefined) throw new Error('no backups');
    await restoreFolders(drill, [n1, n2]);
    const nodes = drill.config.nodes.slice(0, 2);
    for (const id of ['n1', 'n2']) drill.configs.set(id, { ...drill.config, nodes });
    await drill.start(['n1', 'n2']);
    expect(membersOf(drill, 'n1')?.at(2)).toMatchObject({ id: 'n3', host: '', rpc: 0 });
    const { problems } = drill.node('n1').api.health();
    expect(problems.map(({ problem }) => problem)).toContain('n3 has not started since the cluster was restored');
    expect([cluster.fatal.size, drill.fatal.size]).toEqual([0, 0]);
  });

  it('lets a newcomer wait although one of its members has not started yet', async () => {
    const [n1, n2] = await backups();
    if (n1 === undefined || n2 === undefined) throw new Error('no backups');
    await restoreFolders(drill, [n1, n2]);
    await drill.start(['n1', 'n2']);
    writeFile(drill, 'n4', ['n1']);
    await drill.launch('n4');
    await drill.until(() => drill.node('n4').membership.admission !== undefined, 'n4 to wait');
  });

  it('does not end a member of the old cluster that restarts and finds it where another member was', async () => {
    await cluster.stop('n3');
    const n3 = cluster.config.nodes.filter(({ id }) => id === 'n3');
    const nodes = [...drill.config.nodes.slice(0, 2), ...n3];
    for (const id of drill.ids) drill.configs.set(id, { ...drill.config, nodes });
    const copies = await Promise.all(['n1', 'n2'].map((id) => backupOf(cluster, id)));
    await restoreFolders(drill, copies);
    await drill.start();
    await cluster.stop('n2');
    await cluster.start(['n2']);
    expect([cluster.fatal.size, drill.fatal.size]).toEqual([0, 0]);
  });

  it('ends with true advice if its file leads to the old cluster alone', async () => {
    await restoreFolders(drill, await backups());
    const [own] = drill.config.nodes;
    if (own === undefined) throw new Error('no node');
    drill.configs.set('n1', { ...drill.config, nodes: [own, ...cluster.config.nodes.slice(1)] });
    await drill.launch('n1');
    await drill.until(() => drill.fatal.has('n1'), 'it to end');
    expect(drill.fatal.get('n1')?.message).toMatch(/right folder, or correct the address of n\d in the configuration$/);
    expect(cluster.fatal.size).toBe(0);
  });
});

describe('a cluster that is restored from backups', () => {
  beforeEach(async () => {
    cluster = new InProcessCluster({ partitions: PARTITIONS, retirementMs: 400 });
    await cluster.start();
  });

  it('has what one backup had, on all nodes, and is another cluster', async () => {
    await write('n1', 'k', 'v');
    await write('n1', 'deleted', 'v');
    await cluster.settle(cluster.node('n1').api.keys.write(remove('deleted', { w: 'all' })));
    await cluster.settle(membershipOf('n1').proposals.changeBucket('b', { properties: { r: 1 } }, 5000));
    const { context } = await write('n2', 'other', 'v');
    const before = stateOf('n1');
    await restoreAll([await backupOf(cluster, 'n3')]);
    for (const id of cluster.ids) expect([await read(id, 'k'), await read(id, 'deleted')]).toEqual([['v'], []]);
    const after = stateOf('n1');
    expect(after?.buckets).toEqual(before?.buckets);
    expect(after?.clusterId).not.toBe(before?.clusterId);
    expect(after?.secret).not.toEqual(before?.secret);
    const rejected = cluster.node('n1').api.keys.write(put('other', 'late', { context }));
    expect((await errorOf(cluster.settle(rejected))).code).toBe('bad-context');
  });

  it('grants nothing that any of the backups names, also where a later one did not found it', async () => {
    await write('n1', 'k', 'v');
    const early = await backupOf(cluster, 'n1');
    for (let i = 0; i < 3; i++) await restart('n2');
    await write('n2', 'k', 'later');
    const late = await backupOf(cluster, 'n2');
    expect(late.metadata.highestGrant).toBeGreaterThan(early.metadata.highestGrant);
    await restoreAll([early, late]);
    for (const { grant: incarnation } of stateOf('n3')?.members ?? [])
      expect(incarnation).toBeGreaterThan(late.metadata.highestGrant);
    expect(await read('n3', 'k')).toEqual(['later']);
  });

  it('keeps what only backups from before many restarts and retirements have', async () => {
    cluster = new InProcessCluster({ nodes: 5, n: 3, partitions: PARTITIONS, retirementMs: 400 });
    await cluster.start();
    for (let i = 0; i < 20; i++) await write('n1', `k${i}`, `v${i}`);
    const early = [await backupOf(cluster, 'n1'), await backupOf(cluster, 'n2'), await backupOf(cluster, 'n3')];
    for (let i = 0; i < 7; i++) {
      await restart('n1');
      for (let j = 0; j < 20; j++) await write('n1', `late ${j}`, `v${i}`);
      await cluster.pass(2000);
    }
    const floors = [...(stateOf('n4')?.retirements.values() ?? [])];
    expect(floors.length).toBeGreaterThan(0);
    await restoreAll([...early, await backupOf(cluster, 'n4')]);
    for (let i = 0; i < 20; i++) expect(await read('n5', `k${i}`)).toEqual([`v${i}`]);
    for (let i = 0; i < 7; i++) await restart('n2');
    await whole();
    const clockOf = (id: string) => cluster.store(id).causalClock(partition(0));
    const owners = cluster.node('n1').api.ring().partitions[0]?.owners ?? [];
    const isFolded = () => owners.every((id) => clockOf(id).length <= 2 * cluster.ids.length);
    await cluster.until(isFolded, 'the entries of ended starts to be retired');
  });

  it('has the tokens of the latest backup, removed since or not, unless these are left out', async () => {
    const token = { id: 'one', name: 'web', digest: 'd', rules: { read: [], write: [], metrics: true, admin: false } };
    await cluster.settle(membershipOf('n1').proposals.changeAccess({ kind: 'add', token }, 5000));
    await cluster.until(() => stateOf('n3')?.access.tokens.length === 1, 'n3 to know the token');
    const backup = await backupOf(cluster, 'n3');
    await cluster.settle(membershipOf('n1').proposals.changeAccess({ kind: 'remove', name: 'web' }, 5000));
    expect(restoredCluster([backup], systemRandom()).state.access.tokens).toEqual([token]);
    expect(restoredCluster([backup], systemRandom(), { withoutTokens: true }).state.access.tokens).toEqual([]);
    await restoreAll([backup]);
    expect(cluster.node('n1').api.tokens()).toEqual([token]);
  });

  it('needs backups of one cluster, one of each node', async () => {
    const first = await backupOf(cluster, 'n1');
    expect(() => restoredCluster([first, first], systemRandom())).toThrow('two backups are of n1: choose one');
    cluster = new InProcessCluster();
    await cluster.start();
    const foreign = await backupOf(cluster, 'n2');
    const identity = { ...foreign.identity, clusterId: 'another' };
    expect(() => restoredCluster([first, { ...foreign, identity }], systemRandom())).toThrow(/are of two clusters/);
  });
});
