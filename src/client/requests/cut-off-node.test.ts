/** A node that is cut off from its peers still responds, but with timeouts and with incomplete results. */
import { afterEach, describe, expect, it } from 'vitest';
import {
  type CannedAnswer,
  CannedServer,
  FACTS,
  problem,
  type RecordedRequest,
} from '../../../test/support/canned-server.ts';
import { packDocument } from '../../platform/encoding/message-pack.ts';
import type { ClientOptions } from '../calls/call-options.ts';
import { QuorateClient } from '../quorate-client.ts';

const servers: CannedServer[] = [];
afterEach(() => Promise.all(servers.splice(0).map((server) => server.stop())));

const isForData = ({ target }: RecordedRequest): boolean => /\/b\b/.test(target);

/** A client whose nodes give these responses to requests for data, and the number of those that each has got. */
async function start(answers: readonly CannedAnswer[], options: ClientOptions = {}) {
  for (const answer of answers)
    servers.push(await CannedServer.start((request) => (isForData(request) ? answer : { status: 404 })));
  const urls = servers.map(({ address }) => address);
  const asked = () => servers.map(({ requests }) => requests.filter(isForData).length);
  return { client: new QuorateClient(urls, options), asked };
}

const ok = (body: string | Uint8Array): CannedAnswer => ({ status: 200, headers: FACTS, body });
const batchOf = (...items: readonly object[]): CannedAnswer => ok(packDocument({ items }));
const page = (complete: boolean): CannedAnswer => ok(JSON.stringify({ keys: [], complete }));

const DEGRADED = ok(JSON.stringify({ keys: ['old'], complete: true, degraded: true }));
const TIMEOUT = problem(504, 'deadline-exceeded', 'Deadline exceeded', '1 of 2');
const UNKNOWN = problem(504, 'quorum-not-met', 'Write quorum not met', '1 of 2', { outcome: 'unknown' });
const WRITTEN: CannedAnswer = { status: 204, headers: FACTS };
const MISSING_ITEM = { status: 404, context: 'C', error: { code: 'not-found' } };
const LATE_ITEM = { status: 504, error: { code: 'deadline-exceeded', detail: '1 of 2' } };
const GETS = ['x', 'y'].map((key) => ({ op: 'get', key }) as const);

type Call = (client: QuorateClient) => Promise<unknown>;
const get: Call = (client) => client.get('b', 'k');
const kindsOfBatch: Call = async (client) => (await client.batch('b', GETS)).map(({ kind }) => kind);
const kindsOfGets: Call = (client) => Promise.all(GETS.map(async ({ key }) => (await client.get('b', key)).kind));
const BATCHES = [batchOf(MISSING_ITEM, LATE_ITEM), batchOf(MISSING_ITEM, MISSING_ITEM)];

describe('a read goes to the next node, and later ones avoid the first', () => {
  it.each<readonly [string, Call, readonly CannedAnswer[], object, ClientOptions]>([
    ['a get', get, [TIMEOUT, ok('1')], { kind: 'value' }, {}],
    ['a get that a proxy ends', get, [{ status: 504 }, ok('1')], { kind: 'value' }, {}],
    ['a get with `ringAware`', get, [TIMEOUT, ok('1')], { kind: 'value' }, { ringAware: true }],
    ['a counter', async (client) => [await client.counter('b', 'k').get()], [TIMEOUT, ok('7')], [7], {}],
    ['a listing', (client) => client.list('b'), [TIMEOUT, page(true)], { complete: true }, {}],
    ['an incomplete listing', (client) => client.list('b'), [page(false), page(true)], { complete: true }, {}],
    ['a degraded listing', (client) => client.list('b'), [DEGRADED, page(true)], { keys: [] }, {}],
    ['a batch of gets', kindsOfBatch, BATCHES, ['missing', 'missing'], {}],
    ['gets with `batch: true`', kindsOfGets, BATCHES, ['missing', 'missing'], { batch: true }],
  ])('%s', async (_name, call, answers, result, options) => {
    const { client, asked } = await start(answers, options);
    for (let i = 0; i < 2; i++) expect(await call(client)).toMatchObject(result);
    expect(asked()).toEqual([1, 2]);
  });
});

describe('if no node can serve a read', () => {
  it.each([1, 3])('each of %i is asked once', async (count) => {
    const { client, asked } = await start(Array(count).fill(TIMEOUT));
    await expect(get(client)).rejects.toMatchObject({ code: 'deadline-exceeded' });
    expect(asked()).toEqual(Array(count).fill(1));
  });

  it('the error is that of a node that has responded, even if the call times out at the next one', async () => {
    const { client } = await start([TIMEOUT, 'silence'], { deadlineMs: 1000 });
    await expect(get(client)).rejects.toMatchObject({ code: 'deadline-exceeded' });
  });

  it('a batch has the best results that any node gave', async () => {
    const answers = [batchOf(LATE_ITEM, LATE_ITEM), batchOf(MISSING_ITEM, LATE_ITEM), TIMEOUT];
    expect(await kindsOfBatch((await start(answers)).client)).toEqual(['missing', 'failed']);
  });

  it.each([
    [[1], 1],
    [[1, 1, 1, 0], 4],
  ])('a listing stays incomplete after the requests %j', async (requests, count) => {
    const { client, asked } = await start(Array(count).fill(page(false)));
    expect(await client.list('b')).toMatchObject({ complete: false });
    expect(asked()).toEqual(requests);
  });
});

describe('a degraded page is accepted, and its node stays the first', () => {
  it.each<readonly [string, readonly CannedAnswer[], readonly number[]]>([
    ['without another node', [DEGRADED], [2]],
    ['if one other node has no better page', [DEGRADED, DEGRADED, DEGRADED], [2, 2, 0]],
    ['if the other page is incomplete', [DEGRADED, page(false)], [2, 1]],
    ['without asking a node again that has failed', [TIMEOUT, DEGRADED], [1, 2]],
  ])('%s', async (_name, answers, requests) => {
    const { client, asked } = await start(answers);
    for (let i = 0; i < 2; i++) expect(await client.list('b')).toMatchObject({ degraded: true });
    expect(asked()).toEqual(requests);
  });
});

describe('a write that times out', () => {
  it('is not repeated, but the next one avoids its node', async () => {
    const { client, asked } = await start([UNKNOWN, WRITTEN]);
    await expect(client.put('b', 'k', 'v')).rejects.toMatchObject({ outcome: 'unknown' });
    expect(asked()).toEqual([1, 0]);
    await client.put('b', 'k', 'v');
    expect(asked()).toEqual([1, 1]);
  });

  it('goes to the next node with `retryWrites`', async () => {
    const { client, asked } = await start([UNKNOWN, WRITTEN], { retryWrites: true });
    await client.put('b', 'k', 'v');
    expect(asked()).toEqual([1, 1]);
  });

  it('does not fail the get that shares its batch', async () => {
    const lateWrite = { status: 504, error: { code: 'quorum-not-met', detail: '1 of 2', outcome: 'unknown' } };
    const { client, asked } = await start([batchOf(lateWrite, LATE_ITEM), ok('1')], { batch: true });
    const results = await Promise.allSettled([client.put('b', 'other', 'v'), get(client)]);
    expect(results).toMatchObject([{ reason: { outcome: 'unknown' } }, { value: { kind: 'value' } }]);
    expect(asked()).toEqual([1, 1]);
  });
});
