/** Backups and moments of real nodes, taken while transactions run. */
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { QuorateClient } from '../../../src/quorate.ts';
import { quorate } from '../../support/command-line.ts';
import { dumpedValues } from '../support/dumped-values.ts';
import { Follower, moment } from '../support/follower.ts';
import { RealCluster } from '../support/real-cluster.ts';

const SHAPE = { settings: 'partitions: 16' };
const SPLIT = 'warning: transactions may be split, because the backup';
/** Each caller moves 1 from `from/N` to `to/N`, again and again. So most keys are locked at any time. */
const CALLERS = Array.from({ length: 12 }, (_, i) => i);
const MOMENTS = 20;

let cluster: RealCluster;
let follower: Follower;
const times: string[] = [];
const folder = (name: string): string => join(cluster.folder, name);

beforeAll(async () => {
  cluster = await RealCluster.create(SHAPE);
  await cluster.start();
  const client = new QuorateClient(cluster.ids.map((id) => cluster.url(id)));
  await client.bucket('bank').configure({ conflict: 'linearizable' });
  await client.put('plain', 'k', '1');
  const add = (key: string, increment: number) =>
    ({ bucket: 'bank', key, op: 'update', type: 'counter', operation: { increment } }) as const;
  const transfer = (caller: number) => client.transact([add(`from/${caller}`, -1), add(`to/${caller}`, 1)]);
  await Promise.all(CALLERS.map(transfer));
  follower = new Follower(cluster).start();
  await follower.covers(cluster.ids);
  let isOver = false;
  const transfers = CALLERS.map(async (caller) => {
    while (!isOver) await transfer(caller);
  });
  const take = async (name: string, ...options: readonly string[]) =>
    expect(await cluster.end(cluster.run(['backup', folder(name), ...options]))).toMatchObject({ code: 0 });
  for (const name of ['first', 'second']) await take(name, '--all', '--url', cluster.url('n1'));
  for (const id of ['n1', 'n2']) await take(`single/${id}`, '--url', cluster.url(id));
  while (times.length < MOMENTS) times.push(await setTimeout(20).then(() => new Date().toISOString()));
  isOver = true;
  await Promise.all(transfers);
  await follower.hasCovered(await moment());
  await follower.kill();
  await cluster.kill();
});
afterAll(() => cluster.remove());

/** What has left the one account of each caller, and what has reached the other. Each is dumped by itself. */
async function sidesIn(...source: readonly string[]) {
  const side = async (prefix: string) => {
    const { code, stderr, values } = await dumpedValues<number>(['bank', '--from', ...source, '--prefix', prefix]);
    expect([code, stderr]).toEqual([0, expect.not.stringContaining('warning')]);
    return CALLERS.map((caller) => Math.abs(values.get(prefix + caller) ?? expect.fail('a key is missing')));
  };
  return { from: await side('from/'), to: await side('to/') };
}

it('dumps of a backup and of moments have whole transactions, also of a prefix', async () => {
  const sources = [[folder('first')], [folder('second')], ...times.map((time) => [follower.folder, '--at', time])];
  for (const source of sources) {
    const { from, to } = await sidesIn(...source);
    expect(to, source.join(' ')).toEqual(from);
  }
});

it.each(['backup', 'moment'])('a cluster that is restored from a %s has what its dump shows', async (kind) => {
  const source = kind === 'backup' ? [folder('first')] : [follower.folder, '--at', String(times[7])];
  const restored = await RealCluster.create({ settings: 'partitions: 64' });
  onTestFinished(() => restored.remove());
  const result = await quorate(['restore', ...source, '--new-cluster', restored.folder, '--partitions', '64']);
  expect(result).toMatchObject({ code: 0, stderr: expect.not.stringContaining('warning') });
  await restored.start();
  const client = new QuorateClient([restored.url('n2')]);
  const side = (prefix: string) =>
    Promise.all(
      CALLERS.map((caller) =>
        client
          .counter('bank', prefix + caller)
          .get()
          .then(Math.abs),
      ),
    );
  expect({ from: await side('from/'), to: await side('to/') }).toEqual(await sidesIn(...source));
});

it.each([
  ['of single nodes', ['single'], 'is not of one instant'],
  ['of two cuts', ['first/n1', 'second/n2', 'second/n3'], 'is not of one instant'],
  ['of one node of a cut', ['first/n1'], 'lacks a majority'],
])('restore warns of backups %s', async (name, backups, reason) => {
  const { code, stderr } = await quorate(['restore', ...backups.map(folder), '--new-cluster', folder(name)]);
  expect([code, stderr]).toEqual([0, expect.stringContaining(`${SPLIT} ${reason}`)]);
});

it('a majority of one cut needs no warning', async () => {
  const restore = ['restore', folder('first/n1'), folder('first/n3'), '--new-cluster', folder('majority')];
  expect(await quorate(restore)).toMatchObject({ code: 0, stderr: '' });
});

it('dump warns too, but only for a bucket that can have transactions', async () => {
  const dump = (bucket: string) => dumpedValues([bucket, '--from', folder('single')]);
  expect(await dump('bank')).toMatchObject({ code: 0, stderr: expect.stringContaining(SPLIT) });
  expect(await dump('plain')).toMatchObject({ code: 0, stderr: expect.not.stringContaining(SPLIT) });
});
