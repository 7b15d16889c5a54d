import { beforeEach, describe, expect, it } from 'vitest';
import { TestKey } from '../../../../test/support/redis-key.ts';

let key: TestKey;
beforeEach(() => {
  key = new TestKey();
});

describe('SET', () => {
  it('replaces whatever was there', () => {
    key.run('SADD a');
    expect([key.run('SET b'), key.run('GET')]).toEqual(['OK', 'b']);
  });

  it('takes conditions', () => {
    expect([key.run('SET a XX'), key.run('GET')]).toEqual([null, null]);
    expect([key.run('SET a NX'), key.run('SET b nx'), key.run('GET')]).toEqual(['OK', null, 'a']);
    expect([key.run('SET b IFEQ x'), key.run('SET b IFEQ a'), key.run('SET c IFNE b')]).toEqual([null, 'OK', null]);
    expect([key.run('SET c XX GET'), key.run('SET d NX GET'), key.run('GET')]).toEqual(['b', 'c', 'c']);
    expect(key.run('SET c NX XX')).toBe('ERR syntax error');
  });

  it('ends the expiry, unless it is told to keep it', () => {
    key.run('SET a EX 10');
    expect([key.run('PTTL'), key.run('SET b KEEPTTL'), key.run('PTTL')]).toEqual([10_000, 'OK', 10_000]);
    expect([key.run('SET b'), key.run('PTTL')]).toEqual(['OK', -1]);
    expect([key.run('SETEX 5 c'), key.run('TTL'), key.run('PSETEX 70 c'), key.run('PTTL')]).toEqual([
      'OK',
      5,
      'OK',
      70,
    ]);
    expect([key.run('SET a PXAT 1700000000500'), key.run('PTTL')]).toEqual(['OK', 500]);
    key.nowMs += 500;
    expect(key.run('GET')).toBeNull();
  });

  it.each(['EX 0', 'PX -1', 'EX 99999999999999999'])('refuses %s', (time) => {
    expect(key.run(`SET a ${time}`)).toBe("ERR invalid expire time in 'set' command");
  });

  it.each(['EX', 'EX 1 PX 1', 'EX 1 KEEPTTL', 'KEEPTTL EX 1', 'FOR 3'])('refuses %s', (options) => {
    expect(key.run(`SET a ${options}`)).toBe('ERR syntax error');
  });
});

describe('numbers', () => {
  it('have 64 bits, and keep the expiry', () => {
    expect([key.run('INCR'), key.run('INCRBY 9'), key.run('DECR'), key.run('DECRBY 19')]).toEqual([1n, 10n, 9n, -10n]);
    key.run('SET 9223372036854775806 EX 7');
    expect(key.run('INCR')).toBe(9223372036854775807n);
    expect([key.run('INCR'), key.run('GET'), key.run('TTL')]).toEqual([
      'ERR increment or decrement would overflow',
      '9223372036854775807',
      7,
    ]);
  });

  it.each(['x', '', '1.0', ' 1', '01', '+1', '9223372036854775808'])('are not %j', (text) => {
    key.run('SET', text);
    expect(key.run('INCR')).toBe('ERR value is not an integer or out of range');
  });

  it('may have a fraction', () => {
    expect([key.run('INCRBYFLOAT 0.1'), key.run('INCRBYFLOAT 0.2'), key.run('INCRBYFLOAT 5.0e3')]).toEqual([
      '0.1',
      '0.3',
      '5000.3',
    ]);
    expect([key.run('INCRBYFLOAT 1e22'), key.run('INCRBYFLOAT x')]).toEqual([
      '10000000000000000005000.3',
      'ERR value is not a valid float',
    ]);
    key.run('SET 0');
    expect(key.run('INCRBYFLOAT 1e-9')).toBe('0.000000001');
  });
});

it('SETNX, GETSET and GETDEL tell what was there', () => {
  expect([key.run('SETNX a'), key.run('SETNX b'), key.run('GETSET c'), key.run('GETDEL'), key.run('GETDEL')]).toEqual([
    1,
    0,
    'a',
    'c',
    null,
  ]);
});

it('GETEX changes the expiry only if it is told to', () => {
  key.run('SET a');
  expect([key.run('GETEX'), key.writes]).toEqual(['a', 1]);
  expect([key.run('GETEX PX 50'), key.run('PTTL'), key.run('GETEX PERSIST'), key.run('PTTL')]).toEqual([
    'a',
    50,
    'a',
    -1,
  ]);
  expect(key.run('GETEX PX')).toBe('ERR syntax error');
});

it('parts of strings', () => {
  expect([key.run('APPEND Hello'), key.run('APPEND !'), key.run('STRLEN')]).toEqual([5, 6, 6]);
  expect([key.run('GETRANGE 1 -2'), key.run('GETRANGE -100 0'), key.run('GETRANGE 5 1')]).toEqual(['ello', 'H', '']);
  expect([key.run('SETRANGE 8 x'), key.run('GET')]).toEqual([9, 'Hello!\0\0x']);
  expect([key.run('SETRANGE 1 ipp'), key.run('GET')]).toEqual([9, 'Hippo!\0\0x']);
  expect([key.run('SETRANGE 1000 x'), key.run('SETBIT 8000 1')]).toEqual([
    'ERR string exceeds maximum allowed size (proto-max-bulk-len)',
    'ERR string exceeds maximum allowed size (proto-max-bulk-len)',
  ]);
});

it('is no other type', () => {
  key.run('RPUSH a');
  for (const line of ['GET', 'INCR', 'APPEND a', 'SET a GET', 'GETDEL', 'STRLEN', 'GETSET a'])
    expect(key.run(line)).toMatch(/^WRONGTYPE /);
  expect(key.run('LLEN')).toBe(1);
});

it('SET until a time that has passed leaves nothing', () => {
  expect([key.run('SET a'), key.run('SET b EXAT 5'), key.run('GET')]).toEqual(['OK', 'OK', null]);
});

it.each([
  ['0.1', '0.2', '0.3'],
  ['99999999999999.98', '0.01', '99999999999999.99'],
  ['12345678901234567890', '-1', '12345678901234567889'],
  ['3.0e3', '200', '3200'],
  ['-1.5', '1.25', '-0.25'],
  ['1', '-1', '0'],
  ['0e999999999', '1e-5', '0.00001'],
])('INCRBYFLOAT of %s by %s is exact', (before, by, sum) => {
  key.run(`SET ${before}`);
  expect(key.run(`INCRBYFLOAT ${by}`)).toBe(sum);
});
