import { beforeEach, expect, it } from 'vitest';
import { TestKey } from '../../../../test/support/redis-key.ts';

let key: TestKey;
beforeEach(() => {
  key = new TestKey();
});

it('members have an order', () => {
  expect(key.run('ZADD 2 b 1 a 2 a10 +inf z')).toBe(4);
  expect(key.run('ZRANGE 0 -1 WITHSCORES')).toEqual([
    ['a', 1],
    ['a10', 2],
    ['b', 2],
    ['z', Infinity],
  ]);
  expect([key.run('ZREVRANGE 0 1'), key.run('ZRANK b'), key.run('ZREVRANK b'), key.run('ZRANK x')]).toEqual([
    ['z', 'b'],
    2,
    1,
    null,
  ]);
  expect([key.run('ZSCORE b'), key.run('ZSCORE x'), key.run('ZMSCORE a x'), key.run('ZCARD')]).toEqual([
    2,
    null,
    [1, null],
    4,
  ]);
  expect(key.run('ZRANK b WITHSCORE')).toEqual([2, 2]);
  expect(key.run('ZADD x a')).toBe('ERR value is not a valid float');
});

it('ZADD takes conditions', () => {
  key.run('ZADD 5 a');
  expect([key.run('ZADD NX 6 a 1 b'), key.run('ZADD XX 7 a 1 c'), key.run('ZSCORE a')]).toEqual([1, 0, 7]);
  expect([key.run('ZADD GT CH 6 a'), key.run('ZADD GT CH 8 a'), key.run('ZADD LT CH 9 a 0 d')]).toEqual([0, 1, 1]);
  expect([key.run('ZADD INCR 2 a'), key.run('ZADD NX INCR 2 a'), key.run('ZINCRBY -1 new')]).toEqual([10, null, -1]);
  for (const line of ['NX XX 1 a', 'NX GT 1 a', 'INCR 1 a 2 b', 'NX 1 a 2'])
    expect(key.run(`ZADD ${line}`)).toMatch(/^ERR /);
});

it('ranges by score', () => {
  key.run('ZADD 1 a 2 b 3 c 4 d');
  expect([key.run('ZRANGEBYSCORE 2 (4'), key.run('ZRANGEBYSCORE -inf +inf LIMIT 1 2'), key.run('ZCOUNT (1 3')]).toEqual(
    [['b', 'c'], ['b', 'c'], 2],
  );
  expect(key.run('ZREVRANGEBYSCORE 3 1 WITHSCORES LIMIT 0 2')).toEqual([
    ['c', 3],
    ['b', 2],
  ]);
  expect(key.run('ZRANGE 3 2 BYSCORE REV')).toEqual(['c', 'b']);
  expect([key.run('ZRANGEBYSCORE x 2'), key.run('ZRANGE 0 1 LIMIT 0 1')]).toEqual([
    'ERR min or max is not a float',
    'ERR syntax error',
  ]);
});

it('ranges by member', () => {
  key.run('ZADD 0 a 0 b 0 c');
  expect([key.run('ZRANGEBYLEX [a (c'), key.run('ZRANGEBYLEX - +'), key.run('ZLEXCOUNT (a +')]).toEqual([
    ['a', 'b'],
    ['a', 'b', 'c'],
    2,
  ]);
  expect([key.run('ZREVRANGEBYLEX + [b'), key.run('ZRANGEBYLEX a c')]).toEqual([
    ['c', 'b'],
    'ERR min or max not valid string range item',
  ]);
});

it('members are taken out', () => {
  key.run('ZADD 1 a 2 b 3 c 4 d 5 e 6 f 7 g');
  expect([key.run('ZPOPMIN'), key.run('ZPOPMAX 2'), key.run('ZREM b x')]).toEqual([
    ['a', 1],
    [
      ['g', 7],
      ['f', 6],
    ],
    1,
  ]);
  expect([key.run('ZREMRANGEBYSCORE 3 3'), key.run('ZREMRANGEBYRANK 0 0'), key.run('ZRANGE 0 -1')]).toEqual([
    1,
    1,
    ['e'],
  ]);
  expect([key.run('ZREMRANGEBYLEX - +'), key.run('EXISTS'), key.run('ZPOPMIN'), key.run('ZPOPMIN 1')]).toEqual([
    1,
    0,
    [],
    [],
  ]);
});

it('scores that no number can keep are errors, and bounds may be such', () => {
  key.run('ZADD 1 a');
  for (const score of ['1e400', '-1e400', '1e-400'])
    expect([key.run(`ZADD ${score} a`), key.run(`ZINCRBY ${score} a`)]).toEqual([
      'ERR value is not a valid float',
      'ERR value is not a valid float',
    ]);
  expect([key.run('ZCOUNT 1e-400 1e400'), key.run('ZADD inf b 0e9 c 1e-310 d')]).toEqual([1, 3]);
});

it('a long score that is not a number is refused without backtracking', () => {
  expect(key.run('ZADD', `${'1'.repeat(200_000)}x`, 'a')).toBe('ERR value is not a valid float');
}, 5000);

it('commands that say how they range take no word that says it again', () => {
  key.run('ZADD 1 a 2 b');
  const wrong = ['ZREVRANGE 0 -1 BYSCORE', 'ZREVRANGE 0 -1 REV', 'ZRANGEBYSCORE 0 1 REV', 'ZRANGEBYLEX - + BYSCORE'];
  for (const line of [...wrong, 'ZREVRANGE 0 -1 LIMIT 0 1', 'ZRANGEBYLEX - + WITHSCORES'])
    expect(key.run(line)).toBe('ERR syntax error');
  expect([key.run('ZRANK x WITHSCORE'), key.run('ZRANK x')]).toEqual(['no list', null]);
});

it('ZMPOP takes members with their scores', () => {
  expect(key.run('ZMPOP key MIN')).toBe('no list');
  key.run('ZADD 1 a 2 b 3 c');
  expect([key.run('ZMPOP key MAX'), key.run('ZMPOP key min COUNT 9'), key.run('ZMPOP key LEFT')]).toEqual([
    ['key', [['c', 3]]],
    [
      'key',
      [
        ['a', 1],
        ['b', 2],
      ],
    ],
    'ERR syntax error',
  ]);
});
