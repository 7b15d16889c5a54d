import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { runs } from '../../../../test/support/times.ts';
import { ARGUMENT_BYTES, ProtocolError, type Request, type RequestLimits, RequestParser } from './request-parser.ts';

const LIMITS: RequestLimits = { arguments: 8, bytes: 64 };

const encoded = (...args: readonly string[]): string =>
  `*${args.length}\r\n${args.map((arg) => `$${arg.length}\r\n${arg}\r\n`).join('')}`;

const bytes = (text: string): Buffer => Buffer.from(text, 'latin1');

/** Parses a stream that arrives in these pieces. */
function parse(pieces: readonly string[], limits = LIMITS): { requests: Request[]; error?: string } {
  const parser = new RequestParser(limits);
  const requests: Request[] = [];
  try {
    for (const piece of pieces) parser.push(bytes(piece), (request) => requests.push(request) > 0);
    return { requests };
  } catch (error) {
    if (!(error instanceof ProtocolError)) throw error;
    return { requests, error: error.message };
  }
}

it('reads commands that come together, one after another', () => {
  expect(parse([encoded('GET', 'a') + encoded('SET', 'a', 'x\r\n\0\xff') + encoded('PING')]).requests).toEqual([
    ['GET', 'a'],
    ['SET', 'a', 'x\r\n\0\xff'],
    ['PING'],
  ]);
});

it('reads the same wherever the stream is cut', () => {
  const stream =
    encoded('SET', 'key', '$3\r\n*1\r\n') + encoded('') + encoded('SET', 'k', 'v'.repeat(70)) + encoded('PING');
  const whole = parse([stream]);
  expect(whole.requests).toEqual([['SET', 'key', '$3\r\n*1\r\n'], [''], undefined, ['PING']]);
  for (let first = 0; first <= stream.length; first++)
    for (let second = first; second <= stream.length; second += 7)
      expect(parse([stream.slice(0, first), stream.slice(first, second), stream.slice(second)])).toEqual(whole);
  expect(parse([...stream])).toEqual(whole);
});

it('reads lines of words, and passes over what is empty', () => {
  const lines = ['PING', '', '  GET a  ', `ECHO "a b\\x41\\n\\"" 'it\\'s "'`, '\t', 'SET k \xc3\xa0'];
  const stream = `\r\n${encoded('PING')}\r\n*0\r\n*-1\r\n${lines.join('\r\n')}\nQUIT\n`;
  const requests = [
    ['PING'],
    ['PING'],
    ['GET', 'a'],
    ['ECHO', 'a bA\n"', `it's "`],
    ['SET', 'k', '\xc3\xa0'],
    ['QUIT'],
  ];
  expect(parse([stream], { arguments: 8, bytes: 100 })).toEqual({ requests });
  expect(parse([...stream], { arguments: 8, bytes: 100 })).toEqual({ requests });
});

it('reads whatever was written, in any pieces', () => {
  const text = fc.string({
    unit: fc.integer({ min: 0, max: 255 }).map((byte) => String.fromCharCode(byte)),
    maxLength: 12,
  });
  const commands = fc.array(fc.array(text, { minLength: 1, maxLength: 5 }), { maxLength: 5 });
  fc.assert(
    fc.property(commands, fc.infiniteStream(fc.integer({ min: 1, max: 9 })), (requests, lengths) => {
      let rest = requests.map((args) => encoded(...args)).join('');
      const pieces: string[] = [];
      while (rest !== '') {
        const length = lengths.next().value;
        pieces.push(rest.slice(0, length));
        rest = rest.slice(length);
      }
      expect(parse(pieces).requests).toEqual(requests);
    }),
    { numRuns: runs(2000) },
  );
});

it('never holds more than its limits, and fails only as a protocol does, whatever comes', () => {
  const part = fc.constantFrom(
    '*',
    '$',
    '\r',
    '\n',
    '\r\n',
    '0',
    '1',
    '3',
    '9',
    '-',
    'GET',
    '*1\r\n',
    '$3\r\n',
    'x'.repeat(50),
  );
  fc.assert(
    fc.property(fc.array(part, { maxLength: 40 }), (pieces) => {
      const parser = new RequestParser(LIMITS);
      const take = (request: Request) => {
        expect(request?.length ?? 1).toBeLessThanOrEqual(LIMITS.arguments);
        expect(request?.join('').length ?? 0).toBeLessThanOrEqual(LIMITS.bytes);
        return true;
      };
      try {
        for (const piece of pieces) {
          parser.push(bytes(piece), take);
          expect(parser.heldBytes).toBeLessThanOrEqual(2 * LIMITS.bytes + 64 + ARGUMENT_BYTES * LIMITS.arguments);
        }
      } catch (error) {
        expect(error).toBeInstanceOf(ProtocolError);
      }
    }),
    { numRuns: runs(5000) },
  );
});

it('stops after any command, and continues with the rest, however the input is split', () => {
  const input = `${encoded('GET', 'a')}PING\r\n\r\n${encoded('SET', 'a', 'x'.repeat(100))}${encoded('GET', 'b')}`;
  for (let cut = 0; cut <= input.length; cut++) {
    const parser = new RequestParser(LIMITS);
    const requests: Request[] = [];
    for (const piece of [input.slice(0, cut), input.slice(cut)]) {
      for (let rest: Buffer | undefined = bytes(piece); rest !== undefined; ) {
        const before = requests.length;
        rest = parser.push(rest, (request) => requests.push(request) < 0);
        expect(requests.length - before).toBeLessThanOrEqual(1);
      }
    }
    expect(requests).toEqual([['GET', 'a'], ['PING'], undefined, ['GET', 'b']]);
  }
});

describe('takes no memory for what was only announced:', () => {
  it('a long argument', () => {
    const parser = new RequestParser({ arguments: 8, bytes: 1e9 });
    parser.push(bytes('*2\r\n$3\r\nGET\r\n$500000000\r\nabc'), () => true);
    expect(parser.heldBytes).toBeLessThan(100);
  });

  it('a command over the limit, which is passed over', () => {
    const parser = new RequestParser(LIMITS);
    const requests: Request[] = [];
    const take = (request: Request) => requests.push(request) > 0;
    parser.push(bytes(`*2\r\n$3\r\nSET\r\n$1000000\r\n`), take);
    for (let i = 0; i < 1000; i++) {
      parser.push(Buffer.alloc(1000, 'x'), take);
      expect(parser.heldBytes).toBe(0);
    }
    parser.push(bytes(`\r\n${encoded('PING')}`), take);
    expect(requests).toEqual([undefined, ['PING']]);
  });
});

describe('refuses', () => {
  it.each([
    ['a line of HTTP', 'GET / HTTP/1.1\r\n', 'this is HTTP, not a Redis command'],
    ['an endless line of words', 'x'.repeat(64), 'too big inline request'],
    ['a quote that does not end', 'ECHO "a\r\n', 'unbalanced quotes in request'],
    ['too many words', `${'a '.repeat(9)}\r\n`, 'a command can have at most 8 arguments'],
    ['no number of arguments', '*x\r\n', 'invalid multibulk length'],
    ['too many arguments', '*9\r\n', 'a command can have at most 8 arguments'],
    ['a negative length', '*1\r\n$-1\r\n', 'invalid bulk length'],
    ['an endless length', '*1\r\n$99999999999999999999\r\n', 'invalid bulk length'],
    ['an endless line', `*${'0'.repeat(40)}`, 'a line is too long'],
    ['an argument of another length', '*1\r\n$2\r\nabcd\r\n', 'an argument is longer than announced'],
  ])('%s', (_, stream, error) => {
    expect(parse([encoded('PING') + stream])).toEqual({ requests: [['PING']], error });
  });
});
