/** Whole nodes in this process, one of whose disks silently loses a record (rule loss-is-noticed). */
import { describe, expect, it } from 'vitest';
import { nodeId, type ObjectKey, objectKey, partition } from '../../../src/core/ids.ts';
import { ASCENDING, DESCENDING } from '../../../src/core/key-order.ts';
import { tryStore } from '../../../src/platform/contracts/errors.ts';
import { UNREADABLE_MS } from '../../../src/replication/recovery/damage-repair.ts';
import { LOST_FOR_GOOD } from '../../../src/replication/recovery/lost-key-search.ts';
import { marksKey, metaBounds, metaStateKey, objectStateKey } from '../../../src/storage/state/state-format.ts';
import { STORE_LIMITS } from '../../../src/storage/store-options.ts';
import { InProcessCluster, type InProcessOptions } from '../../support/in-process-cluster.ts';
import { get, put, remove, valuesOf } from '../../support/requests.ts';

const only = partition(0);
const KEYS = Array.from({ length: 6 }, (_, i) => `k${i}`);

describe.each(['key', 'record'] as const)('an owner that loses the %s of a value', (loss) => {
  it.each([1, 2])('does not hide the value from a read with r=%i, and restores it', async (r) => {
    const cluster = await filled();
    lose(cluster, 'n1', 'k3', loss);
    expect(await read(cluster, 'n1', 'k3', r)).toEqual(['k3']);
    await expectRestored(cluster, 'n1', 'k3');
  });

  it('restores the value without any read if it was lost while the node was stopped', async () => {
    const cluster = await filled();
    await cluster.stop('n1');
    lose(cluster, 'n1', 'k3', loss);
    await cluster.start(['n1']);
    await expectRestored(cluster, 'n1', 'k3');
  });

  it('compares no hash of its contents until the record is restored', async () => {
    const cluster = await filled();
    const hash = () => cluster.node('n1').contents.hashOf(only);
    await cluster.until(() => hash() !== undefined, 'a hash');
    const before = hash();
    lose(cluster, 'n1', 'k3', loss);
    expect(() => Array.from(cluster.store('n1').lostKeys.verify(only, 'test'))).toThrow();
    expect(hash()).toBeUndefined();
    await expectRestored(cluster, 'n1', 'k3');
    await cluster.until(() => hash() === before, 'the same hash');
  });

  it('does not spread the loss to an owner that compares all keys with it', async () => {
    const cluster = await filled();
    await cluster.stop('n3');
    await cluster.settle(cluster.node('n1').api.keys.write(put('missed', 'missed')));
    for (const id of ['n1', 'n2']) await restartForgetting(cluster, id);
    await cluster.pass(3000);
    await cluster.stop('n2');
    lose(cluster, 'n1', 'k3', loss);
    await cluster.start(['n3']);
    await cluster.until(() => cluster.store('n1').lostKeys.detected > 0 || !has(cluster, 'n3', 'k3'), 'a comparison');
    expect(has(cluster, 'n3', 'k3')).toBe(true);
    await cluster.start(['n2']);
    await expectRestored(cluster, 'n1', 'k3');
  });
});

it('a value that is lost in the middle of a full comparison stays on the other owners', async () => {
  const cluster = await filled();
  const names = Array.from({ length: 400 }, (_, i) => `m${String(i).padStart(3, '0')}`);
  await cluster.settle(Promise.all(names.map((key) => cluster.node('n1').api.keys.write(put(key, key, { w: 3 })))));
  await cluster.stop('n3');
  await cluster.settle(cluster.node('n1').api.keys.write(put('missed', 'missed')));
  for (const id of ['n1', 'n2']) await restartForgetting(cluster, id);
  await cluster.pass(3000);
  await cluster.stop('n2');
  const { lostKeys } = cluster.store('n1');
  const scan = cluster.store('n1').scan.bind(cluster.store('n1'));
  // The disk fails just before the second page is read.
  cluster.store('n1').scan = (...args) => {
    if (args[1] !== undefined) cluster.disk('n1').state.spoil(objectStateKey(only, objectKey('b', 'm300')), undefined);
    return scan(...args);
  };
  await cluster.start(['n3']);
  await cluster.until(() => lostKeys.detected > 0, 'the loss to be found');
  cluster.store('n1').scan = scan;
  expect(has(cluster, 'n3', 'm300')).toBe(true);
  await cluster.start(['n2']);
  await expectRestored(cluster, 'n1', 'm300');
});

it('a scan does not return a key again from a record whose partition bits have flipped', async () => {
  const cluster = await filled();
  const key = objectKey('b', 'k3');
  const [store, { state }] = [cluster.store('n1'), cluster.disk('n1')];
  state.misname(objectStateKey(only, key), objectStateKey(partition(0x8000), key));
  // The misnamed record lies behind the key's place. A full comparison would find that the peer's next page lacks the key.
  expect(() => store.scan(only, key, 10)).toThrow('keys are out of order');
  expect(await read(cluster, 'n1', 'k3', 1)).toEqual(['k3']);
});

describe.each([ASCENDING, DESCENDING])(
  'a record that has the name of another key, with isReverse=$isReverse',
  (order) => {
    const stateKeyOf = (key: string) => objectStateKey(only, objectKey('b', key));
    const pairs = KEYS.flatMap((key) => KEYS.filter((name) => name !== key).map((name) => [key, name]));
    it.each(pairs)('%s as %s makes no scan skip or repeat an intact key', async (key, name) => {
      const cluster = await filled();
      const store = cluster.store('n1');
      cluster.disk('n1').state.misname(stateKeyOf(key), stateKeyOf(name));
      const intact = KEYS.filter((one) => one !== key).map((one) => objectKey('b', one));
      const found: ObjectKey[] = [];
      for (let step = 0; step < KEYS.length; step++) {
        const page = tryStore(() => store.scanOutlines(only, found.at(-1), { limit: 1, order }));
        if (page === undefined) break;
        found.push(...page.map((one) => one.key));
      }
      expect(found).toEqual(intact.toSorted(order.compare).slice(0, found.length));
      await cluster.until(() => cluster.ids.every((id) => KEYS.every((one) => has(cluster, id, one))), 'the repair');
      expect(store.scan(only, undefined, 10)).toHaveLength(KEYS.length);
    });
  },
);

it('a record whose partition bits have flipped is not mistaken for its key', async () => {
  const cluster = await filled();
  const key = objectKey('b', 'k5');
  cluster.disk('n1').state.misname(objectStateKey(only, key), objectStateKey(partition(0x8000), key));
  expect(await read(cluster, 'n1', 'k5', 1)).toEqual(['k5']);
  await expectRestored(cluster, 'n1', 'k5');
});

it('owners that have each lost a different value all restore theirs', async () => {
  const cluster = await filled();
  for (const [i, id] of cluster.ids.entries()) {
    await cluster.stop(id);
    lose(cluster, id, `k${i}`, 'record');
  }
  await cluster.start();
  for (const [i, id] of cluster.ids.entries()) await expectRestored(cluster, id, `k${i}`);
});

it('a write at the owner that has lost a value keeps that value as its sibling', async () => {
  const cluster = await filled();
  const { keys } = cluster.node('n1').api;
  const { context } = await cluster.settle(keys.get(get('new')));
  await cluster.settle(keys.write(put('new', 'first', { w: 3 })));
  await restartForgetting(cluster, 'n1');
  lose(cluster, 'n1', 'new', 'record');
  await cluster.settle(cluster.node('n1').api.keys.write(put('new', 'second', { context })));
  await expectRestored(cluster, 'n1', 'new');
  expect((await read(cluster, 'n1', 'new', 3)).toSorted()).toEqual(['first', 'second']);
});

it('a record that is lost while its object is cached is restored by the first read that looks it up again', async () => {
  const cluster = await filled({ isUncached: false });
  expect(await read(cluster, 'n1', 'k3', 3)).toEqual(['k3']);
  lose(cluster, 'n1', 'k3', 'record');
  expect(await read(cluster, 'n1', 'k3', 3)).toEqual(['k3']);
  await cluster.pass(STORE_LIMITS.cachedMs);
  expect(await read(cluster, 'n1', 'k3', 1)).toEqual(['k3']);
  await expectRestored(cluster, 'n1', 'k3');
});

it('with two of five nodes down, the value is never absent, and is restored once they are back', async () => {
  const cluster = await filled({ nodes: 5 });
  const [damaged = '', intact = '', down = ''] = cluster.ids.filter((id) => has(cluster, id, 'k3'));
  const away = [down, cluster.ids.find((id) => !has(cluster, id, 'k3')) ?? ''];
  for (const id of away) await cluster.stop(id);
  lose(cluster, damaged, 'k3', 'key');
  for (const id of [damaged, intact]) expect(await read(cluster, id, 'k3', 1)).toEqual(['k3']);
  await cluster.pass(3000);
  expect(await read(cluster, damaged, 'k3', 1)).toEqual(['k3']);
  await cluster.start(away);
  await expectRestored(cluster, damaged, 'k3');
});

it('an owner that starts without most of its keys, with two of five nodes down, restores all of them', async () => {
  const cluster = await filled({ nodes: 5 });
  const names = Array.from({ length: 150 }, (_, i) => `m${i}`);
  await cluster.settle(Promise.all(names.map((key) => cluster.node('n1').api.keys.write(put(key, key, { w: 3 })))));
  const [damaged = '', intact = '', down = ''] = cluster.ids.filter((id) => has(cluster, id, 'k3'));
  const away = [down, cluster.ids.find((id) => !has(cluster, id, 'k3')) ?? ''];
  for (const id of [...away, damaged]) await cluster.stop(id);
  for (const key of names) lose(cluster, damaged, key, 'record');
  await cluster.start([damaged]);
  expect(await read(cluster, damaged, 'm7', 1)).toEqual(['m7']);
  await cluster.start(away);
  await cluster.until(() => cluster.node(damaged).recovery.restored === names.length, 'the records to be restored');
  for (const id of [damaged, intact, down]) expect(names.filter((key) => !has(cluster, id, key))).toEqual([]);
});

it.each(['nothing', 'a key', 'several keys', 'a key and the fingerprints'])(
  'a deleted value does not reappear if the only owner that still has the delete loses %s',
  async (loss) => {
    const cluster = await filled();
    await cluster.stop('n3');
    await cluster.settle(cluster.node('n1').api.keys.write(remove('k1')));
    await cluster.crash('n2');
    cluster.wipe('n2');
    await cluster.stop('n1');
    forgetDotLog(cluster, 'n1');
    const { state } = cluster.disk('n1');
    for (const hint of state.keys(...metaBounds('hint/'))) state.spoil(hint, undefined);
    if (loss !== 'nothing') lose(cluster, 'n1', 'k3', 'key');
    if (loss === 'several keys') for (const key of ['k4', 'k5']) lose(cluster, 'n1', key, 'record');
    // As in the first start after an upgrade.
    if (loss === 'a key and the fingerprints') state.spoil(marksKey(only, 0), undefined);
    for (const id of cluster.ids) await cluster.launch(id);
    // No other clock has the delete, so the repair waits for it.
    await cluster.pass(UNREADABLE_MS);
    await cluster.until(
      () => cluster.ids.every((id) => has(cluster, id, 'k3') && !has(cluster, id, 'k1')),
      'equal keys',
    );
    await cluster.pass(5000);
    expect(cluster.log.some((line) => line.includes('comparing a partition in full'))).toBe(true);
    for (const id of cluster.ids)
      expect([has(cluster, id, 'k1'), await read(cluster, id, 'k1', 1)]).toEqual([false, []]);
  },
);

it('a value that no other node has is reported as lost, and its key can be written again', async () => {
  const cluster = await filled({ nodes: 1 });
  lose(cluster, 'n1', 'k3', 'key');
  await expect(read(cluster, 'n1', 'k3', 1)).rejects.toThrow();
  await cluster.until(() => cluster.node('n1').replicas.damaged.count === 0, 'the loss to be accepted');
  expect(cluster.log.filter((line) => line.includes(LOST_FOR_GOOD))).toHaveLength(1);
  await cluster.settle(cluster.node('n1').api.keys.write(put('k3', 'again')));
  expect(await read(cluster, 'n1', 'k3', 1)).toEqual(['again']);
});

it('a former owner forgets a record that its disk lost just before the partition was dropped', async () => {
  const cluster = await filled({ nodes: 4 });
  const id = nodeId(cluster.ids.find((one) => has(cluster, one, 'k3')) ?? '');
  const { api, replicas } = cluster.node(id);
  const store = cluster.store(id);
  const beginDrop = replicas.beginDrop.bind(replicas);
  replicas.beginDrop = (dropped) => {
    lose(cluster, id, 'k3', 'record');
    beginDrop(dropped);
  };
  await cluster.settle(api.changes.stage({ kind: 'leave', id }, 5000));
  await cluster.settle(api.changes.apply(api.cluster().epoch, 5000));
  await cluster.until(
    () => store.lostKeys.detected > 0 && store.lostKeys.byPartition.size === 0,
    'the loss to be forgotten',
  );
  expect(store.read(only, objectKey('b', 'k3'))).toBeUndefined();
  expect(cluster.log.filter((line) => line.includes(LOST_FOR_GOOD))).toEqual([]);
});

/** Some keys in one partition, in the state table of every owner. */
async function filled(options: InProcessOptions = {}): Promise<InProcessCluster> {
  const cluster = new InProcessCluster({ partitions: 1, isUncached: true, ...options });
  await cluster.start();
  const w = Math.min(3, cluster.ids.length);
  for (const key of KEYS) await cluster.settle(cluster.node('n1').api.keys.write(put(key, key, { w })));
  for (const id of cluster.ids) await cluster.stop(id);
  await cluster.start();
  await cluster.pass(3000);
  return cluster;
}

function lose(cluster: InProcessCluster, id: string, key: string, loss: 'key' | 'record'): void {
  const stateKey = objectStateKey(only, objectKey('b', key));
  const { state } = cluster.disk(id);
  if (loss === 'key') state.misname(stateKey, objectStateKey(only, objectKey('c', key)));
  else state.spoil(stateKey, undefined);
}

/** Leaves the stopped node as an overflow of its dot log would: others must compare all keys with it. */
function forgetDotLog(cluster: InProcessCluster, id: string): void {
  cluster.disk(id).state.spoil(metaStateKey(`dot-log/${only}`), undefined);
}

async function restartForgetting(cluster: InProcessCluster, id: string): Promise<void> {
  await cluster.stop(id);
  forgetDotLog(cluster, id);
  await cluster.start([id]);
}

async function read(cluster: InProcessCluster, at: string, key: string, r: number): Promise<readonly string[]> {
  return valuesOf(await cluster.settle(cluster.node(at).api.keys.get(get(key, { r }))));
}

function has(cluster: InProcessCluster, id: string, key: string): boolean {
  return tryStore(() => cluster.store(id).read(only, objectKey('b', key))) !== undefined;
}

async function expectRestored(cluster: InProcessCluster, id: string, key: string): Promise<void> {
  const { recovery, replicas } = cluster.node(id);
  await cluster.until(() => recovery.restored > 0 && replicas.damaged.count === 0, 'the record to be restored');
  await cluster.pass(3000);
  expect([recovery.restored, cluster.store(id).lostKeys.detected]).toEqual([1, 1]);
  expect(cluster.ids.filter((one) => has(cluster, one, key))).toHaveLength(3);
}
