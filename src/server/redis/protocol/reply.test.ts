import { expect, it } from 'vitest';
import { Double, encodeReply, Failure, Members, NULL_ARRAY, OK, Pairs, type Reply, Rows } from './reply.ts';

it.each<[string, Reply, string, string]>([
  ['a text', 'a\r\n\xff', '$4\r\na\r\n\xff\r\n', '$4\r\na\r\n\xff\r\n'],
  ['a number', -3, ':-3\r\n', ':-3\r\n'],
  ['a number of 64 bits', 2n ** 63n - 1n, ':9223372036854775807\r\n', ':9223372036854775807\r\n'],
  ['no text', null, '$-1\r\n', '_\r\n'],
  ['no list', NULL_ARRAY, '*-1\r\n', '_\r\n'],
  ['a status', OK, '+OK\r\n', '+OK\r\n'],
  ['an error', new Failure("ERR no 'a\r\n+OK\r\n'"), "-ERR no 'a +OK '\r\n", "-ERR no 'a +OK '\r\n"],
  ['a fraction', new Double(1.5), '$3\r\n1.5\r\n', ',1.5\r\n'],
  ['an endless number', new Double(-Infinity), '$4\r\n-inf\r\n', ',-inf\r\n'],
  ['a list', ['a', [1, null]], '*2\r\n$1\r\na\r\n*2\r\n:1\r\n$-1\r\n', '*2\r\n$1\r\na\r\n*2\r\n:1\r\n_\r\n'],
  [
    'pairs',
    new Pairs(['a', 1, 'b', 2]),
    '*4\r\n$1\r\na\r\n:1\r\n$1\r\nb\r\n:2\r\n',
    '%2\r\n$1\r\na\r\n:1\r\n$1\r\nb\r\n:2\r\n',
  ],
  ['rows', new Rows([['a', 1]]), '*2\r\n$1\r\na\r\n:1\r\n', '*1\r\n*2\r\n$1\r\na\r\n:1\r\n'],
  ['members', new Members(['a']), '*1\r\n$1\r\na\r\n', '~1\r\n$1\r\na\r\n'],
])('writes %s in both versions', (_, reply, second, third) => {
  expect([encodeReply(reply, 2), encodeReply(reply, 3)]).toEqual([second, third]);
});
