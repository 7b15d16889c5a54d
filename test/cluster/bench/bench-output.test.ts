import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { text } from 'node:stream/consumers';
import { expect, test } from 'vitest';

test('a reader that closes the output early, as `head` does, is no error', async () => {
  const program = spawn(process.execPath, ['dist/bench/run.js', '--help']);
  program.stdout.destroy();
  const [stderr, [code]] = await Promise.all([text(program.stderr), once(program, 'exit')]);
  expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
});

test('the help fits on one screen', () => {
  const lines = execFileSync(process.execPath, ['dist/bench/run.js', '--help'], { encoding: 'utf8' }).split('\n');
  expect(lines[0]).toMatch(/^Usage: quorate bench/);
  expect(lines.slice(0, -1).length).toBeLessThanOrEqual(40);
  expect(lines.filter((line) => line.length > 100)).toEqual([]);
});
