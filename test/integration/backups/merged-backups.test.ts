import { beforeEach, describe, expect, it } from 'vitest';
import { decodeContainer } from '../../../src/core/causality/container.ts';
import { partition } from '../../../src/core/ids.ts';
import { backupOf, restoreFolders, type TakenBackup } from '../../support/backups.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { get, put, remove, valuesOf } from '../../support/requests.ts';

const PARTITIONS = 4;
const COMPARING = 'comparing a partition in full';
let cluster: InProcessCluster;
let drill: InProcessCluster;
const write = (request: ReturnType<typeof put>, at = 'n1') => cluster.settle(cluster.node(at).api.keys.write(request));
const read = async (of: InProcessCluster, id: string, key: string) =>
  valuesOf(await of.settle(of.node(id).api.keys.get(get(key, { r: 1 }))));
const isWhole = (id: string) => drill.node(id).membership.servingState.mayCoordinate;

/** All data of a node's partitions. */
function contentsOf(id: string) {
  const store = drill.store(id);
  return Array.from({ length: PARTITIONS }, (_, index) => {
    const objects = store.scan(partition(index), undefined, 1000);
    return {
      causalClock: store.causalClock(partition(index)),
      objects: objects.map(({ key, object }) => [key, object && decodeContainer(object)]),
    };
  });
}

beforeEach(async () => {
  cluster = new InProcessCluster({ partitions: PARTITIONS });
  await cluster.start();
  drill = new InProcessCluster({ partitions: PARTITIONS, beside: cluster });
});

describe('backups between which keys were written', () => {
  async function writtenMeanwhile(): Promise<readonly TakenBackup[]> {
    for (let i = 0; i < 20; i++) await write(put(`k${i}`, 'first', { w: 'all' }));
    const taken = [await backupOf(cluster, 'n1')];
    for (let i = 0; i < 10; i++) await write(put(`k${i}`, 'second', { w: 'all' }));
    for (let i = 15; i < 20; i++) await write(remove(`k${i}`, { w: 'all' }));
    taken.push(await backupOf(cluster, 'n2'));
    await write(put('new', 'third', { w: 'all' }));
    return [...taken, await backupOf(cluster, 'n3')];
  }

  it('become equal folders, whose nodes serve without comparing anything', async () => {
    await restoreFolders(drill, await writtenMeanwhile());
    for (const id of drill.ids) await drill.launch(id);
    await drill.until(() => drill.ids.every((id) => drill.node(id).membership.servingState.mayRead), 'grants');
    expect(contentsOf('n2')).toEqual(contentsOf('n1'));
    expect(contentsOf('n3')).toEqual(contentsOf('n1'));
    for (const id of drill.ids) {
      for (let i = 0; i < 20; i++)
        expect([i, await read(drill, id, `k${i}`)]).toEqual([i, i < 10 ? ['second'] : i < 15 ? ['first'] : []]);
      expect(await read(drill, id, 'new')).toEqual(['third']);
    }
    await drill.until(() => drill.ids.every(isWhole), 'all to be whole');
    await drill.pass(5000);
    expect(drill.log.filter((line) => line.includes(COMPARING))).toEqual([]);
  });

  it('bring together what only one of them has, and what was written at the same time', async () => {
    await write(put('k', 'base', { w: 'all' }));
    const { context } = await cluster.settle(cluster.node('n1').api.keys.get(get('k')));
    for (const id of ['n1', 'n3']) cluster.cut('n2', id);
    await write(put('k', 'here', { context, w: 1 }));
    await write(put('k', 'there', { context, w: 1 }), 'n2');
    await write(put('alone', 'there', { w: 1 }), 'n2');
    const taken = [await backupOf(cluster, 'n1'), await backupOf(cluster, 'n2')];
    for (const id of ['n1', 'n3']) cluster.mend('n2', id);
    await restoreFolders(drill, taken);
    await drill.start();
    for (const id of ['n1', 'n2']) {
      expect((await read(drill, id, 'k')).toSorted()).toEqual(['here', 'there']);
      expect(await read(drill, id, 'alone')).toEqual(['there']);
    }
  });

  it('are trusted once: a node that comes back with the same folder later catches up', async () => {
    await restoreFolders(drill, await writtenMeanwhile());
    const folder = drill.disk('n2').copy();
    await drill.start();
    // The metadata group adds its voters one by one, and with two of them it cannot tolerate the loss of one.
    await drill.pass(2000);
    await drill.crash('n2');
    drill.restore('n2', folder);
    await drill.settle(drill.node('n1').api.keys.write(put('k1', 'later')));
    for (const id of ['n1', 'n3']) drill.cut('n2', id);
    await drill.launch('n2');
    drill.mend('n2', 'n1');
    await drill.until(() => drill.node('n2').membership.servingState.actor !== undefined, 'a grant');
    await drill.pass(3000);
    expect(isWhole('n2')).toBe(false);
    drill.mend('n2', 'n3');
    await drill.until(() => isWhole('n2'), 'n2 to have caught up');
    expect(await read(drill, 'n2', 'k1')).toEqual(['later']);
  });
});
