import { expect, it } from 'vitest';
import { quorumsPage } from './plot.ts';
import { aQuorumsReport } from './report-builder.ts';
import { adviceTable, figuresTable, formatQuorums, latencyText, problemsOf, quorumsSection } from './text.ts';

it('promises fresh reads only where quorums overlap, and tells availability from durability', () => {
  expect(figuresTable(aQuorumsReport()).rows.slice(2, 4)).toEqual([
    ['1', '2', '900', '1.0 / 2.0', '4.0 / 8.0', '2.0 / 4.0', '0 of 2,000', '2 / 1', '1'],
    ['1', '3', '900', '1.0 / 2.0', '5.0 / 10.0', '3.0 / 6.0', 'never: 0 of 2,000', '2 / 0', '2'],
  ]);
});

it('hides neither a single stale read nor a failure', () => {
  const stale = aQuorumsReport({ staleReads: 1 });
  expect(formatQuorums(stale).match(/0.05 % of 2,000/g)).toHaveLength(9);
  expect(problemsOf(stale)).toHaveLength(6);
  expect(formatQuorums(aQuorumsReport({ errors: { 503: 2 } }))).toContain('r=1 w=3: 2 requests failed (503)');
});

it('shows no percentile without enough requests', () => {
  const texts = [0, 99, 100].map((requests) => latencyText({ requests, p50Ms: 1, p99Ms: 2 }));
  expect(texts).toEqual(['–', '1.0 / –', '1.0 / 2.0']);
});

it.each([
  [2, ['r=2 w=2', 'r=1 w=2', 'r=1 w=1']],
  [5, ['r=3 w=3', 'r=1 w=5', 'r=1 w=3', 'r=1 w=1']],
])('recommends each setting once for n=%i', (n, settings) => {
  expect(adviceTable({ ...aQuorumsReport(), n }).rows.map(([, setting]) => setting)).toEqual(['choose', ...settings]);
});

it("keeps a cluster's words as text", () => {
  const report = { ...aQuorumsReport(), version: '<b>', durability: '<b>' };
  expect(`${quorumsPage(report)}${quorumsSection(report, 'link')}`).not.toContain('<b>');
});
