import { execFileSync } from 'node:child_process';
import { appendFileSync, cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterEach, beforeEach, expect, it, onTestFinished } from 'vitest';
import { Gate } from './gate.ts';
import { RESULTS, tableOf } from './results.ts';
import { SEED, type Stage } from './stages.ts';

/** Logs its arguments. A file in its folder can make step b misbehave. */
const PROGRAM = `const fs = require('fs');
  const [name, seed] = process.argv.slice(1);
  process.on('SIGTERM', () => process.exit(0));
  fs.appendFileSync('seeds', seed + ' ');
  fs.appendFileSync('log', name);
  if (name === 'b' && fs.existsSync('hang')) setInterval(() => {}, 1000);
  if (name === 'b' && fs.existsSync('fail')) process.exit(1);
  if (name === 'b' && fs.existsSync('edit')) fs.appendFileSync('src/main.ts', 'edited');`;
const step = (name: string, ...tests: string[]) => ({ args: ['-e', PROGRAM, name, SEED], tests, counts: { tests: 2 } });
const STAGES: readonly Stage[] = [
  { name: 'store', needs: ['disks'], steps: [step('a', 'test/a.ts'), step('b', 'test/b.ts', 'docs/')] },
  { name: 'ui', needs: ['firefox'], steps: [step('u', 'src/ui/')] },
];

let root: string;
const read = (path: string) => readFileSync(join(root, path), 'utf8');
function append(path: string, text = '\n'): void {
  mkdirSync(dirname(join(root, path)), { recursive: true });
  appendFileSync(join(root, path), text, { mode: 0o755 });
}

beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'quorate-gate-test-'));
  execFileSync('git', ['init', '--quiet', root]);
  append('.ci/install', '#!/bin/sh\necho "$@" >> installed\n');
  append('test/a.ts', "import './helper.ts';");
  append('test/helper.ts', "start('test/program.js');");
  for (const path of ['test/b.ts', 'test/program.ts', 'src/main.ts']) append(path);
});
afterEach(() => rmSync(root, { recursive: true }));

/** Returns the rows that `--status` prints. */
function status(): string {
  const gate = new Gate(root, STAGES, () => {});
  const { rows } = tableOf(STAGES.map((stage) => gate.stateOf(stage)));
  return rows.map((row) => row.join(' | ')).join('\n');
}

/** Resolves to the names of the steps that have run. */
async function runGate({ signal } = new AbortController()): Promise<string> {
  writeFileSync(join(root, 'log'), '');
  const gate = new Gate(root, STAGES, () => {});
  for (const stage of STAGES) await gate.run(stage, signal);
  return read('log');
}

it('installs what its stages need, runs each step once, and keeps the results', async () => {
  expect([await runGate(), await runGate()]).toEqual(['abu', '']);
  expect(read('installed')).toBe('disks\nfirefox\n');
  expect(status()).toMatch(/store \| passed \| \w+ \| 4 tests \|/s);
});

it.each([
  ['src/main.ts', 'abu'],
  ['src/new.ts', 'abu'],
  ['package-lock.json', 'abu'],
  ['src/ui/page.tsx', 'u'],
  ['test/b.ts', 'b'],
  ['test/program.ts', 'a'],
  ['src/main.test.ts', ''],
])('after a change of %s, runs "%s" with new seeds', async (path, steps) => {
  await runGate();
  append(path, 'changed();');
  expect(await runGate()).toBe(steps);
  expect(new Set(read('seeds').match(/\d+/g)).size).toBe(3 + steps.length);
});

it('resumes with an interrupted step, even if that has exited with 0', async () => {
  append('hang');
  const interruption = new AbortController();
  const running = runGate(interruption);
  await expect.poll(() => read('log')).toBe('ab');
  interruption.abort();
  await expect(running).rejects.toThrow('aborted');
  expect(status()).toMatch(/store \| 1 of 2 steps run.*ui \| not run/s);
  rmSync(join(root, 'hang'));
  expect(await runGate()).toBe('bu');
});

it('continues after a failure, and does not retry it', async () => {
  append('fail');
  expect([await runGate(), await runGate()]).toEqual(['abu', '']);
  expect(status()).toMatch(/store \| FAILED in 1 of 2 steps/s);
});

it('shows the counts that a step reports', async () => {
  const program = `require('fs').writeFileSync(process.env.GATE_COUNTS_FILE, '{"seeds":3,"faults":40}')`;
  const stage = { name: 'seeds', needs: [], steps: [{ args: ['-e', program], tests: [] }] };
  const gate = new Gate(root, [stage], () => {});
  await gate.run(stage, new AbortController().signal);
  expect(tableOf([gate.stateOf(stage)]).rows[1]).toContain('3 seeds, 40 faults');
});

it('reads the concatenated results of several clones, in which a failure outweighs a pass', async () => {
  const clone = `${root}-clone`;
  cpSync(root, clone, { recursive: true });
  onTestFinished(() => rmSync(clone, { recursive: true }));
  const runIn = async (folder: string, name: string) => {
    const gate = new Gate(folder, STAGES, () => {});
    for (const stage of STAGES) if (stage.name === name) await gate.run(stage, new AbortController().signal);
    return readFileSync(join(folder, RESULTS), 'utf8');
  };
  await runIn(root, 'store');
  append(RESULTS, await runIn(clone, 'ui'));
  expect(status()).toMatch(/store \| passed.*ui \| passed/s);

  writeFileSync(join(clone, 'fail'), '');
  append(RESULTS, await runIn(clone, 'store'));
  expect(status()).toMatch(/store \| FAILED in 1 of 2 steps \| \w+ \| 4 tests.*ui \| passed/s);
});

it('keeps no result of a step whose code has changed while it ran', async () => {
  append('edit');
  await expect(runGate()).rejects.toThrow('the code has changed');
  writeFileSync(join(root, 'src/main.ts'), '\n');
  expect(status()).toContain('1 of 2 steps run');
});
