import { expect, it } from 'vitest';
import { aRun } from './report-builders.ts';
import { formatRun } from './text.ts';
import { warmUp } from './warm-up.ts';

it('goes on while the p99 falls, and is not prolonged by one stall', async () => {
  const windows = [80, 45, 40, 22, 11, 10, 10, 90, 11, 10, 10];
  expect(await warmUp(async () => windows.shift() ?? 0)).toMatchObject({ seconds: 45, hasSettled: true });
});

it('gives up after two minutes, and the report says so', async () => {
  let p99Ms = 10;
  const warmup = await warmUp(async () => (p99Ms *= 1.2));
  expect(warmup).toMatchObject({ seconds: 120, hasSettled: false });
  expect(formatRun(aRun({ warmup }))).toContain('warning: the p99 had not settled after a warm-up of 2 min');
});
