import { beforeEach, expect, it } from 'vitest';
import { TestKey } from '../../../../test/support/redis-key.ts';

let key: TestKey;
beforeEach(() => {
  key = new TestKey();
});

it('DEL says whether there was a key, and writes only then', () => {
  expect([key.run('DEL'), key.writes]).toEqual([0, 0]);
  key.run('SET a');
  expect([key.run('EXISTS'), key.run('UNLINK'), key.run('EXISTS'), key.writes]).toEqual([1, 1, 0, 2]);
});

it('DELEX removes only what has the value', () => {
  key.run('SET a');
  expect([key.run('DELEX IFEQ b'), key.run('DELEX IFNE a'), key.run('DELEX IFEQ a')]).toEqual([0, 0, 1]);
  expect([key.run('DELEX'), key.run('DELEX IFNE a'), key.run('DELEX X a')]).toEqual([0, 0, 'ERR syntax error']);
});

it('TYPE names the type', () => {
  expect(key.run('TYPE')).toBe('none');
  for (const [line, type] of Object.entries({
    'SET a': 'string',
    'HSET a b': 'hash',
    'SADD a': 'set',
    'RPUSH a': 'list',
    'ZADD 1 a': 'zset',
  })) {
    key.run('DEL');
    key.run(line);
    expect(key.run('TYPE')).toBe(type);
  }
});

it('EXPIRE takes conditions', () => {
  expect(key.run('EXPIRE 5')).toBe(0);
  key.run('SET a');
  expect([key.run('EXPIRE 5 XX'), key.run('EXPIRE 5 GT'), key.run('EXPIRE 5 NX'), key.run('EXPIRE 9 NX')]).toEqual([
    0, 0, 1, 0,
  ]);
  expect([key.run('EXPIRE 4 GT'), key.run('EXPIRE 6 gt'), key.run('EXPIRE 7 LT'), key.run('PEXPIRE 4000 LT')]).toEqual([
    0, 1, 0, 1,
  ]);
  expect([key.run('TTL'), key.run('EXPIRETIME'), key.run('PEXPIRETIME')]).toEqual([
    4, 1_700_000_004, 1_700_000_004_000,
  ]);
  expect(key.run('EXPIRE 4 NX XX')).toMatch(/^ERR NX and XX/);
  expect(key.run('EXPIRE 4 IF')).toBe('ERR Unsupported option IF');
  expect([key.run('PERSIST'), key.run('PERSIST'), key.run('TTL')]).toEqual([1, 0, -1]);
});

it('an end may be further away than any date, but not than 64 bits', () => {
  for (const line of ['PEXPIREAT 9223372036854775807', 'EXPIREAT 9223372036854775', 'PEXPIRE 9000000000000000000']) {
    key.run('SET a');
    expect([key.run(line), key.run('PEXPIRETIME')]).toEqual([1, 8_640_000_000_000_000]);
  }
  expect(key.run('SET a PXAT 9223372036854775807')).toBe('OK');
  for (const line of ['EXPIREAT 9223372036854775807', 'PEXPIRE 9223372036854775807', 'SET a EX 9223372036854775807'])
    expect(key.run(line)).toMatch(/^ERR invalid expire time in '/);
  expect([key.run('PEXPIREAT -9223372036854775808'), key.run('EXISTS')]).toEqual([1, 0]);
});

it('an end that is over removes the key', () => {
  for (const line of ['EXPIRE -1', 'EXPIRE 0', 'EXPIREAT 1', 'PEXPIREAT 1699999999999']) {
    key.run('SET a');
    expect([key.run(line), key.run('EXISTS'), key.run('TTL')]).toEqual([1, 0, -2]);
  }
});

it('the time left is more than nothing as long as the key is shown', () => {
  key.run('SET a PX 10');
  key.nowMs += 9.7;
  expect([key.run('PTTL'), key.run('TTL')]).toEqual([1, 1]);
});
