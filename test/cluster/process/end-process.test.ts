import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterEach, beforeEach, expect, it } from 'vitest';

const ROOT = fileURLToPath(new URL('../../..', import.meta.url));
let folder: string;
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'quorate-end-'));
});
afterEach(() => rmSync(folder, { recursive: true }));

/** The exit code and signal of a process that ends itself after running `before`. */
async function ending(before: string): Promise<unknown> {
  const script = `
    const { endProcess, isThreadBusy } = await import('./dist/src/platform/system/end-process.js');
    ${before}
    endProcess(7);`;
  const child = spawn(process.execPath, ['--input-type=module', '-e', script], { cwd: ROOT, stdio: 'ignore' });
  return once(child, 'exit');
}

it('a process ends with its code', async () => {
  expect(await ending('')).toEqual([7, null]);
});

it.skipIf(process.platform === 'win32')('a process ends also when a call to the system never returns', async () => {
  const pipe = join(folder, 'pipe');
  execFileSync('mkfifo', [pipe]);
  // Opening a pipe blocks until a writer opens it. The thread pool has four threads.
  const blocked = `const { open } = await import('node:fs');
    for (let i = 0; i < 4; i++) open(${JSON.stringify(pipe)}, 'r', () => {});
    if (!isThreadBusy()) process.exit(1);`;
  expect(await ending(blocked)).toEqual([null, 'SIGKILL']);
});
