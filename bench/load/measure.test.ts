import { Registry } from 'prom-client';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { pinoLogger } from '../../src/platform/system/pino-logger.ts';
import { systemClock } from '../../src/platform/system/system-clock.ts';
import { systemRandom } from '../../src/platform/system/system-random.ts';
import { DEFAULT_HTTP_LIMITS } from '../../src/server/http/http-limits.ts';
import { createHttpServer } from '../../src/server/http/server.ts';
import { MemoryNodeApi } from '../../test/support/memory-node-api.ts';
import { GENERATORS } from '../report/bench-report.ts';
import { ETCD } from '../stores/etcd.ts';
import { quorate, quorateAt } from '../stores/quorate.ts';
import { testServer } from '../stores/test-server.ts';
import { fill } from './fill.ts';
import { generatorOf, type Load, measure } from './measure.ts';
import { GET, type Mix, PUT, READ_MODIFY_WRITE, YCSB } from './operations.ts';
import { TestStore } from './test-store.ts';

const store = quorate(1);
const setting = { store, connections: 4, keys: 50, valueBytes: 100 };
const KEYS = setting.keys;

const optionsOf = (mix: Mix, address: string): Load => ({ ...setting, mix, addresses: [address] });
const sampleOf = async (load: Load, seconds = 0.2) => (await measure(load, { seconds })).sample();

describe('a server that answers from memory', () => {
  const api = new MemoryNodeApi();
  let stop = async (): Promise<void> => {};
  let address = '';

  beforeAll(async () => {
    const server = createHttpServer({
      api,
      node: api.node,
      limits: DEFAULT_HTTP_LIMITS,
      clock: systemClock,
      random: systemRandom(),
      logger: pinoLogger(api.node, 'error'),
      version: 'bench',
      metrics: new Registry(),
    });
    address = `http://127.0.0.1:${(await server.listen('127.0.0.1', 0)).port}`;
    stop = () => server.close();
    await fill({ ...setting, addresses: [address] });
  });
  afterAll(() => stop());

  it.each(GENERATORS)('gets no load from %s if it is stopped before the first connection', async (generator) => {
    const found = await measure({ ...optionsOf(PUT, address), generator }, { signal: AbortSignal.abort() });
    expect(found.latencies.count).toBe(0);
  });

  it('tells its version, its copies of a key and its durability', async () => {
    expect(await store.versionOf(address)).toBe('bench');
    const cluster = await quorateAt(address);
    expect(cluster.reads.map(({ label }) => label)).toEqual(['GET r=3', 'GET r=2', 'GET r=1']);
    expect(await cluster.durabilityOf(address)).toBe('flush');
  });

  it('holds every key once it is filled, and no other', async () => {
    const siblings = await Promise.all(
      [0, KEYS - 1, KEYS].map((key) => api.keys.get({ bucket: 'bench', key: `key-${key}`, timeoutMs: 1000 })),
    );
    expect(siblings.map((one) => one.siblings.length)).toEqual([1, 1, 0]);
  });

  describe.each(GENERATORS)('with %s', (generator) => {
    it.each([PUT, GET, READ_MODIFY_WRITE, ...YCSB])('takes $name without an error', async (mix) => {
      const found = await measure({ ...optionsOf(mix, address), generator }, { requests: 100 });
      expect([found.latencies.count, found.sample().errors]).toEqual([100, {}]);
      expect(found.sample().reads ?? found.sample().writes).toBeDefined();
    });
  });
});

it.each<[string, Partial<Load>]>([
  ['autocannon', {}],
  ['sessions', { store: ETCD }],
  ['sessions', { valueBytes: 1024 }],
  ['sessions', { generator: 'sessions' }],
  ['sessions', { mix: READ_MODIFY_WRITE }],
  ['sessions', { loop: { kind: 'open', ratePerS: 1 } }],
  ['sessions', { operate: async () => undefined }],
  ['sessions', { addresses: ['https://127.0.0.1:1'] }],
])('chooses %s for load %#', (generator, changes) => {
  expect(generatorOf({ ...optionsOf(PUT, 'http://127.0.0.1:1'), ...changes }).load.generator).toBe(generator);
});

describe.each(GENERATORS)('the counts of %s', (generator) => {
  async function countsOf(listener: Parameters<typeof testServer>[0], changes: Partial<Load> = {}) {
    const server = await testServer(listener);
    const found = await measure({ ...optionsOf(GET, server.address), generator, ...changes }, { requests: 300 });
    await server.close();
    return { succeeded: found.latencies.count, ...found.sample().errors };
  }

  it('have each status, and each request whose connection was closed or reset', async () => {
    let turn = 0;
    const counts = await countsOf((request, response) => {
      const status = [200, 300, 503, 507, 'close', 'reset'][turn++ % 6];
      if (typeof status === 'number') response.writeHead(status).end();
      else if (status === 'close') request.socket.end();
      else request.socket.resetAndDestroy();
    });
    expect(counts).toEqual({ succeeded: 100, 503: 50, 507: 50, connection: 100 });
  });

  it('have a failure that only the body shows', async () => {
    const scans = { ...GET, read: 0, scan: 1 };
    const counts = await countsOf((_request, response) => response.end('{"complete":false}'), { mix: scans });
    expect(counts).toEqual({ succeeded: 0, incomplete: 300 });
  });
});

describe('a measurement', () => {
  it('has the latency of an operation that outlasts it', async () => {
    const slow = new TestStore(async () => {
      await new Promise((resolve) => setTimeout(resolve, 500));
      return undefined;
    });
    const found = await measure({ ...optionsOf(GET, 'a'), store: slow }, { seconds: 0.2 });
    expect(found.latencies.count).toBe(setting.connections);
    expect(found.sample().maxMs).toBeGreaterThanOrEqual(450);
  });

  it('has the error of an operation that outlasts it', async () => {
    const never = new TestStore(() => new Promise((resolve) => setTimeout(() => resolve('timeout'), 500)));
    const sample = await sampleOf({ ...optionsOf(GET, 'a'), store: never });
    expect(sample.errors).toEqual({ timeout: setting.connections });
  });

  it.each([
    [1000, { timeout: setting.connections }, 0],
    [5000, {}, 1000],
  ])('by autocannon has what outlasts it too, with a deadline of %i ms', async (timeoutMs, errors, maxMs) => {
    let stallMs = Number.POSITIVE_INFINITY;
    const server = await testServer((_request, response) => {
      if (stallMs === Number.POSITIVE_INFINITY) stallMs = performance.now() + 300;
      if (performance.now() < stallMs) response.end();
      else setTimeout(() => response.end(), 2000);
    });
    const options = { ...optionsOf(GET, server.address), generator: 'autocannon', timeoutMs } as const;
    const sample = await sampleOf(options, 0.8);
    await server.close();
    expect(sample.errors).toEqual(errors);
    expect(sample.maxMs).toBeGreaterThanOrEqual(maxMs);
  });

  it('has its errors within it when all fail', async () => {
    const failing = new TestStore(async () => {
      await new Promise((resolve) => setTimeout(resolve, 1));
      return '503';
    });
    const sample = await sampleOf({ ...optionsOf(PUT, 'a'), store: failing });
    expect(sample.operationsPerS).toBe(0);
    expect(sample.errors['503']).toBeGreaterThan(0);
  });
});
