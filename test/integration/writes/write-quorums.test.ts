import { beforeEach, describe, expect, it } from 'vitest';
import type { BucketProperties } from '../../../src/core/cluster/bucket-properties.ts';
import type { Step } from '../../../src/core/crdt/operation.ts';
import type { WriteRequest } from '../../../src/replication/coordinator/api.ts';
import { add, remove as removal } from '../../support/crdts.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { requestMethod } from '../../support/messages.ts';
import { METHOD } from '../../support/methods.ts';
import { errorOf, get, put, remove, valuesOf } from '../../support/requests.ts';

const REPAIRS: readonly unknown[] = [METHOD.sync, METHOD.missing, METHOD.compare, METHOD.hint];

let cluster: InProcessCluster;
let [first, second, third, outsider] = ['', '', '', ''];

const write = (node: string, request: WriteRequest) => cluster.settle(cluster.node(node).api.keys.write(request));
async function read(): Promise<readonly string[]> {
  cluster.loses = () => false;
  return valuesOf(await cluster.settle(cluster.node(second).api.keys.get(get('k', { r: 'all' })))).toSorted();
}
const configure = (properties: BucketProperties) =>
  cluster.settle(cluster.node(first).api.putBucket('b', properties, 5000));
const ofSet = (step: Step, more: Partial<WriteRequest>) =>
  put('k', '', { change: { kind: 'operate', operation: { type: 'set', steps: [step] } }, ...more });

/** The nodes that the write reads. */
async function readBy(node: string, request: WriteRequest): Promise<readonly string[]> {
  const { explanation } = await write(node, { ...request, explain: true });
  return explanation?.read.map((one) => one.node) ?? [];
}

/** Writes while the first owner gets no writes and no repairs. */
async function writeBehindFirst(request: WriteRequest): Promise<void> {
  cluster.loses = (_, to, message) =>
    REPAIRS.includes(requestMethod(message)) || (to === first && requestMethod(message) === METHOD.replicate);
  await write(second, request);
}

beforeEach(async () => {
  cluster = new InProcessCluster({ nodes: 5, partitions: 1, zones: 5, sloppy: true });
  await cluster.start();
  await cluster.pass(4000);
  [first = '', second = '', third = '', outsider = ''] = cluster.node('n1').api.ringOf('b', 'k').preferenceList;
});

describe('a write with r=1 (read-before-write)', () => {
  it('reads one owner: its own replica, if it has one', async () => {
    expect(await readBy(third, put('k', 'a', { r: 1 }))).toEqual([third]);
    expect(await readBy(outsider, remove('k', { r: 1 }))).toHaveLength(1);
    expect(await readBy(third, ofSet(removal('a'), { r: 1 }))).toEqual([third]);
  });

  it('needs no other node with w=1, even while none replies', async () => {
    cluster.loses = () => true;
    const beforeMs = cluster.clock.monotonicMs();
    await write(first, put('k', 'a', { r: 1, w: 1 }));
    expect(cluster.clock.monotonicMs() - beforeMs, 'virtual time, below any hedge delay').toBeLessThan(10);
  });

  it('erases only the values that it read', async () => {
    await write(second, put('k', 'seen', { w: 'all' }));
    await writeBehindFirst(put('k', 'unseen'));
    await write(first, put('k', 'new', { r: 1 }));
    expect(await read()).toEqual(['new', 'unseen']);
  });

  it('leaves the elements that a removal has not read', async () => {
    await write(second, ofSet(add('a'), { w: 'all' }));
    await write(first, ofSet(removal('a'), { r: 1 }));
    await writeBehindFirst(ofSet(add('b'), {}));
    await write(first, ofSet(removal('b'), { r: 1 }));
    expect(await read()).toEqual(['["b"]']);
  });

  it('keeps concurrent puts as siblings', async () => {
    await cluster.settle(
      Promise.all([first, second].map((id) => cluster.node(id).api.keys.write(put('k', id, { r: 1 })))),
    );
    await cluster.pass(3000);
    expect(await read()).toEqual([first, second].toSorted());
  });

  it.each([
    { w: 1, down: 0 },
    { w: 2, down: 0 },
    { w: 2, down: 1 },
  ])('reads a majority instead of exceeding the sibling limit: %j', async ({ w, down }) => {
    await configure({ writeR: 1 });
    if (down > 0) await cluster.crash(third);
    const { keys } = cluster.node(outsider).api;
    await cluster.settle(Promise.all(Array.from({ length: 100 }, (_, i) => keys.write(put('k', `v${i}`, { w })))));
    await write(first, put('k', 'last', { r: 'all' }));
    expect(await read()).toEqual(['last']);
  });

  it('reads a majority only once, and is not applied if that does not help', async () => {
    for (const id of [second, third]) await cluster.crash(id);
    await cluster.pass(2000);
    const writes = Array.from({ length: 100 }, (_, i) =>
      cluster.node(outsider).api.keys.write(put('k', `v${i}`, { r: 1 })),
    );
    const results = await cluster.settle(Promise.allSettled(writes));
    const failed = results.flatMap((result, i) => (result.status === 'rejected' ? `v${i}` : []));
    expect(results.at(-1)).toMatchObject({ reason: { code: 'sibling-limit', details: { outcome: 'not_applied' } } });
    await cluster.start([second, third]);
    await cluster.pass(5000);
    expect((await read()).filter((value) => failed.includes(value))).toEqual([]);
  });

  it('leaves one value after sequential writes with r + w > n', async () => {
    for (const node of [first, outsider, second, third]) await write(node, put('k', node, { r: 1, w: 3 }));
    expect(await read()).toEqual([third]);
  });

  it('is served with two of five nodes down, and at an owner that has just returned', async () => {
    await write(first, put('k', 'old', { w: 'all' }));
    for (const id of [second, third]) await cluster.crash(id);
    await cluster.pass(2000);
    await write(outsider, put('k', 'during', { r: 1 }));
    await cluster.start([second, third]);
    await write(third, put('k', 'after', { r: 1 }));
    await cluster.pass(5000);
    expect([['after'], ['after', 'during']]).toContainEqual(await read());
  });
});

describe('a write with r=all', () => {
  async function crash(...nodes: readonly string[]): Promise<void> {
    for (const id of nodes) await cluster.crash(id);
    await cluster.pass(2000);
  }

  it('reads every owner', async () => {
    expect((await readBy(first, put('k', 'a', { r: 'all' }))).toSorted()).toEqual([first, second, third].toSorted());
  });

  it.each([1, 2])('reads fallbacks for %i owners that are down, as a read does', async (down) => {
    await crash(...[second, third].slice(0, down));
    await write(first, put('k', 'a'));
    expect(valuesOf(await cluster.settle(cluster.node(first).api.keys.get(get('k', { r: 'all' }))))).toEqual(['a']);
    expect(await readBy(first, put('k', 'b', { r: 'all' }))).toHaveLength(3);
    expect(await readBy(first, put('k', 'c', { r: 'all', idempotencyKey: 'c' }))).toContain(outsider);
  });

  it('fails while an owner is down, if its quorum is strict', async () => {
    await crash(third);
    const { code, details } = await cluster.settle(
      errorOf(cluster.node(first).api.keys.write(put('k', 'b', { r: 'all', sloppy: false }))),
    );
    expect([code, details.outcome]).toEqual(['quorum-impossible', 'not_applied']);
  });
});

describe('the default r of writes', () => {
  it("is a majority, whatever the bucket's r", async () => {
    await configure({ r: 1 });
    expect(await readBy(first, put('k', 'a'))).toHaveLength(2);
  });

  it("is the bucket's writeR, unless the request has an r or an Idempotency-Key", async () => {
    await configure({ writeR: 1 });
    expect(await readBy(first, put('k', 'a'))).toEqual([first]);
    expect(await readBy(first, put('k', 'b', { r: 'quorum' }))).toHaveLength(2);
    expect(await readBy(first, put('k', 'c', { idempotencyKey: 'c' }))).toHaveLength(2);
  });

  it('does not apply to a key that the node has just generated, which is not read', async () => {
    expect(await readBy(outsider, put('k', 'a', { isNewKey: true }))).toEqual([]);
    expect(await read()).toEqual(['a']);
  });
});

describe('an r below a majority is rejected', () => {
  it.each([
    ['with an Idempotency-Key', {}, { idempotencyKey: 'a' }, 'Idempotency-Key'],
    ['in a linearizable bucket', { conflict: 'refuse' }, {}, 'linearizable'],
  ] as const)('%s', async (_, properties, more, reason) => {
    await configure({ ...properties, writeR: 1 });
    await cluster.pass(3000);
    const error = await cluster.settle(errorOf(cluster.node(first).api.keys.write(put('k', 'a', { r: 1, ...more }))));
    expect([error.code, error.details.field, error.message]).toEqual([
      'bad-parameter',
      'r',
      expect.stringContaining(reason),
    ]);
    await write(first, put('k', 'b', { r: 2, ...more }));
    await write(first, put('other', 'c', more));
    expect(await read()).toEqual(['b']);
  });
});
