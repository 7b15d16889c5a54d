/** Runs the commands of a page as its reader would, and compares their output with what the page shows. */
import { spawn } from 'node:child_process';
import { chmodSync, mkdirSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';
import { expect } from 'vitest';
import { type Command, isPromised } from '../../tidy/document-rules.ts';

const ROOT = fileURLToPath(new URL('../../../', import.meta.url));
const BIN = 'node_modules/.bin';
/** Comes between the output of two blocks, and is part of neither. */
const MARK = '--- next block ---';
/** Ends the shell's process group if the test is killed. It is no job of that shell, so pages may use `wait`. */
const WATCHDOG = '( (while kill -0 $PPID; do sleep 1; done; kill -9 0) &> /dev/null & )\n';
/** Some pages start several nodes, one after another. */
export const PAGE_MS = 300_000;

/**
 * In one shell, so that a later block has the variables and functions of those before it. Ends at the first command
 * that fails.
 */
export async function paste(commands: readonly Command[], cwd: string): Promise<void> {
  const script = commands.map(({ code }) => `${code}\necho; echo '${MARK}'\n`).join('');
  const shell = spawn('bash', ['-eo', 'pipefail', '-c', WATCHDOG + script], {
    cwd,
    env: { ...process.env, PATH: `${join(cwd, BIN)}:${process.env.PATH}` },
    stdio: ['ignore', 'pipe', 'pipe'],
    detached: true,
  });
  // A loop whose condition never holds must not outlive the test, and its output says what it waited for.
  const limit = setTimeout(() => endGroup(shell.pid), PAGE_MS - 10_000);
  const [stdout, stderr] = await Promise.all([text(shell.stdout), text(shell.stderr)]);
  clearTimeout(limit);
  endGroup(shell.pid);
  const outputs = stdout.split(`${MARK}\n`);
  commands.forEach(({ code, output }, i) => {
    const said = `${code}\nprinted:\n${outputs[i]}\n${stderr}`;
    expect(outputs.length, `failed in:\n${said}`).toBeGreaterThan(i + 1);
    if (output !== undefined) expect(isPromised(output, outputs[i] ?? ''), said).toBe(true);
  });
}

/** What the page leaves running, such as a node in the background. */
function endGroup(pid = 0): void {
  try {
    process.kill(-pid, 'SIGKILL');
  } catch {
    // Nothing is left of it.
  }
}

/** What `npm install` of this package leaves in a folder. */
export function install(folder: string): void {
  const main = join(ROOT, 'dist/src/main.js');
  chmodSync(main, 0o755);
  mkdirSync(join(folder, BIN), { recursive: true });
  symlinkSync(main, join(folder, BIN, 'quorate'));
  symlinkSync(ROOT, join(folder, 'node_modules/quorate'));
}
