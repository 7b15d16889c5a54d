import type { Socket } from 'node:net';
import { afterEach, describe, expect, it } from 'vitest';
import {
  connectTo,
  readUntil,
  requestBytes,
  startHttp,
  type TestServer,
} from '../../../../test/support/http-server.ts';
import { ManualClock } from '../../../../test/support/manual-clock.ts';
import { MemoryNodeApi } from '../../../../test/support/memory-node-api.ts';
import type { FeedRequest, FeedStep } from '../../../features/feeds/change-feed.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';

const edges: TestServer[] = [];
afterEach(async () => {
  await Promise.all(edges.splice(0).map((http) => http.server.close()));
});

const STEP: FeedStep = { events: [], positions: [], cursor: 'c1' };
const loadGoal = async () => new Map();

/** A node whose feeds begin with `begin`. */
async function start(begin: (request: FeedRequest) => FeedStep): Promise<TestServer> {
  const feeds = { loadGoal, begin, next: () => new Promise<never>(() => {}) };
  const http = await startHttp(Object.assign(new MemoryNodeApi(), { feeds }));
  edges.push(http);
  return http;
}
const refusing = (error: StoreError): Promise<TestServer> =>
  start(() => {
    throw error;
  });
const asBrowser = ['Accept: text/event-stream'];

describe('an EventSource', () => {
  it.each([
    ['starts', new StoreError('not-ready', 'no view yet')],
    ['has too much to do', new StoreError('overloaded', 'too many feeds')],
    ['reaches no owner', new StoreError('quorum-impossible', 'no owner')],
  ])('is told to come back by a node that %s, since it never does after an error', async (_, error) => {
    const node = await refusing(error);
    const sent = await node.request('GET', '/v1/changes/b', asBrowser);
    expect([sent.status, sent.headers['content-type']]).toEqual([200, 'text/event-stream; charset=utf-8']);
    expect(sent.text).toMatch(new RegExp(`^retry: 1000\\nevent: error\\ndata: {.*"code":"${error.code}".*}\\n\\n$`));
    expect((await node.request('GET', '/v1/changes/b')).status).toBe(error.code === 'overloaded' ? 429 : 503);
  });

  it.each([
    ['text/event-stream', 'text/event-stream; charset=utf-8'],
    ['application/x-ndjson', 'application/x-ndjson'],
  ])('that accepts %s gets %s', async (accepted, type) => {
    const http = await start(() => STEP);
    const sent = await http.request('HEAD', '/v1/changes/b?since=beginning', [`Accept: ${accepted}`]);
    expect([sent.status, sent.headers['content-type']]).toEqual([200, type]);
  });

  it('is told to come back by a node that stops', async () => {
    const http = await start(() => STEP);
    void http.server.drain(60_000, 60_000);
    const sent = await http.request('GET', '/v1/changes/b?since=beginning', asBrowser);
    expect(sent.text).toMatch(/^retry: 1000\nevent: error\n/);
  });

  it.each([
    [48_000, 200],
    [50_000, 431],
    [70_000, 431],
  ])('that resumes with a cursor of %i characters gets %i, and POST takes any of them', async (length, status) => {
    const since = 'c'.repeat(length);
    const node = await start((request) => {
      throw new StoreError('not-ready', `got ${request.since.length}`);
    });
    const sent = await node.request('GET', '/v1/changes/b', [...asBrowser, `Last-Event-ID: ${since}`]);
    expect(sent.status).toBe(status);
    expect(sent.text).toContain(status === 200 ? `got ${length}` : 'with POST');
    const posted = await node.request(
      'POST',
      '/v1/changes/b',
      ['Content-Type: application/json'],
      JSON.stringify({ since }),
    );
    expect(posted.text).toContain(`got ${length}`);
  });

  it('gives up if the request itself is at fault', async () => {
    const node = await refusing(new StoreError('bad-parameter', 'since: no cursor'));
    expect((await node.request('GET', '/v1/changes/b', asBrowser)).status).toBe(400);
  });
});

it('one feed more than a node serves is refused, also while others wait for their first answer', async () => {
  let begun = 0;
  const http = await start(() => {
    begun++;
    return STEP;
  });
  const ask = (): void => {
    connectTo(http.port).write(requestBytes('GET', '/v1/changes/b?since=now'));
  };
  for (let i = 0; i < 1000; i++) ask();
  await expect.poll(() => begun, { timeout: 20_000 }).toBe(1000);
  const rejected = await http.request('GET', '/v1/changes/b?since=beginning');
  expect([rejected.status, rejected.headers['retry-after']]).toEqual([429, '1']);
});

it('a snapshot leaves the event loop to others after each step, even if no step has to wait', async () => {
  const steps = 20;
  const blocked: boolean[] = [];
  let isBlocked = false;
  const snapshot: FeedStep = { ...STEP, positions: [{ kind: 'snapshot' }] };
  const next = async (): Promise<FeedStep> => {
    if (blocked.length === steps) return new Promise<never>(() => {});
    blocked.push(isBlocked);
    isBlocked = true;
    setImmediate(() => {
      isBlocked = false;
    });
    return snapshot;
  };
  const http = await startHttp(
    Object.assign(new MemoryNodeApi(), { feeds: { loadGoal, begin: () => snapshot, next } }),
  );
  edges.push(http);
  connectTo(http.port).write(requestBytes('GET', '/v1/changes/b?since=beginning'));
  await expect.poll(() => blocked.length).toBe(steps);
  expect(blocked).not.toContain(true);
});

it('a cursor says whether the feed has loaded', async () => {
  const begin = (): FeedStep => ({ ...STEP, positions: [{ kind: 'snapshot' }] });
  const next = (_: FeedRequest, { cursor }: FeedStep): Promise<FeedStep> =>
    cursor === 'c1' ? Promise.resolve({ ...STEP, cursor: 'c2' }) : new Promise(() => {});
  const http = await startHttp(Object.assign(new MemoryNodeApi(), { feeds: { loadGoal, begin, next } }));
  edges.push(http);
  const socket = connectTo(http.port);
  const text = readUntil(socket, (read) => read.includes('c2'));
  socket.write(requestBytes('GET', '/v1/changes/b?since=beginning'));
  expect((await text).match(/\{.*\}/g)).toEqual(['{"cursor":"c1","loaded":false}', '{"cursor":"c2","loaded":true}']);
});

it('a plus in the query is a blank', async () => {
  const asked: FeedRequest[] = [];
  const node = await start((request) => {
    asked.push(request);
    throw new StoreError('not-ready', 'no view yet');
  });
  await node.request('GET', '/v1/changes/b?prefix=new+york%2B&since=beginning');
  expect(asked).toMatchObject([{ prefix: 'new york+' }]);
});

it('a feed is over as soon as its reader has left, although there is nothing to send', async () => {
  const http = await start(() => STEP);
  const socket = connectTo(http.port);
  const begun = readUntil(socket, (text) => text.includes('c1'));
  socket.write(requestBytes('GET', '/v1/changes/b?since=beginning'));
  await begun;
  // A client that only closes its sending side may continue to read.
  socket.resetAndDestroy();
  const left = 'quorate_http_requests_total{method="GET",status="0"} 1';
  await expect.poll(async () => (await http.request('GET', '/metrics')).text).toContain(left);
});

it('a snapshot whose owners are unreadable holds no seats until it tries again', async () => {
  let copies = 0;
  const begin = (): FeedStep => ({ ...STEP, positions: [{ kind: 'snapshot' }] });
  const next = (): Promise<never> => {
    copies++;
    return Promise.reject(new StoreError('quorum-impossible', 'no owner'));
  };
  const store = Object.assign(new MemoryNodeApi(), { feeds: { loadGoal, begin, next } });
  const http = await startHttp(store, {}, { clock: new ManualClock() });
  edges.push(http);
  for (let i = 0; i < 2; i++) connectTo(http.port).write(requestBytes('GET', '/v1/changes/b?since=beginning'));
  await expect.poll(() => copies).toBe(2);
});

it('a reader that has left before its turn to get all keys takes no time of others', async () => {
  const clock = new ManualClock();
  let copies = 0;
  const begin = (): FeedStep => ({ ...STEP, positions: [{ kind: 'snapshot' }] });
  const next = (): Promise<never> => {
    copies++;
    return new Promise(() => {});
  };
  const http = await startHttp(Object.assign(new MemoryNodeApi(), { feeds: { loadGoal, begin, next } }), {}, { clock });
  edges.push(http);
  const read = async (): Promise<Socket> => {
    const socket = connectTo(http.port);
    const begun = readUntil(socket, (text) => text.includes('c1'));
    socket.write(requestBytes('GET', '/v1/changes/b?since=beginning'));
    await begun;
    return socket;
  };
  await read();
  await expect.poll(() => copies).toBe(1);
  for (const socket of [await read(), await read()]) socket.resetAndDestroy();
  const left = 'quorate_http_requests_total{method="GET",status="0"} 2';
  await expect.poll(async () => (await http.request('GET', '/metrics')).text).toContain(left);
  // The turn of the first is over.
  clock.advance(2000);
  await read();
  await expect.poll(() => copies).toBe(2);
});
