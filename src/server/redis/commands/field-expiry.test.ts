import { beforeEach, expect, it } from 'vitest';
import { TestKey } from '../../../../test/support/redis-key.ts';

let key: TestKey;
beforeEach(() => {
  key = new TestKey();
  key.run('HSET a 1 b 2 c 3');
});

it('fields end, each at its time, and the hash with the last one', () => {
  expect(key.run('HEXPIRE 10 FIELDS 3 a b x')).toEqual([1, 1, -2]);
  expect([key.run('HTTL FIELDS 3 a c x'), key.run('HPTTL FIELDS 1 a')]).toEqual([[10, -1, -2], [10_000]]);
  expect(key.run('HPEXPIRE 500 FIELDS 1 b')).toEqual([1]);
  key.nowMs += 500;
  expect([key.run('HGETALL'), key.run('HLEN'), key.run('HGET b')]).toEqual([{ a: '1', c: '3' }, 2, null]);
  key.run('HEXPIRE 20 FIELDS 1 c');
  expect([key.run('TTL'), key.run('EXISTS')]).toEqual([-1, 1]);
  key.nowMs += 20_000;
  expect([key.run('EXISTS'), key.run('HTTL FIELDS 1 a')]).toEqual([0, [-2]]);
});

it('a hash keeps its own end, whenever its fields end', () => {
  key.run('EXPIRE 100');
  key.run('HEXPIRE 10 FIELDS 3 a b c');
  expect(key.run('TTL')).toBe(100);
  key.run('HSET d 4');
  key.nowMs += 10_000;
  expect([key.run('HGETALL'), key.run('TTL')]).toEqual([{ d: '4' }, 90]);
  key.run('HEXPIRE 1000 FIELDS 1 d');
  key.run('EXPIRE 50');
  expect([key.run('TTL'), key.run('PERSIST'), key.run('TTL'), key.run('HTTL FIELDS 1 d')]).toEqual([50, 1, -1, [1000]]);
  key.nowMs += 60_000;
  expect(key.run('HGET d')).toBe('4');
});

it('a new value has no end, and one that is counted up keeps it', () => {
  key.run('HEXPIRE 10 FIELDS 3 a b c');
  key.run('HSET a 9');
  key.run('HINCRBY b 1');
  key.run('HINCRBYFLOAT c 1');
  expect(key.run('HTTL FIELDS 3 a b c')).toEqual([-1, 10, 10]);
  key.run('HDEL b');
  key.run('HSET b 1');
  expect([key.run('HPERSIST FIELDS 3 b c x'), key.run('HTTL FIELDS 2 b c')]).toEqual([
    [-1, 1, -2],
    [-1, -1],
  ]);
});

it('conditions, and times that have passed', () => {
  expect([key.run('HEXPIRE 10 XX FIELDS 1 a'), key.run('HEXPIRE 10 NX FIELDS 1 a')]).toEqual([[0], [1]]);
  expect([key.run('HEXPIRE 5 GT FIELDS 2 a b'), key.run('HEXPIRE 5 LT FIELDS 2 a b')]).toEqual([
    [0, 0],
    [1, 1],
  ]);
  const seconds = key.nowMs / 1000 + 7;
  expect([key.run(`HEXPIREAT ${seconds} FIELDS 1 c`), key.run('HEXPIRETIME FIELDS 1 c')]).toEqual([[1], [seconds]]);
  expect([key.run('HPEXPIREAT 5 FIELDS 3 a b c'), key.run('EXISTS')]).toEqual([[2, 2, 2], 0]);
});

it('HGETEX, HSETEX and HGETDEL', () => {
  expect([key.run('HGETEX EX 10 FIELDS 2 a x'), key.run('HTTL FIELDS 1 a')]).toEqual([['1', null], [10]]);
  expect([key.run('HGETEX PERSIST FIELDS 1 a'), key.run('HTTL FIELDS 1 a')]).toEqual([['1'], [-1]]);
  expect([key.run('HSETEX FNX EX 5 FIELDS 2 a 7 n 8'), key.run('HSETEX FXX EX 5 FIELDS 1 a 7')]).toEqual([0, 1]);
  expect([key.run('HSETEX KEEPTTL FIELDS 2 a 8 b 9'), key.run('HTTL FIELDS 2 a b')]).toEqual([1, [5, -1]]);
  expect([key.run('HGETDEL FIELDS 2 a x'), key.run('HGETALL')]).toEqual([['8', null], { b: '9', c: '3' }]);
});

it.each([
  ['HEXPIRE 10 a FIELDS 1 a', /^ERR Unsupported option/],
  ['HEXPIRE 10 NX XX FIELDS 1 a', /^ERR Mandatory argument FIELDS/],
  ['HTTL FIELDS 2 a', /^ERR The `numfields`/],
  ['HTTL FIELDS 0 a', /^ERR Parameter `numFields`/],
  ['HSETEX FIELDS 1 a 1 b', /^ERR The `numfields`/],
  ['HSETEX EX 0 FIELDS 1 a 1', /^ERR invalid expire time/],
  ['HSETEX X FIELDS 1 a 1', /^ERR syntax/],
])('%s is refused', (line, problem) => {
  expect(key.run(line)).toMatch(problem);
  expect(key.writes).toBe(1);
});
