import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { type LongRun, longRunsTable, programHash, readLongRuns, recorded } from './long-runs.ts';

const RUN: LongRun = {
  ...{ command: 'npm run simulate', version: '1.2.0', program: 'aaa', date: '2031-05-06T07:08:09.000Z' },
  ...{ seconds: 3600, seeds: 1000, operations: 50_000, faults: 600, failures: [] },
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
      { command: 'one', program: programHash(), ...found },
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

describe('the hash of a program', () => {
  const hashWith = (files: Readonly<Record<string, string>>): string => {
    for (const [name, text] of Object.entries(files)) writeFileSync(join(folder, name), text);
    return programHash(folder);
  };

  it('changes with the code of nodes, and with nothing else', () => {
    mkdirSync(join(folder, 'ui'));
    const before = hashWith({ 'a.ts': '/** One. */\nexport const a = 1;\n' });
    const tests = { 'a.test.ts': 'it()', 'test-a.ts': 'a()', 'ui/page.ts': 'show()' };
    expect(hashWith({ 'a.ts': '/**\n * The first.\n */\n\nexport const a = 1;\n', ...tests })).toBe(before);
    expect(hashWith({ 'a.ts': 'export const a = 2;\n' })).not.toBe(before);
  });

  it('needs the sources', () => {
    expect(() => programHash(join(folder, 'none'))).toThrow('run it in a clone');
  });
});

describe('the table of long runs', () => {
  it('adds up the runs of the latest program', () => {
    const table = longRunsTable([
      { ...RUN, program: 'old', operations: 1 },
      RUN,
      { ...RUN, date: '2031-05-08T07:08:09.000Z', seeds: 500 },
      { ...RUN, command: 'churn', seeds: undefined, faults: undefined },
    ]);
    expect(table).toContain('Release 1.2.0, program `aaa`, 2031-05-06 to 2031-05-08:');
    expect(table).toContain('| `npm run simulate` | 2 h | 1,500 | 1,200 | 100,000 | 0 |\n');
    expect(table).toContain('| `churn` | 1 h | – | – | 50,000 | 0 |');
    expect(table).not.toContain('failed');
  });

  it('has every failure of the release, also of earlier states of the program', () => {
    const failing = (program: string, version: string) => ({
      ...RUN,
      program,
      version,
      failures: [`${program} | lost`],
    });
    const table = longRunsTable([failing('older', '1.1.0'), failing('old', '1.2.0'), failing('aaa', '1.2.0'), RUN]);
    expect(table).toContain('| `npm run simulate` | 2 h | 2,000 | 1,200 | 100,000 | 1 |\n');
    expect(table.split('\n').filter((line) => line.startsWith('- '))).toEqual([
      '- 2031-05-06, npm run simulate, program old: old \\| lost',
      '- 2031-05-06, npm run simulate, program aaa: aaa \\| lost',
    ]);
  });

  it('sums earlier states of the release apart, and leaves out other releases', () => {
    const earlier = (program: string, version: string) => ({ ...RUN, program, version, seeds: 7 });
    const runs = [earlier('oldest', '1.1.0'), earlier('older', '1.2.0'), earlier('old', '1.2.0'), RUN];
    const [latest, before] = longRunsTable(runs).split('Earlier states of this release, 2031-05-06:');
    expect(latest).toContain('| `npm run simulate` | 1 h | 1,000 |');
    expect(before).toContain('| `npm run simulate` | 2 h | 14 |');
    expect(longRunsTable([RUN])).not.toContain('Earlier');
  });

  it('counts the many failures of one run, so that those of later runs are shown', () => {
    const many = { ...RUN, failures: Array.from({ length: 50 }, (_, i) => `key ${i} differs`) };
    const table = longRunsTable([many, { ...RUN, failures: ['lost'] }]);
    expect(table.split('\n').filter((line) => line.startsWith('- '))).toEqual([
      '- 2031-05-06, npm run simulate, program aaa: 50 failures, the first: key 0 differs',
      '- 2031-05-06, npm run simulate, program aaa: lost',
    ]);
  });

  it('leaves out the log that follows a failure', () => {
    const table = longRunsTable([{ ...RUN, failures: ['ended early: n1 is not ready:\n{"level":"info"}\n'] }]);
    expect(table.split('\n').at(-1)).toBe('- 2031-05-06, npm run simulate, program aaa: ended early: n1 is not ready');
  });

  it('says that there were none', () => {
    expect(longRunsTable([])).toBe('No long run has been recorded yet.');
  });
});

it('names a line that is no run', () => {
  const file = join(folder, 'runs.jsonl');
  writeFileSync(file, `${JSON.stringify(RUN)}\n{"command":"one"}\n`);
  expect(() => readLongRuns(file)).toThrow(`${file}, line 2: `);
});
