import { expect, it } from 'vitest';
import { partition } from './ids.ts';
import { PartitionMap } from './partition-map.ts';

it('keeps the last value of each partition, in the order of their first ones', () => {
  const map = new PartitionMap<number>();
  for (const [value, index] of [7, 4095, 0, 7].entries()) map.set(partition(index), value);
  expect(map.keys()).toEqual([7, 4095, 0]);
  expect([...map.values()]).toEqual([3, 1, 2]);
  expect([map.get(partition(7)), map.get(partition(1))]).toEqual([3, undefined]);
});
