import { type ClientRequest, type IncomingMessage, request } from 'node:http';
import { createInterface } from 'node:readline';
import { afterEach, describe, expect, test } from 'vitest';
import { connectTo, requestBytes, startHttp, type TestServer } from '../../../../test/support/http-server.ts';
import { ManualClock } from '../../../../test/support/manual-clock.ts';
import { MemoryNodeApi } from '../../../../test/support/memory-node-api.ts';
import { WaitingStore } from '../../../../test/support/memory-node-apis.ts';

const edges: TestServer[] = [];
afterEach(async () => {
  await Promise.all(edges.splice(0).map(({ server }) => server.close()));
});

/** A streamed batch whose response has begun, although nothing was sent yet. */
async function open(...options: Parameters<typeof startHttp>) {
  const http = await startHttp(...options);
  edges.push(http);
  const headers = { 'Content-Type': 'application/x-ndjson' };
  const outgoing: ClientRequest = request({ port: http.port, path: '/v1/batch/b', method: 'POST', headers });
  outgoing.on('error', () => {});
  const responded = new Promise<IncomingMessage>((resolve) => outgoing.once('response', resolve));
  outgoing.flushHeaders();
  const response = await responded;
  expect(response).toMatchObject({ statusCode: 200, headers: { 'content-type': 'application/x-ndjson' } });
  const lines = createInterface({ input: response })[Symbol.asyncIterator]();
  const next = async (): Promise<unknown> => {
    const { value, done } = await lines.next();
    return done ? undefined : JSON.parse(value);
  };
  const send = (...items: readonly unknown[]): void => {
    for (const item of items) outgoing.write(`${typeof item === 'string' ? item : JSON.stringify(item)}\n`);
  };
  return { http, outgoing, answer: response, next, send };
}

describe('a streamed batch', () => {
  test('answers each line while others are still to come', async () => {
    const { outgoing, next, send } = await open();
    send({ op: 'put', key: 'k', value: 'v' });
    expect(await next()).toMatchObject({ status: 204 });
    send({ op: 'get', key: 'k' }, '', { op: 'delete', key: 'k' });
    expect(await next()).toMatchObject({ status: 200, value: 'v' });
    expect(await next()).toMatchObject({ status: 204 });
    outgoing.end('{"op":"get","key":"k"}');
    expect(await next()).toMatchObject({ status: 404 });
    expect(await next()).toBeUndefined();
  });

  test('that is alone stores and returns a value that takes all memory for bodies', async () => {
    const { next, send } = await open(new MemoryNodeApi(), { bodyBytes: 1_000_000 });
    const put = { op: 'put', key: 'k', value: 'v'.repeat(990_000) };
    send({ op: 'get', key: 'k' }, put, put, { op: 'get', key: 'k' });
    for (const status of [404, 204, 204, 200]) expect(await next()).toMatchObject({ status });
  });

  test('is read no faster than the store takes writes, while reads go on', async () => {
    const clock = new ManualClock();
    const writeRate = () => 1000;
    const { next, send } = await open(new MemoryNodeApi(), {}, { clock, writeRate });
    const put = { op: 'put', key: 'k', value: 'v'.repeat(70) };
    // The first one uses up the time of the second.
    for (const item of [put, put]) {
      send(item);
      expect(await next()).toMatchObject({ status: 204 });
    }
    send({ op: 'get', key: 'k' });
    const response = next();
    let isResponded = false;
    void response.then(() => {
      isResponded = true;
    });
    for (let i = 0; i < 50; i++) await new Promise((resolve) => setImmediate(resolve));
    expect(isResponded).toBe(false);
    clock.advance(100);
    expect(await response).toMatchObject({ status: 200 });
  });

  test('says in the answer to a line what is wrong with it, and goes on', async () => {
    const { outgoing, next, send } = await open(new MemoryNodeApi(), { valueBytes: 10 });
    const good = { op: 'get', key: 'k' };
    send('{"op":', { op: 'get' }, { op: 'put', key: 'k', value: 'v'.repeat(11) }, 'x'.repeat(17 * 1024 * 1024), good);
    send(`[${'{},'.repeat(600_000)}{}]`);
    outgoing.end();
    expect(await next()).toMatchObject({
      status: 400,
      error: { code: 'bad-body', detail: 'the line is not valid JSON' },
    });
    expect(await next()).toMatchObject({ status: 400, error: { code: 'bad-key', detail: 'key: the key is empty' } });
    expect(await next()).toMatchObject({ status: 413, error: { code: 'value-too-large' } });
    expect(await next()).toMatchObject({ status: 413, error: { code: 'value-too-large' } });
    expect(await next()).toMatchObject({ status: 404 });
    expect(await next()).toMatchObject({ status: 413, error: { code: 'value-too-large' } });
    expect(await next()).toBeUndefined();
  });

  test('answers in order, and reads on only as it answers', async () => {
    const store = new WaitingStore();
    const { outgoing, next } = await open(store);
    const lines = 20_000;
    const arrived = store.reads(1000);
    for (let i = 0; i < lines; i++) outgoing.write(`{"op":"get","key":"key-${i}"}\n`);
    outgoing.end();
    await arrived;
    await new Promise((resolve) => setImmediate(resolve));
    expect(store.order).toHaveLength(1000);
    const letting = setInterval(() => store.letGo());
    for (let i = 0; i < lines; i++) expect(await next()).toMatchObject({ status: 404 });
    clearInterval(letting);
    expect(await next()).toBeUndefined();
    expect(store.order).toEqual(Array.from({ length: lines }, (_, i) => `get key-${i}`));
  });

  test('that stops arriving ends with a line that says so, and half a line is not done', async () => {
    const { http, outgoing, next } = await open(new MemoryNodeApi(), { progressMs: 200 });
    outgoing.write('{"op":"put","key":"a","value":"v"}\n{"op":"delete","key":"a"}');
    expect(await next()).toMatchObject({ status: 204 });
    expect(await next()).toMatchObject({ status: 408, error: { code: 'request-timeout' } });
    expect(await next()).toBeUndefined();
    expect((await http.request('GET', '/v1/kv/b/a')).text).toBe('v');
  });

  test('of a node that stops is answered as far as it was begun', async () => {
    const { http, answer: response, next, send } = await open();
    send({ op: 'get', key: 'k' });
    await next();
    const drained = http.server.drain(20_000);
    send({ op: 'put', key: 'late', value: 'v' });
    expect(await next()).toBeUndefined();
    expect(response.complete).toBe(true);
    await drained;
    edges.length = 0;
  });

  test.each([
    ['application/x-ndjson', (items: readonly string[]) => items.join('\n')],
    ['application/json', (items: readonly string[]) => `{"items":[${items}]}`],
  ])('or one of %s begins no item once its client has gone', async (type, bodyOf) => {
    const store = new WaitingStore();
    const http = await startHttp(store);
    edges.push(http);
    const arrived = store.reads(1);
    const body = bodyOf(['{"op":"get","key":"k"}', ...Array(500).fill('{"op":"put","key":"k","value":"v"}')]);
    const socket = connectTo(http.port);
    socket.write(requestBytes('POST', '/v1/batch/b', [`Content-Type: ${type}`], body));
    await arrived;
    socket.resetAndDestroy();
    await http.stillServes();
    store.letGo();
    await expect.poll(async () => (await http.request('GET', '/metrics')).text).toMatch(/^quorate_http_body_bytes 0$/m);
    expect(store.order).toEqual(['get k']);
  });

  test('whose client leaves is forgotten', async () => {
    const { http, outgoing, next, send } = await open();
    send({ op: 'get', key: 'k' });
    await next();
    outgoing.destroy();
    const inFlight = async (): Promise<string | undefined> =>
      /^quorate_http_requests_in_flight (\d+)$/m.exec((await http.request('GET', '/metrics')).text)?.[1];
    // The request for metrics is one itself.
    while ((await inFlight()) !== '1');
    expect(http.errors).toEqual([]);
  });
});
