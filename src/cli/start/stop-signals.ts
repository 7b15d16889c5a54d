import { basename } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { isatty } from 'node:tty';
import { SIGNALS } from '../process-signals.ts';

/**
 * Signals within this time are one request: Ctrl-C reaches the whole process group, and the supervisor or npm forwards
 * it; a service manager signals every process and the supervisor signals its nodes again.
 */
const SAME_REQUEST_MS = 1000;
const PARENT_CHECK_MS = 500;

/** Identifies the supervisor in the environment of the nodes that it starts. */
export const SUPERVISION = { QUORATE_SUPERVISOR: String(process.pid) };

/**
 * The exit code by which one of several processes tells its supervisor that it has stopped after a signal. With 0, it
 * is meant to stay down: it has left the cluster, or an operator drained it before the signal.
 */
export const STOPPED_BY_SIGNAL = 143;

/**
 * Whether a supervisor of ours started this process and is still running. An IPC channel does not prove that: process
 * managers such as pm2 open one too, and may stop this node alone. Nor does the environment variable, which may have
 * been inherited.
 */
export function isSupervised(): boolean {
  return process.connected === true && process.env.QUORATE_SUPERVISOR === String(process.ppid);
}

/** Whether a supervisor of ours started this process, and has ended since. */
export async function hasLostSupervisor(): Promise<boolean> {
  if (process.env.QUORATE_SUPERVISOR === undefined) return false;
  // Node notices a closed channel when it polls, which it surely does between two turns of the event loop.
  await nextTurn();
  await nextTurn();
  return process.connected === false;
}

/**
 * Resolves with the first request to stop: SIGTERM, SIGINT, SIGHUP if this process has a terminal, or `disconnect` when
 * the parent process has ended, if there is an IPC channel to it. `again` is called for each later request that is not
 * a duplicate of the first.
 */
export function stopRequest(again: () => void): Promise<string> {
  return new Promise((resolve) => {
    let firstMs: number | undefined;
    const request = (reason: string) => {
      const nowMs = performance.now();
      firstMs ??= nowMs;
      if (nowMs - firstMs > SAME_REQUEST_MS) again();
      resolve(reason);
    };
    process.on('SIGTERM', request);
    process.on('SIGINT', request);
    // A terminal that closes signals the supervisor as well, which decides.
    let outlivesTerminal = false;
    const ignore = () => {
      outlivesTerminal = true;
    };
    process.on('SIGHUP', isSupervised() || !SIGNALS.includes('SIGHUP') ? ignore : request);
    endWithoutTerminal();
    // `connected` exists only with an IPC channel, which may have closed while modules were loading.
    if (process.connected === false) request('disconnect');
    if (process.connected) process.once('disconnect', () => request('disconnect'));
    else if (isScriptOfNpm()) {
      whenOrphaned(() => {
        // npm ends with its terminal, even with `nohup`.
        if (firstMs === undefined && !outlivesTerminal) request('npm has ended');
      });
    }
  });
}

/** At exit, Node aborts or hangs while restoring a terminal that is gone. So the process kills itself first. */
function endWithoutTerminal(): void {
  const terminals = [0, 1, 2].filter(isatty);
  process.once('exit', () => {
    if (!terminals.every(isatty)) process.kill(process.pid, 'SIGKILL');
  });
}

/** npm sends SIGTERM only to its shell, so the command would outlive it. A script that backgrounds it intends this. */
function isScriptOfNpm(): boolean {
  const script = process.env.npm_lifecycle_script ?? '';
  return script.includes(basename(process.argv[1] ?? '')) && !script.includes('&');
}

function whenOrphaned(run: () => void): void {
  const parent = process.ppid;
  const timer = setInterval(() => {
    if (process.ppid === parent) return;
    clearInterval(timer);
    run();
  }, PARENT_CHECK_MS);
  timer.unref();
}
