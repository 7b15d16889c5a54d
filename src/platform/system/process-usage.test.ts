import { expect, it, test } from 'vitest';
import { EventLoopDelay, UsageWatch } from './process-usage.ts';

it('tells the processor time and memory of this process', () => {
  const watch = new UsageWatch();
  const before = process.cpuUsage();
  let spent = 0;
  while (spent < 20_000) {
    const { user, system } = process.cpuUsage(before);
    spent = user + system;
  }
  const { cpu, memoryBytes } = watch.read();
  expect(cpu).toBeGreaterThan(0);
  expect(memoryBytes).toBeGreaterThan(1 << 20);
});

const shown = (delay: EventLoopDelay): number[] => [
  ...[0, 0.5, 0.9, 0.99, 1].map((fraction) => delay.quantileMs(fraction)),
  delay.meanMs(),
  delay.deviationMs(),
];

test('before the first look everything is 0', () => {
  expect(shown(new EventLoopDelay())).toEqual([0, 0, 0, 0, 0, 0, 0]);
});

test('shows what the looks found, to everybody who asks', () => {
  const delay = new EventLoopDelay();
  for (const found of [2, 4, -0.3, 2, 92]) delay.add(found);
  expect(shown(delay)).toEqual([0, 2, 92, 92, 92, 20, expect.closeTo(36.02, 2)]);
  expect(shown(delay)).toEqual(shown(delay));
});

test('forgets what is over a minute old', () => {
  const delay = new EventLoopDelay();
  delay.add(5000);
  for (let second = 0; second < 60; second++) delay.add(1);
  expect(delay.quantileMs(1)).toBe(1);
});
