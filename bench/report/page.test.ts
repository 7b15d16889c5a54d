import { createHash } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import type { BenchReport, Section } from './bench-report.ts';
import { aFullReport } from './full-report-builder.ts';
import { htmlReport } from './page.ts';
import type { Plot } from './plots.ts';
import { anEtcd, aReport, aSample, aSeries, aTarget, someCosts } from './report-builders.ts';

const VOID = new Set(['!doctype', 'meta', 'br']);
const DATA = /<script type="application\/json" id="plots">(.*?)<\/script>/s;
const SCRIPT = /<script>(.*?)<\/script>/s;

/** Without what the browser does not take for markup. */
const markupOf = (page: string): string =>
  page
    .replace(DATA, '')
    .replace(SCRIPT, '')
    .replace(/<style>.*?<\/style>/s, '');

const plotsOf = (page: string): readonly Plot[] => JSON.parse(DATA.exec(page)?.[1] ?? '[]');

/** The tags that are still open at the end, or the first one that closes another. */
function unbalanced(page: string): readonly string[] {
  const open: string[] = [];
  for (const [, slash, name = '', selfClosed] of page.matchAll(/<(\/?)([!a-zA-Z][\w-]*)[^>]*?(\/?)>/g)) {
    if (VOID.has(name) || selfClosed === '/') continue;
    if (slash === '') open.push(name);
    else if (open.pop() !== name) return [`</${name}>`];
  }
  return open;
}

/** What is there, rather than the whole page, when it should not be. */
const found = (page: string, what: RegExp): readonly string[] =>
  [...page.matchAll(new RegExp(what, 'g'))].map(([text]) => text);

const chapterOf = (page: string, id: string): string =>
  page.split('<section ').find((part) => part.startsWith(`id="${id}"`)) ?? '';

const only = (section: Section): BenchReport => {
  const { series, ...report } = aFullReport();
  return { ...report, series: series.filter((one) => one.section === section) };
};

const FULL = htmlReport(aFullReport());

const HOSTILE = `"></script><script>alert(1)</script><img src=x onerror='alert(2)'>`;

describe('the page of a report', () => {
  it('is well-formed, and no figure in it is none', () => {
    for (const page of [FULL, htmlReport(aReport()), htmlReport(aReport({ series: [], targets: [] }))]) {
      expect(unbalanced(markupOf(page))).toEqual([]);
      expect(found(markupOf(page), /NaN|Infinity|undefined|\[object/)).toEqual([]);
    }
  });

  it('needs nothing from elsewhere, and runs its own script alone', () => {
    expect(found(markupOf(FULL), /<script|<link|<img|<iframe|\bon\w+="|\b(?:src|href)="(?!#)/)).toEqual([]);
    expect(found(FULL, /<script|@import|url\(/)).toEqual(['<script', '<script']);
    const hash = createHash('sha256')
      .update(SCRIPT.exec(FULL)?.[1] ?? '')
      .digest('base64');
    const policy = `default-src 'none'; style-src 'unsafe-inline'; script-src 'sha256-${hash}'`;
    expect(FULL.includes(`http-equiv="Content-Security-Policy" content="${policy}"`)).toBe(true);
  });

  it('has every id once, and links that lead somewhere', () => {
    const ids = [...markupOf(FULL).matchAll(/ id="([^"]+)"/g)].map((match) => match[1]);
    const links = [...markupOf(FULL).matchAll(/href="#([^"]+)"/g)].map((match) => match[1]);
    expect(new Set(ids).size).toBe(ids.length);
    expect(links).toEqual(ids);
    expect(links.length).toBeGreaterThan(10);
  });

  it('has a place for every plot, and tables beside them', () => {
    const places = [...FULL.matchAll(/data-plot="(\d+)"/g)].map(([, number]) => Number(number));
    expect(places).toEqual(plotsOf(FULL).map((_, i) => i));
    for (const { lines } of plotsOf(FULL)) for (const { points } of lines) expect(points.length).toBeGreaterThan(0);
    for (const id of ['main', 'open-loop', 'matrix', 'ycsb', 'connections', 'values', 'outage', 'costs'])
      expect(chapterOf(FULL, id)).toContain('<table');
  });

  it('says how it was measured, and what is unfair about it', () => {
    const method = chapterOf(FULL, 'method');
    expect(method).toContain('Each measurement was made 1 to 3 times, for 30 s, after a warm-up of 2 s.');
    for (const words of ['through gRPC', 'Quorate keeps both as siblings', 'up to 1 ms', 'warm page cache'])
      expect(method).toContain(words);
    const other = chapterOf(htmlReport(aReport({ warmupS: 0 })), 'method');
    expect(other).toContain('Each measurement was made 3 times, for 30 s, without a warm-up.');
    expect(markupOf(other)).not.toMatch(/through gRPC|siblings|up to 1 ms|warm page cache/);
  });

  it('takes what comes from outside for text', () => {
    const target = aTarget({ name: HOSTILE, version: HOSTILE, durability: HOSTILE });
    const series = aSeries({
      target: HOSTILE,
      workload: `PUT ${HOSTILE}`,
      section: 'outage',
      timeline: [0, 1].map((second) => ({ second, operations: 1, errors: 1, p50Ms: 1, p99Ms: 1 })),
      events: [{ second: 1, text: HOSTILE }],
      median: aSample({ errors: { [HOSTILE]: 1 } }),
    });
    const machine = { ...aReport().machine, cpu: HOSTILE, kernel: HOSTILE, node: HOSTILE };
    const sections = ['main', 'outage', 'matrix', 'connections', 'nodes', 'open-loop', 'durability'] as const;
    const all = sections.map((section) => ({ ...series, section, w: 1 }));
    const page = htmlReport(aReport({ command: HOSTILE, machine, targets: [target], series: all }));
    expect(found(page, /<script/)).toHaveLength(2);
    expect(found(markupOf(page), /<img|="[^"]*<img/)).toEqual([]);
    expect(unbalanced(markupOf(page))).toEqual([]);
    expect(plotsOf(page).some(({ events = [] }) => events.some(({ text }) => text === `1 s: ${HOSTILE}`))).toBe(true);
  });

  it('shows a run in which nothing succeeded, with what came instead', () => {
    const dead = aSample({ operationsPerS: 0, p50Ms: 0, maxMs: 0, errors: { '503': 9 } });
    const sections = ['main', 'matrix', 'connections', 'nodes', 'values', 'keys', 'open-loop', 'ycsb'] as const;
    const series = sections.flatMap((section) => [
      aSeries({ section, median: dead, w: 2, spread: { minPerS: 0, maxPerS: 0 } }),
      aSeries({ section, median: dead, target: 'etcd', workload: 'put', spread: { minPerS: 0, maxPerS: 0 } }),
    ]);
    const page = htmlReport(aReport({ targets: [aTarget(), anEtcd()], series }));
    expect(found(markupOf(page), /NaN|Infinity/)).toEqual([]);
    expect(page).toContain('503: 9');
  });

  it('has only the chapters for which there is something', () => {
    const page = htmlReport(only('matrix'));
    expect(chapterOf(page, 'matrix')).not.toBe('');
    expect(chapterOf(page, 'ycsb')).toBe('');
    expect(htmlReport(aReport())).not.toContain('id="costs"');
  });
});

describe('its chapters', () => {
  it('keep writes that a power cut may lose apart from those that it does not', () => {
    const main = chapterOf(FULL, 'main');
    const [safe = 0, lossy = 0, read = 0] = ['Write, on disk', 'Write, acknowledged', 'Read that sees'].map((title) =>
      main.indexOf(title),
    );
    const redis = main.indexOf('SET, appendfsync everysec');
    expect([safe, lossy, redis, read]).toEqual([...[safe, lossy, redis, read]].sort((a, b) => a - b));
    expect(main.slice(lossy, read)).toContain('class="pale"');
    expect(main.slice(safe, lossy)).not.toContain('class="pale"');
  });

  it('frame the quorums that overlap', () => {
    expect(chapterOf(FULL, 'matrix').match(/class="framed/g)).toHaveLength(6);
  });

  it('draw one line for clusters of all sizes', () => {
    const series = only('nodes').series.filter(({ kind }) => kind === 'write');
    const [rate] = plotsOf(htmlReport(aReport({ targets: aFullReport().targets, series })));
    expect(rate?.x.ticks?.map(([, label]) => label)).toEqual(['1', '3', '5', '7']);
    expect(rate?.lines.map(({ label, points }) => [label, points.length])).toEqual([['writes', 4]]);
  });

  it('tell what happened, and when', () => {
    const [throughput] = plotsOf(htmlReport(only('outage')));
    expect(throughput?.events?.[0]).toEqual({ second: 20, text: '20 s: n3 is killed' });
    expect(throughput?.lines[0]?.points[20]).toEqual([20, 0]);
    expect(chapterOf(FULL, 'outage')).toContain('503: 111, timeout: 111');
  });

  it('show costs of which only some were measured', () => {
    const { perPut, memory, memoryOverTime, start, ...costs } = someCosts();
    const page = htmlReport(aReport({ costs }));
    expect([perPut, memory, memoryOverTime, start]).not.toContain(undefined);
    expect(chapterOf(page, 'costs')).toContain('0.42 %');
  });
});
