/** What the folder of a continuous backup keeps, and what it costs. One real node. */

import { once } from 'node:events';
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterEach, beforeEach, expect, it, onTestFinished } from 'vitest';
import { QuorateClient } from '../../../src/client/quorate-client.ts';
import { compiled } from '../../support/child-process.ts';
import { quorate } from '../../support/command-line.ts';
import { Follower, moment } from '../support/follower.ts';
import { RealCluster } from '../support/real-cluster.ts';

const DAY_MS = 86_400_000;
let cluster: RealCluster;
let follower: Follower;

const run = (...args: string[]) => quorate([...args, '--config', cluster.file]);

beforeEach(async () => {
  cluster = await RealCluster.create({ nodes: 1, n: 1, settings: 'partitions: 8' });
  follower = new Follower(cluster);
});

afterEach(() => cluster.remove());

/** `quorate` with a wrong clock. */
function shiftedProgram(shiftMs: number): string {
  const main = join(cluster.folder, 'shifted.mjs');
  const program = JSON.stringify(pathToFileURL(compiled('src/main.js')));
  writeFileSync(main, `const { now } = Date; Date.now = () => now() + ${shiftMs}; await import(${program});`);
  return main;
}

/** Leaves a chain of 20 days ago, and one of now. Returns whether the first can still be read. */
async function followForWeeks(): Promise<() => Promise<boolean>> {
  const main = shiftedProgram(-20 * DAY_MS);
  await cluster.start();
  await run('put', 'b', 'k', 'v');
  await follower.startWith(main, '--keep', '30d').covers(['n1']);
  const then = new Date(Date.parse(await moment()) - 20 * DAY_MS).toISOString();
  const isThere = async () => (await quorate(['dump', 'b', '--from', follower.folder, '--at', then])).code === 0;
  await expect.poll(isThere).toBe(true);
  await follower.kill('SIGTERM');
  await run('backup', follower.folder, '--unfollow');
  await restarted('--keep', '30d');
  return isThere;
}

/** Runs a follower until it has covered the present, and has looked for old chains since. */
async function restarted(...options: string[]): Promise<void> {
  follower.start(...options);
  for (let turn = 0; turn < 3; turn++) await follower.hasCovered(await moment());
  await follower.kill('SIGTERM');
}

it('keeps its period, and deletes moments for a shorter one only with --yes', async () => {
  const isThere = await followForWeeks();
  await restarted();
  expect(await isThere()).toBe(true);
  const stderr = expect.stringMatching(/--keep 7d .* which keeps 30d, would delete moments of 20 days .* --yes/);
  expect(await follower.start('--keep', '7d').program.finish()).toMatchObject({ code: 2, stderr });
  await restarted('--keep', '25d');
  expect(await isThere()).toBe(true);
  await restarted('--keep', '7d', '--yes');
  expect([await isThere(), readdirSync(join(follower.folder, 'n1'))]).toEqual([false, ['000002']]);
});

it('needs --yes for a period that is shorter than the chain that it goes on with', async () => {
  await cluster.start();
  await follower.start().covers(['n1']);
  await follower.hasCovered(new Date(Date.now() + 11_000).toISOString());
  await follower.kill('SIGTERM');
  const stderr = expect.stringMatching(/--keep 10s .* which keeps 7d, would delete/);
  expect(await follower.start('--keep', '10s').program.finish()).toMatchObject({ code: 2, stderr });
});

it('restores the newest data after the clock of its follower was set back', async () => {
  await cluster.start();
  await follower.start().covers(['n1']);
  await run('put', 'b', 'before', 'v');
  await follower.hasCovered(new Date(Date.now() + 6000).toISOString());
  await follower.kill('SIGTERM');
  const main = shiftedProgram(-5000);
  follower.startWith(main);
  await run('put', 'b', 'after', 'v');
  const dump = async () =>
    (await cluster.run(['dump', 'b', '--from', follower.folder], main).finish()).stdout.toString();
  await expect.poll(dump).toContain('"after"');
});

it('follows a node whose own address swallows requests, through the address that it was given', async () => {
  const silent = createServer(() => {}).listen(0, '127.0.0.1');
  onTestFinished(() => void silent.close());
  await once(silent, 'listening');
  const { port } = silent.address() as AddressInfo;
  const config = readFileSync(cluster.file, 'utf8');
  writeFileSync(cluster.file, config.replace('data: n1', `data: n1, announce: '127.0.0.1:${port}'`));
  await cluster.start();
  const url = `localhost:${cluster.httpPort('n1')}`;
  await expect
    .poll(async () => (await quorate(['status', '--json', '--url', url])).stdout.toString())
    .toContain('"internal"');
  await cluster.says(cluster.run(['backup', follower.folder, '--follow', '--url', url]), /n1 is covered/);
});

it('asks for the period if a folder of an earlier release has kept more than the default', async () => {
  const isThere = await followForWeeks();
  const file = join(follower.folder, 'follower.json');
  writeFileSync(file, JSON.stringify({ ...JSON.parse(readFileSync(file, 'utf8')), format: 1, keepMs: undefined }));
  expect(await follower.start().program.finish()).toMatchObject({ code: 2 });
  await restarted('--keep', '30d');
  await restarted();
  expect(await isThere()).toBe(true);
});

it('deletes nothing that it has not made', async () => {
  await followForWeeks();
  const at = (path: string): string => join(follower.folder, path);
  const others = ['exports/2027/a.ndjson', 'exports/202701/timeline', 'n1/000001/notes.txt', 'n1/000000/a.ndjson'];
  cpSync(at('n1/000001'), at('saved/000001'), { recursive: true });
  for (const path of others) {
    mkdirSync(join(at(path), '..'), { recursive: true });
    writeFileSync(at(path), 'mine\n');
  }
  await restarted('--keep', '1d', '--yes');
  const kept = [...others, 'saved/000001/base'].map((path) => path.replace('n1/000001', 'n1/000001.removed'));
  expect(kept.filter((path) => !existsSync(at(path)))).toEqual([]);
  expect(existsSync(at('n1/000001.removed/base'))).toBe(false);
});

it('grows by the same size with each change of a bucket, and is read from its summary', async () => {
  await cluster.start();
  await follower.start().covers(['n1']);
  const chain = join(follower.folder, 'n1/000001');
  const client = new QuorateClient([cluster.url('n1')]);
  const sizeAfter = async (from: number, to: number): Promise<number> => {
    const before = statSync(join(chain, 'timeline')).size;
    for (let i = from; i < to; i++) await client.bucket(`tenant-${i}`).configure({ ttl: '30d' });
    await follower.hasCovered(await moment());
    return statSync(join(chain, 'timeline')).size - before;
  };
  const [first, , last] = [await sizeAfter(0, 100), await sizeAfter(100, 700), await sizeAfter(700, 800)];
  expect(last).toBeLessThan(2 * first);
  await expect.poll(() => existsSync(join(chain, 'summary'))).toBe(true);
  await follower.kill('SIGTERM');
  const spans = (await quorate(['backup', follower.folder, '--moments'])).stdout.toString();
  expect((await quorate(['dump', 'tenant-799', '--from', follower.folder])).stdout.toString()).toContain('"30d"');
  // Only a reader that skips the first line can still list the moments.
  writeFileSync(join(chain, 'timeline'), 'x', { flag: 'r+' });
  expect((await quorate(['backup', follower.folder, '--moments'])).stdout.toString()).toBe(spans);
  writeFileSync(join(chain, 'summary'), 'x', { flag: 'r+' });
  expect((await quorate(['backup', follower.folder, '--moments'])).stderr).toContain('timeline is damaged');
});

it('restores no token that was removed after the moment, and goes on with a new secret', async () => {
  const [first, second] = ['0123456789abcdef'.repeat(4), 'fedcba9876543210'.repeat(4)];
  cluster.setSecret(first);
  await cluster.start();
  for (const name of ['leaked', 'good']) await run('token', 'add', name, '--write', '*');
  await follower.start('--config', cluster.file).covers(['n1']);
  const before = await moment();
  await follower.hasCovered(before);
  await cluster.kill(['n1'], 'SIGTERM');
  cluster.setSecret(second);
  await cluster.start();
  await run('token', 'remove', 'leaked');
  await follower.hasCovered(await moment());
  const { stdout } = await quorate([
    'restore',
    follower.folder,
    '--new-cluster',
    join(cluster.folder, 'new'),
    '--at',
    before,
  ]);
  expect(stdout.toString()).toMatch(/These tokens work.*: good\.\n/);
});
