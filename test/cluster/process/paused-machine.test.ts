/** Rule no-late-writes on the shared port of a machine, whichever of its processes is paused. */
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { freePorts } from '../../../src/testing/free-ports.ts';
import { Program } from '../../support/child-process.ts';
import { eventually } from '../../support/eventually.ts';
import { encoded } from '../../support/redis-server.ts';
import { RawConnection, send } from '../support/http-request.ts';

const TIMEOUT_MS = 1000;
const CLIENTS = 60;

const folder = mkdtempSync(join(tmpdir(), 'quorate-'));
let supervisor: Program;
let port: number;

beforeAll(async () => {
  let ports: readonly number[];
  do ports = await freePorts(5);
  while (Number(ports[4]) - Number(ports[0]) !== 4);
  port = Number(ports[0]);
  const file = join(folder, 'cluster.yaml');
  const nodes = [{ id: 'a', host: '127.0.0.1', http: port, rpc: port + 3, data: 'a', processes: 2 }];
  const timeouts = { request: `${TIMEOUT_MS}ms`, drainNotice: '0ms' };
  writeFileSync(file, JSON.stringify({ cluster: 'test', partitions: 32, replication: { n: 1 }, timeouts, nodes }));
  supervisor = new Program('src/main.js', ['start', '--config', file, '--node', 'a']);
  await supervisor.until(/^ready [\s\S]*^ready /m);
});
afterAll(async () => {
  supervisor.child.kill('SIGTERM');
  await supervisor.ended();
  rmSync(folder, { recursive: true });
});

const pidOf = (name: string): number =>
  name === 'supervisor'
    ? Number(supervisor.child.pid)
    : Number.parseInt(readFileSync(join(folder, name, 'lock'), 'utf8'), 10);

const PROTOCOLS = {
  HTTP: {
    bucket: 'b',
    write: (key: string) => `PUT /v1/kv/b/${key} HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\n\r\nv`,
    acknowledged: 'HTTP/1.1 204',
  },
  Redis: { bucket: 'redis', write: (key: string) => encoded(['SET', key, 'v']), acknowledged: '+OK' },
};

describe.each(['HTTP', 'Redis'] as const)('a write over %s', (protocol) => {
  const { bucket, write, acknowledged } = PROTOCOLS[protocol];

  async function isAcknowledged(connection: RawConnection): Promise<boolean> {
    await connection.until(/\r\n/);
    connection.socket.destroy();
    return connection.received.startsWith(acknowledged);
  }

  /** Waits until many new connections in a row are served, so that every process has had some. */
  const acceptsWrites = (): Promise<unknown> =>
    eventually(async () => {
      const connections = Array.from({ length: 10 }, (_, i) => new RawConnection(port).write(write(`fresh${i}`)));
      return (await Promise.all(connections.map(isAcknowledged))).every(Boolean);
    });

  it.each([
    ['the whole machine', ['supervisor', 'a', 'a.2']],
    ['the supervisor alone', ['supervisor']],
    ['all processes but the supervisor', ['a', 'a.2']],
    ['one process alone', ['a.2']],
  ])('is not begun if it has timed out during a pause of %s', async (_, names) => {
    await acceptsWrites();
    const pids = names.map(pidOf);
    for (const pid of pids) process.kill(pid, 'SIGSTOP');
    const clients = Array.from({ length: CLIENTS }, (_, i) => {
      const key = `${protocol}-${names.join('-')}-${i}`;
      return { key, connection: new RawConnection(port).write(write(key)) };
    });
    await Promise.all(clients.map(({ connection }) => once(connection.socket, 'connect')));
    await setTimeout(3 * TIMEOUT_MS);
    const late = clients.filter(({ connection }) => connection.received === '');
    for (const pid of pids) process.kill(pid, 'SIGCONT');

    const outcomes = await Promise.all(clients.map(({ connection }) => isAcknowledged(connection)));
    expect(late).not.toEqual([]);
    expect(clients.filter((client, i) => late.includes(client) && outcomes[i]).map(({ key }) => key)).toEqual([]);
    await acceptsWrites();
    for (const { key } of late) expect((await send(port, `/v1/kv/${bucket}/${key}?timeout=20s`)).status, key).toBe(404);
  });
});
