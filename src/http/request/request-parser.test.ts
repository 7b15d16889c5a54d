import { createHash } from 'node:crypto';
import { createServer } from 'node:http';
import { Duplex } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { LLHTTP_BASE64 } from '../../system/llhttp/vendor/llhttp-wasm.ts';
import type { IncomingRequest } from './incoming-request.ts';
import { RequestParser } from './request-parser.ts';

const LIMIT = 16 * 1024;

interface Parsed {
  readonly method: string | undefined;
  readonly target: string | undefined;
  readonly headers: readonly string[];
  readonly body: string;
}

/** The complete requests in these reads. */
function parse(reads: readonly string[], parser = new RequestParser(LIMIT)): Parsed[] {
  const requests = new Set<IncomingRequest>();
  for (const read of reads) {
    for (let rest = Buffer.from(read, 'latin1'); rest.length > 0; ) {
      rest = rest.subarray(parser.parse(rest));
      if (parser.request?.isComplete) requests.add(parser.request);
    }
  }
  return [...requests].map((request) => {
    let body = '';
    request.read({ onPiece: (piece) => (body += piece.toString('latin1')), onEnd() {} });
    return { method: request.method, target: request.target, headers: request.rawHeaders, body };
  });
}

function parseWithNode(text: string, count: number): Promise<Parsed[]> {
  return new Promise((resolve, reject) => {
    const requests: Promise<Parsed>[] = [];
    const server = createServer({ requireHostHeader: false }, (request) => {
      const { method, url: target, rawHeaders: headers } = request;
      requests.push(buffer(request).then((body) => ({ method, target, headers, body: body.toString('latin1') })));
      if (requests.length === count) resolve(Promise.all(requests));
    });
    const socket = new Duplex({ read() {}, write: (_bytes, _encoding, done) => done() });
    server.on('clientError', reject).emit('connection', socket);
    socket.push(Buffer.from(text, 'latin1'));
  });
}

const textOf = (characters: string, minLength = 0) => fc.string({ unit: fc.constantFrom(...characters), minLength });
const header = fc.tuple(textOf('Xy-1', 1), textOf('ab :\t\xa0\xff')).map(([name, value]) => `${name}:${value}\r\n`);
const piece = textOf('a0\r\n\xff', 1);
const framedBody = fc.oneof(
  fc.constant('\r\n'),
  piece.map((body) => `Content-Length: ${body.length}\r\n\r\n${body}`),
  fc.tuple(fc.array(piece), fc.constantFrom('', ';a=b'), fc.array(header, { maxLength: 2 })).map((parts) => {
    const [pieces, extension, trailers] = parts;
    const chunks = pieces.map((one) => `${one.length.toString(16)}${extension}\r\n${one}\r\n`);
    return `Transfer-Encoding: chunked\r\n\r\n${chunks.join('')}0\r\n${trailers.join('')}\r\n`;
  }),
);
const request = fc
  .tuple(fc.constantFrom('GET', 'PUT', 'PATCH', '\r\nPOST'), textOf('a/%?='), fc.array(header), framedBody)
  .map(([method, path, headers, body]) => `${method} /${path} HTTP/1.1\r\n${headers.join('')}${body}`);

test('requests are read as node:http reads them, however their bytes arrive', async () => {
  const requests = fc.array(request, { minLength: 1, maxLength: 4 });
  const property = fc.asyncProperty(requests, fc.array(fc.nat(400)), async (sent, cuts) => {
    const text = sent.join('');
    const ends = [...cuts.toSorted((a, b) => a - b), text.length];
    const expected = await parseWithNode(text, sent.length);
    expect(parse(ends.map((end, i) => text.slice(ends[i - 1] ?? 0, end)))).toEqual(expected);
    expect(parse([...text])).toEqual(expected);
  });
  await fc.assert(property, { seed: 1, numRuns: 300 });
});

test('the requests after an offer to upgrade are HTTP, too', () => {
  const offer = 'PUT / HTTP/1.1\r\nConnection: Upgrade\r\nUpgrade: h2c\r\n';
  const text = `${offer}\r\n${offer}Content-Length: 1\r\n\r\na${offer}Transfer-Encoding: chunked\r\n\r\n1\r\nb\r\n0\r\n\r\n`;
  expect(parse([text.repeat(2)]).map(({ body }) => body)).toEqual(['', 'a', 'b', '', 'a', 'b']);
});

test('a read may be larger than the memory for input', () => {
  const body = 'abc'.repeat(100_000);
  expect(parse([`PUT / HTTP/1.1\r\nContent-Length: ${body.length}\r\n\r\n${body}`])).toMatchObject([{ body }]);
});

test('parsers do not disturb each other, also when their memory grows', () => {
  const first = new RequestParser(LIMIT);
  expect(parse(['GET /first HTTP/1.1\r\nA'], first)).toEqual([]);
  const others = Array.from({ length: 50_000 }, () => new RequestParser(LIMIT));
  expect(parse(['PUT /last HTTP/1.1\r\n\r\n'], others.at(-1))).toMatchObject([{ method: 'PUT', target: '/last' }]);
  for (const other of others) other.free();
  expect(parse(['b: c\r\n\r\n'], first)).toMatchObject([{ method: 'GET', target: '/first', headers: ['Ab', 'c'] }]);
});

describe('bytes that never become a head or a body have a limit', () => {
  const chunked = 'PUT / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n';
  test.each([
    ['blank lines', '', '\r\n', 'headers-too-large'],
    ['a target', 'GET /', 'a', 'headers-too-large'],
    ['space before a value', 'GET / HTTP/1.1\r\nA:', ' ', 'headers-too-large'],
    ['the size of a chunk', chunked, '0', 'bad-body'],
    ['its extension', `${chunked}1;`, 'a', 'bad-body'],
    ['trailers', `${chunked}0\r\n`, 'A: b\r\n', 'bad-body'],
  ])('%s', (_, start, repeated, code) => {
    const reads = [start, ...Array.from({ length: 20 }, () => repeated.repeat(1000))];
    expect(() => parse(reads)).toThrow(expect.objectContaining({ code }));
  });
});

test.each([
  'Content-Length: 1\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n',
  'Transfer-Encoding: chunked\r\nContent-Length: 1\r\n\r\n0\r\n\r\n',
  'Content-Length: +1\r\n\r\na',
  'Content-Length: 1 1\r\n\r\na',
  'Content-Length: 99999999999999999999\r\n\r\n',
  'Content-Length : 1\r\n\r\na',
  'A: b\nContent-Length: 1\r\n\r\na',
  'A: b\rContent-Length: 1\r\n\r\na',
  'A: b\r\n Content-Length: 1\r\n\r\na',
  'A: b\r\n\rXGET / HTTP/1.1\r\n\r\n',
  'Transfer-Encoding: chunked, identity\r\n\r\n0\r\n\r\n',
  'Transfer-Encoding: chunked\r\n\r\n1\na\r\n0\r\n\r\n',
  'Transfer-Encoding: chunked\r\n\r\n1\r\nabc0\r\n\r\n',
  'Transfer-Encoding: chunked\r\n\r\n1;\nb\r\na\r\n0\r\n\r\n',
])('a request whose end a proxy might see elsewhere is rejected: %j', (rest) => {
  expect(() => parse([`PUT / HTTP/1.1\r\n${rest}`])).toThrow('not valid HTTP');
});

test('the parser is the published one', () => {
  const code = Buffer.from(LLHTTP_BASE64, 'base64');
  expect(createHash('sha256').update(code).digest('hex')).toBe(
    'ab4573a06c43574936dc98c3943b10a4ee32798e9797329e9f327e5f64115f54',
  );
});
