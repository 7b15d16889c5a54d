/** The access matrix of a closed cluster: every method of every path. */
import { afterAll, afterEach, beforeAll, describe, expect, test, vi } from 'vitest';
import {
  connectTo,
  readUntil,
  startHttp,
  type TestResponse,
  type TestServer,
} from '../../../test/support/http-server.ts';
import { type AccessRules, parseScope } from '../../core/access/access-rules.ts';
import type { AccessToken, ClusterAccess } from '../../core/cluster/access.ts';
import { systemRandom } from '../../platform/system/system-random.ts';
import { newToken } from '../serving/guard.ts';
import { createApp } from './app.ts';

/**
 * The right that each method needs, in the notation of `quorate token add`. `any`: a token without a single right is
 * enough.
 */
const NEEDS: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  '/healthz': { GET: 'none' },
  '/readyz': { GET: 'none' },
  '/metrics': { GET: 'metrics' },
  '/v1/version': { GET: 'any' },
  '/v1/openapi.json': { GET: 'any' },
  '/v1/buckets': { GET: 'admin' },
  '/v1/buckets/:bucket/usage': { GET: 'admin' },
  '/v1/buckets/:bucket': { GET: 'admin', PATCH: 'admin', PUT: 'admin', DELETE: 'admin' },
  '/v1/cluster': { GET: 'any' },
  '/v1/cluster/health': { GET: 'any' },
  '/v1/cluster/nodes': { GET: 'admin' },
  '/v1/cluster/requests': { GET: 'admin' },
  '/v1/cluster/top': { GET: 'admin' },
  '/v1/cluster/quorums': { GET: 'admin' },
  '/v1/cluster/settings': { PUT: 'admin' },
  '/v1/cluster/ring': { GET: 'any' },
  '/v1/cluster/sync': { GET: 'admin' },
  '/v1/cluster/catch-up': { GET: 'admin', POST: 'admin' },
  '/v1/cluster/drain': { GET: 'admin', POST: 'admin', DELETE: 'admin' },
  '/v1/cluster/hints': { GET: 'admin' },
  '/v1/backup': { GET: 'admin' },
  '/v1/backup/changes': { POST: 'admin', DELETE: 'admin' },
  '/v1/cluster/plan': { GET: 'admin', POST: 'admin', DELETE: 'admin' },
  '/v1/cluster/apply': { POST: 'admin' },
  '/v1/cluster/discard': { POST: 'admin' },
  '/v1/cluster/close': { POST: 'admin' },
  '/v1/cluster/transfers': { GET: 'admin' },
  '/v1/tokens': { GET: 'admin', POST: 'admin' },
  '/v1/tokens/:name': { DELETE: 'admin' },
  '/v1/batch/:bucket': { POST: 'any' },
  '/v1/transaction': { POST: 'any' },
  '/v1/changes/:bucket': { GET: 'read carts', POST: 'read carts' },
  '/v1/kv/:bucket': { GET: 'read carts', POST: 'write carts' },
  '/v1/kv/:bucket/eu/7': {
    GET: 'read carts/eu/7',
    PUT: 'write carts/eu/7',
    PATCH: 'write carts/eu/7',
    DELETE: 'write carts/eu/7',
  },
  '/v1/types/counter/:bucket/eu/7': { GET: 'read carts/eu/7', POST: 'write carts/eu/7' },
  '/v1/types/set/:bucket/eu/7': { GET: 'read carts/eu/7', POST: 'write carts/eu/7' },
  '/v1/types/map/:bucket/eu/7': { GET: 'read carts/eu/7', POST: 'write carts/eu/7' },
  '/v1/collections/:bucket/eu/7': { GET: 'read carts/eu/7', PUT: 'write carts/eu/7', POST: 'write carts/eu/7' },
};

const OPERATOR = 'qt_operator_0123456789012345678901234567890123456789012';
const random = systemRandom();
let access: ClusterAccess = { isClosed: true, tokens: [] };
let http: TestServer;

beforeAll(async () => {
  const options = { operatorTokens: [OPERATOR], state: () => access };
  http = await startHttp(undefined, {}, { access: options });
});
afterEach(() => void vi.restoreAllMocks());
afterAll(() => http.server.close());

const bearer = (token: string): readonly string[] => [`Authorization: Bearer ${token}`];

/** Adds a token with these rights to the cluster, such as `read carts`, and returns it. */
function tokenFor(...rights: readonly string[]): string {
  const scopes = (kind: string) =>
    rights.filter((right) => right.startsWith(`${kind} `)).map((right) => parseScope(right.slice(kind.length + 1)));
  const rules: AccessRules = {
    read: scopes('read'),
    write: scopes('write'),
    metrics: rights.includes('metrics'),
    admin: rights.includes('admin'),
  };
  const { token, ...kept } = newToken((length) => random.bytes(length));
  const added: AccessToken = { ...kept, name: kept.id, rules };
  access = { ...access, tokens: [...access.tokens, added] };
  return token;
}

/** Returns the names of the store's methods for keys and feeds that have been called since, within this test. */
function watchStore(): () => readonly string[] {
  const { keys, feeds } = http.store;
  const spies = [
    ...(['get', 'write', 'writeAll', 'list', 'usageOf'] as const).map((name) => vi.spyOn(keys, name).mockName(name)),
    vi.spyOn(feeds, 'begin').mockName('begin'),
  ];
  return () => spies.filter(({ mock }) => mock.calls.length > 0).map((spy) => spy.getMockName());
}

const codeOf = (response: TestResponse): unknown => (response.json() as { code?: string }).code;
const detailOf = (response: TestResponse): unknown => (response.json() as { detail?: string }).detail;
const isServed = ({ status }: TestResponse): boolean => status !== 401 && status !== 403;

test('every method of every path is in the table', async () => {
  const paths = createApp('').routes.map(({ path }) => path.replace(':key{.+}', 'eu/7'));
  expect(new Set(paths)).toEqual(new Set(['/*', ...Object.keys(NEEDS)]));
  for (const [path, methods] of Object.entries(NEEDS)) {
    const { status, headers } = await http.request('OPTIONS', path.replace(':bucket', 'carts'), bearer(OPERATOR));
    const allowed = (headers.allow ?? '').split(', ').filter((method) => method !== 'HEAD');
    expect([path, status, allowed.sort()]).toEqual([path, 405, Object.keys(methods).sort()]);
  }
});

const rows = Object.entries(NEEDS).flatMap(([path, methods]) =>
  Object.entries(methods).flatMap(([method, permission]) =>
    (method === 'GET' ? ['GET', 'HEAD'] : [method]).map(
      (one) => [one, path.replace(':bucket', 'carts'), permission] as const,
    ),
  ),
);

describe.each(rows)('%s %s', (method, path, permission) => {
  const ask = (headers: readonly string[] = []): Promise<TestResponse> => http.request(method, path, headers);

  test('without a token, or with an unknown one', async () => {
    const known = tokenFor(permission);
    const wrong = [...known].map((character, index) => (index === 30 ? (character === 'a' ? 'b' : 'a') : character));
    for (const headers of [[], bearer(wrong.join('')), bearer('qt_0_0'), bearer('hunter2'), ['Authorization: x']]) {
      const response = await ask(headers);
      expect(isServed(response)).toBe(permission === 'none');
      if (permission === 'none') continue;
      expect([response.status, response.headers['www-authenticate']]).toEqual([
        401,
        expect.stringMatching(/^Basic realm=/),
      ]);
      if (method !== 'HEAD') expect(codeOf(response)).toBe('unauthorized');
    }
  });

  test('with a token for something else', async () => {
    const other = tokenFor(
      'read products',
      'write products',
      'write carts/us/',
      permission === 'admin' ? 'metrics' : 'admin',
    );
    const called = watchStore();
    const response = await ask(bearer(other));
    const isAny = permission === 'none' || permission === 'any';
    expect([isServed(response), called()]).toEqual([isAny, []]);
    if (isAny || method === 'HEAD') return;
    expect([response.status, codeOf(response)]).toEqual([403, 'forbidden']);
    expect(detailOf(response)).toBe(`the token lacks the right: ${permission}`);
  });

  test('with the right token, and with the one of the operator', async () => {
    for (const token of [tokenFor(permission), OPERATOR]) {
      expect(isServed(await ask(bearer(token)))).toBe(true);
      const basic = Buffer.from(`anybody:${token}`).toString('base64');
      expect(isServed(await ask([`authorization: basic ${basic}`]))).toBe(true);
    }
  });
});

describe('a closed cluster', () => {
  beforeAll(() => http.request('PUT', '/v1/kv/carts/eu/7', bearer(OPERATOR), 'milk'));

  test('answers preflights, which never carry a token, and lets pages send one', async () => {
    const app = await startHttp(
      undefined,
      {},
      {
        origins: ['https://app.example'],
        access: { operatorTokens: [OPERATOR], state: () => access },
      },
    );
    const asks = ['Access-Control-Request-Method: GET', 'Access-Control-Request-Headers: authorization'];
    const response = await app.request('OPTIONS', '/v1/kv/carts/eu/7', ['Origin: https://app.example', ...asks]);
    await app.server.close();
    expect([response.status, response.headers['access-control-allow-headers']]).toEqual([204, 'authorization']);
  });

  test('refuses before it reads the body', async () => {
    const token = tokenFor('read carts');
    for (const headers of [[], bearer(token)]) {
      const lines = ['PUT /v1/kv/carts/eu/7 HTTP/1.1', 'Host: n1', ...headers, 'Expect: 100-continue'];
      const responses = await http.raw(`${lines.join('\r\n')}\r\nContent-Length: 5\r\nConnection: close\r\n\r\n`);
      expect(responses.map(({ status }) => status)).toEqual([headers.length === 0 ? 401 : 403]);
      expect(responses[0]?.json()).toMatchObject({ outcome: 'not_applied' });
    }
  });

  test('does not tell whether a key exists', async () => {
    const headers = bearer(tokenFor('write carts/us/'));
    const [one, none] = [
      await http.request('GET', '/v1/kv/carts/eu/7', headers),
      await http.request('GET', '/v1/kv/carts/eu/8', headers),
    ];
    expect(one.text.replaceAll('eu/7', 'KEY')).toBe(none.text.replaceAll('eu/8', 'KEY'));
    expect(Object.keys(one.headers)).toEqual(Object.keys(none.headers));
  });

  test.each(['/v1/kv/carts/us%2F..%2Feu%2F7', '/v1/kv/carts/us/../eu/7', '/v1/kv/carts/%75s/../eu/7'])(
    'lets nobody out of a prefix by %s',
    async (path) => {
      const response = await http.request('GET', path, bearer(tokenFor('write carts/us/')));
      expect([response.status, codeOf(response)]).toEqual([400, 'bad-key']);
    },
  );

  test('lists a prefix that the token covers, and no more', async () => {
    const headers = bearer(tokenFor('read carts/eu/'));
    const list = async (query: string): Promise<unknown> => {
      const response = await http.request('GET', `/v1/kv/carts${query}`, headers);
      return response.status === 200 ? (response.json() as { keys: unknown }).keys : detailOf(response);
    };
    expect(await list('?prefix=eu/')).toEqual(['eu/7']);
    expect(await list('?prefix=eu%2F7')).toEqual(['eu/7']);
    for (const query of ['', '?start=eu/', '?prefix=eu'])
      expect(await list(query)).toMatch(/^the token lacks the right: read carts/);
  });

  test('looks at each item of a batch', async () => {
    const headers = [...bearer(tokenFor('write carts/us/', 'read carts/eu/')), 'Content-Type: application/json'];
    const items = [
      { op: 'get', key: 'eu/7' },
      { op: 'put', key: 'eu/7', value: 'x' },
      { op: 'delete', key: 'eu/7' },
      { op: 'update', key: 'eu/8', type: 'counter', operation: { increment: 1 } },
      { op: 'put', key: 'us/7', value: 'x' },
      { op: 'get', key: 'asia/7' },
    ];
    const response = await http.request('POST', '/v1/batch/carts', headers, JSON.stringify({ items }));
    const responded = (response.json() as { items: { status: number; error?: object }[] }).items;
    expect(responded.map(({ status }) => status)).toEqual([200, 403, 403, 403, 204, 403]);
    expect(responded[1]?.error).toEqual({
      title: 'Forbidden',
      code: 'forbidden',
      detail: 'the token lacks the right: write carts/eu/7',
      outcome: 'not_applied',
      retryable: false,
    });
    const other = [...bearer(tokenFor('write products')), 'Content-Type: application/json'];
    const rejected = await http.request('POST', '/v1/batch/carts', other, JSON.stringify({ items: items.slice(0, 2) }));
    expect((rejected.json() as { items: { status: number }[] }).items.map(({ status }) => status)).toEqual([403, 403]);
  });

  describe.each([
    ['a batch', '', 'application/json'],
    ['a shared request', '?shared=true', 'application/json'],
    ['a streamed batch', '', 'application/x-ndjson'],
  ])('in %s, a put above the size limit', (_, query, type) => {
    beforeAll(async () => {
      await http.store.putBucket('files', {});
      for (const key of ['eu/large', 'us/large'])
        await http.request('PUT', `/v1/kv/files/${key}`, bearer(OPERATOR), 'x'.repeat(100));
      await http.store.putBucket('files', { valueBytes: 10 });
    });

    async function put(token: string, key: string, bytes: number) {
      const item = { op: 'put', key, value: 'x'.repeat(bytes) };
      const body = JSON.stringify(type === 'application/json' ? { items: [item] } : item);
      const headers = { Authorization: `Bearer ${token}`, 'Content-Type': type };
      const url = `http://127.0.0.1:${http.port}/v1/batch/files${query}`;
      const response = await fetch(url, { method: 'POST', headers, body });
      return { status: response.status, text: await response.text() };
    }

    test('does not read a forbidden key', async () => {
      const token = tokenFor('write files/us/');
      const called = watchStore();
      for (const key of ['eu/large', 'eu/missing'])
        for (const bytes of [50, 200]) {
          const { status, text } = await put(token, key, bytes);
          expect([status, text]).toEqual([200, expect.stringContaining(`lacks the right: write files/${key}`)]);
        }
      expect(called()).toEqual([]);
      expect((await put(token, 'us/large', 200)).text).toContain('over 100 bytes');
    });

    test('does not tell the size to a token that is removed during the read', async () => {
      const token = tokenFor('write files/us/');
      const get = http.store.keys.get.bind(http.store.keys);
      vi.spyOn(http.store.keys, 'get').mockImplementationOnce((request) => {
        access = { ...access, tokens: [] };
        return get(request);
      });
      const { text } = await put(token, 'us/large', 200);
      expect(text).toContain('"code":"unauthorized"');
      expect(text).not.toContain('100 bytes');
    });
  });

  test('serves stored pages so that they can do nothing in the name of their reader', async () => {
    const page = '<script>fetch("/v1/kv/carts/eu/7").then(r => r.text()).then(alert)</script>';
    await http.request('PUT', '/v1/kv/pages/one', [...bearer(OPERATOR), 'Content-Type: text/html'], page);
    const read = await http.request('GET', '/v1/kv/pages/one', bearer(OPERATOR));
    expect([read.text, read.headers['content-security-policy']]).toEqual([page, 'sandbox']);
    // The browser gives such a page no origin, and sends `null`.
    const basic = `Authorization: Basic ${Buffer.from(`:${OPERATOR}`).toString('base64')}`;
    expect(codeOf(await http.request('GET', '/v1/kv/carts/eu/7', [basic, 'Origin: null']))).toBe('forbidden-origin');
  });

  test('does not ask a browser for its Host: no page at another name has a token', async () => {
    const browser = 'User-Agent: Mozilla/5.0';
    expect((await http.request('GET', '/v1/kv/carts/eu/7', [browser])).status).toBe(401);
    expect((await http.request('GET', '/v1/kv/carts/eu/7', [browser, ...bearer(OPERATOR)])).status).toBe(200);
  });
});

test('a token ends with its removal, also for a request that goes on', async () => {
  const token = tokenFor('write carts');
  const line = `${JSON.stringify({ op: 'get', key: 'eu/7' })}\n`;
  const head = [...bearer(token), 'Content-Type: application/x-ndjson', 'Transfer-Encoding: chunked'].join('\r\n');
  const chunk = `${line.length.toString(16)}\r\n${line}\r\n`;
  const socket = connectTo(http.port);
  socket.write(`POST /v1/batch/carts HTTP/1.1\r\nHost: n1\r\n${head}\r\n\r\n${chunk}`);
  expect(await readUntil(socket, (text) => text.includes('"status"'))).toContain('"status":200');
  access = { ...access, tokens: access.tokens.filter(({ id }) => !token.includes(id)) };
  socket.write(chunk);
  expect(await readUntil(socket, (text) => text.includes('"status"'))).toContain('"status":401');
  socket.destroy();
  expect((await http.request('GET', '/v1/kv/carts/eu/7', bearer(token))).status).toBe(401);
});

test('a node that does not know yet who may ask says so, and serves the operator', async () => {
  const options = { operatorTokens: [OPERATOR], state: () => undefined };
  const { request: ask, server } = await startHttp(undefined, {}, { access: options });
  const responses = [await ask('GET', '/v1/cluster'), await ask('GET', '/v1/cluster', bearer(tokenFor('admin')))];
  expect(responses.map(codeOf)).toEqual(['not-ready', 'not-ready']);
  expect((await ask('GET', '/v1/cluster', bearer(OPERATOR))).status).toBe(200);
  await server.close();
});

describe('an open cluster that has a secret', () => {
  let open: TestServer;
  beforeAll(async () => {
    const state = (): ClusterAccess => ({ ...access, isClosed: false });
    open = await startHttp(undefined, {}, { access: { operatorTokens: [OPERATOR], state } });
  });
  afterAll(() => open.server.close());

  test('serves requests without a token as one without a secret does, also those that a proxy has marked', async () => {
    for (const headers of [[], ['Authorization: Basic YW5uOmh1bnRlcjI='], ['Authorization: Digest username="ann"']]) {
      const { status, headers: responded } = await open.request('GET', '/v1/kv/carts', headers);
      expect(status).toBe(200);
      expect(responded).toHaveProperty('content-security-policy', 'sandbox');
    }
    const { text } = await open.request('GET', '/metrics', bearer(OPERATOR));
    expect(text).toContain('\nquorate_http_requests_without_token_total 3\n');
  });

  test('holds those who send a token to its rules, so that programs can be tried', async () => {
    expect((await open.request('GET', '/v1/kv/carts', bearer(tokenFor('read carts')))).status).toBe(200);
    expect((await open.request('GET', '/v1/kv/carts', bearer(tokenFor('read other')))).status).toBe(403);
    expect((await open.request('GET', '/v1/kv/carts', bearer('qt_0_0'))).status).toBe(401);
  });
});
