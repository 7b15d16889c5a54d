/** Reads of missing keys store nothing (rule misses-store-nothing). */
import { expect, it } from 'vitest';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { requestMethod } from '../../support/messages.ts';
import { METHOD } from '../../support/methods.ts';
import { errorOf, get, put, remove, valuesOf } from '../../support/requests.ts';

const KEYS = Array.from({ length: 30 }, (_, index) => `missing${index}`);
let cluster: InProcessCluster;
const keysAt = (node: string) => cluster.node(node).api.keys;
const read = async (key: string, node: string) => valuesOf(await cluster.settle(keysAt(node).get(get(key))));
const running = () => cluster.ids.filter((id) => cluster.isRunning(id));
const stored = () => running().map((id) => cluster.store(id).stats().objects + cluster.node(id).promises.size);

async function start(nodes: number): Promise<void> {
  cluster = new InProcessCluster({ nodes, n: 3 });
  await cluster.start();
  await cluster.settle(cluster.node('n1').api.putBucket('b', { conflict: 'refuse' }, 2000));
  await cluster.pass(500);
  for (let index = 0; index < 20; index++) await cluster.settle(keysAt('n1').write(put(`k${index}`, 'v')));
  await cluster.pass(3000);
}

async function crashAndRestart(node: string): Promise<void> {
  await cluster.crash(node);
  await cluster.start([node]);
  await cluster.pass(10_000);
}

/** Leaves a write on its proposer alone, which then goes down. Returns the other owners, which have crashed since. */
async function strandWrite(key: string): Promise<{ proposer: string; others: readonly string[] }> {
  let proposer = '';
  cluster.loses = (from, _to, message) => {
    if (requestMethod(message) !== METHOD.accept) return from === proposer;
    proposer ||= from;
    return true;
  };
  const [first = ''] = cluster.node('n1').api.ringOf('b', key).preferenceList;
  expect(await errorOf(cluster.settle(keysAt(first).write(put(key, 'stranded'))))).toMatchObject({
    details: { outcome: 'unknown' },
  });
  await cluster.crash(proposer);
  cluster.loses = () => false;
  for (const node of running()) await crashAndRestart(node);
  return { proposer, others: running() };
}

it.each([3, 5])('after one of %i nodes has crashed while another is down', async (nodes) => {
  await start(nodes);
  await cluster.crash('n3');
  await crashAndRestart('n2');
  const before = stored();
  for (const node of running()) for (const key of KEYS) expect(await read(key, node)).toEqual([]);
  expect(stored()).toEqual(before);
});

it('while they fail for lack of a quorum', async () => {
  await start(3);
  for (const node of ['n2', 'n3']) await cluster.stop(node);
  const before = stored();
  for (const key of KEYS) expect(await errorOf(read(key, 'n1'))).toMatchObject({ code: 'quorum-impossible' });
  expect(stored()).toEqual(before);
});

it('and a stranded write may still take effect afterwards, for all readers', async () => {
  await start(3);
  const { proposer, others } = await strandWrite('key');
  for (const node of others) expect(await read('key', node)).toEqual([]);
  await cluster.start([proposer]);
  await cluster.pass(10_000);
  expect(await read('key', proposer)).toEqual(['stranded']);
  await cluster.stop(proposer);
  for (const node of others) expect(await read('key', node)).toEqual(['stranded']);
});

it('but a delete that finds nothing voids a stranded write', async () => {
  await start(3);
  const { proposer, others } = await strandWrite('key');
  await cluster.settle(keysAt(others[0] ?? '').write(remove('key')));
  await cluster.start([proposer]);
  await cluster.pass(10_000);
  for (const node of cluster.ids) expect(await read('key', node)).toEqual([]);
});
