import { expect, it } from 'vitest';
import { RecentLevel } from './recent-level.ts';

const times = (count: number, value: number): number[] => Array.from({ length: count }, () => value);

it.each([
  ['nothing is sustained before three periods have passed', times(14, 90), 0, 90],
  ['a steady value is sustained', times(15, 90), 90, 90],
  ['a burst of two periods is not', [...times(15, 0), ...times(10, 90)], 0, 90],
  ['one high sample in each period is', [1, 2, 3].flatMap(() => [100, 0, 0, 0, 0]), 20, 20],
  ['one calm period ends the sustained level', [...times(15, 90), ...times(5, 0)], 0, 90],
  ['two end the recent one', [...times(15, 90), ...times(10, 0)], 0, 0],
])('%s', (_, samples, sustained, recent) => {
  const level = new RecentLevel();
  for (const sample of samples) level.add(sample, 1000);
  expect(level.level).toEqual({ sustained, recent });
});

it('weighs a sample by its time, but one long pause is not sustained', () => {
  const level = new RecentLevel();
  for (const sample of times(15, 0)) level.add(sample, 1000);
  level.add(100, 18_000);
  expect(level.level).toEqual({ sustained: 0, recent: 90 });
  for (const sample of times(20, 0)) {
    level.add(sample, 1000);
    expect(level.level.sustained).toBe(0);
  }
});
