import { type ChildProcess, spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { mkdirSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { resolve } from 'node:path';

/** A process that was killed a moment ago may still create a file. */
const REMOVAL = { recursive: true, force: true, maxRetries: 20, retryDelay: 50 };

/** Each line of the watchdog's input lists the processes that run. The input ends when the owner does. */
const WATCHDOG = `
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => {});
let pids = [];
require('node:readline').createInterface({ input: process.stdin })
  .on('line', (line) => { pids = JSON.parse(line); })
  .on('close', () => {
    for (const pid of pids) try { process.kill(pid, 'SIGKILL'); } catch {}
    require('node:fs').rmSync(process.argv[1], ${JSON.stringify(REMOVAL)});
  });`;

/**
 * A temporary folder and the processes that work in it. Neither outlives this process.
 *
 * Exit handlers cannot ensure that: they do not run after SIGKILL or in a terminated worker thread, and a paused node
 * does not notice that its parent has ended. So a watchdog cleans up. It is a process in a session of its own, which
 * survives a signal to the whole process group.
 */
export class Workspace {
  readonly folder: string;
  private readonly watchdog: ChildProcess;
  private readonly ended: Promise<unknown>;

  /** Creates the folder within `parent`. */
  constructor(parent: string) {
    this.folder = resolve(parent, `quorate-${randomBytes(6).toString('hex')}`);
    // It shares stderr, so that a program which reads this one's output to the end also waits for the cleanup.
    this.watchdog = spawn(process.execPath, ['-e', WATCHDOG, this.folder], {
      detached: true,
      env: { ...process.env, NODE_OPTIONS: undefined },
      stdio: ['pipe', 'ignore', 'inherit'],
    });
    // Without a watchdog, `remove` still works.
    this.ended = new Promise((resolve) => this.watchdog.once('exit', resolve).on('error', resolve));
    this.watchdog.stdin?.on('error', () => {});
    try {
      // Only now, or a signal could end this process while the folder has no watchdog.
      mkdirSync(this.folder, { mode: 0o700 });
    } catch (error) {
      this.watchdog.kill('SIGKILL');
      throw error;
    }
  }

  /** Replaces the list of processes to kill. Call it also when one has ended, since its id may be reused. */
  track(pids: readonly number[]): void {
    this.watchdog.stdin?.write(`${JSON.stringify(pids)}\n`);
  }

  /** Removes the folder, whose processes must have ended. May be called again. */
  async remove(): Promise<void> {
    try {
      await rm(this.folder, REMOVAL);
    } finally {
      this.watchdog.kill('SIGKILL');
      await this.ended;
    }
  }
}
