import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { commitOf } from '../../bench/report/origin.ts';
import type { Tally } from '../support/closing-line.ts';
import type { Counts } from './counts.ts';
import type { Result } from './results.ts';
import { SEED, type Step } from './stages.ts';

/** A step that hangs is killed, and counts as failed. */
const STEP_MS_MAX = 3_600_000;
/** After an interruption, the simulator would go on to shrink a seed that has failed. */
const STOP_MS_MAX = 5000;

/** Runs a step, with its output on this process's. Rejects if `signal` aborts it. */
export async function runStep(root: string, step: Step, fingerprint: string, signal: AbortSignal): Promise<Result> {
  signal.throwIfAborted();
  const folder = mkdtempSync(join(tmpdir(), 'quorate-gate-'));
  try {
    const [report, tally] = [join(folder, 'counts.json'), join(folder, 'tally.json')];
    const args = step.args.map((arg) => (arg === SEED ? `${Number.parseInt(fingerprint.slice(0, 7), 16)}` : arg));
    const command = ['node', ...args].join(' ');
    // With CI set, a test that is skipped for lack of a program counts as failed.
    const env = { ...process.env, CI: 'true', TEST_TALLY_FILE: tally, GATE_COUNTS_FILE: report };
    const startMs = performance.now();
    const passed = await succeeds(args, root, env, signal);
    // The simulator exits with 0 when it is interrupted.
    signal.throwIfAborted();
    const counts = step.counts ?? countsIn(report, tally);
    if (passed && args.includes('--runs') && counts.seeds !== Number(args[args.indexOf('--runs') + 1]))
      throw new Error(`interrupted after ${counts.seeds} seeds`);
    const seconds = Math.round((performance.now() - startMs) / 1000);
    return {
      fingerprint,
      passed,
      command,
      commit: commitOf(root),
      seconds,
      counts,
    };
  } finally {
    rmSync(folder, { recursive: true });
  }
}

/** Runs Node.js in a process group of its own, so that no node outlives the step. */
async function succeeds(args: string[], cwd: string, env: NodeJS.ProcessEnv, signal: AbortSignal): Promise<boolean> {
  const child = spawn(process.execPath, args, {
    ...{ cwd, env, detached: true, timeout: STEP_MS_MAX, killSignal: 'SIGKILL' },
    stdio: ['ignore', 'inherit', 'inherit'],
  });
  const signalGroup = (name: NodeJS.Signals): void => {
    try {
      if (child.pid !== undefined) process.kill(-child.pid, name);
    } catch {
      // No process of the group is left.
    }
  };
  const interrupt = (): void => {
    signalGroup('SIGTERM');
    setTimeout(() => child.kill('SIGKILL'), STOP_MS_MAX).unref();
  };
  signal.addEventListener('abort', interrupt);
  const [code] = await once(child, 'exit');
  signal.removeEventListener('abort', interrupt);
  signalGroup('SIGKILL');
  return code === 0;
}

/** The tally of tests comes first, because a test may run a program that reports counts. */
function countsIn(report: string, tally: string): Counts {
  if (!existsSync(tally)) return existsSync(report) ? JSON.parse(readFileSync(report, 'utf8')) : {};
  const files: Tally[] = Object.values(JSON.parse(readFileSync(tally, 'utf8')));
  return { tests: files.reduce((sum, { passed, failed }) => sum + passed + failed, 0) };
}
