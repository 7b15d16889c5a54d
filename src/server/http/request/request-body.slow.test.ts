import fc from 'fast-check';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import {
  connectTo,
  parseResponses,
  readResponses,
  readUntil,
  requestBytes,
  startHttp,
  type TestServer,
} from '../../../../test/support/http-server.ts';
import { MemoryNodeApi } from '../../../../test/support/memory-node-api.ts';
import type { WriteRequest, WriteResult } from '../../../replication/coordinator/api.ts';
import { parseJson } from './request-body.ts';

class CountingStore extends MemoryNodeApi {
  writes = 0;

  override write(request: WriteRequest): Promise<WriteResult> {
    this.writes++;
    return super.write(request);
  }
}

const store = new CountingStore();
let http: TestServer;
beforeAll(async () => {
  http = await startHttp(store, { valueBytes: 1000, bodyBytes: 5000, progressMs: 100 });
  await store.putBucket('small', { valueBytes: 10 });
});
afterAll(() => http.server.close());

const put = (headers: readonly string[], rest = ''): string =>
  `${requestBytes('PUT', '/v1/kv/b/k', headers).toString('latin1')}${rest}`;

/** The only problem in the response to these bytes. Nothing is written, and the node continues to serve. */
async function problemOf(bytes: string | Buffer): Promise<unknown> {
  const before = store.writes;
  const responses = (await http.raw(bytes)).map((response) => ({
    connection: response.headers.connection,
    ...problem(response),
  }));
  expect(responses).toHaveLength(1);
  expect(store.writes).toBe(before);
  expect(await http.stillServes()).toBe(true);
  return responses[0];
}

const problem = (response: { json(): unknown }): object => response.json() as object;

describe('a value over the limit', () => {
  test('is 413, and the connection ends', async () => {
    expect((await http.request('PUT', '/v1/kv/b/k', [], 'x'.repeat(1000))).status).toBe(204);
    const request = requestBytes('PUT', '/v1/kv/b/k', ['Connection: keep-alive'], 'x'.repeat(1001));
    expect(await problemOf(request)).toMatchObject({ status: 413, code: 'value-too-large', connection: 'close' });
  });

  test('is measured by the bucket when that allows less', async () => {
    expect((await http.request('PUT', '/v1/kv/small/k', [], 'x'.repeat(10))).status).toBe(204);
    expect((await http.request('PUT', '/v1/kv/small/k', [], 'x'.repeat(11))).status).toBe(413);
    expect((await http.request('POST', '/v1/kv/small', [], 'x'.repeat(11))).status).toBe(413);
  });

  test('is refused before 100 Continue', async () => {
    const head = put(['Expect: 100-continue', 'Content-Length: 1001', 'Connection: keep-alive']);
    expect(await problemOf(head)).toMatchObject({ status: 413, code: 'value-too-large', connection: 'close' });
  });

  test('is found while its chunks arrive', async () => {
    const chunk = `1f4\r\n${'x'.repeat(500)}\r\n`;
    const bytes = put(['Transfer-Encoding: chunked', 'Connection: keep-alive'], chunk.repeat(3));
    expect(await problemOf(bytes)).toMatchObject({ status: 413, code: 'value-too-large', connection: 'close' });
  });

  test('of any size lets the client read the answer', async () => {
    const request = requestBytes('PUT', '/v1/kv/b/k', ['Connection: keep-alive'], Buffer.alloc(3_000_000));
    expect(await problemOf(request)).toMatchObject({ status: 413 });
  });
});

describe('100 Continue', () => {
  test('invites the body when it will be taken', async () => {
    const socket = connectTo(http.port);
    const continued = readUntil(socket, (text) => text.endsWith('\r\n\r\n'));
    socket.write(put(['Expect: 100-continue', 'Content-Length: 4']));
    expect(await continued).toBe('HTTP/1.1 100 Continue\r\n\r\n');
    expect((await readResponses(socket, 'body')).map(({ status }) => status)).toEqual([204]);
    expect((await http.request('GET', '/v1/kv/b/k')).text).toBe('body');
  });

  test('is not sent when the request is refused for another reason', async () => {
    const bytes = put(['Expect: 100-continue', 'Content-Length: 4', 'If-Match: "x"', 'Connection: keep-alive']);
    expect(await problemOf(bytes)).toMatchObject({ status: 409, connection: 'close' });
  });
});

describe('a body in chunks', () => {
  test('is put together', async () => {
    const chunked = put(['Transfer-Encoding: chunked'], '3\r\nabc\r\n2;ext=1\r\nde\r\n0\r\nTrailer: x\r\n\r\n');
    expect((await http.raw(chunked)).map(({ status }) => status)).toEqual([204]);
    expect((await http.request('GET', '/v1/kv/b/k')).text).toBe('abcde');
  });

  const chunked = (method: string, path: string, ...pieces: string[]) =>
    requestBytes(method, path, ['Transfer-Encoding: chunked']) +
    [...pieces, ''].map((piece) => `${piece.length.toString(16)}\r\n${piece}\r\n`).join('');
  const statusOf = async (request: string) => (await http.raw(request))[0]?.status;

  test.each([
    ['GET', '/v1/kv/b/absent', 404],
    ['GET', '/v1/kv/b', 200],
    ['GET', '/v1/types/set/b/absent', 404],
    ['DELETE', '/v1/kv/b/absent', 204],
    ['GET', '/v1/cluster', 200],
  ])('counts as none if it is empty: %s %s', async (method, path, status) => {
    expect(await statusOf(chunked(method, path))).toBe(status);
    expect(await problemOf(chunked(method, path, 'x'))).toMatchObject({ status: 400, code: 'bad-body' });
  });

  test("may be as large as its key's value, if the bucket's limit was lowered", async () => {
    await http.request('PUT', '/v1/kv/lowered/k', [], 'x'.repeat(30));
    await http.store.putBucket('lowered', { valueBytes: 10 });
    expect(await statusOf(chunked('PUT', '/v1/kv/lowered/k', 'y'.repeat(20), 'z'.repeat(11)))).toBe(413);
    expect(await statusOf(chunked('PUT', '/v1/kv/lowered/k', 'y'.repeat(20), 'z'))).toBe(204);
    expect((await http.request('GET', '/v1/kv/lowered/k')).text).toBe(`${'y'.repeat(20)}z`);
  });

  test('that is not valid HTTP is a problem, and nothing is written', async () => {
    const bytes = put(['Transfer-Encoding: chunked', 'Connection: keep-alive'], '3\r\nabc\r\nzz\r\n');
    expect(await problemOf(bytes)).toMatchObject({ status: 400, code: 'bad-body', connection: 'close' });
  });

  test('arriving byte by byte is the same', async () => {
    const socket = connectTo(http.port);
    const responses = readResponses(socket, '');
    for (const byte of put(['Content-Length: 6'], 'slowly')) {
      await new Promise<void>((resolve) => socket.write(byte, () => resolve()));
    }
    expect((await responses).map(({ status }) => status)).toEqual([204]);
    expect((await http.request('GET', '/v1/kv/b/k')).text).toBe('slowly');
  });
});

describe('half a body', () => {
  test('writes nothing when the client goes away', async () => {
    const before = store.writes;
    const socket = connectTo(http.port);
    await new Promise<void>((resolve) => socket.write(put(['Content-Length: 10'], 'half'), () => resolve()));
    await new Promise<void>((resolve) => socket.once('close', resolve).destroy());
    expect(await http.stillServes()).toBe(true);
    expect(store.writes).toBe(before);
  });

  test('writes nothing when the client ends its side, and says so', async () => {
    const before = store.writes;
    const socket = connectTo(http.port);
    const responses = readResponses(socket, put(['Content-Length: 10'], 'half'));
    socket.end();
    expect((await responses).map((response) => [response.status, problem(response)])).toMatchObject([
      [400, { code: 'bad-body' }],
    ]);
    expect(store.writes).toBe(before);
  });

  test('writes nothing when the rest does not come in time, and says so', async () => {
    const response = await problemOf(put(['Content-Length: 10', 'Connection: keep-alive'], 'half'));
    expect(response).toMatchObject({ status: 408, code: 'request-timeout', connection: 'close' });
  });
});

test('half a head is answered when the rest does not come in time', async () => {
  expect(await problemOf('GET /healthz HT')).toMatchObject({ status: 408, connection: 'close' });
});

test('bodies over what the node holds at once are 429, and taken again afterwards', async () => {
  const sockets = Array.from({ length: 5 }, () => connectTo(http.port));
  const held = sockets.map((socket) => {
    const invited = readUntil(socket, (text) => text.includes('100 Continue'));
    socket.write(put(['Expect: 100-continue', 'Content-Length: 1000']));
    return invited;
  });
  await Promise.all(held);
  const rejected = await http.request('PUT', '/v1/kv/b/k', [], 'x');
  expect([rejected.status, rejected.headers['retry-after'], problem(rejected)]).toMatchObject([
    429,
    '1',
    { code: 'overloaded' },
  ]);
  const responses = await Promise.all(sockets.map((socket) => readResponses(socket, 'x'.repeat(1000))));
  expect(responses.flat().map(({ status }) => status)).toEqual([204, 204, 204, 204, 204]);
  expect((await http.request('PUT', '/v1/kv/b/k', [], 'x')).status).toBe(204);
  expect((await http.request('GET', '/metrics')).text).toContain('quorate_http_body_bytes 0');
});

test('answers are parsed to the byte', () => {
  expect(() => parseResponses(Buffer.from('HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nhalf'))).toThrow('half a body');
});

test('a document may have as many values as are allowed, however they are written, and not one more', () => {
  const indents = fc.constantFrom(undefined, ' ');
  fc.assert(
    fc.property(fc.jsonValue({ noUnicodeString: false }), indents, (document, indent) => {
      const json = Buffer.from(JSON.stringify(document, null, indent));
      const values = valuesIn(document);
      expect(parseJson(json, 'body', values)).toEqual(JSON.parse(json.toString()));
      if (values > 0) expect(() => parseJson(json, 'body', values - 1)).toThrow(`over ${values - 1} values`);
    }),
  );
});

function valuesIn(document: unknown): number {
  if (typeof document !== 'object' || document === null) return 0;
  return Object.values(document).reduce<number>((sum, value) => sum + 1 + valuesIn(value), 0);
}
