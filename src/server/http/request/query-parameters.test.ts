import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { startHttp, type TestServer } from '../../../../test/support/http-server.ts';
import { ManualClock } from '../../../../test/support/manual-clock.ts';
import { RecordingStore } from '../../../../test/support/memory-node-apis.ts';
import { parseDot } from '../../../core/causality/dot.ts';
import { DELETE } from '../../../core/key-change.ts';
import { readQuery } from './query-parameters.ts';

const store = new RecordingStore();
let http: TestServer;
beforeAll(async () => {
  // The clock stands still: the store gets only what is left of a timeout.
  http = await startHttp(store, { requestTimeoutMs: 1234 }, { clock: new ManualClock() });
});
afterAll(() => http.server.close());

async function asked(method: string, query: string): Promise<unknown> {
  store.forget();
  await http.request(
    method,
    `/v1/kv/b/${method === 'POST' ? '' : 'k'}${query}`.replace('b/?', 'b?'),
    [],
    bodyOf(method),
  );
  return store.asked;
}

const bodyOf = (method: string): string | undefined => (method === 'PUT' || method === 'POST' ? 'x' : undefined);

describe('parameters', () => {
  test('of a large value that names no deadline: it has 1 s more for each MiB', async () => {
    const value = Buffer.alloc(512 * 1024);
    for (const [query, timeoutMs] of [
      ['', 1734],
      ['?timeout=10ms', 10],
    ] as const) {
      await http.request('PUT', `/v1/kv/b/k${query}`, [], value);
      expect(store.asked?.timeoutMs).toBe(timeoutMs);
    }
  });

  test('left out are left to the bucket and the node', async () => {
    expect(await asked('GET', '')).toEqual({ bucket: 'b', key: 'k', timeoutMs: 1234 });
    expect(await asked('GET', '?')).toEqual({ bucket: 'b', key: 'k', timeoutMs: 1234 });
    expect(await asked('DELETE', '')).toEqual({
      bucket: 'b',
      key: 'k',
      timeoutMs: 1234,
      change: DELETE,
      context: undefined,
      returnValue: false,
    });
  });

  test('of a read reach the store', async () => {
    expect(await asked('GET', '?r=2&pr=1&timeout=250ms&sloppy=false&dot=1.2.3')).toEqual({
      bucket: 'b',
      key: 'k',
      r: 2,
      pr: 1,
      sloppy: false,
      timeoutMs: 250,
      dot: parseDot('1.2.3'),
    });
    expect(await asked('HEAD', '?r=quorum&pr=0&explain=true')).toMatchObject({ r: 'quorum', pr: 0, explain: true });
  });

  test('of a write reach the store', async () => {
    for (const method of ['PUT', 'POST']) {
      const request = await asked(method, '?w=all&pw=one&timeout=60s&returnvalue=true');
      expect(request).toMatchObject({ bucket: 'b', w: 'all', pw: 'one', timeoutMs: 60_000, returnValue: true });
    }
    expect(await asked('DELETE', '?w=1&pw=0&explain=true')).toMatchObject({ w: 1, pw: 0, explain: true });
    expect(await asked('DELETE', '?sloppy=false')).toMatchObject({ sloppy: false });
    expect(await asked('PUT', '?sloppy=true')).toMatchObject({ sloppy: true });
  });

  test("of a write have an r, which in a batch is the item's own", async () => {
    for (const method of ['PUT', 'DELETE']) expect(await asked(method, '?r=1')).toMatchObject({ r: 1 });
    const rOfItem = async (more: object) => {
      const body = JSON.stringify({ items: [{ op: 'delete', key: 'k', ...more }] });
      const response = await http.request('POST', '/v1/batch/b?r=2', ['Content-Type: application/json'], body);
      return response.status === 200 ? store.asked?.r : response.json();
    };
    expect([await rOfItem({}), await rOfItem({ r: 1 }), await rOfItem({ r: 'all' })]).toEqual([undefined, 1, 'all']);
    expect(await rOfItem({ r: 0 })).toMatchObject({ code: 'bad-body', field: 'items.0.r' });
  });

  test('of a POST say that its key is new, unless it may be a retry', async () => {
    expect(await asked('POST', '?')).toMatchObject({ isNewKey: true });
    await http.request('POST', '/v1/kv/b', ['Idempotency-Key: a'], 'x');
    expect(store.asked).toMatchObject({ isNewKey: false });
  });

  test('may be percent-encoded', async () => {
    expect(await asked('GET', '?%72=%32')).toMatchObject({ r: 2 });
  });

  test('are read as forms write them: a plus is a blank, in names too', () => {
    const written = new URLSearchParams({ 'a b': 'new york + é' }).toString();
    expect(written).toBe('a+b=new+york+%2B+%C3%A9');
    expect([...readQuery(written, ['a b'])]).toEqual([['a b', 'new york + é']]);
    expect([...readQuery('key=a+b%2B', ['key'], 'raw')]).toEqual([['key', 'a%20b%2B']]);
  });
});

const BAD: readonly (readonly [method: string, query: string, field: string])[] = [
  ...['0', '-1', '+1', '01', '1.0', '1e0', '', '%201', 'two', 'all%20'].map(
    (level) => ['GET', `?r=${level}`, 'r'] as const,
  ),
  ['PUT', '?w=0', 'w'],
  ['GET', '?pr=-1', 'pr'],
  ['PUT', '?pw=x', 'pw'],
  ['GET', '?r', 'r'],
  ['GET', '?r=1&r=1', 'r'],
  ['GET', '?r=1&%72=1', 'r'],
  ['GET', '?R=1', 'R'],
  ['GET', '?q=1', 'q'],
  ['GET', '?r=1&', ''],
  ['GET', '?=1', ''],
  ['GET', '?r=%', 'r'],
  ['GET', '?__proto__=1', '__proto__'],
  ['GET', '?w=1', 'w'],
  ['HEAD', '?pw=1', 'pw'],
  ['PUT', '?r=0', 'r'],
  ['DELETE', '?pr=1', 'pr'],
  ['GET', '?returnvalue=true', 'returnvalue'],
  ['DELETE', '?returnvalue=true', 'returnvalue'],
  ['PUT', '?returnvalue=1', 'returnvalue'],
  ['PUT', '?dot=1.1.1', 'dot'],
  ['GET', '?dot=1.1', 'dot'],
  ['GET', '?sloppy=no', 'sloppy'],
  ['GET', '?explain=false', 'explain'],
  ['PUT', '?explain=1', 'explain'],
  ['GET', '?ttl=1s', 'ttl'],
  ['DELETE', '?ttl=1s', 'ttl'],
  ...['0s', '1', '3651d', '1ms', '1.5h', '1w'].map((ttl) => ['PUT', `?ttl=${ttl}`, 'ttl'] as const),
  ...[
    '',
    '1',
    'soon',
    '1797727980206',
    '2026-12-20',
    '2026-13-20T00:53:00Z',
    '2026-02-30T00:53:00Z',
    '2026-12-20T00:53:00',
    '2026-12-20T00:53:00+99:00',
    '1999-12-20T00:53:00Z',
    '+275760-09-14T00:00:00.000Z',
    'never&ttl=1s',
  ].map((expires) => ['PUT', `?expires=${expires}`, 'expires'] as const),
  ['GET', '?expires=never', 'expires'],
  ...['0ms', '61s', '60001ms', '1', '1m', '1.5s', '-1s', 's', '1S', '99999999s'].map(
    (timeout) => ['GET', `?timeout=${timeout}`, 'timeout'] as const,
  ),
];

describe('a bad parameter', () => {
  test.each(BAD)('%s %s is refused, naming it', async (method, query, field) => {
    const response = await http.request(method, `/v1/kv/b/k${query}`, [], bodyOf(method));
    expect(response.status).toBe(400);
    if (method !== 'HEAD') expect(response.json()).toMatchObject({ code: 'bad-parameter', field });
  });
});

test('nothing is asked of the store when a parameter is bad', async () => {
  expect(await asked('PUT', '?w=0')).toBeUndefined();
  expect(await asked('GET', '?unknown=1')).toBeUndefined();
});

describe('a time of expiry reaches the store in ms, as reads return it and as programs write it:', () => {
  test.each([
    ['2026-12-20T00:53:00.206Z', 1_797_727_980_206],
    ['Sun, 20 Dec 2026 00:53:00 GMT', 1_797_727_980_000],
    ['2026-12-20T02:53:00.206123+02:00', 1_797_727_980_206],
    ['2026-12-19T22:53:00-02:00', 1_797_727_980_000],
    ['+275760-09-13T00:00:00.000Z', 8.64e15],
    ['Fri, 31 Dec 9999 23:59:59 GMT', 253_402_300_799_000],
    ['never', Number.POSITIVE_INFINITY],
  ])('%s', async (expires, ttlMs) => {
    // With an unencoded plus, which has become a space; as forms encode it; and percent-encoded.
    for (const query of [`expires=${expires}`.replaceAll(' ', '+'), new URLSearchParams({ expires })])
      expect(await asked('PUT', `?${query}`)).toMatchObject({ ttlMs });
    expect(await asked('PUT', `?expires=${encodeURIComponent(expires)}`)).toMatchObject({ ttlMs });
  });
});

test('a time to live reaches the store in ms', async () => {
  for (const [ttl, ttlMs] of [
    ['90s', 90_000],
    ['15m', 900_000],
    ['12h', 43_200_000],
    ['3650d', 315_360_000_000],
  ])
    expect(await asked('PUT', `?ttl=${ttl}`)).toMatchObject({ ttlMs });
});
