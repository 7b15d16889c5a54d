import { beforeEach, expect, it } from 'vitest';
import { TestKey } from '../../../../test/support/redis-key.ts';

let key: TestKey;
beforeEach(() => {
  key = new TestKey();
});

it('sorts numbers, or texts', () => {
  expect(key.run('SORT')).toEqual([]);
  key.run('RPUSH 10 9 1.5 -3');
  expect([key.run('SORT'), key.run('SORT DESC LIMIT 1 2')]).toEqual([
    ['-3', '1.5', '9', '10'],
    ['9', '1.5'],
  ]);
  expect([key.run('SORT_RO ALPHA'), key.writes]).toEqual([['-3', '1.5', '10', '9'], 1]);
  key.run('RPUSH a');
  expect(key.run('SORT')).toBe("ERR One or more scores can't be converted into double");
});

it('sorts members of sets, and leaves those of sorted sets in their order if it is told to', () => {
  key.run('ZADD 3 a 1 b 2 c');
  expect([key.run('SORT ALPHA'), key.run('SORT BY nosort'), key.run('SORT BY nosort DESC GET #')]).toEqual([
    ['a', 'b', 'c'],
    ['b', 'c', 'a'],
    ['a', 'c', 'b'],
  ]);
});

it('looks at no other key', () => {
  key.run('SADD 1 2');
  for (const line of ['SORT BY weight_*', 'SORT GET name_*'])
    expect(key.run(line)).toMatch(/^ERR SORT does not support patterns/);
  key.run('SET a');
  expect(key.run('SORT')).toMatch(/^WRONGTYPE /);
});

it('limits a reply that repeats each item', () => {
  key.apply(
    'RPUSH',
    Array.from({ length: 1000 }, () => '1'),
  );
  expect(key.run(`SORT${' GET #'.repeat(1000)}`)).toBe('ERR SORT has too many GET patterns for so many items');
});
