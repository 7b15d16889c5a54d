import { setImmediate as nextTick } from 'node:timers/promises';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import {
  connectTo,
  readResponses,
  readUntil,
  requestBytes,
  startHttp,
  type TestServer,
} from '../../../../test/support/http-server.ts';
import { ManualClock } from '../../../../test/support/manual-clock.ts';
import { MemoryNodeApi } from '../../../../test/support/memory-node-api.ts';
import { type ThrottleWait, WriteThrottle } from './write-throttle.ts';

let clock: ManualClock;
let bytesPerS: number;
beforeEach(() => {
  clock = new ManualClock();
  bytesPerS = 0;
});

async function pass(ms: number): Promise<void> {
  for (let i = 0; i < ms; i += 10) {
    clock.advance(10);
    await nextTick();
  }
}

describe('the throttle', () => {
  let throttle: WriteThrottle;
  let events: string[];
  beforeEach(() => {
    throttle = new WriteThrottle(clock, () => bytesPerS);
    events = [];
  });

  async function begin(name: string, wait?: ThrottleWait): Promise<void> {
    const mayStart = (await throttle.take(50, wait)) ?? true;
    events.push(`${clock.monotonicMs()}: ${name}${mayStart ? '' : ' gave up'}`);
  }

  it('keeps batches to the rate of the store, in their order', async () => {
    bytesPerS = 1000;
    await Promise.race(['a', 'b', 'c'].map((name) => begin(name)));
    await pass(200);
    await begin('d');
    expect(events).toEqual(['0: a', '50: b', '100: c', '200: d']);
  });

  it('delays nothing while the store has no backlog', () => {
    bytesPerS = Number.POSITIVE_INFINITY;
    for (let i = 0; i < 100; i++) expect(throttle.take(1e6)).toBeUndefined();
  });

  it('starts no batch while the store takes nothing, and ends each wait at its own limit', async () => {
    void Promise.all([begin('a'), begin('b', { waitMsMax: 250 }), begin('c')]);
    await pass(1000);
    bytesPerS = Number.POSITIVE_INFINITY;
    await pass(100);
    expect(events).toEqual(['300: b gave up', '1100: a', '1100: c']);
  });

  it('forgets a batch whose request has ended', async () => {
    void begin('a', { isAbandoned: () => clock.monotonicMs() > 150 });
    await pass(300);
    expect(events).toEqual(['200: a gave up']);
  });
});

describe('while the disk is behind', () => {
  let edge: TestServer;
  let isWaiting: boolean;
  beforeEach(async () => {
    isWaiting = false;
    const writeRate = () => {
      isWaiting = true;
      return bytesPerS;
    };
    edge = await startHttp(new MemoryNodeApi(), {}, { clock, writeRate });
  });
  afterEach(() => edge.server.close());

  const PUT = { op: 'put', key: 'k', value: 'v' };
  const batch = (item: object, query = '') =>
    edge.request('POST', `/v1/batch/b${query}`, ['Content-Type: application/json'], JSON.stringify({ items: [item] }));

  it('reads and single writes do not wait', async () => {
    expect((await batch({ op: 'get', key: 'k' })).status).toBe(200);
    expect((await edge.request('PUT', '/v1/kv/b/k', [], 'v')).status).toBe(204);
  });

  it('a batch of writes waits for longer than the timeout of its items, and then succeeds', async () => {
    const response = batch(PUT);
    await expect.poll(() => isWaiting).toBe(true);
    await pass(10_000);
    expect((await edge.request('GET', '/v1/kv/b/k')).status).toBe(404);
    bytesPerS = 1000;
    await pass(100);
    expect(JSON.parse(String((await response).body))).toMatchObject({ items: [{ status: 204 }] });
  });

  it('a batch whose client may have given up is not applied late', async () => {
    const socket = connectTo(edge.port);
    const body = JSON.stringify({ items: [PUT] });
    const responses = readResponses(
      socket,
      requestBytes('POST', '/v1/batch/b', ['Content-Type: application/json'], body),
    );
    socket.end();
    await expect.poll(() => isWaiting).toBe(true);
    await pass(5000);
    bytesPerS = 1000;
    await pass(100);
    expect(JSON.parse(String((await responses)[0]?.body))).toMatchObject({
      items: [{ error: { outcome: 'not_applied' } }],
    });
  });

  it('a node that stops rejects the batches that wait', async () => {
    const response = batch(PUT);
    await expect.poll(() => isWaiting).toBe(true);
    const drained = edge.server.drain(600_000);
    await pass(100);
    expect((await response).status).toBe(429);
    await drained;
  });

  it('a stream ends as soon as all its lines have their results', async () => {
    const headers = ['Content-Type: application/x-ndjson'];
    const socket = connectTo(edge.port);
    socket.write(requestBytes('POST', '/v1/batch/b', headers, `${JSON.stringify(PUT)}\n`));
    expect(await readUntil(socket, (text) => text.endsWith('0\r\n\r\n'))).toContain('"status":204');
  });

  it('a batch is rejected as a whole after half of its own timeout', async () => {
    const response = batch(PUT, '?timeout=1s');
    await expect.poll(() => isWaiting).toBe(true);
    await pass(600);
    const problem = JSON.parse(String((await response).body));
    expect(problem).toMatchObject({ status: 429, outcome: 'not_applied', retryable: true });
  });
});
