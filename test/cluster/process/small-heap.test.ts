/** A node with a heap of 256 MB, beside clients that send more than it can hold and read nothing. */
import { connect } from 'node:net';
import { setTimeout } from 'node:timers/promises';
import { afterEach, expect, it, onTestFinished, vi } from 'vitest';
import { encoded, TestClient } from '../../support/redis-server.ts';
import { send } from '../support/http-request.ts';
import { RealCluster } from '../support/real-cluster.ts';

const MB = 1_000_000;
const LARGE_KEYS = 24;
const MODEST_ROUNDS = 40;

const times = <T>(count: number, make: (index: number) => T): T[] => Array.from({ length: count }, (_, i) => make(i));
const filled = (text: string, bytes: number): string => text.repeat(Math.floor(bytes / text.length));
const get = (path: string, accept = '*/*'): string =>
  `GET ${path} HTTP/1.1\r\nHost: localhost\r\nAccept: ${accept}\r\n\r\n`;

function post(bucket: string, type: string, body: string, missingBytes = 0): string {
  const headers = `Host: localhost\r\nContent-Type: ${type}\r\nContent-Length: ${body.length + missingBytes}`;
  return `POST /v1/batch/${bucket} HTTP/1.1\r\n${headers}\r\n\r\n${body}`;
}

const stream = (body: string, missingBytes = 0): string => post('greedy', 'application/x-ndjson', body, missingBytes);
const lines = (item: object, bytes: number): string => filled(`${JSON.stringify(item)}\n`, bytes);
const batch = (bucket: string, items: readonly object[]): string =>
  post(bucket, 'application/json', JSON.stringify({ items }));
const names = (count: number): string[] => times(count, (i) => i.toString(36));
const command = (name: string, args: readonly string[]): string => encoded([name].concat(args));
const readsOfLarge = times(LARGE_KEYS, (i) => encoded(`GET large${i}`)).join('');

/** The number of clients, and what each of them sends. */
const INPUTS: Readonly<Record<string, readonly [number, (client: number) => string]>> = {
  'streams of short lines that are no JSON': [40, () => stream(filled('x\n', MB))],
  'streams of blank lines': [8, () => stream(filled('\n', 8 * MB))],
  'streams of reads': [400, () => stream(lines({ op: 'get', key: 'k' }, MB / 4))],
  'streams of writes to one key': [400, () => stream(lines({ op: 'put', key: 'k', value: 'v' }, MB / 4))],
  'streams of reads of large values': [40, () => stream(lines({ op: 'get', key: 'large0' }, MB / 4))],
  'streams that stall within a long line': [40, () => stream(' '.repeat(10 * MB), 1)],
  'batches for many buckets': [400, (client) => batch(`b${client}`, Array(1000).fill({ op: 'delete', key: 'k' }))],
  'pipelined HTTP requests': [100, () => filled(get('/v1/kv/greedy/large0'), MB / 4)],
  'listings of large values': [200, () => get('/v1/kv/greedy?values=true')],
  'streamed listings of large values': [200, () => get('/v1/kv/greedy?values=true', 'application/x-ndjson')],
  'feeds of large values': [200, () => get('/v1/changes/greedy?since=beginning')],
  'Redis pipelines of short writes': [40, () => filled(encoded('INCR k'), 4 * MB)],
  'Redis pipelines of unknown commands': [40, () => `PING\r\n${filled('x\n', 4 * MB)}`],
  'Redis pipelines of large writes': [20, () => command('SET', ['k', 'v'.repeat(MB / 2)]).repeat(60)],
  'Redis pipelines of reads of one large value': [20, () => filled(encoded('GET large0'), MB / 4)],
  'Redis pipelines of reads of large values': [100, () => filled(readsOfLarge, MB / 4)],
  'Redis pipelines behind a blocked command': [40, () => encoded('BLPOP none 0') + filled(encoded('GET k'), 4 * MB)],
  'Redis commands for a million keys': [4, () => command('MGET', names(MB))],
  'Redis commands for many keys': [40, () => command('DEL', names(20_000))],
  'Redis commands with a million members': [4, (client) => command('SADD', [`set${client}`].concat(names(MB)))],
  'Redis commands that stall': [40, () => command('MGET', names(MB / 2)).slice(0, -1)],
  'Redis transactions without an end': [8, () => encoded('MULTI') + filled(encoded('GET k'), 16 * MB)],
  'Redis subscriptions to a million channels': [4, () => command('SUBSCRIBE', names(MB))],
};

afterEach(() => void vi.unstubAllEnvs());

async function startNode() {
  vi.stubEnv('NODE_OPTIONS', '--max-old-space-size=256');
  const cluster = await RealCluster.create({ nodes: 1, n: 1 });
  onTestFinished(() => cluster.remove());
  await cluster.start();
  const port = cluster.httpPort('n1');
  const redis = new TestClient(port);
  onTestFinished(() => redis.close());
  const value = 'v'.repeat(MB / 2);
  for (let i = 0; i < LARGE_KEYS; i++) {
    await send(port, `/v1/kv/greedy/large${i}`, { method: 'PUT', body: value });
    await redis.ask(['SET', `large${i}`, value]);
  }
  return { node: cluster.process('n1'), port, redis };
}

it.each(Object.keys(INPUTS))('serves a modest client beside %s', async (name) => {
  const [clients, inputOf] = INPUTS[name] ?? [0, () => ''];
  const { node, port, redis } = await startNode();
  const shared = inputOf.length === 0 ? Buffer.from(inputOf(0)) : undefined;
  const sockets = times(clients, (client) => {
    const socket = connect(port, '127.0.0.1').on('error', () => {});
    socket.pause().write(shared ?? inputOf(client));
    return socket;
  });
  const leave = () => void sockets.map((socket) => socket.destroy());
  onTestFinished(leave);

  for (let round = 0; round < MODEST_ROUNDS; round++) {
    const written = await send(port, '/v1/kv/modest/k', { method: 'PUT', body: String(round) });
    expect(written.status, written.body.toString()).toBe(204);
    expect(String((await send(port, '/v1/kv/modest/k')).body)).toBe(String(round));
    expect(await redis.ask('INCR modest')).toBe(`:${round + 1}\r\n`);
    await setTimeout(100);
  }

  leave();
  const heldBytes = async () =>
    /^quorate_http_body_bytes (\d+)$/m.exec(String((await send(port, '/metrics')).body))?.[1];
  await expect.poll(heldBytes, { timeout: 60_000 }).toBe('0');
  expect(node.isRunning).toBe(true);
});
