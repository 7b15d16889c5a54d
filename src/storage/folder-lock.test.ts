import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { lockFolder } from './folder-lock.ts';

it.runIf(process.platform === 'linux')('a killed holder loses the lock, even before its parent reaps it', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-lock-'));
  // `sleep` never waits for its child.
  const parent = spawn('sh', ['-c', 'sleep 60 & echo $!; exec sleep 60']);
  onTestFinished(() => {
    parent.kill();
    rmSync(folder, { recursive: true });
  });
  const pid = Number(String(await once(parent.stdout, 'data')));
  const stat = (): readonly string[] => readFileSync(`/proc/${pid}/stat`, 'utf8').split(' ');
  const boot = readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim();
  writeFileSync(join(folder, 'lock'), `${pid} ${stat()[21]} ${boot}`);
  await expect(lockFolder(folder)).rejects.toThrow(`process ${pid} is using it`);
  await expect.poll(() => readFileSync(`/proc/${parent.pid}/comm`, 'utf8')).toBe('sleep\n');
  process.kill(pid, 'SIGKILL');
  await expect.poll(() => stat()[2]).toBe('Z');
  await expect(lockFolder(folder)).resolves.toBeTypeOf('function');
});
