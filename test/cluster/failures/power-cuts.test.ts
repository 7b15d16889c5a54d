/** A short run of `npm run faults -- --power-cuts`. It is a process of its own, because it needs its own namespaces. */
import { expect, it, onTestFinished } from 'vitest';
import { Program } from '../../support/child-process.ts';
import { whyNoPowerCuts } from '../faults/power-cut-command.ts';
import { MOMENTS } from '../faults/power-cuts.ts';

function powerCuts(...args: readonly string[]) {
  const program = new Program('test/cluster/faults/fault-run.js', ['--power-cuts', ...args]);
  onTestFinished(() => void program.child.kill());
  return program.finish();
}

it('a node loses nothing in power cuts, unless it does not flush', async ({ skip }) => {
  const reason = whyNoPowerCuts('xfs');
  if (reason !== undefined) skip(reason);
  const { code, stdout, stderr } = await powerCuts('--nodes', '1', '--minutes', '0', '--seed', '1');
  const output = `${stdout}${stderr}`;
  expect(code, output).toBe(0);
  expect(output).toContain('the control lost writes, as it must');
  // A random cut may also fall into a checkpoint, and then counts there.
  for (const moment of MOMENTS.filter((one) => one !== 'at random'))
    expect(output).toContain(`cuts of all nodes ${moment}: `);
  expect(output).toMatch(/^deletes acknowledged: [1-9]/m);
});

it.each([
  ['--file-system', 'btrfs', 'expected xfs or ext4'],
  ['--minutes', 'five', 'expected a number from 0'],
  ['--nodes', '0', 'expected 1, or 3 to 9'],
])('refuses %s %s', async (option, value, expected) => {
  const { code, stderr } = await powerCuts(option, value);
  expect({ code, stderr }).toEqual({ code: 2, stderr: `${option}: ${expected}, got "${value}"\n` });
});
