/** `npm run bench -- changes` for a moment. */
import { expect, it } from 'vitest';
import { Program } from '../../support/child-process.ts';

it('the benchmark of changes has figures for each number of readers', { timeout: 120_000 }, async () => {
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
  const { code, stdout, stderr } = await new Program('bench/run.js', ['changes', ...few]).finish();
  expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
  for (const readers of ['1', '100'])
    expect(stdout.toString()).toMatch(new RegExp(`^${readers}( +[*\\d.,]+( %)?){9} +0$`, 'm'));
});
