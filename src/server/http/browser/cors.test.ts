import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { startHttp, type TestResponse, type TestServer } from '../../../../test/support/http-server.ts';
import { WaitingStore } from '../../../../test/support/memory-node-apis.ts';

const APP = 'https://app.example';
let http: TestServer;
beforeAll(async () => {
  http = await startHttp(undefined, { valueBytes: 100 }, { origins: [APP, 'http://localhost:5173'] });
});
afterAll(() => http.server.close());

const preflight = (headers: readonly string[], target = '/v1/kv/b/k'): Promise<TestResponse> =>
  http.request('OPTIONS', target, [`Origin: ${APP}`, 'Access-Control-Request-Method: PUT', ...headers]);

describe('a preflight', () => {
  test('is told the methods, and of the headers it asks for those that mean something', async () => {
    const asked = 'causal-context,content-type,quorate-meta-author, Quorate-Meta-a.b ,traceparent';
    const { status, headers } = await preflight([`Access-Control-Request-Headers: ${asked}`]);
    expect([status, headers]).toMatchObject([
      204,
      {
        'access-control-allow-origin': APP,
        'access-control-allow-methods': 'GET, HEAD, PUT, POST, PATCH, DELETE',
        'access-control-allow-headers':
          'causal-context, content-type, quorate-meta-author, Quorate-Meta-a.b, traceparent',
        'access-control-max-age': '600',
        vary: 'Origin',
      },
    ]);
  });

  test('is told of no other header', async () => {
    for (const asked of ['cookie', 'quorate-meta-', 'quorate-meta-ü', 'quorate-meta-a:b', 'x,,', '*', '']) {
      const { status, headers } = await preflight([`Access-Control-Request-Headers: ${asked}`]);
      expect(status).toBe(204);
      expect(headers, asked).not.toHaveProperty('access-control-allow-headers');
    }
  });

  test('is answered on every route, and changes nothing', async () => {
    for (const path of ['/v1/cluster', '/v1/buckets/b', '/healthz', '/v1/kv/b']) {
      expect((await preflight([], path)).status).toBe(204);
    }
    expect((await http.request('GET', '/v1/kv/b/k')).status).toBe(404);
  });

  test('has an Origin and names a method: any other OPTIONS is 405', async () => {
    for (const headers of [[], [`Origin: ${APP}`], ['Access-Control-Request-Method: PUT']]) {
      expect((await http.request('OPTIONS', '/v1/kv/b/k', headers)).status).toBe(405);
    }
  });
});

describe('a page of an origin that is listed', () => {
  test('sees every header of an answer', async () => {
    const origin = `Origin: ${APP}`;
    await http.request('PUT', '/v1/kv/b/seen', [origin, 'Quorate-Meta-Author: ann'], 'x');
    const { status, headers } = await http.request('GET', '/v1/kv/b/seen', [origin]);
    expect([status, headers['access-control-allow-origin'], headers.vary]).toEqual([200, APP, 'Origin']);
    const exposed = headers['access-control-expose-headers']?.toLowerCase().split(', ');
    const own = ['causal-context', 'etag', 'last-modified', 'quorate-quorum', 'quorate-node', 'quorate-epoch'];
    expect(exposed).toEqual(expect.arrayContaining([...own, 'quorate-meta-author']));
    const created = await http.request('POST', '/v1/kv/b', [origin], 'x');
    expect(created.headers['access-control-expose-headers']).toContain('Location');
  });

  test('can read what is sent while the request still arrives', async () => {
    const headers = [`Origin: ${APP}`, 'Content-Type: application/x-ndjson'];
    const response = await http.request('POST', '/v1/batch/b', headers, '{"op":"get","key":"none"}\n');
    expect([response.status, response.headers['access-control-allow-origin']]).toEqual([200, APP]);
  });

  test.each([
    ['a header that is too long', 431, [`Causal-Context: ${'x'.repeat(20_000)}`]],
    ['metadata that is too long', 400, [`Quorate-Meta-A: ${'x'.repeat(3000)}`]],
    ['a header that is given twice', 400, ['Idempotency-Key: a', 'Idempotency-Key: b']],
    ['a part of a value', 400, ['Content-Range: bytes 0-0/2']],
  ])('can read that it sends %s', async (_, expected, sent) => {
    // The origin may come before or after the invalid header.
    for (const headers of [
      [`Origin: ${APP}`, ...sent],
      [...sent, `Origin: ${APP}`],
    ]) {
      const { status, headers: responded } = await http.request('PUT', '/v1/kv/b/k', headers, 'x');
      expect([status, responded['access-control-allow-origin'], responded.vary]).toEqual([expected, APP, 'Origin']);
    }
  });

  test('is told of an overload by the request itself, which its browser sends only after a successful preflight', async () => {
    const store = new WaitingStore();
    const busy = await startHttp(store, { requests: 1 }, { origins: [APP] });
    const reading = store.reads(1);
    const first = busy.request('GET', '/v1/kv/b/k');
    await reading;
    const asks = ['Access-Control-Request-Method: PUT'];
    const responses = [
      await busy.request('OPTIONS', '/v1/kv/b/k', [`Origin: ${APP}`, ...asks]),
      await busy.request('PUT', '/v1/kv/b/k', [`Origin: ${APP}`], 'x'),
    ];
    store.letGo();
    await first;
    await busy.server.close();
    expect(responses).toMatchObject([
      { status: 204, headers: { 'access-control-allow-origin': APP } },
      { status: 429, headers: { 'access-control-allow-origin': APP, 'retry-after': '1' } },
    ]);
    expect(responses[1]?.headers['access-control-expose-headers']).toContain('Retry-After');
  });

  test('can read errors', async () => {
    const { status, headers } = await http.request('PUT', '/v1/kv/b/k', [`Origin: ${APP}`], 'x'.repeat(101));
    expect([status, headers['access-control-allow-origin']]).toEqual([413, APP]);
  });
});

test('no other page can read what is wrong with its headers', async () => {
  const headers = ['Origin: https://other.example', 'Idempotency-Key: a', 'Idempotency-Key: b'];
  const response = await http.request('PUT', '/v1/kv/b/k', headers, 'x');
  expect(response.status).toBe(400);
  expect(response.headers).not.toHaveProperty('access-control-allow-origin');
});

test('any other origin is forbidden, and no browser shows its pages the answer', async () => {
  const others = ['https://app.example:8443', 'http://app.example', 'https://app.example.evil.example', 'null', '*'];
  for (const origin of others) {
    for (const method of ['GET', 'OPTIONS']) {
      const response = await http.request(method, '/v1/cluster', [
        `Origin: ${origin}`,
        'Access-Control-Request-Method: PUT',
      ]);
      expect([response.status, response.json()]).toMatchObject([403, { code: 'forbidden-origin' }]);
      expect(response.headers).not.toHaveProperty('access-control-allow-origin');
    }
  }
});

test('caches are told that answers differ by origin, also where the request has none', async () => {
  const { headers } = await http.request('GET', '/healthz');
  expect(headers.vary).toBe('Origin');
  expect(headers).not.toHaveProperty('access-control-allow-origin');
});
