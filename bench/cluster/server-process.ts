import { spawn } from 'node:child_process';
import { existsSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { SIGNALS } from '../../src/cli/process-signals.ts';
import { nodeFlags } from '../../src/cli/start/node-flags.ts';
import { SUPERVISION } from '../../src/cli/start/stop-signals.ts';

/** What is kept of a process's output, in characters. */
const OUTPUT_MAX = 16_384;

export type ServerProcess = ReturnType<typeof startServer>;

export interface LaunchOptions {
  /** Of Node.js, besides those that nodes always have. */
  readonly flags?: readonly string[] | undefined;
  /** Added to the environment of this process. */
  readonly env?: NodeJS.ProcessEnv | undefined;
  /** Lowers its priority, as nice(1) does. */
  readonly nice?: number | undefined;
  /** It starts processes of its own, and is not supervised by this one. */
  readonly isSupervisor?: boolean;
}

/** The program and its arguments. Threads and child processes inherit a priority only if it is set before the start. */
export function withPriority(program: string, args: readonly string[], nice = 0): [string, readonly string[]] {
  return nice > 0 ? ['nice', ['-n', `${nice}`, program, ...args]] : [program, args];
}

/**
 * Runs a program of this build that says `ready ...` once it serves. It stops when its channel to this process breaks.
 */
export function startServer(script: string, args: readonly string[], options: LaunchOptions = {}) {
  const { flags = [], nice, isSupervisor } = options;
  // This file runs compiled, beside the program, or from its source.
  const places = [`../../${script}`, `../../dist/${script}`].map((path) =>
    fileURLToPath(new URL(path, import.meta.url)),
  );
  const program = places.find((place) => existsSync(place));
  if (program === undefined) throw new Error(`${script} is not compiled: npm run build`);
  const env = { ...process.env, ...(isSupervisor ? {} : SUPERVISION), ...options.env };
  const command = withPriority(process.execPath, [...nodeFlags(process), ...flags, program, ...args], nice);
  const child = spawn(...command, { stdio: ['ignore', 'pipe', 'pipe', 'ipc'], env });
  const { pid } = child;
  if (pid === undefined) throw new Error(`${process.execPath} could not be started`);
  const ended = new Promise((resolve) => child.once('close', resolve));
  const isRunning = (): boolean => child.exitCode === null && child.signalCode === null;
  let output = '';
  /** The process ids of a supervisor's nodes, as it reports them. */
  const supervised = new Map<string, number>();
  const signal = (name: NodeJS.Signals): void => {
    if (!child.kill(name)) return;
    for (const one of supervised.values()) signalUnlessGone(one, name);
  };
  const ready = new Promise<boolean>((resolve) => {
    for (const stream of [child.stdout, child.stderr]) {
      stream?.on('data', (chunk: Buffer) => {
        output = `${output}${chunk}`.slice(-OUTPUT_MAX);
        for (const [, id = '', number] of output.matchAll(/(\S+) runs as process (\d+)\n/g)) {
          supervised.set(id, Number(number));
        }
        if (/^ready .*\n/m.test(output)) resolve(true);
      });
    }
    void ended.then(() => resolve(false));
  });
  return {
    pid,
    isRunning,
    /** The end of what it has written. */
    output: () => output,
    /** Rejects with its output when it ends before it serves, or does not serve in time. */
    async serves(withinMs: number): Promise<void> {
      const isReady = await Promise.race([ready, pause(withinMs, false, { ref: false })]);
      if (!isReady) throw new Error(`a server ${isRunning() ? 'is not ready in time' : 'has ended'}:\n${output}`);
    },
    /** Signals it, and all nodes that it supervises. */
    signal,
    async end(name: NodeJS.Signals): Promise<void> {
      signal(name);
      await ended;
    },
    kill: () => signal('SIGKILL'),
  };
}

function signalUnlessGone(pid: number, signal: NodeJS.Signals): void {
  try {
    process.kill(pid, signal);
  } catch (error) {
    if (!(error instanceof Error && 'code' in error && error.code === 'ESRCH')) throw error;
  }
}

const removals = new Set<() => void>();

/**
 * Calls `remove` when this process ends by a signal, by `process.exit` or by an error that nobody caught. It must do
 * its work in one step: in the last moment of a process nothing can be waited for. Returns what to call once the work
 * was done before.
 */
export function removedAtTheEnd(remove: () => void): () => void {
  if (removals.size === 0) watch('on');
  removals.add(remove);
  return () => {
    if (removals.delete(remove) && removals.size === 0) watch('off');
  };
}

/** While nothing is to be removed, a signal does what it does without us. */
function watch(which: 'on' | 'off'): void {
  for (const signal of SIGNALS) process[which](signal, endBy);
  process[which]('exit', removeAll);
}

function endBy(signal: NodeJS.Signals): void {
  removeAll();
  process.kill(process.pid, signal);
}

function removeAll(): void {
  for (const remove of removals) remove();
  removals.clear();
  watch('off');
}
