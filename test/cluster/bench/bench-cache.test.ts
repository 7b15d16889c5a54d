/** `npm run bench -- cache` for a moment. */
import { expect, it } from 'vitest';
import { Program } from '../../support/child-process.ts';

it('the benchmark of caches has figures of each, with expiry and without', { timeout: 120_000 }, async () => {
  const few = [
    '--keys',
    '50',
    '--warmup-requests',
    '20',
    '--connections',
    '4',
    '--seconds',
    '0.5',
    '--repetitions',
    '1',
  ];
  const { code, stdout, stderr } = await new Program('bench/run.js', ['cache', ...few]).finish();
  expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
  for (const name of ['HTTP', 'HTTP, ttl 2 s', 'Redis', 'Redis, ttl 2 s'])
    expect(stdout.toString()).toMatch(new RegExp(`^${name} +[*\\d,]+ +[\\d.]+× +.* % +0 +[\\d.,]+ +[\\d.]+× +0$`, 'm'));
});
