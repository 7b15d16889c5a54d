import { beforeEach, expect, it } from 'vitest';
import { TestKey } from '../../../../test/support/redis-key.ts';

let key: TestKey;
beforeEach(() => {
  key = new TestKey();
});

const all = (): unknown => key.run('LRANGE 0 -1');

it('items come and go at both ends', () => {
  expect([key.run('LPUSHX a'), key.run('RPUSHX a'), key.run('LPOP'), key.run('LPOP 2')]).toEqual([
    0,
    0,
    null,
    'no list',
  ]);
  expect([key.run('RPUSH a b'), key.run('LPUSH 1 2'), key.run('RPUSHX c'), all()]).toEqual([
    2,
    4,
    5,
    ['2', '1', 'a', 'b', 'c'],
  ]);
  expect([key.run('LPOP'), key.run('RPOP'), key.run('RPOP 2'), key.run('LPOP 0'), all()]).toEqual([
    '2',
    'c',
    ['b', 'a'],
    [],
    ['1'],
  ]);
  expect([key.run('RPOP 5'), key.run('EXISTS')]).toEqual([['1'], 0]);
});

it('LRANGE, LINDEX and LTRIM count from either end', () => {
  key.run('RPUSH a b c d');
  expect([key.run('LRANGE 1 2'), key.run('LRANGE -2 9'), key.run('LRANGE 3 1')]).toEqual([['b', 'c'], ['c', 'd'], []]);
  expect([key.run('LINDEX -1'), key.run('LINDEX 9'), key.run('LLEN')]).toEqual(['d', null, 4]);
  expect([key.run('LTRIM 1 -2'), all(), key.run('LTRIM 0 -1'), key.writes]).toEqual(['OK', ['b', 'c'], 'OK', 3]);
  expect([key.run('LTRIM 5 9'), key.run('EXISTS')]).toEqual(['OK', 0]);
});

it('items are replaced, inserted and removed', () => {
  key.run('RPUSH a b a c a');
  expect([key.run('LREM 1 a'), all(), key.run('LREM -1 a'), all()]).toEqual([
    1,
    ['b', 'a', 'c', 'a'],
    1,
    ['b', 'a', 'c'],
  ]);
  expect([key.run('LSET -1 x'), key.run('LSET 3 x'), all()]).toEqual(['OK', 'ERR index out of range', ['b', 'a', 'x']]);
  expect([key.run('LINSERT before a 1'), key.run('LINSERT AFTER a 2'), key.run('LINSERT AFTER q 2'), all()]).toEqual([
    4,
    5,
    -1,
    ['b', '1', 'a', '2', 'x'],
  ]);
  expect(key.run('LREM 0 nobody')).toBe(0);
});

it('LPOS finds places', () => {
  key.run('RPUSH a b c a b c a');
  expect([key.run('LPOS a'), key.run('LPOS a RANK 2'), key.run('LPOS a RANK -1'), key.run('LPOS x')]).toEqual([
    0,
    3,
    6,
    null,
  ]);
  expect([key.run('LPOS a COUNT 0'), key.run('LPOS a COUNT 2 RANK -1'), key.run('LPOS a COUNT 0 MAXLEN 4')]).toEqual([
    [0, 3, 6],
    [6, 3],
    [0, 3],
  ]);
  expect(key.run('LPOS a RANK 0')).toMatch(/^ERR RANK/);
});

it('LMOVE turns a list, and LMPOP takes items from either end', () => {
  expect([key.run('LMOVE LEFT RIGHT'), key.run('LMPOP key LEFT')]).toEqual([null, 'no list']);
  key.run('RPUSH a b c');
  expect([key.run('LMOVE LEFT RIGHT'), key.run('LMOVE LEFT LEFT'), key.run('LRANGE 0 -1')]).toEqual([
    'a',
    'b',
    ['b', 'c', 'a'],
  ]);
  expect([key.run('LMPOP key right COUNT 2'), key.run('LMPOP key LEFT'), key.run('EXISTS')]).toEqual([
    ['key', ['a', 'c']],
    ['key', ['b']],
    0,
  ]);
  for (const [line, problem] of [
    ['LMPOP key MIN', 'ERR syntax error'],
    ['LMPOP key LEFT COUNT', 'ERR syntax error'],
    ['LMPOP key LEFT COUNT 0', 'ERR count should be greater than 0'],
    ['LMOVE LEFT UP', 'ERR syntax error'],
  ] as const)
    expect(key.run(line)).toBe(problem);
});
