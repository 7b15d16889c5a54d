import { expect, it } from 'vitest';
import { objectKey, partition } from '../../../core/ids.ts';
import { DamagedKeys, DamageTotals } from './damaged-records.ts';

const key = objectKey('b', 'k');

it('a key that was written anew, and found damaged again, is another finding: what was asked for the first comes too late', () => {
  const totals = new DamageTotals({ byPartition: new Map(), detected: 0 });
  const damaged = new DamagedKeys(partition(3), totals);
  damaged.note(key);
  damaged.note(key);
  const [first] = damaged.list();
  if (first === undefined) throw new Error('a damaged key');
  expect([totals.count, damaged.isCurrent(first)]).toEqual([1, true]);
  damaged.markRepaired(key);
  expect([totals.count, damaged.isCurrent(first)]).toEqual([0, false]);
  damaged.note(key);
  expect([totals.count, damaged.isCurrent(first)]).toEqual([1, false]);
});
