import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { type LongRun, longRunsTable, readLongRuns, recorded } from './long-runs.ts';

const RUN: LongRun = {
  command: 'npm run simulate',
  version: '1.2.0',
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
      { command: 'other', ...found },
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

describe('the table of long runs', () => {
  it('adds up the runs of each command, and counts their failures without listing them', () => {
    const failed = { ...RUN, seeds: 500, failures: ['lost k1', 'lost k2'] };
    const churn = { ...RUN, command: 'churn', seeds: undefined, faults: undefined };
    expect(longRunsTable([RUN, churn, failed], '1.2.0').split('\n')).toEqual([
      'Release 1.2.0:',
      '',
      '| run | time | seeds | faults | operations | failures |',
      '|---|---|---|---|---|---|',
      '| `npm run simulate` | 2 h | 1,500 | 1,200 | 100,000 | 2 |',
      '| `churn` | 1 h | – | – | 50,000 | 0 |',
    ]);
  });

  it('leaves out other releases', () => {
    const other = { ...RUN, version: '1.1.0' };
    expect(longRunsTable([RUN, other], '1.2.0')).toBe(longRunsTable([RUN], '1.2.0'));
    expect(longRunsTable([other], '1.2.0')).toBe('No long run of release 1.2.0 has been recorded yet.');
  });
});

it('names a line that is no run', () => {
  const file = join(folder, 'runs.jsonl');
  writeFileSync(file, `${JSON.stringify(RUN)}\n{"command":"one"}\n`);
  expect(() => readLongRuns(file)).toThrow(`${file}, line 2: `);
});
