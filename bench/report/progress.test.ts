import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { announce, liveLine } from './progress.ts';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

/** The output of a run that was estimated at three minutes. */
function outputAfter(seconds: number, isTTY: boolean): readonly string[] {
  const texts: string[] = [];
  liveLine('step', { write: () => {} });
  announce(170, '', { isTTY, write: (one) => texts.push(one) });
  vi.advanceTimersByTime(1000 * seconds);
  return texts;
}

it('keeps the estimate while the run is on time', () => {
  expect(outputAfter(170, true)).toEqual([expect.stringContaining('takes about 3 min')]);
});

it('raises the estimate in a pipe, by more the later the run is', () => {
  const texts = outputAfter(600, false);
  expect(texts.flatMap((text) => /takes about (\d+) min/.exec(text)?.[1] ?? [])).toEqual(['3', '4', '5', '7', '11']);
  expect(texts.at(-1)).toBe('[10 min of about 11 min] step\n');
});

it('raises the estimate in a terminal, and shows the current step below it', () => {
  expect(outputAfter(190, true).slice(1).join('')).toBe(
    '\r\x1b[KThis takes about 4 min in all, longer than first estimated.\n\r\x1b[Kstep',
  );
});
