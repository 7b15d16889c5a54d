import { spawn } from 'node:child_process';
import { existsSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { types } from 'node:util';
import { NODE_DEFAULTS, nodeFlags } from '../cli/start/node-flags.ts';
import { SUPERVISION } from '../cli/start/stop-signals.ts';

/** What is kept of a process's output, in characters. */
const OUTPUT_MAX = 16_384;

export type ServerProcess = ReturnType<typeof startServer>;

export interface LaunchOptions {
  /** Names it in errors. */
  readonly name?: string;
  /** Of Node.js, besides those that nodes always have. */
  readonly flags?: readonly string[] | undefined;
  /** Added to the environment of this process. */
  readonly env?: NodeJS.ProcessEnv | undefined;
  /** Lowers its priority, as nice(1) does. */
  readonly nice?: number | undefined;
  /** It starts processes of its own, and is not supervised by this one. */
  readonly isSupervisor?: boolean;
  /** It inherits no flags of Node.js from this process, such as a test runner's loader or a debugger's port. */
  readonly isIsolated?: boolean | undefined;
  /** Called whenever its `pids` may have changed. */
  readonly onProcesses?: () => void;
}

/** The program and its arguments. Threads and child processes inherit a priority only if it is set before the start. */
export function withPriority(program: string, args: readonly string[], nice = 0): [string, readonly string[]] {
  return nice > 0 ? ['nice', ['-n', `${nice}`, program, ...args]] : [program, args];
}

/** Finds a script of this build, such as `src/main.js`. */
export function compiledUrl(script: string): URL {
  // This file runs compiled, beside the program, or from its source.
  const places = [`../../${script}`, `../../dist/${script}`].map((path) => new URL(path, import.meta.url));
  const found = places.find((place) => existsSync(fileURLToPath(place)));
  if (found === undefined) throw new Error(`${script} is not compiled: npm run build`);
  return found;
}

/**
 * Runs a program of this build that says `ready ...` once it serves. It stops when its channel to this process breaks.
 * It inherits no `QUORATE_` variables, because they would override its configuration.
 */
export function startServer(script: string, args: readonly string[], options: LaunchOptions = {}) {
  const { name = 'a server', flags = [], nice, isSupervisor, isIsolated, onProcesses } = options;
  const program = fileURLToPath(compiledUrl(script));
  const inherited = Object.fromEntries(
    Object.entries(process.env).filter(
      ([name]) => !name.startsWith('QUORATE_') && !(isIsolated && name === 'NODE_OPTIONS'),
    ),
  );
  const env = { ...NODE_DEFAULTS, ...inherited, ...(isSupervisor ? {} : SUPERVISION), ...options.env };
  const usual = nodeFlags({ execArgv: isIsolated ? [] : process.execArgv, env });
  const command = withPriority(process.execPath, [...usual, ...flags, program, ...args], nice);
  const child = spawn(...command, { stdio: ['ignore', 'pipe', 'pipe', 'ipc'], env });
  const { pid } = child;
  if (pid === undefined) {
    // The event that follows would otherwise end this process.
    child.on('error', () => {});
    throw new Error(`${process.execPath} could not be started: this machine may be out of processes or open files`);
  }
  child.once('exit', () => onProcesses?.());
  const ended = new Promise((resolve) => child.once('close', resolve));
  const isRunning = (): boolean => child.exitCode === null && child.signalCode === null;
  let output = '';
  /** The process ids of a supervisor's nodes, as it reports them. */
  const supervised = new Map<string, number>();
  const signal = (which: NodeJS.Signals): void => {
    if (!child.kill(which)) return;
    for (const one of supervised.values()) signalUnlessGone(one, which);
  };
  const ready = new Promise<boolean>((resolve) => {
    for (const stream of [child.stdout, child.stderr]) {
      stream?.on('data', (chunk: Buffer) => {
        output = `${output}${chunk}`.slice(-OUTPUT_MAX);
        for (const [, id = '', number] of output.matchAll(/(\S+) runs as process (\d+)\n/g)) {
          supervised.set(id, Number(number));
          onProcesses?.();
        }
        if (/^ready .*\n/m.test(output)) resolve(true);
      });
    }
    void ended.then(() => resolve(false));
  });
  return {
    pid,
    /** Its process id and those of the nodes that it supervises, while it runs. */
    pids: (): readonly number[] => (isRunning() ? [pid, ...supervised.values()] : []),
    isRunning,
    /** The end of what it has written. */
    output: () => output,
    /** Rejects with its output when it ends before it serves, or does not serve in time. */
    async serves(withinMs: number): Promise<void> {
      if (await Promise.race([ready, pause(withinMs, false, { ref: false })])) return;
      const end = `has ended with ${child.signalCode ?? `exit code ${child.exitCode}`}`;
      throw new Error(`${name} ${isRunning() ? `is not ready after ${withinMs} ms` : end}:\n${output}`);
    },
    /** Signals it, and all nodes that it supervises. */
    signal,
    async end(which: NodeJS.Signals): Promise<void> {
      signal(which);
      await ended;
    },
    kill: () => signal('SIGKILL'),
  };
}

function signalUnlessGone(pid: number, signal: NodeJS.Signals): void {
  try {
    process.kill(pid, signal);
  } catch (error) {
    if (!(types.isNativeError(error) && 'code' in error && error.code === 'ESRCH')) throw error;
  }
}
