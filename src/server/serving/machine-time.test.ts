import { expect, it } from 'vitest';
import { fromMachineTime, toMachineTime } from './machine-time.ts';

const HOUR_MS = 3_600_000;
const clockAt = (monotonicMs: number, wallMs: number) => ({ monotonicMs: () => monotonicMs, wallMs: () => wallMs });
/** An hour before the sender's present. */
const sent = () => toMachineTime(clockAt(5 * HOUR_MS, 100 * HOUR_MS), 4 * HOUR_MS);

it.each([
  ['the clocks agree', 100, 1],
  ['the machine was suspended for two hours', 102, 3],
  ['the wall clock was set back', 90, 1],
])('a time keeps its age in a process with another monotonic clock, if %s', (_, wallHours, ageHours) => {
  const receivedMs = fromMachineTime(clockAt(20 * HOUR_MS, wallHours * HOUR_MS), sent());
  expect(20 - Math.round(receivedMs / HOUR_MS)).toBe(ageHours);
});
