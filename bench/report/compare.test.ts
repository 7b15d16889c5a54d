import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import type { Series } from './bench-report.ts';
import { compareFiles, compareReports, formatComparison, isApart } from './compare.ts';
import { aRate, aReport, aSample, aSeries } from './report-builders.ts';
import { writeReport } from './report-file.ts';

const report = (...series: readonly Series[]) => aReport({ series });

describe('two reports', () => {
  it('are compared series by series', () => {
    const before = report(aSeries({ median: aSample({ operationsPerS: 100, p99Ms: 10 }) }));
    const after = report(aSeries({ median: aSample({ operationsPerS: 150, p99Ms: 5 }) }));
    expect(formatComparison(compareReports(before, after))).toMatch(/ 100 +150 +1\.5× +10\.0 +5\.00 +0\.5× /);
  });

  it('are not called apart, nor the opposite, by fewer than four repetitions each', () => {
    const once = (operationsPerS: number, repetitions: number) =>
      report(
        aRate(operationsPerS, {
          repetitions: Array.from({ length: repetitions }, () => aSample({ operationsPerS: operationsPerS })),
        }),
      );
    const rows = (repetitions: number) =>
      formatComparison(compareReports(once(100, 4), once(900, repetitions))).split('\n')[1];
    expect(rows(4)).toMatch(/9× .* yes +0 \/ 0$/);
    expect(rows(3)).toMatch(/9× .* – +0 \/ 0$/);
  });

  it('are not compared across load generators, and it says why', () => {
    const found = compareReports(report(aSeries()), report(aSeries({ generator: 'autocannon' })));
    expect(found.both).toEqual([]);
    expect(found).toMatchObject({ onlyBefore: [{ workload: 'PUT w=2' }], onlyAfter: [{ workload: 'PUT w=2' }] });
    expect(formatComparison(found)).toContain('of different load generators');
  });

  it('bring no control characters to a terminal', () => {
    const evil = 'a\x1b[2J\x9b2J';
    const [one, other] = [report(aSeries({ workload: evil })), report(aSeries({ workload: `${evil}\x07` }))];
    for (const text of [compareReports(one, one), compareReports(one, other)].map(formatComparison))
      expect(text.replaceAll('\n', '')).not.toMatch(/\p{Cc}/u);
  });

  it('are not compared across settings; what has no counterpart is named', () => {
    const found = compareReports(report(aSeries({ keys: 10 }), aSeries({ r: 1 })), report(aSeries({ keys: 20 })));
    expect(found.both).toEqual([]);
    expect(formatComparison(found)).toContain('only before: main, quorate, PUT w=2\n');
    expect(formatComparison(found)).toContain('only after: main, quorate, PUT w=2\n');
  });

  it('make a table with the settings that differ', () => {
    const all = report(aRate(100, { connections: 1 }), aRate(1000, { connections: 16 }));
    const text = formatComparison(compareReports(all, all));
    expect(text.split('\n')[0]).toMatch(/^target +workload +connections +before\/s +after\/s +× /);
    expect(text).toMatch(/quorate +PUT w=2 +16 +1,000 +1,000 +1×/);
  });

  it('have no ratio to nothing', () => {
    const dead = report(aSeries({ median: aSample({ operationsPerS: 0, p99Ms: 0 }) }));
    expect(formatComparison(compareReports(dead, report(aSeries())))).toMatch(/ 0 +10,000 +0 +15\.0 +– +0 \/ 0\n/);
  });

  it('are apart when no repetition of one is among those of the other, and there are at least four of each', () => {
    const spread = (minPerS: number, maxPerS: number, repetitions: number): Series =>
      aSeries({ spread: { minPerS, maxPerS }, repetitions: Array.from({ length: repetitions }, () => aSample()) });
    expect(isApart(spread(1, 5, 4), spread(5, 9, 4))).toBe(false);
    expect(isApart(spread(1, 5, 4), spread(6, 9, 4))).toBe(true);
    expect(isApart(spread(6, 9, 4), spread(1, 5, 4))).toBe(true);
    expect(isApart(spread(1, 5, 3), spread(6, 9, 4))).toBeUndefined();
    expect(isApart(spread(1, 5, 9), spread(6, 9, 3))).toBeUndefined();
  });
});

describe('the command', () => {
  it('compares two files, and fails when they have nothing in common', async () => {
    const folder = await mkdtemp(join(tmpdir(), 'quorate-compare-'));
    try {
      const [before, after, other] = ['before', 'after', 'other'].map((name) => join(folder, `${name}.json`));
      if (before === undefined || after === undefined || other === undefined) throw new Error('three files');
      await writeReport(before, report(aRate(100)));
      await writeReport(after, report(aRate(200)));
      await writeReport(other, report(aRate(200, { keys: 7 })));
      const output: string[] = [];
      expect(await compareFiles(before, after, (text) => output.push(text))).toBe(0);
      expect(output.join('')).toMatch(/100 +200 +2×/);
      expect(await compareFiles(before, other, () => {})).toBe(1);
    } finally {
      await rm(folder, { recursive: true });
    }
  });
});

it('explains "closed loop" if a column has it', () => {
  const mixed = report(aSeries(), aSeries({ loop: { kind: 'open', ratePerS: 100 } }));
  expect(formatComparison(compareReports(mixed, mixed))).toContain('Closed loop: each connection');
});
