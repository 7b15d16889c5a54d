/** Draws what operators do to a follower, its folder and its cluster. The backup must go on, or `status` must warn. */
import { cpSync, readdirSync, renameSync, rmSync, statSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import fc from 'fast-check';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { quorate } from '../../support/command-line.ts';
import { eventually } from '../../support/eventually.ts';
import { Follower, lagsOf } from '../support/follower.ts';
import { RealCluster } from '../support/real-cluster.ts';

let cluster: RealCluster;
let follower: Follower;
let count = 0;

const url = () => ['--url', cluster.url('n1')];
const fresh = (name: string): string => join(cluster.folder, `${name}-${count++}`);

/** Does something to the latest chain of each node. */
const inChains = (change: (chain: string) => void) => () => {
  for (const id of cluster.ids) {
    const chains = readdirSync(join(follower.folder, id)).filter((name) => /^\d+$/.test(name));
    change(join(follower.folder, id, chains.toSorted().at(-1) ?? ''));
  }
};
const halve = (file: string): void => truncateSync(file, statSync(file).size >> 1);

async function restartFollower(signal: NodeJS.Signals, meanwhile: () => unknown = () => {}): Promise<void> {
  await follower.kill(signal);
  await meanwhile();
  follower.start();
}

async function replaceFollower(second: Follower, signal: NodeJS.Signals): Promise<void> {
  await cluster.says(second.start().program, /waiting to take over/);
  const first = follower;
  first.program.child.kill(signal);
  follower = second;
  await cluster.says(second.program, /this process follows now/);
  if (signal !== 'SIGSTOP') return;
  first.program.child.kill('SIGCONT');
  await cluster.says(first.program, /waiting to take over/);
  await first.kill('SIGTERM');
}

/** After these, the follower mends the backup. */
const MENDED: Record<string, () => unknown> = {
  'empties the folder': () => {
    for (const name of readdirSync(follower.folder)) rmSync(join(follower.folder, name), { recursive: true });
  },
  'moves the folder away': () => renameSync(follower.folder, fresh('away')),
  'deletes the description': () => rmSync(join(follower.folder, 'follower.json')),
  'moves the chains away': inChains((chain) => renameSync(chain, fresh('chain'))),
  'deletes the bases': inChains((chain) => rmSync(join(chain, 'base'), { recursive: true })),
  'cuts the bases short': inChains((chain) => halve(join(chain, 'base/state/state.mdb'))),
  'cuts the timelines short': inChains((chain) => halve(join(chain, 'timeline'))),
  'deletes the changes': inChains((chain) => rmSync(join(chain, 'changes'))),
  'overwrites the bases': inChains((chain) =>
    writeFileSync(join(chain, 'base/state/state.mdb'), Buffer.alloc(1 << 14), { flag: 'r+' }),
  ),
  'overwrites a byte of the changes': async () => {
    await follower.hasCovered(new Date((await write()).atMs + 2000).toISOString());
    inChains((chain) => writeFileSync(join(chain, 'changes'), Buffer.of(255), { flag: 'r+' }))();
  },
  'deletes the bases while the follower is stopped': () =>
    restartFollower(
      'SIGTERM',
      inChains((chain) => rmSync(join(chain, 'base/state/state.mdb'))),
    ),
  'kills the follower, which is started again': () => restartFollower('SIGKILL'),
  'starts a second follower, while the first one hangs': () => replaceFollower(follower.twin(), 'SIGSTOP'),
  'moves the follower to a copy of its folder': () => {
    const second = new Follower(cluster, `copy-${count++}`);
    cpSync(follower.folder, second.folder, { recursive: true });
    return replaceFollower(second, 'SIGTERM');
  },
  'ends the backup of another folder': async () => {
    expect(await quorate(['backup', fresh('none'), '--unfollow', ...url()])).toMatchObject({ code: 2 });
  },
  'kills all nodes, which start again': async () => {
    await cluster.kill();
    await cluster.start();
  },
  'replaces the data folder of a node': async () => {
    await cluster.kill(['n2']);
    cluster.wipe('n2');
    await cluster.start(['n2']);
  },
};

async function write(): Promise<{ readonly key: string; readonly atMs: number }> {
  const [key, atMs] = [`key-${count++}`, Date.now()];
  await expect.poll(async () => (await quorate(['put', 'b', key, 'v', ...url()])).code).toBe(0);
  return { key, atMs };
}

async function restores(key: string): Promise<boolean> {
  const dumped = await quorate(['dump', 'b', '--from', follower.folder]);
  if (dumped.code !== 0 || !dumped.stdout.includes(`"${key}"`)) return false;
  return (await quorate(['restore', follower.folder, '--new-cluster', fresh('restored')])).code === 0;
}

const warns = async (): Promise<boolean> =>
  /no recent moment.*quorate backup --unfollow/s.test(
    (await quorate(['status', '--check', ...url()])).stdout.toString(),
  );

beforeAll(async () => {
  cluster = await RealCluster.create({ settings: 'partitions: 8' });
  await cluster.start();
  follower = new Follower(cluster).start();
  await follower.covers(cluster.ids);
});

afterAll(() => cluster.remove());

const names = Object.keys(MENDED);
const [order = []] = fc.sample(fc.shuffledSubarray(names, { minLength: names.length }), 1);

it.each(order)('restores the newest moment after an operator %s', async (name) => {
  await MENDED[name]?.();
  const { key } = await write();
  await eventually(() => restores(key), { withinMs: 120_000 });
  // The next step needs a chain of every node.
  const isWhole = async () => !/lacks|covers/.test((await quorate(['dump', 'b', '--from', follower.folder])).stderr);
  await eventually(isWhole, { withinMs: 120_000 });
  await expect.poll(async () => Math.max(...(await lagsOf(cluster)))).toBeLessThan(10);
});

it('has a lag that grows while the follower appends, if no moment can be restored', async () => {
  await cluster.kill(['n2', 'n3']);
  const stoppedMs = Date.now();
  await setTimeout(3000);
  const sinceS = (Date.now() - stoppedMs) / 1000;
  expect((await lagsOf(cluster, ['n1']))[0]).toBeGreaterThan(sinceS - 0.5);
  await cluster.start(['n2', 'n3']);
  const { key } = await write();
  await eventually(() => restores(key), { withinMs: 120_000 });
});

it('warns in a restored cluster, until the expectation is ended without a folder', async () => {
  await follower.kill('SIGTERM');
  await cluster.kill();
  for (const id of cluster.ids) cluster.wipe(id);
  const { stdout } = await quorate(['restore', follower.folder, '--new-cluster', cluster.folder]);
  expect(stdout.toString()).toContain('`quorate backup --unfollow`');
  await cluster.start();
  expect(await follower.start().program.finish()).toMatchObject({ code: 2 });
  await eventually(async () => Math.min(...(await lagsOf(cluster))) > 55, { withinMs: 120_000 });
  expect(await warns()).toBe(true);
  expect(await quorate(['backup', '--unfollow', ...url()])).toMatchObject({ code: 0 });
  expect([await warns(), await lagsOf(cluster)]).toEqual([false, [0, 0, 0]]);
});
