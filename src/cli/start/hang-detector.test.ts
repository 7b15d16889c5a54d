import { expect, it } from 'vitest';
import { HangDetector, HEARTBEAT_MS, type Liveness } from './hang-detector.ts';

function after(seconds: number, detector: HangDetector): Liveness | undefined {
  return Array.from({ length: (1000 * seconds) / HEARTBEAT_MS }, () => detector.check()).at(-1);
}

it.each([
  ['is stopped or deadlocked', false, true, 11],
  ['is stopped while it starts', false, false, 11],
  ['is in an endless loop', true, true, 60],
  ['never finishes opening its data folder', true, false, 1800],
])('a process that %s is first silent, and then hung for good', (_, isWorking, hasStarted, seconds) => {
  const detector = new HangDetector(() => isWorking);
  detector.heartbeat(hasStarted);
  expect(after(1, detector)).toBe('responsive');
  expect(after(seconds - 2, detector)).toBe('silent');
  expect(after(1, detector)).toBe('hung');
  detector.heartbeat(true);
  expect(detector.check()).toBe('hung');
});

it.each([
  [false, 10],
  [true, 59],
])('pauses do not add up (working: %s, %i s each)', (isWorking, seconds) => {
  const detector = new HangDetector(() => isWorking);
  for (let pause = 0; pause < 10; pause++) {
    detector.heartbeat(true);
    expect(detector.check()).toBe('responsive');
    expect(after(seconds, detector)).toBe('silent');
  }
});

it('a process that gets the processor only every few seconds counts as busy', () => {
  let checks = 0;
  const detector = new HangDetector(() => ++checks % 20 === 0);
  detector.heartbeat(true);
  expect(after(59, detector)).toBe('silent');
});
