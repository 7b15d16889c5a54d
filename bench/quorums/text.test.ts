import { expect, it } from 'vitest';
import { quorumsPlot } from './plot.ts';
import { aQuorumsReport } from './report-builder.ts';
import { adviceTable, figuresTable, formatQuorums, latencyText, problemsOf, quorumsSection } from './text.ts';

it('promises fresh reads only where quorums overlap, and tells availability from durability', () => {
  expect(figuresTable(aQuorumsReport()).rows.slice(2, 4)).toEqual([
    ['1', '2', '900', '1.0 / 2.0', '4.0 / 8.0', '3.0 / 6.0', '2.0 / 4.0', 'possible, not seen', '2 / 1', '1'],
    ['1', '3', '900', '1.0 / 2.0', '5.0 / 10', '4.0 / 8.0', '3.0 / 6.0', 'never: 0 of 2,000', '2 / 0', '2'],
  ]);
});

it('hides neither a single stale read nor a failure', () => {
  const stale = aQuorumsReport({ staleReads: 1 });
  expect(formatQuorums(stale).match(/0.05 % of 2,000/g)).toHaveLength(9);
  expect(problemsOf(stale)).toHaveLength(6);
  expect(formatQuorums(aQuorumsReport({ errors: { 503: 2 } }))).toContain('r=1 w=3: 2 requests failed (503)');
});

it('never lets a sloppy quorum look safe, and takes its stale reads for a result', () => {
  const report = { ...aQuorumsReport({ sloppy: true }), nodes: 5 };
  for (const text of [formatQuorums(report), quorumsPlot(report), quorumsSection(report, 'link')]) {
    expect(text.match(/possible, not seen/g)).toHaveLength(9);
    expect(text).not.toMatch(/never[:<]|0 of/);
  }
  expect(problemsOf({ ...aQuorumsReport({ sloppy: true, staleReads: 1 }), nodes: 5 })).toEqual([]);
});

it('shows the share of requests that succeed while a node is down, and of stale reads among those checked', () => {
  const counts = { failedReads: 1, failedWrites: 6000, checkedReads: 1000, staleReads: 10 };
  const [, first] = figuresTable({ ...aQuorumsReport(counts), down: 1 }).rows;
  expect(first?.slice(-3, -1)).toEqual(['1 % of 1,000', '99 % / 50 %']);
});

it('accepts only the failures that the lost nodes explain', () => {
  const failing = (errors: Record<string, number>) =>
    problemsOf({ ...aQuorumsReport({ errors }), down: 1 }).map((problem) => problem.split(':')[0]);
  expect(failing({ 503: 1 })).toEqual(['r=1 w=1', 'r=1 w=2', 'r=2 w=1', 'r=2 w=2']);
  expect(failing({ 504: 1 })).toHaveLength(9);
});

it('shows no percentile without enough requests', () => {
  const texts = [0, 99, 100].map((requests) => latencyText({ requests, p50Ms: 1, p99Ms: 2 }));
  expect(texts).toEqual(['–', '1.0 / –', '1.0 / 2.0']);
});

it.each([
  [2, 2, ['r=2 w=2', 'r=1 w=2', 'r=1 w=1']],
  [5, 5, ['r=3 w=3', 'r=1 w=5', 'r=1 w=3', 'r=1 w=1']],
  [3, 5, ['r=2 w=2', 'r=1 w=3', 'r=1 w=2', 'r=1 w=1']],
])('recommends each setting once for n=%i on %i nodes', (n, nodes, settings) => {
  expect(adviceTable({ ...aQuorumsReport(), n, nodes }).rows.map(([, setting]) => setting)).toEqual([
    'choose',
    ...settings,
  ]);
});

it("keeps a cluster's words as text", () => {
  const report = { ...aQuorumsReport(), version: '<b>', durability: '<b>' };
  expect(`${quorumsPlot(report)}${quorumsSection(report, 'link')}`).not.toContain('<b>');
});

it('ends with the recommendations, each with the latencies of its own row', () => {
  const sloppy = aQuorumsReport({ sloppy: true, read: { requests: 1, p50Ms: 9, p99Ms: 9 } });
  const report = { ...sloppy, nodes: 5, rows: [...aQuorumsReport().rows, ...sloppy.rows] };
  const last = formatQuorums(report).split('\n\n').at(-1);
  expect(last).toMatch(/r=2 w=2 .* 2\.0 +4\.0\n/);
  expect(last).toMatch(/r=1 w=1 .* 1\.0 +3\.0\n/);
});

it('marks the reads that succeed only because their key was written during the outage', () => {
  const text = (sloppy: boolean) => formatQuorums({ ...aQuorumsReport({ sloppy }), nodes: 5, down: 1 });
  expect(text(true).match(/^\d(?=.*†)/gm)).toEqual(['3', '3', '3']);
  expect(text(true)).toContain('only for keys written during the outage');
  expect(text(false)).not.toContain('†');
});
