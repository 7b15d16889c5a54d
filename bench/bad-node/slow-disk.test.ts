import { execFileSync } from 'node:child_process';
import { expect, it } from 'vitest';
import { SlowDisk } from './slow-disk.ts';

it('says why it cannot be made', async () => {
  expect(await SlowDisk.compile('cc', 'darwin')).toEqual({ reason: expect.stringContaining('needs Linux') });
  expect(await SlowDisk.compile('no-such-compiler', 'linux')).toEqual({
    reason: expect.stringContaining('a C compiler'),
  });
});

it('delays the flushes of a process only while it is slow', { timeout: 60_000 }, async ({ skip }) => {
  const disk = await SlowDisk.compile();
  if ('reason' in disk) return skip(disk.reason);
  const script = 'const fd = fs.openSync(process.execPath); try { fs.fdatasyncSync(fd) } catch {}';
  const flush = () => execFileSync(process.execPath, ['-e', script], { env: { ...process.env, ...disk.env } });
  try {
    flush();
    disk.slowDown();
    flush();
    expect(disk.restore()).toBe(1);
  } finally {
    await disk.remove();
  }
});
