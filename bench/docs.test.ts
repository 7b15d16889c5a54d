import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { markersOf, updateDocs, withSection } from './docs.ts';
import { aQuorumsReport } from './quorums/report-builder.ts';
import { aFullReport } from './report/full-report-builder.ts';
import { aRate, aReport, aSample } from './report/report-builders.ts';
import { writeReport } from './report/report-file.ts';

const [BEGIN, END] = markersOf('bench');

describe('a document with a section', () => {
  it('keeps what is around the markers', () => {
    expect(withSection(`before\n${BEGIN}\nold\n${END}\nafter`, 'new')).toBe(`before\n${BEGIN}\nnew\n${END}\nafter`);
  });

  it('is the same when it is written again', () => {
    const once = withSection(`${BEGIN}${END}`, 'new');
    expect(withSection(once, 'new')).toBe(once);
  });

  it('needs one marker of each, in their order', () => {
    for (const document of ['', BEGIN, END, `${END}${BEGIN}`, `${BEGIN}${END}${END}`, `${BEGIN}${BEGIN}${END}`])
      expect(() => withSection(document, 'new')).toThrow('expected one');
  });
});

describe('the command', () => {
  const EMPTY = `# Title\n\n${BEGIN}\n${END}\n`;
  const PAGES = ['README.md', 'docs/inside/results.md'];
  const REPORT = aFullReport();
  let root = '';
  let results = '';
  const update = (check: boolean) => updateDocs({ root, results, check }, () => {});
  const pages = () => Promise.all(PAGES.map((page) => readFile(join(root, page), 'utf8')));

  beforeEach(async () => {
    root = await mkdtemp(join(tmpdir(), 'quorate-docs-'));
    results = join(root, 'report.json');
    await mkdir(join(root, 'docs', 'inside'), { recursive: true });
    for (const page of PAGES) await writeFile(join(root, page), EMPTY);
  });

  afterEach(() => rm(root, { recursive: true }));

  it('writes the pages that have reports, but none with --check', async () => {
    await writeReport(results, REPORT);
    expect(await update(true)).toBe(1);
    expect(await pages()).toEqual([EMPTY, EMPTY]);
    expect(await update(false)).toBe(0);
    expect(await pages()).toEqual([EMPTY, expect.stringContaining('[report](../../report.json)')]);
    expect(await update(true)).toBe(0);
  });

  it.each([
    ['ycsb', REPORT, '| YCSB A | quorate | 11,200 |'],
    ['timeline', aReport({ series: [aRate(900, { section: 'workload', workload: 'rooms' })] }), '| rooms | 900 |'],
  ] as const)('writes the table of %s.json', async (part, report, row) => {
    await writeFile(join(root, 'docs/inside/results.md'), EMPTY + markersOf(part).join(''));
    await writeReport(results, REPORT);
    await writeReport(join(root, `${part}.json`), report);
    await update(false);
    expect((await pages())[1]).toContain(row);
  });

  it('leaves out YCSB C, whose plain reads stand in the comparison with etcd', async () => {
    const series = ['YCSB B', 'YCSB C'].map((workload) => aRate(900, { section: 'ycsb', workload }));
    await writeFile(join(root, 'docs/inside/results.md'), EMPTY + markersOf('ycsb').join(''));
    await writeReport(results, REPORT);
    await writeReport(join(root, 'ycsb.json'), aReport({ series }));
    await update(false);
    expect((await pages())[1]?.match(/YCSB \w/g)).toEqual(['YCSB B']);
  });

  it.each([
    ['other programs used 11 % of the processors', { machine: { ...REPORT.machine, busyShare: 0.11 } }],
    ['it does not say whether the machine was busy', { machine: { ...REPORT.machine, busyShare: undefined } }],
    ['the run ended early: no space left', { failure: 'no space left' }],
    ['it was measured without a warm-up', { warmupS: 0 }],
    ['a p99 needs at least 3 runs', { series: [aRate(1, { repetitions: [aSample()] })] }],
    ['it has no measurement of --part main', { series: [] }],
  ])('refuses a report if %s', async (reason, changes) => {
    await writeReport(results, { ...REPORT, ...changes });
    await expect(update(false)).rejects.toThrow(`${results} cannot be published: ${reason}`);
    expect(await pages()).toEqual([EMPTY, EMPTY]);
  });

  it('writes the table and the plot of quorums, unless requests have failed', async () => {
    await writeReport(results, REPORT);
    for (const page of PAGES) await writeFile(join(root, page), `${EMPTY}${markersOf('quorums').join('')}`);
    await writeFile(join(root, 'quorums.json'), JSON.stringify(aQuorumsReport()));
    await update(false);
    expect((await pages()).join()).toMatch(/\(docs\/quorums.svg\).*\| 2 \| 2 \| 900 \|/s);
    expect(await readFile(join(root, 'docs', 'quorums.svg'), 'utf8')).toContain('r=2 w=2');
    await writeFile(join(root, 'quorums.json'), JSON.stringify(aQuorumsReport({ errors: { 503: 1 } })));
    await expect(update(false)).rejects.toThrow('cannot be published: r=1 w=1: 1 request failed');
  });

  it('says that there is no report', async () => {
    await expect(update(false)).rejects.toThrow(results);
  });
});

it('has written the pages of this repository from the committed results', async () => {
  const output: string[] = [];
  const files = { root: '.', results: 'bench/results/report.json' };
  const code = await updateDocs({ ...files, check: true }, (text) => output.push(text));
  expect({ code, output }).toMatchObject({ code: 0 });
});
