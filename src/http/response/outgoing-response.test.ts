import { type AddressInfo, connect, createServer } from 'node:net';
import { text } from 'node:stream/consumers';
import { describe, expect, test } from 'vitest';
import { StoreError } from '../../errors.ts';
import { IncomingRequest } from '../request/incoming-request.ts';
import { RequestContext } from '../request/request-context.ts';
import { sendProblem } from './response.ts';

const DATE = 'Date: Thu, 01 Jan 1970 00:00:00 GMT';
const requestOf = (method = 'GET', isHttp11 = true, headers: string[] = []) =>
  new IncomingRequest(method, '/', isHttp11, headers, true);

/** The lines that a client receives. */
async function received(request: IncomingRequest, respond: (ctx: RequestContext) => void): Promise<string[]> {
  const server = createServer((socket) => {
    const source = { socket, mayStayOpen: true, wallMs: () => 0, sentMs: () => 0, watchedUntilMs: () => 0, next() {} };
    respond(new RequestContext(source, request, 0, 0));
    socket.end();
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  try {
    return (await text(connect((server.address() as AddressInfo).port, '127.0.0.1'))).split('\r\n');
  } finally {
    server.close();
  }
}

describe('a response without a body', () => {
  test.each([
    ['GET', 201, 'Created', ['Content-Length: 0']],
    ['GET', 204, 'No Content', []],
    ['GET', 304, 'Not Modified', []],
    ['HEAD', 200, 'OK', []],
  ])('to %s with %i has a length only if it could have one', async (method, status, reason, length) => {
    const lines = await received(requestOf(method), ({ outgoing }) => outgoing.send(status, []));
    expect(lines).toEqual([`HTTP/1.1 ${status} ${reason}`, DATE, 'Connection: keep-alive', ...length, '', '']);
  });
});

describe('a streamed response', () => {
  const stream = ({ outgoing }: RequestContext): void => {
    outgoing.begin(200, []);
    for (const content of ['€'.repeat(6), '', Buffer.from('b')]) outgoing.write(content);
    outgoing.end('c');
  };

  test('has chunks, none of which is empty before the last', async () => {
    const head = ['HTTP/1.1 200 OK', DATE, 'Connection: keep-alive', 'Transfer-Encoding: chunked', ''];
    expect(await received(requestOf(), stream)).toEqual([...head, '12', '€€€€€€', '1', 'b', '1', 'c', '0', '', '']);
  });

  test('ends with the connection in HTTP/1.0', async () => {
    const lines = await received(requestOf('GET', false), stream);
    expect(lines).toEqual(['HTTP/1.1 200 OK', DATE, 'Connection: close', '', '€€€€€€bc']);
  });

  test('that cannot be finished ends the connection, without its last chunk', async () => {
    const lines = await received(requestOf(), (ctx) => {
      ctx.outgoing.begin(200, []);
      ctx.outgoing.write('ab');
      sendProblem(ctx, new StoreError('internal', 'no more'), []);
    });
    expect(lines.slice(-3)).toEqual(['2', 'ab', '']);
  });
});

test.each([
  ['X', 'a\r\nSet-Cookie: b'],
  ['X', 'a\n'],
  ['X', '\u010a'],
  ['X: a\r\nY', 'b'],
  ['', 'b'],
])('the header %j: %j is not sent, and an error still can be', async (name, value) => {
  const lines = await received(requestOf(), ({ outgoing }) => {
    expect(() => outgoing.send(204, [name, value])).toThrow('invalid header');
    outgoing.send(500, []);
  });
  expect(lines[0]).toBe('HTTP/1.1 500 Internal Server Error');
});

test('a client that waits for 100 Continue in vain is disconnected', async () => {
  const request = requestOf('PUT', true, ['expect', '100-Continue']);
  expect(await received(request, ({ outgoing }) => outgoing.send(204, []))).toContain('Connection: close');
});
