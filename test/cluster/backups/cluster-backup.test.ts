/** `quorate backup FOLDER` for a whole cluster, and what `restore` makes of that folder. Real processes. */
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { backupCoverage } from '../../../src/cli/backup/backup-coverage.ts';
import { backupCluster } from '../../../src/cli/backup/cluster-backup.ts';
import { freePorts } from '../../../src/testing/free-ports.ts';
import { quorate } from '../../support/command-line.ts';
import { eventually } from '../../support/eventually.ts';
import { type ClusterOptions, RealCluster } from '../support/real-cluster.ts';

const KEYS = 500;

async function run(...args: string[]) {
  const { code, stdout, stderr } = await quorate(args);
  return { code, stdout: stdout.toString(), stderr };
}

async function clusterOfTest(options: ClusterOptions): Promise<RealCluster> {
  const cluster = await RealCluster.create(options);
  onTestFinished(() => cluster.remove());
  return cluster;
}

describe('a secured cluster of five nodes', () => {
  let cluster: RealCluster;
  const place = (...names: string[]) => join(cluster.folder, ...names);
  const backup = (name: string, ...args: string[]) => run('backup', place(name), '--config', cluster.file, ...args);
  const dump = async () => (await run('dump', 'b', '--config', cluster.file)).stdout.match(/"key":"\d+"/g)?.length;

  beforeAll(async () => {
    cluster = await RealCluster.create({ nodes: 5 });
    cluster.setSecret('0123456789abcdef'.repeat(4));
    await cluster.start();
    const lines = Array.from({ length: KEYS }, (_, i) => JSON.stringify({ key: `${i}`, value: 'v' }));
    expect((await quorate(['load', 'b', '--w', 'all', '--config', cluster.file], lines.join('\n'))).code).toBe(0);
  });
  afterAll(() => cluster.remove());

  it('is backed up into one folder, which must be empty', async () => {
    const stdout = expect.stringMatching(/ verified\n.*whole: 5 of 5 nodes, all 256 partitions\n$/);
    expect(await backup('whole')).toEqual({ code: 0, stdout, stderr: '' });
    expect(await backup('whole')).toMatchObject({ code: 2, stderr: expect.stringContaining('is not empty') });
    expect(readdirSync(place('whole'))).toEqual(cluster.ids);
    mkdirSync(place('used', 'photos'), { recursive: true });
    expect(await backup('used')).toMatchObject({ code: 2, stderr: expect.stringContaining('found photos') });
    expect(readdirSync(place('used'))).toEqual(['photos']);
  });

  it('is backed up by two commands at once, through any node', async () => {
    const args = ['--config', cluster.file, '--all', '--url', cluster.url('n2')];
    const both = await Promise.all(['a', 'b'].map((name) => cluster.run(['backup', place(name), ...args]).finish()));
    expect(both.map(({ code }) => code)).toEqual([0, 0]);
  });

  it("says that one node's backup is only its share", async () => {
    const stderr = expect.stringMatching(/only the share of n2, of 5 nodes.*--all/);
    expect(await backup('one', '--node', 'n2')).toMatchObject({ code: 0, stderr });
    expect(readdirSync(place('one'))).toEqual(['state']);
  });

  it('names the nodes that are down, and whether partitions are missing with them', async () => {
    await cluster.kill(['n1']);
    expect(await backup('four')).toEqual({
      code: 9,
      stdout: expect.stringMatching(/four: 4 of 5 nodes, all 256 partitions\n$/),
      stderr: expect.stringMatching(/n1 was not backed up: Cannot connect.*\n.*lacks writes that only n1 had/),
    });
    expect(readdirSync(place('four'))).toEqual(['n2', 'n3', 'n4', 'n5']);
    await cluster.kill(['n2', 'n3', 'n4']);
    expect(await backup('last')).toEqual({
      code: 9,
      stdout: expect.stringMatching(/last: 1 of 5 nodes, \d+ of 256 partitions\n$/),
      stderr: expect.stringMatching(/partitions are complete in none .*n1, n2, n3, n4\).*--accept-loss/),
    });
    await cluster.kill(['n5']);
    expect([(await backup('none')).code, existsSync(place('none'))]).toEqual([1, false]);
  });

  it('is restored from the folder, even without one node', async () => {
    for (const id of cluster.ids) cluster.wipe(id);
    expect(await run('restore', place('four'), '--new-cluster', cluster.folder)).toMatchObject({ code: 0 });
    await cluster.start();
    await expect.poll(dump, { timeout: 30_000 }).toBe(KEYS);
  });
});

it('uses another address of a node if the announced one leads nowhere, or to another node', async () => {
  const cluster = await clusterOfTest({ nodes: 3 });
  const [unused] = await freePorts(1);
  const announcing = readFileSync(cluster.file, 'utf8')
    .replace('data: n2', `data: n2, announce: '127.0.0.1:${unused}'`)
    .replace('data: n3', `data: n3, announce: 'localhost:${cluster.httpPort('n1')}'`);
  writeFileSync(cluster.file, announcing.replace('data: n1', `data: n1, announce: 'localhost:${unused}'`));
  await cluster.start();
  const url = ['--url', `localhost:${cluster.httpPort('n1')}`];
  await eventually(async () => (await run('status', '--json', ...url)).stdout.match(/"internal"/g)?.length === 3);
  const { code, stdout, stderr } = await run('backup', join(cluster.folder, 'all'), '--all', ...url);
  expect([code, stderr, stdout.match(/objects of n\d/g)]).toEqual([0, '', cluster.ids.map((id) => `objects of ${id}`)]);
});

it('reports a node that has joined meanwhile, and leaves out one that has left', async () => {
  const cluster = await clusterOfTest({ nodes: 3, founders: 2, n: 1, settings: 'partitions: 8' });
  await cluster.start(['n1', 'n2']);
  await cluster.says(cluster.launch('n3'), /^waiting n3 /m);
  const url = ['--url', cluster.url('n1')];
  const viewOf = async (command: string) => JSON.parse((await run(command, '--json', ...url)).stdout);
  const before = { cluster: await viewOf('status'), ring: await viewOf('ring') };
  await eventually(async () => (await run('join', 'n3', ...url)).code === 0);
  for (const change of [['leave', 'n2'], ['apply']]) expect(await run(...change, ...url)).toMatchObject({ code: 0 });
  await eventually(async () => (await viewOf('status')).members.length === 2, { withinMs: 60_000 });

  const address = { urls: [cluster.url('n1')], node: undefined, options: '' };
  const folder = join(cluster.folder, 'changed');
  const { problems } = await backupCluster(folder, address, before);
  expect(problems).toContainEqual(expect.stringContaining('n3 was not backed up: it has joined'));
  expect(problems).toContainEqual(expect.stringMatching(/partitions are complete in none/));
  expect(readdirSync(folder)).toEqual(['n1']);
});

it('vouches for a partition that has moved between its nodes meanwhile only if it has made a cut', async () => {
  const cluster = await clusterOfTest({ nodes: 2, n: 1 });
  await cluster.start();
  const viewOf = async (command: string) =>
    JSON.parse((await run(command, '--json', '--url', cluster.url('n1'))).stdout);
  const before = { cluster: await viewOf('status'), ring: await viewOf('ring') };
  const [first] = before.ring.partitions;
  first.owners = cluster.ids.filter((id) => !first.owners.includes(id));
  const address = { urls: [cluster.url('n1')], node: undefined, options: '' };
  const cut = await backupCluster(join(cluster.folder, 'moved'), address, before);
  expect(cut).toMatchObject({ summary: '2 of 2 nodes, all 256 partitions', problems: [] });
  const { problems, summary } = backupCoverage(cut.backups, new Map(), before.ring);
  expect(summary).toBe('2 of 2 nodes, 255 of 256 partitions');
  expect(problems).toEqual([expect.stringContaining('1 partition moved during the backup')]);
});
