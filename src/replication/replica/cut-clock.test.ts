import { expect, it } from 'vitest';
import { type Timestamp, timestampAt, timestampMs } from '../../core/causality/timestamp.ts';
import { CutClock } from './cut-clock.ts';

const NOW_MS = 1_800_000_000_000;

function clockAt(wallMs: number) {
  const state = { wallMs, monotonicMs: 5, last: timestampAt(wallMs) };
  const clock = new CutClock(state, { wallMs: () => state.wallMs, monotonicMs: () => state.monotonicMs });
  return { state, clock };
}

it('has no lead over the hybrid clock unless it is used, or hears of a later one', () => {
  const { state, clock } = clockAt(NOW_MS);
  clock.observe((state.last - 1) as Timestamp);
  expect(clock.last).toBe(state.last);
  expect([clock.next(), clock.next()]).toEqual([state.last + 1, state.last + 2]);
  state.last = timestampAt(NOW_MS + 1);
  expect(clock.last).toBe(state.last);
});

it('follows a clock that is a year ahead, and runs on from there', () => {
  const { state, clock } = clockAt(NOW_MS);
  const aheadMs = NOW_MS + 365 * 86_400_000;
  clock.observe(timestampAt(aheadMs));
  expect(clock.next()).toBe(timestampAt(aheadMs) + 1);
  state.monotonicMs += 700;
  expect(timestampMs(clock.next())).toBe(aheadMs + 700);
});

it('runs on after the time was set back', () => {
  const { state, clock } = clockAt(NOW_MS);
  clock.next();
  state.wallMs -= 3_600_000;
  state.monotonicMs += 6000;
  expect(timestampMs(clock.next())).toBe(NOW_MS + 6000);
});
