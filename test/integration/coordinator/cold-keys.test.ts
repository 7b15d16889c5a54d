/** Whole nodes whose keys are not in memory, with a disk that takes as long as the test wants. */

import { beforeEach, describe, expect, it } from 'vitest';
import { objectKey, partition } from '../../../src/core/ids.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { requestMethod } from '../../support/messages.ts';
import { METHOD } from '../../support/methods.ts';
import { errorOf, get, put, valuesOf } from '../../support/requests.ts';

let cluster: InProcessCluster;
let owners: readonly string[];
let outsider: string;
/** The nodes whose disks hang, and the prefetches that wait for them. */
let hanging: readonly string[];
let held: (() => void)[];
/** The nodes that have page faults. */
let faulting: readonly string[];
let touched = 0;

const keysAt = (id = '') => cluster.node(id).api.keys;
const isStored = (id: string): boolean => cluster.store(id).read(partition(0), objectKey('b', 'cold')) !== undefined;

function release(): void {
  hanging = [];
  for (const end of held.splice(0)) end();
}

beforeEach(async () => {
  cluster = new InProcessCluster({ nodes: 4, partitions: 1 });
  [hanging, held, faulting] = [[], [], cluster.ids];
  for (const id of cluster.ids) {
    let faults = 0;
    const touch = (keys: readonly Uint8Array[]) => {
      touched += keys.length;
      return new Promise<void>((end) => (hanging.includes(id) ? held.push(end) : end()));
    };
    cluster.pageCaches.set(id, { faults: () => (faulting.includes(id) ? ++faults : faults), touch, threads: 2 });
  }
  await cluster.start();
  ({ owners } = cluster.node('n1').api.ringOf('b', 'cold'));
  outsider = cluster.ids.find((id) => !owners.includes(id)) ?? '';
});

it('a hot key does not wait behind cold keys, which use only their share of the threads', async () => {
  await cluster.settle(keysAt(outsider).get(get('hot', { r: 3 })));
  hanging = owners;
  const cold = Promise.all(['a', 'b', 'c', 'd'].map((key) => keysAt(outsider).get(get(key, { r: 3 }))));
  expect(valuesOf(await cluster.settle(keysAt(outsider).get(get('hot', { r: 3 }))))).toEqual([]);
  expect(held).toHaveLength(2 * owners.length);
  release();
  expect(await cluster.settle(cold)).toHaveLength(4);
});

describe('a write whose key is cold', () => {
  const withContext = async (node: string, key: string) =>
    put(key, 'new', { w: 3, context: (await cluster.settle(keysAt(node).get(get(key)))).context });

  it.each([
    ['at its coordinator', 0, [0], false],
    ['at the owners that it reads', 0, [1, 2], false],
    ['at the owners that must merge it', 0, [1, 2], true],
    ['at the owner to which it is forwarded', undefined, [0, 1, 2], true],
  ])('%s holds up no other write of its step, and succeeds later', async (_, sender, slow, hasContext) => {
    const node = sender === undefined ? outsider : (owners[sender] ?? '');
    const writes = [put('cold', 'new', { w: 3 }), put('hot', 'new', { w: 3 })];
    for (const [at, { key }] of writes.entries()) if (hasContext) writes[at] = await withContext(node, key);
    faulting = slow.map((index) => owners[index] ?? '');
    // A key counts as hot for two seconds after its use, and a node as cold for two seconds after a page fault.
    await cluster.pass(3000);
    await cluster.settle(keysAt(node).get(get('hot', { r: 3 })));
    hanging = faulting;
    const ended: string[] = [];
    const results = keysAt(node)
      .writeAll(writes)
      .map((result, at) => result.then(() => ended.push(writes[at]?.key ?? '')));
    await cluster.pass(200);
    expect(ended).toEqual(['hot']);
    release();
    await cluster.settle(Promise.all(results));
    expect(owners.filter(isStored)).toEqual(owners);
    expect(valuesOf(await cluster.settle(keysAt(node).get(get('cold', { r: 3 }))))).toEqual(['new']);
  });
});

describe('an owner whose disk hangs', () => {
  /** Writes the keys in one step. Only the third owner waits for its disk, for all keys but `hot`. */
  async function replicate(keys: readonly string[]): Promise<void> {
    faulting = owners.slice(2);
    await cluster.pass(3000);
    await cluster.settle(keysAt(owners[0]).get(get('hot', { r: 3 })));
    hanging = faulting;
    await cluster.settle(Promise.all(keysAt(owners[0]).writeAll(keys.map((key) => put(key, 'v')))));
  }

  it('still merges a returned write before a later request for its key', async () => {
    await replicate(['cold', 'hot']);
    cluster.loses = () => true;
    await cluster.pass(100);
    const read = keysAt(owners[2]).get(get('cold', { r: 1 }));
    release();
    expect(valuesOf(await cluster.settle(read))).toEqual(['v']);
  });

  it.each([
    [2, ['a', 'b', 'hot']],
    [0, ['a', 'b']],
    [0, ['a', 'b', 'c', 'd', 'e', 'hot']],
  ])('gets %i writes again of %j', async (count, keys) => {
    let repeated = 0;
    cluster.loses = (_, __, message) => {
      repeated += Number(requestMethod(message) === METHOD.replicate);
      return false;
    };
    await replicate(keys);
    await cluster.pass(200);
    expect(repeated).toBe(count);
  });
});

it('a request does not overtake a write to its key, even after the last page fault', async () => {
  hanging = owners.slice(2);
  await cluster.settle(keysAt(owners[0]).write(put('cold', 'v')));
  // Anti-entropy must not bring the write meanwhile.
  cluster.loses = () => true;
  faulting = [];
  await cluster.pass(3000);
  expect(hanging.map(isStored)).toEqual([false]);
  const read = keysAt(owners[2]).get(get('cold', { r: 1 }));
  await cluster.pass(100);
  release();
  expect(valuesOf(await cluster.settle(read))).toEqual(['v']);
});

it.each(['an owner', 'another node'])('a write at %s is not applied after its deadline', async (at) => {
  hanging = owners;
  const node = at === 'an owner' ? owners[0] : outsider;
  await cluster.settle(errorOf(keysAt(node).write(put('cold', 'late', { r: 1, sloppy: false }))));
  release();
  await cluster.pass(5000);
  expect(owners.filter(isStored)).toEqual([]);
});

it('nothing is prefetched without page faults', async () => {
  faulting = [];
  await cluster.settle(keysAt(outsider).get(get('other', { r: 3 })));
  await cluster.pass(3000);
  hanging = owners;
  await cluster.settle(keysAt(outsider).write(put('cold', 'v', { w: 3 })));
  expect(held).toEqual([]);
});

it('a pending prefetch causes no others after the last page fault', async () => {
  hanging = owners.slice(2);
  await cluster.settle(keysAt(owners[0]).write(put('cold', 'v')));
  faulting = [];
  await cluster.pass(3000);
  await cluster.settle(keysAt(outsider).get(get('other', { r: 3, sloppy: false })));
  expect(held).toHaveLength(1);
});

it('a listing prefetches the large values of its page, and a listing of keys none', async () => {
  for (const key of 'abcdefgh') await cluster.settle(keysAt(outsider).write(put(key, 'v'.repeat(400_000))));
  await cluster.pass(30_000);
  const list = (values: boolean) =>
    cluster.settle(keysAt(outsider).list({ bucket: 'b', limit: 100, values, r: 1, timeoutMs: 2000 }));
  touched = 0;
  expect([(await list(false)).entries.length, touched]).toEqual([8, 0]);
  // The third value is read to find that the page is full.
  expect([(await list(true)).entries.length, touched]).toEqual([2, 3]);
});
