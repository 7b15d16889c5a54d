import { expect, it } from 'vitest';
import { Contention } from './contention.ts';
import { itemsDemand, keyDemand } from './demand.ts';

/** The degree at each poll of a bulk load, beside small requests at these times. */
function degrees(requestsMs: readonly number[], untilMs: number): readonly number[] {
  const contention = new Contention();
  return Array.from({ length: untilMs / 10 }, (_, poll) => {
    contention.note(itemsDemand('bulk', 64, 1000), 16);
    for (const ms of requestsMs) if (ms === 10 * poll) contention.note(keyDemand('other'), 1);
    return contention.degreeAt(10 * poll);
  });
}

it('a trickle of requests hardly counts', () => {
  expect(Math.max(...degrees([0, 250, 500, 750, 1000, 1250], 1500))).toBeLessThan(0.2);
});

it('stays full in the gaps between bursts, and ends after the last one', () => {
  const found = degrees([10, 10, 10, 10, 900, 900, 900, 900], 2500);
  expect(new Set(found.slice(1, 190))).toEqual(new Set([1]));
  expect(found.at(-1)).toBeLessThan(0.01);
});
