import { once } from 'node:events';
import { afterEach, describe, expect, test } from 'vitest';
import { connectTo, readUntil, requestBytes, startHttp, type TestServer } from '../../../test/support/http-server.ts';
import type { HttpOptions } from './http-context.ts';

let http: TestServer;
afterEach(() => http.server.close());

async function start(options: Partial<HttpOptions> = {}): Promise<void> {
  http = await startHttp(undefined, {}, options);
}

const head = (...headers: readonly string[]): string =>
  ['PUT /v1/buckets/b HTTP/1.1', 'Host: node', 'Content-Type: application/json', ...headers, '', ''].join('\r\n');

describe('a request that a Request cannot express', () => {
  test.each([
    ['GET /healthz HTTP/1.0', 200],
    ['GET /healthz HTTP/1.1\r\nHost: a b@c:99999', 200],
    ['GET /healthz HTTP/1.1\r\nHost: node:99999', 200],
    ['GET http://other/healthz HTTP/1.1\r\nHost: node', 200],
    ['OPTIONS * HTTP/1.1\r\nHost: node', 404],
    ['TRACE /healthz HTTP/1.1\r\nHost: node', 405],
    ['GET /ui/../v1/cluster HTTP/1.1\r\nHost: node', 404],
    ['GET /v1/%63luster HTTP/1.1\r\nHost: node', 404],
    ['GET /v1/buckets/.. HTTP/1.1\r\nHost: node', 400],
    ['GET /v1/buckets/%2561 HTTP/1.1\r\nHost: node', 400],
    ['GET /v1/buckets/%zz HTTP/1.1\r\nHost: node', 400],
    ['GET /v1/cluster HTTP/1.1\r\nHost: node\r\nContent-Length: 1', 400],
  ])('%j gets %i', async (lines, status) => {
    await start();
    const [response] = await http.raw(`${lines}\r\nConnection: close\r\n\r\n`);
    expect([response?.status, http.errors]).toEqual([status, []]);
  });
});

describe('a path of keys that is incomplete', () => {
  test.each([
    ['GET /v1/kv/', 'bad-bucket'],
    ['PUT /v1/kv//k', 'bad-bucket'],
    ['PUT /v1/kv/b/', 'bad-key'],
    ['POST /v1/kv/b/', 'method-not-allowed'],
    ['GET /v1/types/set/b/', 'bad-key'],
    ['GET /v1/types/set/b', 'not-found'],
    ['GET /v1/collections//k', 'bad-bucket'],
    ['POST /v1/batch/', 'not-found'],
    ['GET /v1/changes/b/', 'not-found'],
  ])('%s gets %s, and is named as it was sent', async (line, code) => {
    await start();
    const [response] = await http.raw(`${line} HTTP/1.1\r\nHost: node\r\nConnection: close\r\n\r\n`);
    expect(response?.json()).toMatchObject({ code, instance: line.split(' ')[1] });
  });
});

describe('a body', () => {
  test('is invited only once the head is accepted', async () => {
    await start();
    const [rejected] = await http.raw(head('Expect: 100-continue', 'Content-Length: 2', 'If-Match: *'));
    const [tooLarge] = await http.raw(head('Expect: 100-continue', 'Content-Length: 100000'));
    expect([rejected?.status, tooLarge?.status]).toEqual([409, 413]);
    const socket = connectTo(http.port);
    socket.write(head('Expect: 100-continue', 'Content-Length: 2'));
    await readUntil(socket, (text) => text.includes('100 Continue'));
    socket.end('{}');
    await readUntil(socket, (text) => text.includes('204'));
  });

  test('that is found broken before the route reads it still gets its error', async () => {
    await start();
    const [response] = await http.raw(`${head('Transfer-Encoding: chunked')}no length\r\n`);
    expect(response?.json()).toMatchObject({ code: 'bad-body' });
  });
});

describe('a response', () => {
  test('to HEAD has the length of the body that GET would return', async () => {
    await start();
    const [get, { headers, text }] = [await http.request('GET', '/healthz'), await http.request('HEAD', '/healthz')];
    expect([headers['content-length'], text]).toEqual([String(get.body.length), '']);
  });

  test('has each challenge on a line of its own, and names in their usual spelling', async () => {
    await start({ access: { operatorTokens: [], state: () => ({ isClosed: true, tokens: [] }) } });
    const socket = connectTo(http.port);
    socket.write(requestBytes('GET', '/v1/cluster'));
    const text = await readUntil(socket, (text) => text.endsWith('}'));
    expect(text.match(/^WWW-Authenticate: \w+/gm)).toEqual(['WWW-Authenticate: Bearer', 'WWW-Authenticate: Basic']);
    expect(text).toContain('\r\nQuorate-Node: ');
  });

  test('counts as one error', async () => {
    await start();
    await http.request('PUT', '/healthz');
    const { text } = await http.request('GET', '/metrics');
    expect(text.match(/^quorate_http_errors_total.*/gm)).toEqual([
      'quorate_http_errors_total{code="method-not-allowed"} 1',
    ]);
  });

  test('counts as an error of a request for data only if it is one', async () => {
    await start();
    await http.request('GET', '/readyz?quorum=perhaps');
    await http.request('GET', '/v1/kv/b/k?r=x');
    await http.request('GET', '/v1/changes/b?r=x');
    const { text } = await http.request('GET', '/metrics');
    expect(text.match(/^quorate_http_(data_)?errors_total.* [1-9]\d*$/gm)).toEqual([
      'quorate_http_errors_total{code="bad-parameter"} 3',
      'quorate_http_data_errors_total{code="bad-parameter"} 2',
    ]);
  });

  test('that is streamed waits for its client, and frees its source when the client goes', async () => {
    const ended = new EventTarget();
    let frames = 0;
    async function* endless(): AsyncGenerator<Uint8Array> {
      try {
        for (; ; frames++) yield new Uint8Array(1024 * 1024);
      } finally {
        ended.dispatchEvent(new Event('end'));
      }
    }
    await start({ backup: () => ({ objects: 1, frames: endless() }) });
    const socket = connectTo(http.port);
    socket.write(requestBytes('GET', '/v1/backup'));
    await once(socket, 'readable');
    for (let i = 0; i < 100; i++) await http.stillServes();
    // The buffers of the two sockets hold some MiB.
    expect(frames).toBeLessThan(50);
    socket.destroy();
    await once(ended, 'end');
    expect(http.errors).toEqual([]);
  });
});

test.each([
  [
    'PUT',
    '/v1/kv/mykey',
    'expected GET, HEAD, POST, not PUT: this path names a bucket, and a key is at /v1/kv/BUCKET/KEY',
  ],
  ['DELETE', '/v1/kv/mykey', expect.stringContaining('/v1/kv/BUCKET/KEY')],
  ['POST', '/v1/kv/b/k', 'expected GET, HEAD, PUT, PATCH, DELETE, not POST'],
])('the 405 of %s %s leads to the right call', async (method, path, detail) => {
  await start();
  expect((await http.request(method, path)).json()).toMatchObject({ status: 405, detail });
});
