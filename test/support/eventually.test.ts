import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { eventually } from './eventually.ts';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

async function outcomeOf(waiting: Promise<unknown>): Promise<unknown> {
  const outcome = waiting.catch((error: Error) => error.message);
  // Throws if the polling never ends.
  await vi.runAllTimersAsync();
  return outcome;
}

it('resolves to the first value', async () => {
  const values = [undefined, false, 0, 1];
  expect(await outcomeOf(eventually(async () => values.shift()))).toBe(0);
});

it('quotes a condition that never holds', async () => {
  const leaders: string[] = [];
  expect(await outcomeOf(eventually(async () => leaders.length > 0))).toMatch(/60000 ms .* leaders.length > 0$/);
});

it('gives up on a condition that hangs', async () => {
  const waiting = eventually(() => new Promise(() => {}), { what: 'n1 responds', withinMs: 100 });
  expect(await outcomeOf(waiting)).toBe('waited 100 ms in vain until n1 responds');
});
