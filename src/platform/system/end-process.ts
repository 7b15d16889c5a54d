import { spawn } from 'node:child_process';

const KILLED_AFTER_MS = 3000;

/**
 * Exits this process with `code`. If it still runs after {@link KILLED_AFTER_MS}, a watchdog kills it with SIGKILL.
 *
 * `process.exit` waits for the threads of Node's thread pool, and one that is blocked in the kernel, as by a hanging
 * disk, does not end. By then no code runs in this process, so the watchdog is another process. It exits when its
 * standard input closes, which happens when this process has ended.
 */
export function endProcess(code: number): never {
  const watch = spawn(process.execPath, ['-e', WATCH, String(process.pid)], {
    detached: true,
    env: {},
    stdio: ['pipe', 'ignore', 'ignore'],
  });
  // If the watchdog cannot be started, the process just exits.
  watch.on('error', () => {});
  process.exit(code);
}

const WATCH = `
process.stdin.resume().on('close', () => process.exit());
setTimeout(() => process.kill(Number(process.argv[1]), 'SIGKILL'), ${KILLED_AFTER_MS});`;

/** Whether a thread of the pool is busy with a call to a disk, or with a DNS lookup. */
export function isThreadBusy(): boolean {
  return process.getActiveResourcesInfo().some((kind) => /^(FSReq|GetAddrInfoReq|GetNameInfoReq)/.test(kind));
}
