/** A setup file of Vitest. After a failure, it prints the end of the output of the processes that the test used. */
import type { ChildProcess } from 'node:child_process';
import { subscribe } from 'node:diagnostics_channel';
import { afterAll, beforeEach, type RunnerTask } from 'vitest';

const CHARACTERS_MAX = 3000;
/** Processes that still run are always shown. Some tests start hundreds of others. */
const ENDED_MAX = 12;

type Outputs = Map<ChildProcess, string>;

// Vitest evaluates this file again for each test file, and the shared cluster outlives those.
const worker = globalThis as { quorateOutputs?: Outputs };
worker.quorateOutputs ??= recordOutputs();
const outputs = worker.quorateOutputs;

beforeEach(({ onTestFailed }) => onTestFailed(print));

// biome-ignore lint/correctness/noEmptyPattern: Vitest requires a pattern for the fixtures.
afterAll(({}, file) => {
  if (hasFailedHook(file)) print();
  for (const child of ended()) outputs.delete(child);
});

function recordOutputs(): Outputs {
  const recorded: Outputs = new Map();
  subscribe('child_process', (message) => {
    const child = (message as { process: ChildProcess }).process;
    const append = (chunk: unknown) =>
      recorded.set(child, `${recorded.get(child) ?? ''}${chunk}`.slice(-CHARACTERS_MAX));
    child.once('spawn', () => {
      // Unlike `on`, this does not begin to read a pipe that the test leaves unread on purpose.
      for (const stream of [child.stdout, child.stderr]) stream?.prependListener('data', append);
    });
  });
  return recorded;
}

function hasFailedHook(task: RunnerTask): boolean {
  if (task.type === 'test') return false;
  return task.result?.errors !== undefined || task.tasks.some(hasFailedHook);
}

function ended(): readonly ChildProcess[] {
  return [...outputs.keys()].filter((child) => (child.signalCode ?? child.exitCode) !== null);
}

function print(): void {
  const omitted = ended().slice(0, -ENDED_MAX);
  for (const [child, output] of outputs) {
    if (omitted.includes(child)) continue;
    const end = child.signalCode ?? child.exitCode;
    const state = end === null ? 'running' : `ended with ${end}`;
    process.stderr.write(`\n--- last output of ${child.spawnargs.join(' ').slice(-200)} (${state})\n${output}\n`);
  }
}
