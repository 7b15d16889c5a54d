/** Whole nodes in this process, whose partitions change their owners under writes. */
import { beforeEach, describe, expect, it } from 'vitest';
import type { StagedChange } from '../../../src/core/cluster/cluster-state.ts';
import { isOwnershipStable } from '../../../src/core/cluster/ownership-change.ts';
import { memberNumber, nodeId, partition } from '../../../src/core/ids.ts';
import { hintKey } from '../../../src/replication/replica/hints/hint-format.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { get, put, valuesOf } from '../../support/requests.ts';

const PARTITIONS = 8;
const KEYS = Array.from({ length: 60 }, (_, i) => `key-${i}`);

let cluster: InProcessCluster;
const stateOf = (id = 'n1') => {
  const state = cluster.node(id).membership.view?.state;
  if (state === undefined) throw new Error(`${id} knows no cluster`);
  return state;
};
const write = (at: string, key: string, value: string) =>
  cluster.settle(cluster.node(at).api.keys.write(put(key, value, { w: 2 })));
const read = async (at: string, key: string, r: number | 'all' = 2) =>
  valuesOf(await cluster.settle(cluster.node(at).api.keys.get(get(key, { r }))));

async function apply(change: StagedChange, at = 'n1'): Promise<void> {
  const { changes } = cluster.node(at).api;
  await cluster.settle(changes.stage(change, 5000));
  await cluster.settle(changes.apply(stateOf(at).epoch, 5000));
}

const rest = (ids: readonly string[] = cluster.ids) =>
  cluster.until(() => ids.every((id) => isOwnershipStable(stateOf(id))), 'every partition to be in place', 60_000);

/** The number of objects on each node in partitions that it does not own. */
const leftovers = (ids: readonly string[] = cluster.ids) =>
  ids.map((id) => {
    const own = new Set(cluster.node(id).membership.view?.partitionsOf(nodeId(id)));
    const foreign = Array.from({ length: PARTITIONS }, (_, at) => partition(at)).filter((at) => !own.has(at));
    return foreign.reduce((sum, at) => sum + cluster.store(id).scan(at, undefined, 100).length, 0);
  });

beforeEach(async () => {
  cluster = new InProcessCluster({ nodes: 5, n: 3, partitions: PARTITIONS });
  await cluster.start();
  for (const [i, key] of KEYS.entries()) await write(`n${1 + (i % 5)}`, key, 'before');
});

describe('partitions whose owners change', () => {
  it('move with all their keys, and leave nothing behind', async () => {
    await apply({ kind: 'leave', id: nodeId('n5') });
    for (const [i, key] of KEYS.slice(0, 30).entries()) await write(`n${1 + (i % 4)}`, key, 'meanwhile');
    await rest(['n1', 'n2', 'n3', 'n4']);
    expect(stateOf().ownership.every(({ owners }) => !owners.some((owner) => owner === 5))).toBe(true);
    for (const [i, key] of KEYS.entries())
      expect(await read(`n${1 + (i % 4)}`, key, 'all')).toEqual([i < 30 ? 'meanwhile' : 'before']);
    expect(leftovers()).toEqual([0, 0, 0, 0, 0]);
    await cluster.until(() => stateOf().members.length === 4 && cluster.fatal.has('n5'), 'n5 to have left');
    const oldest = () => cluster.ids.slice(0, 4).map((id) => cluster.node(id).api.sync().oldestMs);
    await cluster.until(() => oldest().every((ms) => ms === null), 'nobody to be compared with former owners');
  });

  it('have left a node for a while before it leaves the cluster, so that its clients turn to others', async () => {
    await apply({ kind: 'leave', id: nodeId('n5') });
    const { api } = cluster.node('n5');
    await cluster.until(() => api.isDraining, 'n5 to say that it leaves');
    expect(leftovers()).toEqual([0, 0, 0, 0, 0]);
    await cluster.pass(cluster.config.timeouts.drainNoticeMs - 100);
    expect(await read('n5', 'key-1')).toEqual(['before']);
    await cluster.until(() => cluster.fatal.has('n5'), 'n5 to have left');
  });

  it('do not let a node go while it cannot read a write that it keeps for another one (hints-never-expire)', async () => {
    await cluster.stop('n1');
    for (const key of KEYS) await write('n2', key, 'kept');
    const keeper = ['n3', 'n4', 'n5'].find((id) => cluster.node(id).hints.count > 0) ?? '';
    const { hints } = cluster.node(keeper);
    const store = cluster.store(keeper);
    const [{ target } = { target: memberNumber(0) }] = hints.totals();
    const records = Array.from(hints.keysFor(target), (key) => ({ key, value: store.meta(hintKey(target, key)) }));
    store.applyMeta(records.map(({ key }) => ({ key: hintKey(target, key), value: undefined })));
    for (const { key } of records) hints.hint(target, key);
    await cluster.start(['n1']);
    await apply({ kind: 'leave', id: nodeId(keeper) });
    await rest(cluster.ids.filter((id) => id !== keeper));
    await cluster.pass(5000);
    expect(cluster.fatal.has(keeper)).toBe(false);
    store.applyMeta(records.map(({ key, value }) => ({ key: hintKey(target, key), value })));
    await cluster.until(() => cluster.fatal.has(keeper), 'the node to have left');
    expect([hints.removed, hints.damaged.count]).toEqual([records.length, 0]);
  });

  it('get more owners, and fewer again', async () => {
    await apply({ kind: 'replication', n: 5 });
    await rest();
    expect([stateOf().n, stateOf().ownership.map(({ owners }) => owners.length)]).toEqual([
      5,
      Array(PARTITIONS).fill(5),
    ]);
    expect(await read('n4', 'key-7', 5)).toEqual(['before']);
    await apply({ kind: 'replication', n: 3 });
    await rest();
    expect(leftovers()).toEqual([0, 0, 0, 0, 0]);
    for (const key of KEYS) expect(await read('n2', key, 'all')).toEqual(['before']);
  });
});
