import { beforeEach, expect, it } from 'vitest';
import { TestKey } from '../../../../test/support/redis-key.ts';

let key: TestKey;
beforeEach(() => {
  key = new TestKey();
});

it('bits are set, read and counted', () => {
  expect([key.run('SETBIT 7 1'), key.run('SETBIT 17 1'), key.run('GET')]).toEqual([0, 0, '\x01\0@']);
  expect([key.run('GETBIT 7'), key.run('GETBIT 6'), key.run('GETBIT 999'), key.run('BITCOUNT')]).toEqual([1, 0, 0, 2]);
  expect([key.run('SETBIT 7 1'), key.run('BITCOUNT 0 0'), key.writes]).toEqual([1, 1, 2]);
});

it('BITCOUNT and BITPOS take places in bytes or bits', () => {
  key.run('SET foobar');
  expect([key.run('BITCOUNT 1 1'), key.run('BITCOUNT 5 30 BIT'), key.run('BITCOUNT 1 -1 byte')]).toEqual([6, 17, 22]);
  expect([key.run('BITPOS 1'), key.run('BITPOS 0 2 3'), key.run('BITPOS 1 3 -1 BIT')]).toEqual([1, 16, 5]);
  expect([key.run('BITCOUNT 1'), key.run('BITCOUNT 1 2 X')]).toEqual(['ERR syntax error', 'ERR syntax error']);
});

it('BITPOS finds a zero behind a string, unless an end is named', () => {
  expect([key.run('BITPOS 0'), key.run('BITPOS 1')]).toEqual([0, -1]);
  key.run('SET', '\xff\xff');
  expect([key.run('BITPOS 0'), key.run('BITPOS 0 0 -1'), key.run('BITPOS 0 2')]).toEqual([16, -1, -1]);
});

it('BITFIELD reads and changes numbers of any length', () => {
  expect(key.run('BITFIELD INCRBY i5 100 1 GET u4 0')).toEqual([1n, 0n]);
  expect(key.run('BITFIELD SET u8 #1 200 GET i8 #1 GET u8 #1')).toEqual([0n, -56n, 200n]);
  expect([key.run('STRLEN'), key.run('BITFIELD_RO GET u8 8'), key.writes]).toEqual([14, [200n], 2]);
});

it.each([
  ['WRAP', 4n, -4n],
  ['SAT', 255n, 127n],
  ['FAIL', null, null],
])('BITFIELD with OVERFLOW %s', (overflow, unsigned, signed) => {
  key.run('BITFIELD SET u8 0 250 SET i8 8 120');
  expect(key.run(`BITFIELD OVERFLOW ${overflow} INCRBY u8 0 10 INCRBY i8 8 132`)).toEqual([unsigned, signed]);
});

it('BITFIELD with a wrong argument changes nothing', () => {
  for (const [line, problem] of [
    ['BITFIELD SET u8 0 1 SET u64 0 1', /^ERR Invalid bitfield type/],
    ['BITFIELD SET u8 -1 1', /^ERR bit offset/],
    ['BITFIELD SET u8 0', /^ERR syntax/],
    ['BITFIELD OVERFLOW no', /^ERR Invalid OVERFLOW/],
    ['BITFIELD SET u8 8000 1', /^ERR string exceeds/],
    ['BITFIELD_RO SET u8 0 1', /^ERR BITFIELD_RO/],
  ] as const)
    expect(key.run(line)).toMatch(problem);
  expect(key.writes).toBe(0);
});
