/** Backups while a cluster is upgraded node by node. */
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { quorate } from '../../support/command-line.ts';
import { releasedProgram } from '../../support/releases.ts';
import { Follower, lagsOf, moment } from '../support/follower.ts';
import { RealCluster } from '../support/real-cluster.ts';

it.each(['first', 'last'])('leaves no gap if the follower is upgraded %s', async (turn) => {
  const released = await releasedProgram();
  const cluster = await RealCluster.create({ settings: 'partitions: 8' });
  onTestFinished(() => cluster.remove());
  await cluster.start(cluster.ids, released);
  const url = ['--url', cluster.url('n1')];
  const follower = new Follower(cluster).startWith(released);
  await follower.covers(cluster.ids);
  const times: string[] = [];
  const write = async (): Promise<void> => {
    const put = () => quorate(['put', 'b', `k${times.length}`, 'v', ...url]);
    await expect.poll(async () => (await put()).code).toBe(0);
    const time = await moment();
    times.push(time);
    await follower.hasCovered(time);
  };
  const upgradeFollower = async (): Promise<void> => {
    await follower.kill('SIGTERM');
    follower.start();
    await write();
  };

  await write();
  if (turn === 'first') await upgradeFollower();
  for (const id of cluster.ids) {
    const backup = await quorate(['backup', join(cluster.folder, `before-${id}`), '--all', ...url]);
    expect(backup).toMatchObject({ code: 0, stderr: '' });
    await cluster.kill([id], 'SIGTERM');
    await cluster.start([id]);
    await write();
  }
  await expect.poll(async () => Math.max(...(await lagsOf(cluster)))).toBeLessThan(5);
  if (turn === 'last') {
    // The last moment before the folders got a format that the release refuses.
    const args = ['dump', 'b', '--from', follower.folder, '--at', times.at(-2) ?? ''];
    const dumped = await cluster.run(args, released).finish();
    expect(dumped.stdout.toString().match(/"key"/g)).toHaveLength(times.length - 1);
    await upgradeFollower();
  }
  await write();

  expect(follower.program.stderr).not.toMatch(/new base|is covered/);
  expect((await quorate(['backup', follower.folder, '--moments'])).stdout.toString()).toMatch(/^\S+ to \S+\n$/);
  for (const [index, time] of times.entries()) {
    const { stdout } = await quorate(['dump', 'b', '--from', follower.folder, '--at', time]);
    expect(stdout.toString().match(/"key"/g)).toHaveLength(index + 1);
  }
});

it('lets undo respect the deletes of missing keys before, during and after the upgrade', async () => {
  const released = await releasedProgram();
  const cluster = await RealCluster.create({ settings: 'partitions: 8' });
  onTestFinished(() => cluster.remove());
  await cluster.start(cluster.ids, released);
  const run = async (id: string, ...args: string[]): Promise<void> => {
    await expect.poll(async () => (await quorate([...args, '--url', cluster.url(id)])).code).toBe(0);
  };
  await run('n1', 'bucket', 'b', '--conflict', 'linearizable');
  const follower = new Follower(cluster).startWith(released);
  await follower.covers(cluster.ids);
  const keys = ['untouched', 'before', 'at-old-node', 'at-new-node', 'after'];
  for (const key of keys) await run('n1', 'put', 'b', key, 'v');
  const since = await moment();
  for (const key of keys) await run('n1', 'delete', 'b', key);
  const until = await moment();

  await run('n1', 'delete', 'b', 'before');
  await follower.kill('SIGTERM');
  await follower.start().hasCovered(await moment());
  for (const id of cluster.ids) {
    await cluster.kill([id], 'SIGTERM');
    await cluster.start([id]);
    if (id !== 'n1') continue;
    await run('n1', 'delete', 'b', 'at-new-node');
    await run('n2', 'delete', 'b', 'at-old-node');
  }
  await run('n2', 'delete', 'b', 'after');

  await follower.hasCovered(await moment());
  const undo = ['undo', 'b', '--from', follower.folder, '--since', since, '--until', until, '--yes'];
  expect(await quorate([...undo, '--url', cluster.url('n1')])).toMatchObject({ code: 6 });
  const { stdout } = await quorate(['dump', 'b', '--url', cluster.url('n1')]);
  expect(stdout.toString().match(/(?<="key":")[^"]+/g)).toEqual(['untouched']);
});
