import { beforeEach, expect, it } from 'vitest';
import { TestKey } from '../../../../test/support/redis-key.ts';

let key: TestKey;
beforeEach(() => {
  key = new TestKey();
});

it('members are there once', () => {
  expect([key.run('SADD a b a'), key.run('SADD b c'), key.run('SMEMBERS')]).toEqual([2, 1, new Set(['a', 'b', 'c'])]);
  expect([key.run('SADD a'), key.writes]).toEqual([0, 2]);
  expect([key.run('SISMEMBER a'), key.run('SMISMEMBER a x'), key.run('SCARD')]).toEqual([1, [1, 0], 3]);
  expect([key.run('SREM a x'), key.run('SREM b c'), key.run('EXISTS')]).toEqual([1, 2, 0]);
});

it('SPOP takes members out, any of them', () => {
  expect([key.run('SPOP'), key.run('SPOP 3')]).toEqual([null, new Set()]);
  const found = new Set<unknown>();
  for (let i = 0; i < 20; i++) {
    key.seed = i / 20;
    key.run('SADD a b c');
    found.add(key.run('SPOP'));
    expect(key.run('SCARD')).toBe(2);
  }
  expect(found).toEqual(new Set(['a', 'b', 'c']));
  expect([key.run('SADD a b c'), key.run('SPOP 9'), key.run('EXISTS')]).toEqual([1, new Set(['a', 'b', 'c']), 0]);
});

it('SRANDMEMBER leaves them', () => {
  key.run('SADD a b');
  expect(['a', 'b']).toContain(key.run('SRANDMEMBER'));
  expect([key.run('SRANDMEMBER 0'), key.run('SRANDMEMBER -99999999'), key.run('SCARD')]).toEqual([
    [],
    'ERR value is out of range',
    2,
  ]);
});

it('SSCAN answers at once', () => {
  key.run('SADD a1 a2 b');
  expect(key.run('SSCAN 0 MATCH a?')).toEqual(['0', ['a1', 'a2']]);
});
