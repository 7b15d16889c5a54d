import { beforeEach, expect, it } from 'vitest';
import { TestKey } from '../../../../test/support/redis-key.ts';

let key: TestKey;
beforeEach(() => {
  key = new TestKey();
});

it('fields are set, read and removed', () => {
  expect([key.run('HSET a 1 b 2'), key.run('HSET b 3 c 4'), key.run('HGETALL')]).toEqual([
    2,
    1,
    { a: '1', b: '3', c: '4' },
  ]);
  expect([key.run('HGET b'), key.run('HGET x'), key.run('HMGET a x')]).toEqual(['3', null, ['1', null]]);
  expect([key.run('HKEYS'), key.run('HVALS'), key.run('HLEN'), key.run('HSTRLEN a')]).toEqual([
    ['a', 'b', 'c'],
    ['1', '3', '4'],
    3,
    1,
  ]);
  expect([key.run('HEXISTS a'), key.run('HDEL a x'), key.run('HEXISTS a'), key.run('HSETNX b 9')]).toEqual([
    1, 1, 0, 0,
  ]);
  expect([key.run('HDEL b c'), key.run('EXISTS'), key.run('HMSET a 1')]).toEqual([2, 0, 'OK']);
  expect(key.run('HSET a 1 b')).toBe("ERR wrong number of arguments for 'hset' command");
});

it('one that is missing is empty', () => {
  expect([key.run('HGETALL'), key.run('HKEYS'), key.run('HLEN'), key.run('HDEL a'), key.writes]).toEqual([
    {},
    [],
    0,
    0,
    0,
  ]);
});

it('counts in fields, and keeps the expiry', () => {
  key.run('HSET a x');
  key.run('EXPIRE 5');
  expect([key.run('HINCRBY n 5'), key.run('HINCRBY n -7'), key.run('HINCRBYFLOAT n 0.5'), key.run('TTL')]).toEqual([
    5n,
    -2n,
    '-1.5',
    5,
  ]);
  expect([key.run('HINCRBY a 1'), key.run('HINCRBYFLOAT a 1')]).toEqual([
    'ERR hash value is not an integer',
    'ERR hash value is not a float',
  ]);
});

it('HSCAN answers at once, with what matches', () => {
  key.run('HSET a1 x a2 y b1 z');
  expect(key.run('HSCAN 0 MATCH a* COUNT 1')).toEqual(['0', ['a1', 'x', 'a2', 'y']]);
  expect(key.run('HSCAN 0 NOVALUES')).toEqual(['0', ['a1', 'a2', 'b1']]);
  expect(key.run('HSCAN 0 MATCH')).toBe('ERR syntax error');
});

it('HRANDFIELD draws fields', () => {
  expect([key.run('HRANDFIELD'), key.run('HRANDFIELD 2')]).toEqual([null, []]);
  key.run('HSET a 1 b 2');
  expect(['a', 'b']).toContain(key.run('HRANDFIELD'));
  expect(key.run('HRANDFIELD 5')).toHaveLength(2);
  expect(key.run('HRANDFIELD -5')).toHaveLength(5);
  expect(new Map(key.run('HRANDFIELD 5 WITHVALUES') as [string, string][])).toEqual(
    new Map([
      ['a', '1'],
      ['b', '2'],
    ]),
  );
});

it('is no other type', () => {
  key.run('SET a');
  for (const line of ['HGET a', 'HSET a 1', 'HGETALL', 'HDEL a']) expect(key.run(line)).toMatch(/^WRONGTYPE /);
});
