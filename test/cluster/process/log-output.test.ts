import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, constants, mkdtempSync, openSync, readSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';

const ROOT = fileURLToPath(new URL('../../..', import.meta.url));
const LINES = 50_000;

/**
 * Logs more than fits into a pipe and the buffer, prints the number of lost lines to stdout, and exits when told to.
 */
const SCRIPT = `
  const { LogOutput } = await import('./dist/src/platform/system/log-output.js');
  const { endProcess } = await import('./dist/src/platform/system/end-process.js');
  const output = new LogOutput();
  for (let i = 0; i < ${LINES}; i++) output.write(String(i).padStart(199, '.') + '\\n');
  process.stdout.on('error', () => {});
  setInterval(() => process.stdout.write(' ' + output.lost), 100);
  process.on('SIGTERM', () => process.exit(0));`;

let folder: string;
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'quorate-log-'));
});
afterEach(() => rmSync(folder, { recursive: true }));

function start(stderr: number | 'pipe'): ChildProcess {
  return spawn(process.execPath, ['--input-type=module', '-e', SCRIPT], {
    cwd: ROOT,
    stdio: ['ignore', 'pipe', stderr],
  });
}

/** Waits until the process has lost at least this many lines. */
async function lost(child: ChildProcess, least: number): Promise<void> {
  for await (const text of child.stdout ?? []) if (Number(/\d+$/.exec(String(text))?.[0]) >= least) return;
  throw new Error('it ended before');
}

async function stop(child: ChildProcess): Promise<unknown> {
  child.kill('SIGTERM');
  return (await once(child, 'exit'))[0];
}

describe.skipIf(process.platform !== 'linux')('a log', () => {
  it('whose disk is full counts what it could not write', async () => {
    const full = openSync('/dev/full', 'w');
    const child = start(full);
    closeSync(full);
    await lost(child, LINES);
    expect(await stop(child)).toBe(0);
  });

  it('that nobody reads holds up neither the process nor its end, and has whole lines for who reads it later', async () => {
    const path = join(folder, 'pipe');
    execFileSync('mkfifo', [path]);
    const reader = openSync(path, constants.O_RDONLY | constants.O_NONBLOCK);
    const writer = openSync(path, 'w');
    const child = start(writer);
    closeSync(writer);
    await lost(child, 1);
    const first = Buffer.alloc(400);
    // Lines are lost before the first write has begun. Until then, a read fails with EAGAIN.
    await expect.poll(() => readSync(reader, first)).toBe(first.length);
    expect(first.toString()).toBe(`${'0'.padStart(199, '.')}\n${'1'.padStart(199, '.')}\n`);
    expect(await stop(child)).toBe(0);
    closeSync(reader);
  });

  it('whose reader has gone counts what it could not write', async () => {
    const child = start('pipe');
    child.stderr?.destroy();
    await lost(child, LINES);
    expect(await stop(child)).toBe(0);
  });
});
