/** Backups that lack data: how `backup`, `restore` and the nightly script report them. Real processes. */
import { existsSync, mkdirSync, readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { Program } from '../../support/child-process.ts';
import { quorate } from '../../support/command-line.ts';
import { eventually } from '../../support/eventually.ts';
import { RealCluster } from '../support/real-cluster.ts';

const NIGHTLY = fileURLToPath(new URL('../../../deploy/backup.mjs', import.meta.url));
let cluster: RealCluster;
const place = (...names: string[]) => join(cluster.folder, ...names);
const modeOf = (...names: string[]) => statSync(place(...names)).mode & 0o777;
const backup = (id: string, name: string) => quorate(['backup', place(name), '--url', cluster.url(id)]);

beforeAll(async () => {
  cluster = await RealCluster.create({ nodes: 5 });
  await cluster.start();
});
afterAll(() => cluster.remove());

it('restore refuses backups that lack a partition, unless the loss is accepted', async () => {
  for (const id of ['n1', 'n2', 'n3']) expect(await backup(id, `${id}.backup`)).toMatchObject({ code: 0 });
  const restore = (...args: string[]) => quorate(['restore', place('n1.backup'), ...args]);
  const stderr = expect.stringMatching(/\d+ of \d+ partitions are complete in none .*owners: n2, n3, n4, n5\b/);
  expect(await restore('--new-cluster', place('part'))).toMatchObject({ code: 9, stderr });
  expect(existsSync(place('part'))).toBe(false);
  expect(await restore('--new-cluster', place('part'), '--accept-loss')).toMatchObject({ code: 0, stderr });
  expect(await restore('--data', place('one'), '--accept-loss')).toMatchObject({ code: 2 });
  expect(await restore(place('n2.backup'), place('n3.backup'), '--new-cluster', place('whole'))).toMatchObject({
    code: 0,
    stderr: '',
  });
});

it('only their owner can read backups and restored folders, or the data in a folder that existed', async () => {
  mkdirSync(place('mounted'), { mode: 0o755 });
  expect(await backup('n1', 'mounted')).toMatchObject({ code: 0 });
  expect([modeOf('n1.backup'), modeOf('whole', 'n1'), modeOf('mounted', 'state')]).toEqual([0o700, 0o700, 0o700]);
});

it('the backup of a node that is catching up is kept, but does not count as complete', async () => {
  await cluster.kill(['n4', 'n5']);
  cluster.wipe('n4');
  cluster.launch('n4');
  await eventually(async () => (await backup('n4', 'behind')).code === 9);
  // Any three of five nodes own all partitions, but n4 has yet to fetch those that it shares with n5.
  const restore = ['restore', place('n1.backup'), place('n2.backup'), place('behind'), '--new-cluster', place('late')];
  expect(await quorate(restore)).toMatchObject({ code: 9, stderr: expect.stringContaining('owners: n3, n4, n5') });

  const { code, stdout } = await new Program(NIGHTLY, [place('nightly')], {}, cluster.folder).finish();
  expect([code, stdout.toString()]).toEqual([1, expect.stringMatching(/n4: .*catching up[\s\S]*lacks n5\n$/)]);
  const [name = '', ...others] = readdirSync(place('nightly'));
  expect([name, others]).toEqual([expect.stringMatching(/\.partial$/), []]);
  expect([readdirSync(place('nightly', name)), modeOf('nightly', name)]).toEqual([['n1', 'n2', 'n3', 'n4'], 0o700]);
});

it('the nightly script keeps a backup that lacks partitions as partial', async () => {
  const pair = await RealCluster.create({ nodes: 2, n: 1 });
  onTestFinished(() => pair.remove());
  await pair.start();
  const { stdout: ring } = await quorate(['ring', '--bucket', 'backups', '--key', 'begun', '--url', pair.url('n1')]);
  // The script first writes that key, so its owner must stay.
  await pair.kill([/owners.*n1/.test(ring.toString()) ? 'n2' : 'n1']);
  const folder = join(pair.folder, 'nightly');
  const { code, stdout } = await new Program(NIGHTLY, [folder], {}, pair.folder).finish();
  expect([code, stdout.toString()]).toEqual([
    1,
    expect.stringMatching(/lacks n\d, whole partitions.*--accept-loss\n$/),
  ]);
  expect(readdirSync(folder).map((name) => [name.slice(19), readdirSync(join(folder, name)).length])).toEqual([
    ['.partial', 1],
  ]);
});
