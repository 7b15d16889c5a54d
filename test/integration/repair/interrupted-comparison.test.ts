/** A full comparison of keys that were written in another order than they are sent (rule deferred-dots). */
import { beforeEach, expect, it } from 'vitest';
import { runCount } from '../../../src/core/causality/dot-set.ts';
import { nodeId, objectKey, partition } from '../../../src/core/ids.ts';
import { headOf } from '../../../src/core/versions/version.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { get, put, remove, valuesOf } from '../../support/requests.ts';

const COUNT = 1500;
const only = partition(0);
const name = (i: number): string => `k${String(i).padStart(4, '0')}`;
const NUMBERS = Array.from({ length: COUNT }, (_, i) => i);
const SHUFFLED = NUMBERS.map((i) => (i * 617) % COUNT);
const isDeleted = (i: number): boolean => i % 10 === 1;
const expires = (i: number): boolean => i % 10 === 2;
const TTL_MS = 120_000;

let cluster: InProcessCluster;

const replicaAt = (id: string) => cluster.node(id).replicas.of(only);
const writeAll = async (requests: readonly ReturnType<typeof put>[]) => {
  for (let at = 0; at < requests.length; at += 100)
    await cluster.settle(
      Promise.all(requests.slice(at, at + 100).map((one) => cluster.node('n1').api.keys.write(one))),
    );
};
const storedAt = (id: string, i: number): string =>
  replicaAt(id)
    .container(objectKey('b', name(i)))
    .siblings.filter(({ version }) => !headOf(version).isTombstone)
    .map(({ version }) => Buffer.from(version).toString().slice(-3))
    .join();
const newValue = (i: number): string => (isDeleted(i) ? '' : 'new');

/** All nodes have the old values, and only n1 the new ones. n2 is halfway through fetching them. */
beforeEach(async () => {
  cluster = new InProcessCluster({ partitions: 1 });
  for (const id of cluster.ids)
    cluster.configs.set(id, { ...cluster.config, limits: { ...cluster.config.limits, hintBytes: 1 } });
  await cluster.start();
  await writeAll(SHUFFLED.map((i) => put(name(i), 'old', { w: 3 })));
  for (const id of ['n2', 'n3']) await cluster.stop(id);
  const alone = { r: 1, w: 1 };
  await writeAll(
    SHUFFLED.map((i) =>
      isDeleted(i) ? remove(name(i), alone) : put(name(i), 'new', expires(i) ? { ...alone, ttlMs: TTL_MS } : alone),
    ),
  );
  await cluster.crash('n1');
  for (const id of ['n1', 'n2']) await cluster.launch(id);
  await cluster.until(() => cluster.node('n2').antiEntropy.pulled.keys > COUNT / 2, 'half of the comparison');
});

it('leaves no gaps in the clock that requests use, and no context in the end', async () => {
  expect(runCount(cluster.store('n2').causalClock(only))).toBeGreaterThan(100);
  expect(runCount(replicaAt('n2').causalClock)).toBeLessThan(4);
  const { keys } = cluster.node('n2').api;
  const read = await cluster.settle(keys.get(get(name(0), { r: 1 })));
  expect(valuesOf(read)).toEqual(['new']);
  await cluster.settle(keys.write(put(name(0), 'own', { context: read.context })));
  await cluster.until(() => cluster.node('n2').replicas.unstrippedCount === 0, 'the contexts to go');
  expect(NUMBERS.map((i) => storedAt('n2', i))).toEqual(NUMBERS.map(newValue).with(0, 'own'));
  expect(NUMBERS.filter((i) => replicaAt('n2').container(objectKey('b', name(i))).context.length > 0)).toEqual([]);
});

it('lets no owner count as synced with this one before it has the keys that have arrived', async () => {
  cluster.pause('n1');
  await cluster.launch('n3');
  await cluster.until(() => replicaAt('n3').sync.peer(nodeId('n2')).completedSync !== undefined, 'a sync', 60_000);
  expect(storedAt('n3', 0)).toBe('new');
});

it('lets no listing take this owner for as outdated as its clock', async () => {
  cluster.pause('n1');
  // Readiness would wait for the paused n1, and n2 gives up its comparison by then.
  await cluster.launch('n3');
  await cluster.until(() => cluster.node('n3').api.notServing() === undefined, 'n3 to serve');
  await cluster.pass(1000);
  expect(replicaAt('n2').deferredDots.exist).toBe(true);
  const page = await cluster.settle(
    cluster.node('n3').api.keys.list({ bucket: 'b', limit: 2, values: false, r: 2, timeoutMs: 2000 }),
  );
  expect(page.entries.map(({ key }) => key)).toEqual([name(0), name(2)]);
});

it('still serves a feed that no other owner can', async () => {
  cluster.pause('n1');
  const { feeds } = cluster.node('n2').api;
  const request = { bucket: 'b', prefix: name(0), since: 'beginning' };
  const positions = [{ kind: 'at' as const, clock: replicaAt('n2').causalClock }];
  const { events } = await cluster.settle(feeds.next(request, { ...feeds.begin(request), positions }));
  expect(replicaAt('n2').deferredDots.exist).toBe(true);
  expect(events.flatMap((event) => (event.kind === 'change' ? event.entry.key : []))).toEqual([name(0)]);
});

it.each(['crashes', 'keeps running'])(
  'keeps, offers and expires what has arrived, if the source is lost for good and the receiver %s',
  async (fate) => {
    await cluster.crash('n1');
    await cluster.pass(100);
    const arrived = NUMBERS.findIndex((i) => storedAt('n2', i) === 'old');
    expect(arrived).toBeGreaterThan(COUNT / 2);
    const expected = NUMBERS.map((i) => (i < arrived ? newValue(i) : 'old'));
    if (fate === 'crashes') {
      await cluster.settle(cluster.store('n2').durable(cluster.store('n2').lastSequence, 'flush'));
      await cluster.crash('n2');
      await cluster.launch('n2');
    }
    cluster.wipe('n1');
    for (const id of ['n3', 'n1']) await cluster.launch(id);
    await cluster.pass(30_000);
    for (const id of cluster.ids) expect(NUMBERS.map((i) => storedAt(id, i))).toEqual(expected);

    await cluster.pass(TTL_MS);
    const left = expected.map((value, i) => (i < arrived && expires(i) ? '' : value));
    for (const id of cluster.ids) expect(NUMBERS.map((i) => storedAt(id, i))).toEqual(left);
  },
);
