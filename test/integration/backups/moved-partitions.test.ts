/** Backups of a cluster whose partitions change owners before, during or after the backup. */
import { serialize } from 'node:v8';
import { beforeEach, describe, expect, it } from 'vitest';
import type { StagedChange } from '../../../src/core/cluster/cluster-state.ts';
import { isOwnershipStable } from '../../../src/core/cluster/ownership-change.ts';
import { nodeId, partition } from '../../../src/core/ids.ts';
import { coverageOf, restoredCluster } from '../../../src/features/backups/restored-cluster.ts';
import { systemRandom } from '../../../src/platform/system/system-random.ts';
import { backupOf, restoreFolders, restoreTo, type TakenBackup } from '../../support/backups.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { get, put, valuesOf } from '../../support/requests.ts';

const PARTITIONS = 8;
const KEYS = Array.from({ length: 40 }, (_, i) => `key-${i}`);
const n5 = nodeId('n5');

let cluster: InProcessCluster;
const stateOf = (id = 'n1') => {
  const state = cluster.node(id).membership.view?.state;
  if (state === undefined) throw new Error(`${id} knows no cluster`);
  return state;
};
const isWhole = (id: string) => cluster.node(id).membership.servingState.mayCoordinate;
const rest = (ids: readonly string[] = cluster.ids) =>
  cluster.until(
    () => ids.every((id) => isOwnershipStable(stateOf(id)) && isWhole(id)),
    'every partition to be in place',
  );

async function apply(change: StagedChange): Promise<void> {
  const { changes } = cluster.node('n1').api;
  await cluster.settle(changes.stage(change, 5000));
  await cluster.settle(changes.apply(stateOf().epoch, 5000));
}

async function backups(ids: readonly string[]): Promise<readonly TakenBackup[]> {
  const taken: TakenBackup[] = [];
  for (const id of ids) taken.push(await backupOf(cluster, id));
  return taken;
}

async function expectAll(at: string): Promise<void> {
  for (const key of KEYS)
    expect([key, valuesOf(await cluster.settle(cluster.node(at).api.keys.get(get(key, { r: 'all' }))))]).toEqual([
      key,
      [`${key} now`],
    ]);
}

beforeEach(async () => {
  cluster = new InProcessCluster({ nodes: 5, n: 3, partitions: PARTITIONS });
  await cluster.start();
  for (const key of KEYS) await cluster.settle(cluster.node('n1').api.keys.write(put(key, `${key} now`, { w: 'all' })));
});

describe('a cluster that is restored from backups taken while partitions moved', () => {
  it.each([0, 1200, 2500])('completes the change (%i ms after it began)', async (afterMs) => {
    await apply({ kind: 'leave', id: n5 });
    await cluster.pass(afterMs);
    const taken = await backups(cluster.ids);
    expect(taken.some(({ metadata }) => !isOwnershipStable(metadata.state))).toBe(true);
    await restoreFolders(cluster, taken);
    for (const id of cluster.ids) await cluster.launch(id);
    const staying = ['n1', 'n2', 'n3', 'n4'];
    await cluster.until(() => staying.every((id) => cluster.node(id).membership.view !== undefined), 'a cluster');
    await rest(staying);
    await cluster.until(() => stateOf().members.length === 4, 'n5 to have left');
    for (const id of staying) await expectAll(id);
    expect([...cluster.fatal.keys()]).toEqual(['n5']);
  });

  it('completes the change with more partitions too', async () => {
    await apply({ kind: 'replication', n: 4 });
    const taken = await backups(cluster.ids);
    cluster = new InProcessCluster({ nodes: 5, partitions: 2 * PARTITIONS });
    await restoreFolders(cluster, taken, 2 * PARTITIONS);
    await cluster.start();
    await rest();
    expect(stateOf().ownership.map(({ owners }) => owners.length)).toEqual(Array(2 * PARTITIONS).fill(4));
    await expectAll('n4');
  });

  it('gets the number of copies that was wanted, also from the backups of some nodes', async () => {
    await apply({ kind: 'replication', n: 5 });
    const taken = await backups(['n1', 'n2', 'n3']);
    await restoreFolders(cluster, taken);
    await cluster.start();
    await rest();
    expect([stateOf().n, stateOf().target]).toEqual([5, undefined]);
    await expectAll('n4');
  });
});

describe('a backup from before partitions have moved', () => {
  it('gives back only those that the node owns by now', async () => {
    await apply({ kind: 'replication', n: 5 });
    await rest();
    const [taken] = await backups(['n2']);
    await apply({ kind: 'replication', n: 3 });
    await rest();
    await cluster.crash('n2');
    if (taken !== undefined) await restoreTo(cluster, taken);
    await cluster.start(['n2']);
    await rest();
    await expectAll('n2');
    const own = new Set(cluster.node('n2').membership.view?.partitionsOf(nodeId('n2')));
    for (const place of Array.from({ length: PARTITIONS }, (_, at) => partition(at))) {
      const count = cluster.store('n2').scan(place, undefined, 100).length;
      expect([place, count > 0]).toEqual([place, own.has(place)]);
    }
  });

  it('is refused once the node has left', async () => {
    const [early] = await backups(['n5']);
    if (early === undefined) return;
    await apply({ kind: 'leave', id: n5 });
    await cluster.until(() => cluster.fatal.has('n5'), 'n5 to have left');
    const late = await backups(['n1', 'n2']);
    const beforeJoin = { ...early, metadata: { ...early.metadata, state: stateOf() } };
    expect(() => restoredCluster([beforeJoin, ...late], systemRandom())).toThrow('n5 was not a member');
    expect(() => restoredCluster([early, ...late], systemRandom())).toThrow(
      'n5 has left the cluster since: leave its backup out',
    );
    await cluster.crash('n5');
    cluster.fatal.clear();
    await restoreTo(cluster, early);
    await cluster.launch('n5');
    await cluster.until(() => cluster.fatal.has('n5'), 'n5 to be refused');
    expect(cluster.fatal.get('n5')).toMatchObject({ exitCode: 2, message: expect.stringContaining('for good') });
  });
});

it('the addresses that the old cluster announced are dropped', async () => {
  const announcing = (await backups(cluster.ids)).map(({ metadata, ...backup }) => {
    const announced = { host: 'old.example', http: 1 };
    const members = metadata.state.members.map((member) => ({ ...member, zone: 'kept-zone', announced }));
    return { ...backup, metadata: { ...metadata, state: { ...metadata.state, members } } };
  });
  const records = serialize(restoredCluster(announcing, systemRandom()).changes);
  expect([records.includes('kept-zone'), records.includes('old.example')]).toEqual([true, false]);
});

it('partitions that are in none of the backups are counted', async () => {
  const taken = await backups(['n1']);
  const { members } = restoredCluster(taken, systemRandom());
  const held = cluster.node('n1').membership.view?.partitionsOf(nodeId('n1')).length ?? 0;
  expect([coverageOf(taken).missing.length, members]).toEqual([PARTITIONS - held, cluster.ids]);
});
