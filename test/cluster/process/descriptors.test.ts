/** A node with few file descriptors and more clients than it can take: the store has the files that it needs. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, writeFileSync } from 'node:fs';
import { Agent } from 'node:http';
import { connect, type Socket } from 'node:net';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { eventually } from '../../support/eventually.ts';
import { RawConnection, send } from '../support/http-request.ts';
import { RealCluster } from '../support/real-cluster.ts';
import { RealMachines } from '../support/real-machines.ts';

const FILES_MAX = 200;
const MAIN = fileURLToPath(new URL('../../../dist/src/main.js', import.meta.url));

let cluster: RealCluster;
let node: ChildProcess;
let log = '';

beforeAll(async () => {
  cluster = await RealCluster.create({ nodes: 1 });
  const start = [process.execPath, MAIN, 'start', '--config', cluster.file, '--node', 'n1'];
  node = spawn('sh', ['-c', `ulimit -n ${FILES_MAX}; exec "$0" "$@"`, ...start], {
    stdio: ['ignore', 'ignore', 'pipe'],
  });
  node.stderr?.on('data', (chunk: Buffer) => {
    log += chunk.toString();
  });
  const ready = () => send(cluster.httpPort('n1'), '/readyz').then(({ status }) => status === 200);
  await eventually(() => ready().catch(() => undefined));
});
afterAll(async () => {
  node.kill('SIGKILL');
  await once(node, 'close');
  await cluster.remove();
});

it.runIf(process.platform === 'linux')('refuses clients, and goes on writing', async () => {
  const port = cluster.httpPort('n1');
  const agent = new Agent({ keepAlive: true, maxSockets: 1 });
  const write = async (key: string): Promise<number> =>
    (await send(port, `/v1/kv/b/${key}`, { method: 'PUT', body: Buffer.alloc(1024 * 1024), agent })).status;
  expect(await write('before')).toBe(204);
  const clients = Array.from({ length: 2 * FILES_MAX }, () => new RawConnection(port));
  // What is refused is closed, with a word or without.
  await eventually(async () => clients.filter(({ socket }) => socket.closed).length >= FILES_MAX);
  expect(clients.some(({ received }) => received.startsWith('HTTP/1.1 429 '))).toBe(true);
  // More than the log's segments and the memtable hold: files are opened meanwhile.
  for (let i = 0; i < 80; i++) expect(await write(`key-${i}`)).toBe(204);
  expect(readdirSync(`/proc/${node.pid}/fd`).length).toBeLessThan(FILES_MAX);
  const { body } = await send(port, '/metrics', { agent });
  expect(Number(/^quorate_http_connections_refused_total (\d+)$/m.exec(body.toString())?.[1])).toBeGreaterThan(
    FILES_MAX,
  );
  expect(log.match(/clients are refused/g)).toHaveLength(1);
  expect(log).not.toContain('EMFILE');
  for (const { socket } of clients) socket.destroy();
  await eventually(async () => (await send(port, '/readyz').catch(() => undefined))?.status === 200);
  agent.destroy();
});

it.runIf(process.platform === 'linux')('counts clients of both the shared address and its own port', async () => {
  const machines = await RealMachines.create();
  const { folder, port } = machines;
  const nodes = [{ id: 'a', host: '127.0.0.1', http: port, rpc: port + 3, data: 'a', processes: 2 }];
  const file = join(folder, 'cluster.yaml');
  writeFileSync(file, JSON.stringify({ cluster: 'test', partitions: 8, replication: { n: 1 }, nodes }));
  const start = [process.execPath, MAIN, 'start', '--config', file];
  const supervisor = spawn('sh', ['-c', `ulimit -n ${FILES_MAX}; exec "$0" "$@"`, ...start], { stdio: 'ignore' });
  const clients: Socket[] = [];
  onTestFinished(async () => {
    for (const socket of clients) socket.destroy();
    if (supervisor.kill('SIGTERM')) await once(supervisor, 'exit');
    await machines.remove();
  });
  const isReady = async (at: number) => (await send(at, '/readyz').catch(() => undefined))?.status === 200;
  for (const at of [port + 1, port + 2]) await eventually(() => isReady(at));
  const pids = [Number(supervisor.pid), machines.pidOf('a'), machines.pidOf('a.2')];
  let most = 0;
  // These clients keep their side open after a refusal, as pools do.
  for (const at of [port, port + 1, port + 2, port]) {
    for (let i = 0; i < 2 * FILES_MAX; i++) {
      const socket = connect({ port: at, host: '127.0.0.1', allowHalfOpen: true }).on('error', () => {});
      clients.push(socket);
      await once(socket, 'connect');
      if (i % 20 === 0) most = Math.max(most, ...pids.map((pid) => readdirSync(`/proc/${pid}/fd`).length));
    }
  }
  expect(most).toBeLessThan(FILES_MAX - 16);
  for (const socket of clients) socket.destroy();
  await eventually(() => isReady(port));
  expect([machines.pidOf('a'), machines.pidOf('a.2')]).toEqual(pids.slice(1));
});
