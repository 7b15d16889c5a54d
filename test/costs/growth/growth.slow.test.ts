import { expect, it } from 'vitest';
import { Program } from '../../support/child-process.ts';

it('no cost grows with what lies beside it, or exceeds its committed count', async () => {
  const env = { NODE_OPTIONS: '--import ./dist/test/costs/growth/visited-ranges.js' };
  const { code, stderr } = await new Program('test/costs/main.js', ['--short'], env).ended();
  expect(stderr, 'if a higher count is intended, run `npm run costs -- --rewrite`').toBe('');
  expect(code).toBe(0);
});
