/** Streamed batches with a `Content-Length`, from clients that cannot read while they send. */
import { once } from 'node:events';
import type { Socket } from 'node:net';
import { setTimeout } from 'node:timers/promises';
import { afterEach, describe, expect, test } from 'vitest';
import { connectTo, startHttp, type TestServer } from '../../../../test/support/http-server.ts';
import { ManualClock } from '../../../../test/support/manual-clock.ts';
import { MemoryNodeApi } from '../../../../test/support/memory-node-api.ts';
import { parseScope } from '../../../core/access/access-rules.ts';
import type { ClusterAccess } from '../../../core/cluster/access.ts';
import { systemRandom } from '../../../platform/system/system-random.ts';
import type { GetRequest, GetResult } from '../../../replication/coordinator/api.ts';
import { newToken } from '../../serving/guard.ts';
import type { HttpOptions } from '../http-context.ts';
import type { HttpLimits } from '../http-limits.ts';

const KIB = 1024;
const MIB = 1024 * KIB;
const lineOf = (item: object): string => `${JSON.stringify(item)}\n`;
const GET = lineOf({ op: 'get', key: 'k' });
const put = (value: string): string => lineOf({ op: 'put', key: 'k', value });

class CountingStore extends MemoryNodeApi {
  reads = 0;

  override get(request: GetRequest): Promise<GetResult> {
    this.reads++;
    return super.get(request);
  }
}

const edges: TestServer[] = [];
const sockets: Socket[] = [];
afterEach(async () => {
  for (const socket of sockets.splice(0)) socket.destroy();
  await Promise.all(edges.splice(0).map(({ server }) => server.close()));
});

/** No client is taken for stalled unless the test advances the clock. */
async function start(limits: Partial<HttpLimits> = {}, more: Partial<HttpOptions> = {}) {
  const [store, clock] = [new CountingStore(), new ManualClock()];
  const http = await startHttp(store, limits, { clock, ...more });
  edges.push(http);
  /** Resolves once the store has had `count` reads, and their results have had the time to arrive. */
  const served = async (count: number): Promise<void> => {
    await expect.poll(() => store.reads, { timeout: 20_000 }).toBeGreaterThanOrEqual(count);
    await http.stillServes();
  };
  const heldBytes = async (): Promise<number> =>
    Number(/^quorate_http_body_bytes (\d+)$/m.exec((await http.request('GET', '/metrics')).text)?.[1]);
  return { http, store, clock, served, heldBytes };
}

/** Sends the head and the first part of a body that lacks `missing`. In HTTP/1.0, as nginx does. */
function open({ port }: TestServer, part: string, missing = GET, { query = '', header = 'Host: node' } = {}) {
  const socket = connectTo(port).on('error', () => {});
  sockets.push(socket);
  const length = `Content-Length: ${part.length + missing.length}`;
  const head = [`POST /v1/batch/b${query} HTTP/1.0`, header, 'Content-Type: application/x-ndjson', length];
  const sent = new Promise((resolve) => socket.write(`${head.join('\r\n')}\r\n\r\n${part}`, resolve));
  const results = async (): Promise<{ status: number; value?: string; error?: { detail: string } }[]> => {
    const chunks: Buffer[] = [];
    socket.on('data', (chunk: Buffer) => chunks.push(chunk));
    await once(socket, 'end');
    const [responseHead, body = ''] = Buffer.concat(chunks).toString().split('\r\n\r\n');
    expect(responseHead).toMatch(/^HTTP\/1.1 200/);
    return body.match(/.+/g)?.map((line) => JSON.parse(line)) ?? [];
  };
  const statuses = async (): Promise<number[]> => (await results()).map(({ status }) => status);
  const begun = () => expect.poll(() => socket.bytesRead, { timeout: 20_000 }).toBeGreaterThan(0);
  return { socket, sent, results, statuses, begun };
}

describe('the response to a stream with a length', () => {
  test('begins once the body has arrived, with all results in order', async () => {
    const { http, served, heldBytes } = await start();
    const values = Array.from({ length: 3000 }, (_, index) => `value ${index}`);
    const { socket, results } = open(http, values.map((value) => put(value) + GET).join(''));
    await served(values.length);
    expect(socket.bytesRead).toBe(0);
    socket.write(GET);
    const expected = values.flatMap((value) => [undefined, value]);
    expect((await results()).map(({ value }) => value)).toEqual([...expected, values.at(-1)]);
    expect(await heldBytes()).toBe(0);
  });

  test('begins when the sender stalls, and the stream continues', async () => {
    const { http, clock, served } = await start();
    const { socket, statuses, begun } = open(http, GET);
    await served(1);
    clock.advance(1999);
    await served(1);
    expect(socket.bytesRead).toBe(0);
    clock.advance(1);
    await begun();
    socket.write(GET);
    expect(await statuses()).toEqual([404, 404]);
  });

  test('begins once the body has arrived, however slow its lines are', async () => {
    const { http, served, heldBytes } = await start({}, { writeRate: () => 0 });
    const { socket, begun } = open(http, (put('v') + GET).repeat(100_000), '');
    await begun();
    await served(1);
    expect(await heldBytes()).toBeGreaterThan(4 * MIB);
    socket.resetAndDestroy();
    await expect.poll(heldBytes).toBe(0);
  });

  test('stays held while the node throttles a body that is too long to read ahead', async () => {
    let rate = 0;
    const { http, clock, served } = await start({}, { writeRate: () => rate });
    const rest = (' '.repeat(6 * MIB) + GET).repeat(3);
    const { socket, statuses } = open(http, put('v') + GET, rest);
    await served(1);
    clock.advance(60_000);
    await served(1);
    expect(socket.bytesRead).toBe(0);
    rate = Number.POSITIVE_INFINITY;
    clock.advance(100);
    socket.write(rest);
    expect(await statuses()).toEqual([204, 200, 200, 200, 200]);
  });

  test('begins before a proxy gives up, if the node has no memory to read ahead', async () => {
    const { http, clock, store, served } = await start({ bodyBytes: MIB }, { writeRate: () => 0 });
    const { socket, begun } = open(http, (put('v') + GET).repeat(20_000), '');
    await served(1);
    clock.advance(10_000);
    await served(1);
    expect(socket.bytesRead).toBe(0);
    clock.advance(20_000);
    await begun();
    expect(store.reads).toBeLessThan(2000);
  });

  test('begins when the node stops', async () => {
    const { http, served } = await start();
    const { statuses } = open(http, put('v') + GET);
    await served(1);
    const drained = http.server.drain(20_000);
    expect(await statuses()).toEqual([204, 200]);
    await drained;
    edges.length = 0;
  });

  test('reaches a client that still sends for long after the node has begun to stop', async () => {
    const { http, served } = await start({ progressMs: 2500 });
    // The results exceed the buffers of the network, and the rest of the body takes three times as long as a stall.
    const rest = Array<string>(75).fill(GET.repeat(100));
    const { socket, statuses } = open(http, put('v'.repeat(MIB)) + GET.repeat(15), rest.join(''));
    await served(15);
    const drained = http.server.drain(20_000);
    for (const part of rest) await setTimeout(20, socket.write(part));
    expect(socket.errored).toBeNull();
    expect(await statuses()).toEqual([204, ...Array(15).fill(200)]);
    await drained;
    edges.length = 0;
  });

  test('has status 200 and its results if the body is cut off', async () => {
    const { http, served } = await start();
    const { socket, statuses } = open(http, put('v') + GET);
    await served(1);
    socket.end();
    expect(await statuses()).toEqual([204, 200, 400]);
  });

  test('tells a revoked token what became of its writes, and no value', async () => {
    const { token, ...kept } = newToken((length) => systemRandom().bytes(length));
    const rules = { read: [], write: [parseScope('b')], metrics: false, admin: false };
    let access: ClusterAccess = { isClosed: true, tokens: [{ ...kept, name: 'web', rules }] };
    const { http, served } = await start({}, { access: { operatorTokens: [], state: () => access } });
    const options = { query: '?returnvalue=true', header: `Authorization: Bearer ${token}` };
    const { socket, results } = open(http, `${put('secret')}${GET}{\n`.repeat(500), GET, options);
    await served(500);
    access = { ...access, tokens: [] };
    socket.write(GET);
    const found = await results();
    expect(found.map(({ status }) => status)).toEqual([...Array(500).fill([204, 401, 400]).flat(), 401]);
    expect(JSON.stringify(found)).not.toContain('secret');
  });
});

describe('held results', () => {
  test('take at most 16 MiB for a stream, which then continues for a client that reads', async () => {
    const { http, served } = await start();
    const { socket, statuses, begun } = open(http, put('v'.repeat(MIB)) + GET.repeat(15), GET.repeat(2));
    await served(15);
    expect(socket.bytesRead).toBe(0);
    socket.write(GET);
    await begun();
    socket.write(GET);
    expect(await statuses()).toEqual([204, ...Array(17).fill(200)]);
  });

  test('take at most a quarter of bodyBytes for all streams, and are freed when their clients leave', async () => {
    const { http, served, heldBytes } = await start({ bodyBytes: 4 * MIB });
    await http.request('PUT', '/v1/kv/b/k', [], 'v'.repeat(100 * KIB));
    for (const round of [0, 1]) {
      const streams = [];
      for (let count = 1; count <= 20; count++) {
        streams.push(open(http, GET));
        await served(20 * round + count);
      }
      await Promise.all(streams.slice(10).map(({ begun }) => begun()));
      expect(streams.filter(({ socket }) => socket.bytesRead === 0)).toHaveLength(10);
      await expect.poll(heldBytes).toBeLessThanOrEqual(MIB);
      expect(await heldBytes()).toBeGreaterThan(1000 * KIB);
      for (const { socket } of streams) socket.resetAndDestroy();
      await expect.poll(heldBytes).toBe(0);
    }
  });
});

describe('beyond the limits, the last line names the cause and the remedy', () => {
  const EXPLAINED = /because the node could hold no more results.*Send fewer lines in each request/;

  test('for a proxy that sends nothing once the response has begun', async () => {
    const { http } = await start({ bodyBytes: MIB, progressMs: 500 });
    await http.request('PUT', '/v1/kv/b/k', [], 'v'.repeat(100 * KIB));
    const found = await open(http, GET.repeat(3)).results();
    expect(found.map(({ status }) => status)).toEqual([200, 200, 200, 408]);
    expect(found.at(-1)?.error?.detail).toMatch(EXPLAINED);
  });

  test('for a client that reads nothing until it has sent everything', async () => {
    const { http, store, clock } = await start({ bodyBytes: 16 * MIB });
    await http.request('PUT', '/v1/kv/b/k', [], 'v'.repeat(4 * KIB));
    // Request and response both exceed the buffers of the network.
    const { sent, results, begun } = open(http, `${' '.repeat(4 * KIB)}${GET}`.repeat(10_000), '');
    await begun();
    const passing = setInterval(() => clock.advance(1000), 20);
    await sent;
    clearInterval(passing);
    const found = await results();
    expect(found.at(-1)?.error?.detail).toMatch(EXPLAINED);
    expect(found).toHaveLength(store.reads + 1);
  });
});
