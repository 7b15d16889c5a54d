import { text } from 'node:stream/consumers';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import {
  connectTo,
  readResponses,
  readUntil,
  requestBytes,
  startHttp,
  type TestServer,
} from '../../../../test/support/http-server.ts';

let http: TestServer;
beforeAll(async () => {
  http = await startHttp();
});
afterAll(() => http.server.close());

const PUT = 'PUT /v1/kv/b/k HTTP/1.1\r\nHost: a\r\n';
const CHUNKED = 'Transfer-Encoding: chunked\r\n\r\n';
const NEXT = requestBytes('GET', '/healthz').toString();

/** Sends the requests, half-closes, and returns all that the server sends. */
const exchange = (requests: string): Promise<string> => text(connectTo(http.port).end(requests));

async function statuses(requests: string): Promise<number[]> {
  return [...(await exchange(requests)).matchAll(/HTTP\/1\.1 (\d+)/g)].map(([, status]) => Number(status));
}

test.each([
  ['PUT /v1/kv/b/empty', 204],
  ['POST /v1/kv/b', 201],
  ['DELETE /v1/kv/b/empty', 204],
  ['DELETE /v1/cluster/drain', 200],
  ['PUT /nowhere', 404],
])('%s without a body gets the 100 Continue that it expects', async (line, status) => {
  const request = `${line} HTTP/1.1\r\nHost: a\r\nExpect: 100-continue\r\nContent-Length: 0\r\n\r\n`;
  expect(await statuses(request + NEXT)).toEqual([100, status, 200]);
});

test.each([
  `Content-Length: 1\r\n${CHUNKED}0\r\n\r\n`,
  'Content-Length: +1\r\n\r\na',
  'Content-Length : 1\r\n\r\na',
  'A: b\nContent-Length: 1\r\n\r\na',
  'A: b\r\n Content-Length: 1\r\n\r\na',
  'Transfer-Encoding: chunked, identity\r\n\r\n0\r\n\r\n',
  `${CHUNKED}1\na\r\n0\r\n\r\n`,
  `${CHUNKED}1\r\nabc0\r\n\r\n`,
])('a request whose end a proxy might see elsewhere is rejected, and is the last: %j', async (rest) => {
  expect(await statuses(PUT + rest + NEXT)).toEqual([400]);
});

test.each([
  ['blank lines', '', '\r\n', 431],
  ['spaces before a value', `${PUT}A:`, ' ', 431],
  ['extensions of a chunk', `${PUT}${CHUNKED}1;`, 'a', 400],
  ['trailers', `${PUT}${CHUNKED}0\r\n`, 'A: b\r\n', 431],
])('%s have a limit', async (_, start, repeated, status) => {
  expect((await http.raw(start + repeated.repeat(70_000)))[0]?.status).toBe(status);
});

test('a client that has half-closed learns of a syntax error after the responses that are due', async () => {
  expect(await statuses(`${PUT}\r\n${PUT}\r\nnonsense\r\n\r\n`)).toEqual([204, 204, 400]);
});

test('the lines of a batch before a syntax error are served', async () => {
  const line = '{"op":"delete","key":"k"}\n';
  const head = `POST /v1/batch/b HTTP/1.1\r\nHost: a\r\nContent-Type: application/x-ndjson\r\n${CHUNKED}`;
  const response = await exchange(`${head}${line.length.toString(16)}\r\n${line}\r\nnonsense`);
  expect(response).toMatch(/"status":204.*"bad-body"/s);
});

describe('a persistent connection of HTTP/1.0', () => {
  const rest = 'HTTP/1.0\r\nConnection: keep-alive\r\nAccept: application/x-ndjson\r\n\r\n';

  test('stays open after a response without a body', async () => {
    expect(await statuses(`DELETE /v1/kv/b/k ${rest}${NEXT}`)).toEqual([204, 200]);
  });

  test('ends with a streamed response', async () => {
    expect(await statuses(`GET /v1/kv/b ${rest}${NEXT}`)).toEqual([200]);
  });
});

test('a request that offers an upgrade is served with its body, and so is the next', async () => {
  const socket = connectTo(http.port);
  socket.write(`${PUT}Connection: Upgrade\r\nUpgrade: h2c\r\nContent-Length: 5\r\n\r\nvalue`.replace('/k ', '/h2c '));
  await readUntil(socket, (received) => received.includes('204'));
  expect(await readResponses(socket, requestBytes('GET', '/v1/kv/b/h2c'))).toMatchObject([{ text: 'value' }]);
});

test('a request right behind an offer of an upgrade is served, or its client is told that it was not', async () => {
  const responses = await exchange(`${PUT}Connection: Upgrade\r\nUpgrade: h2c\r\nContent-Length: 1\r\n\r\nv${NEXT}`);
  expect(responses).toMatch(/^HTTP\/1\.1 204 .*(Connection: close|HTTP\/1\.1 200)/s);
});

test('an empty line after a request leaves the connection idle', async ({ onTestFinished }) => {
  const { server, port } = await startHttp(undefined, { idleMs: 1000, progressMs: 200 });
  onTestFinished(() => server.close());
  const socket = connectTo(port);
  socket.write(`${PUT}Content-Length: 1\r\n\r\nv`);
  await readUntil(socket, (received) => received.includes('204'));
  expect(await readResponses(socket, '\r\n')).toEqual([]);
});
