/** `quorate backup` while a node takes more writes than its backlog holds. */
import { readdirSync } from 'node:fs';
import { get } from 'node:http';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { quorate } from '../../support/command-line.ts';
import { eventually } from '../../support/eventually.ts';
import { Follower } from '../support/follower.ts';
import { RealCluster } from '../support/real-cluster.ts';

let cluster: RealCluster;

async function put(key: string, body: string | Buffer): Promise<void> {
  const url = `${cluster.url('n1')}/v1/kv/b/${key}?timeout=30s`;
  await eventually(async () => (await fetch(url, { method: 'PUT', body: body as string })).ok, { withinMs: 60_000 });
}

/** About 80 MB, of which no value resembles the one before. */
async function flood(): Promise<void> {
  for (let i = 0; i < 80; i++) await put(`large/${i % 40}`, Buffer.alloc(1_000_000, i));
}

/** Starts a backup, which records, and waits for the node until `free` is called. */
async function waitingBackup(name: string) {
  const other = get(`${cluster.url('n1')}/v1/backup`).on('error', () => {});
  await new Promise((resolve) => other.on('response', resolve));
  const folder = join(cluster.folder, name);
  const command = cluster.run(['backup', folder, '--all', '--url', cluster.url('n1')]);
  await cluster.says(command, /waiting for n1/);
  return { folder, command, free: () => other.destroy() };
}

const keysIn = async (folder: string) =>
  (await quorate(['dump', 'b', '--from', folder, '--prefix', 'small/'])).stdout.toString().match(/small\/\w+/g);

beforeAll(async () => {
  cluster = await RealCluster.create({ nodes: 1, n: 1, settings: 'partitions: 8' });
  await cluster.start();
  // More than the sockets of the other backup take without a reader.
  for (let i = 0; i < 40; i++) await put(`large/${i}`, Buffer.alloc(1_000_000, 255));
});

afterAll(() => cluster.remove());

it('makes its cut beside a follower, and leaves only the tables', async () => {
  const follower = new Follower(cluster).start();
  await follower.covers(['n1']);
  const { folder, command, free } = await waitingBackup('kept-up');
  await flood();
  await put('small/a', 'v');
  free();
  expect(await command.finish()).toMatchObject({ code: 0 });
  expect(readdirSync(join(folder, 'n1', 'state')).filter((name) => !name.startsWith('state.mdb'))).toEqual([]);
  expect([await keysIn(folder), await keysIn(follower.folder)]).toEqual([['small/a'], ['small/a']]);
  await follower.kill('SIGTERM');
  expect(follower.program.stderr).not.toContain('new base');
  expect(await quorate(['restore', folder, '--new-cluster', join(cluster.folder, 'new')])).toMatchObject({ code: 0 });
});

it('keeps its copies, and exits with 9, if the writes have outpaced it', async () => {
  const { folder, command, free } = await waitingBackup('outpaced');
  command.child.kill('SIGSTOP');
  await flood();
  await put('small/b', 'v');
  free();
  command.child.kill('SIGCONT');
  const stderr = expect.stringMatching(/changes of n1 during the backup are missing.*\n.*not of one instant/);
  expect(await command.finish()).toMatchObject({ code: 9, stderr });
  expect(await keysIn(folder)).toContain('small/b');
});
