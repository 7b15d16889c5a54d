import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { type LongRun, longRunsTable, readLongRuns, recorded } from './long-runs.ts';
import { commitOf } from './origin.ts';

const RUN: LongRun = {
  command: 'npm run simulate',
  version: '1.2.0',
  commit: '1a2b3c4d',
  seconds: 3600,
  seeds: 1000,
  operations: 50_000,
  faults: 600,
  failures: [],
};

let folder = '';
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'quorate-runs-'));
});
afterEach(() => rmSync(folder, { recursive: true }));

describe('a long run', () => {
  it('appends what it did', async () => {
    const file = join(folder, 'runs.jsonl');
    const found = { operations: 7, faults: 2, failures: ['lost k1'] };
    for (const command of ['one', 'other']) expect(await recorded(file, command, async () => found)).toBe(found);
    expect(readLongRuns(file)).toMatchObject([
      { command: 'one', version: JSON.parse(readFileSync('package.json', 'utf8')).version, ...found },
      { command: 'other', commit: commitOf('.'), ...found },
    ]);
  });

  it('appends that it ended early, and rejects', async () => {
    const file = join(folder, 'runs.jsonl');
    const broken = recorded(file, 'one', () => Promise.reject(new Error('n1 did not start')));
    await expect(broken).rejects.toThrow('n1 did not start');
    expect(readLongRuns(file)).toMatchObject([{ operations: 0, failures: ['ended early: n1 did not start'] }]);
  });

  it('does not begin if its file cannot be written', async () => {
    let hasBegun = false;
    const run = recorded(join(folder, 'none', 'runs.jsonl'), 'one', async () => {
      hasBegun = true;
      return { operations: 0, failures: [] };
    });
    await expect(run).rejects.toThrow('ENOENT');
    expect(hasBegun).toBe(false);
  });
});

it('marks a commit as dirty if code has changed, but not if results have', () => {
  const author = ['-c', 'user.name=Test', '-c', 'user.email=test@example.org'];
  const git = (...args: string[]) => execFileSync('git', [...author, ...args], { cwd: folder, stdio: 'pipe' });
  git('init');
  expect(commitOf(folder)).toBe('unknown');
  mkdirSync(join(folder, 'bench/results'), { recursive: true });
  for (const name of ['main.ts', 'bench/results/runs.jsonl']) writeFileSync(join(folder, name), '');
  git('add', '.');
  git('commit', '--no-gpg-sign', '-m', 'Begin');
  const commit = String(git('rev-parse', 'HEAD')).slice(0, 8);

  writeFileSync(join(folder, 'bench/results/runs.jsonl'), 'changed');
  expect(commitOf(folder)).toBe(commit);
  writeFileSync(join(folder, 'main.ts'), 'changed');
  expect(commitOf(folder)).toBe(`${commit}-dirty`);
});

describe('the table of long runs', () => {
  it('has every run, and each failure with its cause, even if a later run has passed', () => {
    const failed = { ...RUN, commit: '5e6f7a8b', seeds: 500, failures: ['lost k1', 'lost\n`k2`'], causes: ['Fixed.'] };
    const churn = { ...RUN, command: 'churn', seeds: undefined, faults: undefined };
    expect(longRunsTable([failed, RUN, churn], '1.2.0').split('\n')).toEqual([
      '| run | commit | time | seeds | faults | operations | failures |',
      '|---|---|---|---|---|---|---|',
      '| `npm run simulate` | 5e6f7a8b | 1 h | 500 | 600 | 50,000 | 2 |',
      expect.stringMatching(/^\| `npm run simulate` \| 1a2b3c4d .* 0 \|$/),
      '| `churn` | 1a2b3c4d | 1 h | – | – | 50,000 | 0 |',
      '',
      '- 5e6f7a8b, `lost k1`: Fixed.',
      '- 5e6f7a8b, `lost k2`: **The cause is not known.**',
    ]);
  });

  it('leaves out the runs of other releases', () => {
    expect(longRunsTable([RUN], '1.3.0')).toBe('No long run of release 1.3.0 has been recorded yet.');
  });
});

it('names a line that is no run', () => {
  const file = join(folder, 'runs.jsonl');
  writeFileSync(file, `${JSON.stringify(RUN)}\n{"command":"one"}\n`);
  expect(() => readLongRuns(file)).toThrow(`${file}, line 2: `);
});
