/** An object that cannot be read from one owner's disk: everything else still works. */

import { beforeEach, describe, expect, it } from 'vitest';
import { objectKey } from '../../../src/core/ids.ts';
import { objectStateKey } from '../../../src/storage/state/state-format.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { requestMethod } from '../../support/messages.ts';
import { METHOD } from '../../support/methods.ts';
import { errorOf, get, put, remove, TOMBSTONES_GONE_MS } from '../../support/requests.ts';

const KEYS = Array.from({ length: 40 }, (_, i) => `key-${i}`);

let cluster: InProcessCluster;
let hintsAreLost: boolean;
/** Whether n3's reads from other owners are lost. */
let readsAreLost: boolean;
const api = (node: string) => cluster.node(node).api;
const partitionOf = (key: string) => api('n1').ringOf('b', key).partition;

/** Whether the node's value of the key is that text. False also if it cannot be read. */
function holds(key: string, text: string, node = 'n3'): boolean {
  try {
    const object = cluster.store(node).read(partitionOf(key), objectKey('b', key));
    return object !== undefined && Buffer.from(object).includes(text);
  } catch {
    return false;
  }
}

/** Flips one bit of the object on the stopped node's disk. */
async function damage(node: string, key: string, partition = partitionOf(key)): Promise<void> {
  const { state } = cluster.disk(node);
  const place = objectStateKey(partition, objectKey('b', key));
  const value = Buffer.from(state.get(place) ?? []);
  expect(value.length).toBeGreaterThan(0);
  value[value.length >> 1] = (value[value.length >> 1] ?? 0) ^ 1;
  await state.write([{ key: place, value }]);
}

/** Stops n3, damages `victim` on its disk, and meanwhile applies `change` to every key. */
async function missAll(victim: string, change: (key: string) => ReturnType<typeof put>): Promise<void> {
  await cluster.stop('n3');
  await damage('n3', victim);
  hintsAreLost = true;
  for (const key of KEYS) await cluster.settle(api('n1').keys.write(change(key)));
}

describe('an owner with a damaged object', () => {
  let victim: string;
  let others: readonly string[];

  beforeEach(async () => {
    hintsAreLost = false;
    readsAreLost = false;
    cluster = new InProcessCluster({ partitions: 4 });
    await cluster.start();
    // Only anti-entropy brings n3 the writes that it missed.
    cluster.loses = (from, to, message) =>
      (to === 'n3' && requestMethod(message) === METHOD.replicate && hintsAreLost) ||
      (from === 'n3' && requestMethod(message) === METHOD.read && readsAreLost);
    for (const key of KEYS) await cluster.settle(api('n1').keys.write(put(key, 'first', { w: 3 })));
    // In the first partition, and first in it.
    const [first = ''] = KEYS.toSorted((a, b) => partitionOf(a) - partitionOf(b));
    victim = first;
    others = KEYS.filter((key) => key !== victim);
  });

  it('restores it from the other owners, with every other write that it missed', async () => {
    await missAll(victim, (key) => put(key, 'second', { w: 2 }));
    await cluster.start(['n3']);
    await cluster.until(() => KEYS.every((key) => holds(key, 'second')), 'n3 to have all keys', 20_000);
    expect(cluster.node('n3').replicas.damaged.count).toBe(0);
    expect(cluster.node('n3').recovery.restored).toBe(1);
    await cluster.until(() => api('n3').sync().partitions.length === 0, 'n3 to agree with all', 10_000);
    expect(cluster.fatal).toEqual(new Map());
  });

  it('neither serves it nor accepts writes to it while another owner is unreachable (catch-up-after-loss)', async () => {
    hintsAreLost = true;
    readsAreLost = true;
    await cluster.stop('n3');
    await damage('n3', victim);
    await cluster.start(['n3']);
    await cluster.until(() => cluster.node('n3').replicas.damaged.count === 1, 'the damage to be found');
    await cluster.pass(10_000);
    expect(cluster.node('n3').replicas.damaged.count).toBe(1);
    expect(holds(victim, 'first')).toBe(false);
    expect(await errorOf(cluster.settle(api('n3').keys.get(get(victim, { r: 3, timeoutMs: 500 }))))).toMatchObject({
      details: { failed: [expect.objectContaining({ node: 'n3' })] },
    });
    readsAreLost = false;
    await cluster.until(() => holds(victim, 'first'), 'n3 to have it again', 20_000);
  });

  it('receives every other write that it missed, even in the same partition, while the object cannot be restored', async () => {
    readsAreLost = true;
    await missAll(victim, (key) => put(key, 'second', { w: 2 }));
    await cluster.start(['n3']);
    await cluster.until(() => others.every((key) => holds(key, 'second')), 'n3 to have all other keys', 10_000);
    expect(holds(victim, 'second')).toBe(false);
    expect(cluster.fatal).toEqual(new Map());
  });

  it('receives those writes even if no owner remembers which ones it missed', async () => {
    readsAreLost = true;
    hintsAreLost = true;
    await cluster.stop('n3');
    await damage('n3', victim);
    for (const key of others) await cluster.settle(api('n1').keys.write(put(key, 'second', { w: 2 })));
    for (const node of ['n1', 'n2']) await cluster.stop(node);
    await cluster.start();
    await cluster.until(() => others.every((key) => holds(key, 'second')), 'n3 to have all other keys', 20_000);
    expect(cluster.node('n3').replicas.damaged.count).toBe(1);
  });

  it('still sends its other partitions to the other owners while the object cannot be restored', async () => {
    // Only n3 has these writes, and it no longer knows their keys, so its partitions are compared in full.
    const where = partitionOf(victim);
    const elsewhere = others.filter((key) => partitionOf(key) !== where);
    for (const node of ['n1', 'n2']) await cluster.stop(node);
    for (const key of others) await cluster.settle(api('n3').keys.write(put(key, 'second', { w: 1 })));
    await cluster.stop('n3');
    await damage('n3', victim, where);
    const lost: readonly unknown[] = [METHOD.read, METHOD.replicate];
    cluster.loses = (from, _, message) => from === 'n3' && lost.includes(requestMethod(message));
    await cluster.start();
    await cluster.until(
      () => elsewhere.every((key) => ['n1', 'n2'].every((node) => holds(key, 'second', node))),
      'the others to have them',
      20_000,
    );
  });

  it('scans the partition and reports the damage once, not in every round', async () => {
    readsAreLost = true;
    await cluster.stop('n3');
    await damage('n3', victim);
    const isSaid = (line: string): boolean => line.includes('n3 error a damaged record');
    const before = cluster.log.filter(isSaid).length;
    await cluster.start(['n3']);
    await cluster.pass(30_000);
    expect(cluster.log.filter(isSaid).length - before).toBe(1);
  });

  it('continues to sync while a connected owner does not reply about many damaged objects', async () => {
    readsAreLost = true;
    const where = new Map(KEYS.map((key) => [key, partitionOf(key)]));
    await cluster.stop('n3');
    for (const key of KEYS) await damage('n3', key, where.get(key));
    await cluster.start(['n3']);
    await cluster.until(() => cluster.node('n3').replicas.damaged.count === KEYS.length, 'the damage to be found');
    const { antiEntropy, replicas } = cluster.node('n3');
    const before = antiEntropy.rounds;
    await cluster.pass(30_000);
    expect(antiEntropy.rounds - before).toBeGreaterThan(5);
    readsAreLost = false;
    await cluster.until(() => replicas.damaged.count === 0, 'all to be mended', 20_000);
    await cluster.until(() => cluster.node('n3').contents.unknown === 0, 'the contents to be counted', 10_000);
  });

  it('is repaired if the key was deleted in the meantime, and stores nothing for it', async () => {
    await missAll(victim, (key) => remove(key, { w: 2 }));
    await cluster.start(['n3']);
    const left = () => cluster.store('n3').scan(partitionOf(victim), undefined, 100);
    await cluster.until(() => left().length === 0, 'nothing to be left', 2 * TOMBSTONES_GONE_MS);
    expect(cluster.node('n3').recovery.restored).toBe(1);
  });

  it('reports that it still differs in that partition, and in no other', async () => {
    readsAreLost = true;
    await missAll(victim, (key) => put(key, 'second', { w: 2 }));
    await cluster.start(['n3']);
    await cluster.pass(10_000);
    const differing = api('n3').sync().partitions;
    const where = partitionOf(victim);
    expect(differing.map(({ partition, missingHere }) => [partition, missingHere])).toEqual([
      [where, 1],
      [where, 1],
    ]);
  });

  it('compares every other partition in full if the other owners do not remember their writes', async () => {
    readsAreLost = true;
    await missAll(victim, (key) => remove(key, { w: 2 }));
    for (const node of ['n1', 'n2']) {
      await cluster.stop(node);
      await cluster.launch(node);
    }
    await cluster.start(['n3']);
    const elsewhere = others.filter((key) => partitionOf(key) !== partitionOf(victim));
    await cluster.until(() => elsewhere.every((key) => !holds(key, 'first')), 'n3 to have all deletes', 20_000);
    const isLeft = ({ partition }: { partition: number }): boolean => partition === partitionOf(victim);
    await cluster.until(() => api('n3').sync().partitions.every(isLeft), 'n3 to agree on all other partitions', 10_000);
  });
});
