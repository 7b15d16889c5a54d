import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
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

it.runIf(process.platform === 'linux')('sees a process work whose main thread waits for another one', async () => {
  const script = `new Worker('for (;;);', { eval: true }).on('online', () => {
    fs.writeSync(1, 'waiting');
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0);
  });`;
  const child = spawn(process.execPath, ['-e', `const { Worker } = worker_threads; ${script}`]);
  onTestFinished(() => void child.kill('SIGKILL'));
  await once(child.stdout, 'data');
  await expect.poll(() => readFileSync(`/proc/${child.pid}/stat`, 'utf8')).toContain(') S ');
  // The first call has no earlier processor time to compare with, so it sees only the states of the threads.
  await expect.poll(() => activityOf(child.pid)(), { timeout: 5000 }).toBe(true);
});

it('takes a process that it cannot see for working', () => {
  expect(activityOf(undefined)()).toBe(true);
});
