/** Machines with several processes and one address, as their clients and operators see them. */
import { copyFileSync, existsSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { QuorateClient } from '../../../src/client/quorate-client.ts';
import type { Program } from '../../support/child-process.ts';
import { quorate } from '../../support/command-line.ts';
import { eventually } from '../../support/eventually.ts';
import { TestClient } from '../../support/redis-server.ts';
import { RawConnection, send } from '../support/http-request.ts';
import { MACHINES, RealMachines, Writers } from '../support/real-machines.ts';

const WRITERS = 4;

let machines: RealMachines;
let first: Program;

beforeAll(async () => {
  machines = await RealMachines.create();
  [first] = (await Promise.all(MACHINES.map((machine) => machines.start(machine, 2)))) as [Program];
  await machines.ready();
  await first.until(/^ready a\.2 /m);
});
afterAll(() => machines.remove());

const text = async (path: string): Promise<string> => String((await send(machines.port, path)).body);

async function missing(keys: readonly string[]): Promise<readonly string[]> {
  const client = new QuorateClient(MACHINES.map((machine) => machines.url(machine)));
  const found = await Promise.all(keys.map((key) => client.get('b', key)));
  return keys.filter((key, index) => {
    const one = found[index];
    return one?.kind !== 'value' || one.text() !== key;
  });
}

it('the address of a machine leads to all of its processes, for HTTP and for Redis', async () => {
  const nodes = new Set<unknown>();
  await eventually(async () => nodes.add((await send(machines.port, '/healthz')).headers['quorate-node']).size === 2);
  expect([...nodes].sort()).toEqual(['a', 'a.2']);
  const redis = new RawConnection(machines.port).write('*1\r\n$4\r\nPING\r\n');
  await redis.until(/^\+PONG\r\n$/);
  redis.socket.destroy();
});

it('the address of a machine fails the check of its quorum while the other machines hang', async () => {
  const statusOf = async (path: string) => (await send(machines.port, path)).status;
  const others = ['b', 'b.2', 'c', 'c.2'].map((id) => machines.pidOf(id));
  await eventually(async () => (await statusOf('/readyz?quorum=true')) === 200);
  for (const pid of others) process.kill(pid, 'SIGSTOP');
  try {
    await eventually(async () => (await statusOf('/readyz?quorum=true')) === 503);
    expect(await statusOf('/readyz')).toBe(200);
  } finally {
    for (const pid of others) process.kill(pid, 'SIGCONT');
  }
  await eventually(async () => (await statusOf('/readyz?quorum=true')) === 200);
});

it('each process announces the address of its machine', async () => {
  for (const id of ['a', 'a.2']) await first.until(new RegExp(`^ready ${id} ${machines.url('a')}$`, 'm'));
});

it('Redis clients are sent to the addresses of machines', async () => {
  const redis = new TestClient(machines.port);
  onTestFinished(() => redis.close());
  const addresses = async () => (await redis.ask('CLUSTER NODES')).match(/[\d.]+:\d+(?=@)/g)?.sort();
  const expected = MACHINES.map((machine) => new URL(machines.url(machine)).host).sort();
  await expect.poll(addresses).toEqual(expected);
  const [, , host, , port] = (await redis.ask('SENTINEL get-master-addr-by-name any')).split('\r\n');
  expect(expected).toContain(`${host}:${port}`);
});

it('its metrics are those of all processes, each with its name', async () => {
  const metrics = await text('/metrics');
  expect(metrics.match(/^quorate_ready\{.*/gm)?.sort()).toEqual([
    'quorate_ready{node="a"} 1',
    'quorate_ready{node="a.2"} 1',
  ]);
  expect(metrics.match(/^# TYPE quorate_ready /gm)).toHaveLength(1);
});

it('a connection that a process has not taken when it dies is served by another one', async () => {
  const pid = machines.pidOf('a.2');
  process.kill(pid, 'SIGSTOP');
  const request = 'GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n';
  const connections = Array.from({ length: 6 }, () => new RawConnection(machines.port).write(request));
  const answered = (): number => connections.filter(({ received }) => received.startsWith('HTTP/1.1 200')).length;
  // How many go to the paused process depends on the connections that each has open.
  await eventually(async () => answered() > 0);
  process.kill(pid, 'SIGKILL');
  await eventually(async () => answered() === 6);
  for (const { socket } of connections) socket.destroy();
  await first.until(/(^ready a\.2 [\s\S]*){2}/m);
});

it('a process that does not answer is not ready in the metrics of its machine', async () => {
  const pid = machines.pidOf('a.2');
  process.kill(pid, 'SIGSTOP');
  // Some of them are passed to the paused process.
  const request = 'GET /metrics HTTP/1.1\r\nHost: localhost\r\n\r\n';
  const connections = Array.from({ length: 6 }, () => new RawConnection(machines.port).write(request));
  try {
    const answer = () => connections.find(({ received }) => received.includes('quorate_ready{node="a"}'))?.received;
    await expect.poll(answer).toMatch(/^quorate_ready\{node="a"\} 1\nquorate_ready\{node="a\.2"\} 0$/m);
  } finally {
    process.kill(pid, 'SIGCONT');
    for (const { socket } of connections) socket.destroy();
  }
  await expect.poll(() => text('/metrics')).toContain('quorate_ready{node="a.2"} 1');
});

it('a process that is killed under load is back by itself; clients go on, and nothing acknowledged is lost', async () => {
  const writers = new Writers(machines.port, WRITERS);
  await eventually(async () => writers.written.length > 100);
  process.kill(machines.pidOf('a.2'), 'SIGKILL');
  await first.until(/(a\.2 was ended by SIGKILL: it starts again[\s\S]*){2}/);
  const atKill = writers.written.length;
  await first.until(/(^ready a\.2 [\s\S]*){3}/m);
  expect((await send(machines.port, '/readyz')).status).toBe(200);
  await eventually(async () => writers.written.length > atKill + 100);
  await writers.end();
  // Those that were on their way. Their clients were served by the other process at once.
  expect(writers.lost).toBeLessThanOrEqual(WRITERS);
  expect(await missing(writers.written)).toEqual([]);
});

it('what is about one node is done for each process, by commands that name the machine', async () => {
  const url = ['--url', machines.url('a')];
  // A process that has just started may be suspect, and then has a row of its own.
  const status = async () => (await quorate(['status', ...url])).stdout.toString();
  await expect.poll(status, { timeout: 20_000 }).toMatch(/^a +2 +1 .* up\nb +2 +2 .* up\nc +2 +3 .* up$/m);
  const folder = join(machines.folder, 'backup');
  const stderr = expect.stringContaining('only the share of a, a.2, of 6 nodes');
  expect(await quorate(['backup', folder, ...url])).toMatchObject({ code: 0, stderr });
  expect(readdirSync(folder).sort()).toEqual(['a', 'a.2']);
  expect((await quorate(['drain', ...url])).stderr).toMatch(/the machine of a has handed over everything/);
  expect((await send(machines.port, '/readyz')).status).toBe(503);
  expect((await quorate(['drain', '--cancel', ...url])).code).toBe(0);
  await machines.ready();
  // A program that does not know of processes is refused, instead of being given any of them.
  for (const path of ['/v1/backup', '/v1/cluster/drain'])
    expect((await send(machines.port, path, { method: path.endsWith('drain') ? 'POST' : 'GET' })).status).toBe(409);
});

it('catch-up reports each process of a machine', async () => {
  const { stdout } = await quorate(['catch-up', '--url', machines.url('a')]);
  expect(stdout.toString()).toBe('a serves all its partitions\na.2 serves all its partitions\n');
});

it('--node means all processes, even if the cluster file does not list the machine', async () => {
  const file = join(machines.folder, 'only-a.yaml');
  const nodes = [{ id: 'a', host: '127.0.0.1', http: machines.port, processes: 2 }];
  writeFileSync(file, JSON.stringify({ cluster: 'test', replication: { n: 1 }, nodes }));
  const folder = join(machines.folder, 'backup-b');
  expect((await quorate(['backup', folder, '--config', file, '--node', 'b'])).code).toBe(0);
  expect(readdirSync(folder).sort()).toEqual(['b', 'b.2']);
});

it('a backup of the cluster has every process, and restores a machine', async () => {
  const folder = mkdtempSync(join(machines.folder, 'cluster-'));
  const at = (...names: string[]): string => join(folder, ...names);
  expect(await quorate(['backup', at('all'), '--all', '--url', machines.url('a')])).toMatchObject({ code: 0 });
  expect(readdirSync(at('all'))).toEqual(['a', 'a.2', 'b', 'b.2', 'c', 'c.2']);
  const restore = (...ids: string[]) =>
    quorate(['restore', ...ids.map((id) => at('all', id)), '--data', at('one', 'b')]);
  for (const other of ['b', 'c']) expect(await restore('b', other)).toMatchObject({ code: 2 });
  expect(await restore('b', 'b.2')).toMatchObject({ code: 0 });
  expect(readdirSync(at('one'))).toEqual(['b', 'b.2']);
});

it('restore accepts a folder with the backups of several machines', async () => {
  const folder = mkdtempSync(join(machines.folder, 'machines-'));
  for (const id of ['a', 'b'] as const) await quorate(['backup', join(folder, 'all', id), '--url', machines.url(id)]);
  expect((await quorate(['restore', join(folder, 'all'), '--new-cluster', join(folder, 'new')])).code).toBe(0);
  expect(readdirSync(join(folder, 'new'))).toEqual(['a', 'a.2', 'b', 'b.2']);
});

it('restore accepts the backup of a machine', async () => {
  const folder = mkdtempSync(join(machines.folder, 'restore-'));
  const at = (...names: string[]): string => join(folder, ...names);
  expect((await quorate(['backup', at('backup'), '--url', machines.url('a')])).code).toBe(0);
  expect((await quorate(['backup', at('all', 'c'), '--url', machines.url('c')])).code).toBe(0);
  for (const hidden of ['.DS_Store', '.snapshot']) writeFileSync(at('all', 'c', hidden), '');
  expect((await quorate(['restore', at('all', 'c'), '--data', `${at('one', 'data')}/`])).code).toBe(0);
  expect(readdirSync(at('one')).sort()).toEqual(['data', 'data.2']);
  expect((await quorate(['restore', at('backup'), at('all', 'c'), '--new-cluster', at('new')])).code).toBe(0);
  expect(readdirSync(at('new')).sort()).toEqual(['a', 'a.2', 'c', 'c.2']);
  // Backups of different machines in one folder.
  const config = join(machines.folder, 'b.yaml');
  expect((await quorate(['backup', at('all', 'c', 'b.2'), '--config', config, '--node', 'b.2'])).code).toBe(0);
  expect(await quorate(['restore', at('all', 'c'), '--data', at('mixed')])).toMatchObject({
    code: 2,
    stderr: expect.stringContaining('--data takes one backup'),
  });
  expect(await quorate(['backup', at('all'), '--url', machines.url('c')])).toMatchObject({
    code: 2,
    stderr: expect.stringMatching(/is not empty: .*, and found \.snapshot and 3 more/),
  });
});

it('while a process is down, drain waits for it, and a backup of its machine leaves nothing behind', async () => {
  const url = ['--url', machines.url('b')];
  const lock = (node: string): string => join(machines.folder, node, 'lock');
  const pid = machines.pidOf('b.2');
  // Its restarts fail while the lock names a live process.
  copyFileSync(lock('b'), lock('b.2'));
  process.kill(pid, 'SIGKILL');
  const folder = join(machines.folder, 'incomplete');
  expect((await quorate(['backup', folder, ...url])).code).toBe(1);
  expect(existsSync(join(folder, 'b'))).toBe(false);
  expect(await quorate(['drain', '--timeout', '1ms', ...url])).toMatchObject({
    code: 1,
    stderr: expect.stringContaining('b.2 still waits for its restart'),
  });
  expect(await quorate(['drain', '--cancel', ...url])).toMatchObject({
    code: 0,
    stderr: 'quorate: b is no longer draining\n',
  });
  rmSync(lock('b.2'));
  await eventually(async () => (await new QuorateClient([machines.url('b')]).health()).status === 'ok');
});

it('the loss of a machine is one event', async () => {
  const pids = ['c', 'c.2'].map((node) => machines.pidOf(node));
  await machines.kill('c', pids);
  const client = new QuorateClient([machines.url('a')]);
  const lost = 'the machine 127.0.0.3 cannot be reached (c with 2 processes)';
  await eventually(async () => (await client.health()).problems.map(({ problem }) => problem).join() === lost);
  await machines.start('c', 2);
  await machines.ready();
  await eventually(async () => (await client.health()).status === 'ok');
});

it('a machine gets more processes, and has fewer again, while the cluster serves', async () => {
  const writers = new Writers(machines.port, WRITERS);
  const operator = new QuorateClient([machines.url('b')]);
  const restart = async (processes: number): Promise<Program> => {
    expect(await machines.stop('a')).toBe(0);
    const program = await machines.start('a', processes);
    await program.until(/^ready a /m);
    return program;
  };
  const change = async (kind: 'join' | 'leave'): Promise<void> => {
    await eventually(() =>
      operator.stage({ kind, id: 'a.3' }).then(
        () => true,
        () => false,
      ),
    );
    await operator.apply((await operator.plan()).epoch);
  };
  const larger = await restart(3);
  await larger.until(/^waiting a\.3 /m);
  await change('join');
  await larger.until(/^ready a\.3 /m);
  await eventually(async () => (await operator.transfers()).transfers.length === 0);
  await change('leave');
  await larger.until(/a\.3.* has left/);
  await restart(2);
  await writers.end();
  expect(await missing(writers.written)).toEqual([]);
  const { members } = await operator.cluster();
  expect(members.map(({ id, state }) => `${id} ${state}`)).not.toContain('a.3 active');
});

it('a whole machine leaves, and `status --wait` at its address outlasts it', async () => {
  await machines.stop('c');
  const leaving = await machines.start('c', 2);
  await machines.ready();
  const operator = new QuorateClient([machines.url('b')]);
  await eventually(async () => (await operator.health()).status === 'ok');
  const url = ['--url', machines.url('c')];
  expect(await quorate(['leave', 'c', '--yes', ...url])).toMatchObject({ code: 0 });
  expect(await quorate(['status', '--wait', ...url])).toMatchObject({ code: 0 });
  expect(await leaving.ended()).toMatchObject({ code: 0 });
  await eventually(async () => (await operator.cluster()).members.every(({ id }) => !id.startsWith('c')));
});
