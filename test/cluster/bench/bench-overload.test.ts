/** `npm run bench -- overload` for a second. */
import { expect, it } from 'vitest';
import { Program } from '../../support/child-process.ts';

it('the benchmark of overload has figures of each load', { timeout: 120_000 }, async () => {
  const few = ['--keys', '50', '--warmup-requests', '20', '--connections', '8', '--seconds', '1', '--factor', '2'];
  const { code, stdout, stderr } = await new Program('bench/run.js', ['overload', ...few]).finish();
  expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
  const names = ['half of it', '2 times as much', 'half of it, at once', 'closed loop'];
  for (const name of names) expect(stdout.toString()).toMatch(new RegExp(`^${name} +[\\d,]+ `, 'm'));
});
