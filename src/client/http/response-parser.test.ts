import { get, type IncomingMessage } from 'node:http';
import { Duplex } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import fc from 'fast-check';
import { expect, it } from 'vitest';
import { ResponseParser, TEXT_BYTES_MAX } from './response-parser.ts';

function parsed(text: string, pieceBytes = text.length) {
  const result = { status: 0, headers: {}, keepsAlive: false, body: '', continues: 0, excessBytes: 0 };
  const parser = new ResponseParser({
    onContinue: () => result.continues++,
    onHead: (head) => Object.assign(result, head, { headers: Object.fromEntries(head.headers) }),
    onBody: (bytes) => {
      result.body += bytes.toString('latin1');
    },
  });
  for (let at = 0; at < text.length; at += pieceBytes)
    result.excessBytes += parser.parse(Buffer.from(text.slice(at, at + pieceBytes), 'latin1'));
  return { ...result, isComplete: parser.isComplete };
}

async function parsedByNode(text: string) {
  const socket = new Duplex({ read: () => {}, write: (_bytes, _encoding, done) => done() });
  socket.push(text, 'latin1');
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    get({ createConnection: () => socket }, resolve).on('error', reject);
  });
  return { status: response.statusCode, headers: response.headers, body: (await buffer(response)).toString('latin1') };
}

const OK = 'HTTP/1.1 200 OK\r\n';
const CHUNKED = `${OK}Transfer-Encoding: chunked\r\n\r\n`;

const headerLine = fc
  .tuple(
    fc.constantFrom('ETag', 'content-type', 'X-A', 'x-a', "x_!'"),
    fc.string({ unit: fc.constantFrom(...'a:, \t\xa0\xff') }),
  )
  .map(([name, value]) => `${name}:${value}\r\n`);
const content = fc.string({ unit: fc.constantFrom('\r\n', '\r', '0', '\0', '\xff', OK), minLength: 1 });
const chunk = fc
  .tuple(content, fc.constantFrom('', ';a=b'))
  .map(([text, extension]) => `${text.length.toString(16)}${extension}\r\n${text}\r\n`);
const response = fc
  .tuple(
    fc.constantFrom('', 'HTTP/1.1 100 Continue\r\n\r\n', 'HTTP/1.1 103 Early Hints\r\nLink: </>\r\n\r\n'),
    fc.constantFrom(OK, 'HTTP/1.1 404 \r\n', 'HTTP/1.1 503\r\n'),
    fc.array(headerLine),
    fc.oneof(
      fc.constant('Content-Length: 0\r\n\r\n'),
      content.map((text) => `Content-Length: ${text.length}\r\n\r\n${text}`),
      fc
        .tuple(fc.array(chunk), fc.constantFrom('', 'X-Trailer: 1\r\n'))
        .map(([chunks, trailer]) => `Transfer-Encoding: chunked\r\n\r\n${chunks.join('')}0\r\n${trailer}\r\n`),
    ),
  )
  .map((parts) => parts.flat().join(''));

it('reads a response as node:http does, however it is split', async () => {
  await fc.assert(
    fc.asyncProperty(response, fc.integer({ min: 1, max: 300 }), async (text, pieceBytes) => {
      const expected = { ...(await parsedByNode(text)), isComplete: true, excessBytes: OK.length };
      expect(parsed(text + OK, pieceBytes)).toMatchObject(expected);
    }),
    { numRuns: 500 },
  );
});

it('never takes a part of a response for the whole', () => {
  fc.assert(fc.property(response, fc.nat(), (text, cut) => !parsed(text.slice(0, cut % text.length)).isComplete));
});

it('reports no interim response but 100', () => {
  expect(parsed('HTTP/1.1 102 Processing\r\n\r\nHTTP/1.1 100 Continue\r\n\r\n')).toMatchObject({
    continues: 1,
    status: 0,
  });
});

it.each([204, 304])('expects no body with status %d', (status) => {
  expect(parsed(`HTTP/1.1 ${status} X\r\nContent-Length: 5\r\n\r\n`).isComplete).toBe(true);
});

it.each([
  ['1.1', '', true],
  ['1.1', 'TE, Close', false],
  ['1.0', '', false],
  ['1.0', 'Keep-Alive', true],
])('knows whether HTTP/%s with "Connection: %s" stays open', (version, connection, keepsAlive) => {
  expect(parsed(`HTTP/${version} 204 X\r\nConnection: ${connection}\r\n\r\n`).keepsAlive).toBe(keepsAlive);
});

it.each([
  ['another protocol', '-ERR unknown command\r\n'],
  ['an upgrade', 'HTTP/1.1 101 Switching Protocols\r\n\r\n'],
  ['bare line feeds', 'HTTP/1.1 200 OK\nContent-Length: 0\n\n'],
  ['a folded line', `${OK}A: b\r\n c\r\n\r\n`],
  ['a space before a colon', `${OK}Content-Length : 0\r\n\r\n`],
  ['a control character', `${OK}A: \0\r\n\r\n`],
  ['two lengths', `${OK}Content-Length: 1\r\nContent-Length: 2\r\n\r\n`],
  ['a negative length', `${OK}Content-Length: -1\r\n\r\n`],
  ['a length with chunks', `${OK}Content-Length: 1\r\nTransfer-Encoding: chunked\r\n\r\n`],
  ['a malformed chunk size', `${CHUNKED}1x\r\n`],
  ['a chunk over its size', `${CHUNKED}1\r\nab\r\n`],
  ['an endless head', `${OK}A: ${'a'.repeat(TEXT_BYTES_MAX)}`],
  ['an endless chunk size', `${CHUNKED}1;${'a'.repeat(2 * TEXT_BYTES_MAX)}`],
])('rejects %s', (_what, text) => {
  expect(() => parsed(text, 4096)).toThrow('not valid HTTP');
});
