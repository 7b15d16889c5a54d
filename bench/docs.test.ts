import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { markersOf, updateDocs, withSection } from './docs.ts';
import { aQuorumsReport } from './quorums/report-builder.ts';
import { aFullReport, aRate, aSample } from './report/report-builders.ts';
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
  const EMPTY = `# Title\n\n${BEGIN}\n${END}\n${markersOf('ycsb').join('\n')}\n`;
  const PAGES = ['README.md', 'docs/inside/results.md'];
  const REPORT = aFullReport();
  let root = '';
  let results = '';
  const update = (check: boolean) => updateDocs({ root, results: root, check }, () => {});
  const pages = () => Promise.all(PAGES.map((page) => readFile(join(root, page), 'utf8')));

  beforeEach(async () => {
    root = await mkdtemp(join(tmpdir(), 'quorate-docs-'));
    results = join(root, 'ycsb.json');
    await mkdir(join(root, 'docs', 'inside'), { recursive: true });
    for (const page of PAGES) await writeFile(join(root, page), EMPTY);
  });

  afterEach(() => rm(root, { recursive: true }));

  it('writes the pages that have reports, but none with --check', async () => {
    await writeReport(results, REPORT);
    expect(await update(true)).toBe(1);
    expect(await pages()).toEqual([EMPTY, EMPTY]);
    expect(await update(false)).toBe(0);
    expect(await pages()).toEqual([EMPTY, expect.stringContaining('[report](../../ycsb.json)')]);
    expect(await update(true)).toBe(0);
  });

  it.each([
    ['other programs used 11 % of the processors', { machine: { ...REPORT.machine, busyShare: 0.11 } }],
    ['it does not say whether the machine was busy', { machine: { ...REPORT.machine, busyShare: undefined } }],
    ['the run ended early: no space left', { failure: 'no space left' }],
    ['it was measured without a warm-up', { warmupS: 0 }],
    ['a p99 needs at least 3 runs', { series: [aRate(1, { section: 'ycsb', repetitions: [aSample()] })] }],
    ['it has no measurement of --part ycsb', { series: [] }],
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
});

it('has written the pages of this repository from the committed results', async () => {
  const output: string[] = [];
  const code = await updateDocs({ root: '.', results: 'bench/results', check: true }, (text) => output.push(text));
  expect({ code, output }).toMatchObject({ code: 0 });
});
