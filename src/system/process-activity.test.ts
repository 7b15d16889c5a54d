import { spawn } from 'node:child_process';
import { expect, it, onTestFinished } from 'vitest';
import { activityOf } from './process-activity.ts';

it.runIf(process.platform === 'linux')('tells a process in a loop from a stopped one', async () => {
  const child = spawn('sh', ['-c', 'while :; do :; done']);
  onTestFinished(() => void child.kill('SIGKILL'));
  const isWorking = activityOf(child.pid);
  await expect.poll(isWorking).toBe(true);
  child.kill('SIGSTOP');
  await expect.poll(isWorking).toBe(false);
  child.kill('SIGCONT');
  await expect.poll(isWorking).toBe(true);
});

it('takes a process that it cannot see for working', () => {
  expect(activityOf(undefined)()).toBe(true);
});
