import { expect, test } from 'vitest';
import { HeapGrowth } from './heap-growth.ts';

function percents(liveMiB: number, collectedS: number[]): number[] {
  const growth = new HeapGrowth();
  return collectedS.map((second) => {
    growth.collected(1000 * second, liveMiB * 2 ** 20);
    return growth.percent;
  });
}

test('the heap stays small while major collections are rare', () => {
  expect(percents(40, [0, 5, 60])).toEqual([30, 30, 30]);
});

test('it may grow more while they are frequent, and shrinks again afterwards', () => {
  expect(percents(40, [0, 1, 1, 2, 3, 4, 12, 100])).toEqual([30, 60, 120, 240, 300, 300, 150, 30]);
});

test('a large heap gets no more than a fixed amount, or its usual share', () => {
  expect(percents(256, [0, 1, 2])).toEqual([30, 50, 50]);
  expect(percents(2048, [0, 1, 2])).toEqual([30, 30, 30]);
});
