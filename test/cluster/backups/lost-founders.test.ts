/** A recovery from a member that has joined later, when the folders of all founders are lost. Real processes. */
import { existsSync, mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { freePorts } from '../../../src/testing/free-ports.ts';
import { eventually } from '../../support/eventually.ts';
import { send } from '../support/http-request.ts';
import { RealCluster } from '../support/real-cluster.ts';

it('founders wait for the recovered member, and create no cluster, if one of them has the file `join`', async () => {
  const cluster = await RealCluster.create();
  onTestFinished(() => cluster.remove());
  const ports = [...(await freePorts(6))];
  const entry = (id: string) => {
    return { id, host: '127.0.0.1', http: ports.pop() ?? 0, rpc: ports.pop() ?? 0, data: join(cluster.folder, id) };
  };
  const [a, b, later] = [entry('a'), entry('b'), entry('later')];
  const fileOf = (name: string, settings: object): string => {
    const file = join(cluster.folder, `${name}.yaml`);
    writeFileSync(file, JSON.stringify({ cluster: 'main', ...settings }));
    return file;
  };
  const founding = fileOf('founding', { partitions: 4, replication: { n: 2 }, nodes: [a, b] });
  const joining = fileOf('joining', { nodes: [later], join: [`127.0.0.1:${a.rpc}`] });
  const start = (id: string) => cluster.run(['start', '--node', id, '--config', id === 'later' ? joining : founding]);
  const quorate = async (...args: string[]) => {
    const { code, stdout, stderr } = await cluster.run([...args, '--config', founding]).finish();
    expect(code, stderr).toBe(0);
    return stdout.toString();
  };
  const keys = Array.from({ length: 20 }, (_, i) => `/v1/kv/b/${i}`);

  const programs = [start('a'), start('b'), start('later')] as const;
  await cluster.says(programs[2], /^waiting/m);
  await quorate('join', 'later', '--yes');
  await quorate('status', '--wait');
  for (const key of keys) expect((await send(a.http, `${key}?w=all`, { method: 'PUT', body: 'v' })).status).toBe(204);
  for (const program of programs) program.child.kill('SIGKILL');
  for (const program of programs) await cluster.end(program);
  for (const { data } of [a, b]) rmSync(data, { recursive: true });

  expect(await quorate('recover', '--data', later.data, '--yes')).toContain('an empty file named `join`');
  mkdirSync(a.data);
  writeFileSync(join(a.data, 'join'), '');
  const founders = [start('a'), start('b')];
  for (const founder of founders) await cluster.says(founder, /a waits for its cluster/);
  start('later');
  for (const founder of founders) await cluster.says(founder, /^ready/m);
  await eventually(async () => {
    const answers = await Promise.all(keys.map((key) => send(b.http, key)));
    return answers.some(({ status }) => status === 200);
  });
  await eventually(async () => !existsSync(join(a.data, 'join')));
});
