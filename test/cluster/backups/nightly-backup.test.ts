/** deploy/backup.mjs, as a timer runs it, on a real cluster: what it keeps, and what it tells if something is wrong. */
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { type Finished, killedAt, Program } from '../../support/child-process.ts';
import { mountSmallDisk, WHY_NO_SMALL_DISK } from '../../support/small-disk.ts';
import { RealCluster } from '../support/real-cluster.ts';

const SCRIPT = fileURLToPath(new URL('../../../deploy/backup.mjs', import.meta.url));
const MEMBERS = ['n1', 'n2', 'n3'];
const FINISHED = /^\d{4}-\d\d-\d\dT\d\d-\d\d-\d\d$/;

let cluster: RealCluster;
let backups: string;
let told: string;

beforeAll(async () => {
  cluster = await RealCluster.create({ nodes: 4, founders: 3 });
  await cluster.start(MEMBERS);
  // It has nothing to back up.
  await cluster.says(cluster.launch('n4'), /^waiting n4 /m);
  backups = join(cluster.folder, 'backups');
  told = join(cluster.folder, 'told');
});
afterAll(() => cluster.remove());

/** Returns also what somebody was told. */
async function backUp(
  env: Readonly<Record<string, string>> = {},
  folder = backups,
): Promise<Finished & { told: string }> {
  rmSync(told, { force: true });
  const program = new Program(SCRIPT, [folder], { TELL: `cat > ${told}`, KEEP: '2', ...env }, cluster.folder);
  const finished = await program.finish();
  return { ...finished, told: finished.code === 0 ? '' : readFileSync(told, 'utf8') };
}

it('keeps the latest backups, each of which was restored', async () => {
  for (const old of ['2020-01-01T03-00-00', '2020-01-02T03-00-00', '2020-01-02T04-00-00.unfinished', 'mine'])
    mkdirSync(join(backups, old), { recursive: true });
  const { code, stdout } = await backUp();
  expect([code, stdout.toString()]).toEqual([0, expect.stringMatching(/can be restored\n$/)]);
  const [old, latest = '', ...others] = readdirSync(backups);
  expect([old, latest, others]).toEqual(['2020-01-02T03-00-00', expect.stringMatching(FINISHED), ['mine']]);
  expect(readdirSync(join(backups, latest))).toEqual(MEMBERS);
});

it('ignores reload signals, and keeps the new backup even if others have later names', async () => {
  const folder = join(cluster.folder, 'signalled');
  mkdirSync(join(folder, '2999-01-01T03-00-00'), { recursive: true });
  const program = new Program(SCRIPT, [folder], { KEEP: '1' }, cluster.folder);
  await program.until(/verified/);
  for (const signal of ['SIGHUP', 'SIGUSR1', 'SIGUSR2'] as const) program.child.kill(signal);
  expect(await program.finish()).toMatchObject({ code: 0, stderr: '' });
  expect(readdirSync(folder).map((name) => readdirSync(join(folder, name)))).toEqual([MEMBERS]);
});

it('refuses a KEEP that is not a number of backups', async () => {
  expect(await backUp({ KEEP: '-1' })).toMatchObject({ code: 1, told: expect.stringContaining('KEEP: expected') });
});

it('leaves only whole backups under finished names, wherever it is killed', async () => {
  // Each step takes a run of the script, which starts processes for each node.
  const single = await RealCluster.create({ nodes: 1 });
  onTestFinished(() => single.remove());
  await single.start(['n1']);
  const folder = join(single.folder, 'killed');
  const old = join(folder, '2020-01-01T03-00-00');
  // killed-commands.test.ts has the steps within a backup.
  const settings = { KEEP: '1', KILL_IGNORE: 'unfinished/' };
  for (let step = 1; ; step++) {
    rmSync(folder, { recursive: true, force: true });
    for (const id of ['n1', 'n2']) mkdirSync(join(old, id), { recursive: true });
    const { code, signal } = await new Program(
      SCRIPT,
      [folder],
      { ...settings, ...killedAt(step, folder) },
      single.folder,
    ).finish();
    const finished = readdirSync(folder).filter((name) => FINISHED.test(name));
    expect(finished).not.toEqual([]);
    for (const name of finished)
      expect(readdirSync(join(folder, name))).toEqual(join(folder, name) === old ? ['n1', 'n2'] : ['n1']);
    if (signal === null) return expect([code, step > 4]).toEqual([0, true]);
  }
}, 300_000);

it('tells of a backup that cannot be restored, and removes no other', async () => {
  const before = readdirSync(backups);
  const { code, told } = await backUp({ PATIENCE: '0' });
  expect([code, told]).toEqual([1, expect.stringContaining('does not serve what was written before the backup')]);
  expect(readdirSync(backups)).toEqual(before);
});

it.skipIf(WHY_NO_SMALL_DISK !== undefined)('tells of a full disk, and leaves nothing there', async () => {
  const disk = mountSmallDisk(1);
  try {
    const { code, told } = await backUp({}, disk.folder);
    expect([code, told]).toEqual([1, expect.stringContaining(`no space left on ${disk.folder}`)]);
    expect(readdirSync(disk.folder)).toEqual([]);
  } finally {
    disk.unmount();
  }
});

it('tells of a folder that cannot be written', async () => {
  writeFileSync(join(cluster.folder, 'file'), '');
  const { code, told } = await backUp({}, join(cluster.folder, 'file/backups'));
  expect([code, told]).toEqual([1, expect.stringContaining('file/backups')]);
});

it('tells of a node that is away, and keeps what the others have', async () => {
  const before = readdirSync(backups);
  await cluster.kill(['n3']);
  for (let night = 0; night < 2; night++) {
    const { code, told } = await backUp();
    expect([code, told]).toEqual([1, expect.stringMatching(/partial can be restored, but lacks n3\n$/)]);
  }
  const added = readdirSync(backups).filter((name) => !before.includes(name));
  expect(added).toEqual([expect.stringMatching(/\.partial$/)]);
  expect(readdirSync(join(backups, added[0] ?? ''))).toEqual(['n1', 'n2']);
});
