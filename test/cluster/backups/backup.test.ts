/**
 * `quorate backup` and `quorate restore`: a copy taken while clients write, one node restored from it, then the whole
 * cluster. Real processes.
 */
import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { eventually } from '../../support/eventually.ts';
import { jsonOf, send } from '../support/http-request.ts';
import { RealCluster } from '../support/real-cluster.ts';

const KEYS = 100;
let cluster: RealCluster;
/** The acknowledged values of each key, the oldest first. No key has one twice. */
const history = new Map<string, readonly string[]>();
let writes = 0;
const place = (name: string) => join(cluster.folder, name);
const run = (...args: string[]) => cluster.run(args).finish();
const backup = (id: string, name = `${id}.backup`) => run('backup', place(name), '--url', cluster.url(id));

async function write(key: string, value: string): Promise<void> {
  const { status } = await send(cluster.httpPort('n1'), `/v1/kv/b/${key}`, { method: 'PUT', body: value });
  expect(status).toBe(204);
  history.set(key, [...(history.get(key) ?? []), value]);
}

/** Writes and overwrites keys until `work` is done. */
async function whileWriting<T>(work: Promise<T>): Promise<T> {
  let isOver = false;
  const done = work.finally(() => {
    isOver = true;
  });
  for (let i = 0; !isOver; i++) await write(`k${(i * 7) % (2 * KEYS)}`, `write ${writes++}`);
  return done;
}

/** What all owners together have of the keys, once they serve again. */
async function readAll(id: string, keys: Iterable<string>): Promise<Map<string, string>> {
  for (const one of cluster.ids)
    await eventually(async () => {
      const { partitions } = jsonOf(await send(cluster.httpPort(one), '/v1/cluster/catch-up')) as { partitions?: [] };
      return partitions?.length === 0;
    });
  const found = new Map<string, string>();
  for (const key of keys) found.set(key, (await send(cluster.httpPort(id), `/v1/kv/b/${key}?r=all`)).body.toString());
  return found;
}

async function expectAll(id: string): Promise<void> {
  const latest = new Map([...history].map(([key, values]) => [key, values.at(-1)]));
  expect(await readAll(id, history.keys())).toEqual(latest);
}

beforeAll(async () => {
  cluster = await RealCluster.create({ timeouts: { drainNotice: '0ms' } });
  await cluster.start();
  for (let i = 0; i < KEYS; i++) await write(`k${i}`, 'x'.repeat(i));
});
afterAll(() => cluster.remove());

it('copies a node that is written to, and brings it back from the copy', async () => {
  const { code, stdout, stderr } = await whileWriting(backup('n2'));
  expect({ code, stderr }).toEqual({ code: 0, stderr: expect.stringContaining('only the share of n2') });
  expect(stdout.toString()).toMatch(/n2\.backup: \d+ objects of n2, [\d.]+[KM]iB, verified\n$/);
  expect(readdirSync(place('n2.backup'))).toEqual(['state']);
  await cluster.kill(['n2']);
  cluster.wipe('n2');
  expect(await backup('n2', 'none')).toMatchObject({ code: 1, stderr: expect.stringContaining('Cannot connect') });
  expect(existsSync(place('none'))).toBe(false);
  const restored = await run('restore', place('n2.backup'), '--data', cluster.dataFolder('n2'));
  expect([restored.code, restored.stdout.toString()]).toEqual([0, expect.stringContaining('joins cluster test')]);
  await cluster.start(['n2']);
  expect(cluster.process('n2').stderr).toContain('the cluster knows another data folder of this node');
  await expectAll('n2');
});

describe('a wrong command', () => {
  it.each([
    ['no backup', ['restore', 'n1', '--data', 'new'], /n1 is the data folder of a node, not a backup: expected/],
    ['a folder in use', ['restore', 'n2.backup', '--data', 'n1'], /n1 is not empty: expected a new folder/],
    ['an unclear wish', ['restore', 'n2.backup'], /expected --data FOLDER, for one node, or --new-cluster/],
  ])('is refused: %s', async (_, args, reason) => {
    const paths = args.map((arg, i) => (i === 0 || arg.startsWith('--') ? arg : place(arg)));
    expect(await run(...paths)).toMatchObject({ code: 2, stderr: expect.stringMatching(reason) });
  });
});

it('brings back a cluster from the backups of two of its nodes', async () => {
  const copies = await Promise.all([backup('n1'), backup('n3')]);
  expect(copies.map(({ code }) => code)).toEqual([0, 0]);
  await cluster.kill();
  for (const id of cluster.ids) cluster.wipe(id);
  const backups = ['n1.backup', 'n3.backup'].map(place);
  const { code, stdout } = await run('restore', ...backups, '--new-cluster', cluster.folder);
  expect([code, stdout.toString()]).toEqual([0, expect.stringMatching(/new cluster.* Start n\d, then n\d, n\d/)]);
  await cluster.start();
  await expectAll('n2');
  await write('k1', 'after');
  await expectAll('n3');
});

it('brings back all that was acknowledged before the first of three backups, taken while clients write', async () => {
  const before = new Map([...history].map(([key, values]) => [key, values.length - 1]));
  for (const id of cluster.ids) expect((await whileWriting(backup(id, `${id}.busy`))).code).toBe(0);
  await cluster.kill();
  for (const id of cluster.ids) cluster.wipe(id);
  const backups = cluster.ids.map((id) => place(`${id}.busy`));
  expect((await run('restore', ...backups, '--new-cluster', cluster.folder)).code).toBe(0);
  await cluster.start();
  for (const [key, value] of await readAll('n2', before.keys()))
    expect(history.get(key)?.slice(before.get(key)), key).toContain(value);
});
