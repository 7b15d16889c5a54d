import { describe, expect, it, vi } from 'vitest';
import { announce, type LiveOutput, liveLine } from './progress.ts';
import { aFullReport, aRate, aReport, aSample, aSeries, aTarget, someCosts } from './report-builders.ts';
import { formatReport, formatSummary } from './terminal.ts';

describe('a report in a terminal', () => {
  it('has a table for each section, and the costs', () => {
    const text = formatReport(aFullReport());
    for (const title of ['PUT and GET', 'YCSB', 'Costs']) expect(text).toContain(`\n${title}`);
    expect(text).not.toMatch(/NaN|undefined|Infinity/);
  });

  it('says that it ended early, and why', () => {
    const report = aReport({ failure: 'no space left' });
    expect(formatReport(report)).toMatch(/ended early: no space left/i);
    expect(formatReport(aReport())).not.toMatch(/ended early/i);
  });

  it('names the machine, the command and what was driven', () => {
    const text = formatReport(aReport());
    expect(text).toContain('quorate bench --part ycsb');
    expect(text).toContain(
      '2 × Example CPU @ 2.50GHz, 7.6GiB of memory, Linux 6.1.0, Node 20.20.2; a flush of 4 KiB takes 0.42 ms',
    );
    expect(text).toMatch(/quorate +quorate 0\.1\.0 +flush +3/);
  });

  it('says whether the machine was busy', () => {
    const text = (busyShare: number) => formatReport(aReport({ machine: { ...aReport().machine, busyShare } }));
    expect(text(0.6)).toContain('; BUSY: other programs used 60 % of the processors at the start');
    expect(text(0.1)).toContain('; other programs used 10 % of the processors at the start');
  });

  it('tells what all have in common once, and has columns for the rest', () => {
    const text = formatReport(aReport({ series: [aRate(100, { connections: 1 }), aRate(900, { connections: 16 })] }));
    expect(text).toContain('closed loop, 3 nodes, 100,000 keys, values of 100B, uniform keys, sent by');
    expect(text).toMatch(/target +workload +connections +ops\/s/);
    expect(text).toMatch(/quorate +PUT w=2 +16 +900/);
  });

  it('has columns for r and w where the name of the workload does not say them', () => {
    const cells = [1, 2].map((w) => aSeries({ workload: 'YCSB A', r: 1, w }));
    expect(formatReport(aReport({ series: cells }))).toMatch(/workload +w +ops\/s/);
    expect(formatReport(aReport({ series: cells }))).toContain('uniform keys, r=1, sent by');
  });

  it.each([formatReport, formatSummary])('marks unsteady rows, and those the generator limits', (format) => {
    const text = (one = aRate(900)) => format(aReport({ series: [one] }));
    expect(text(aRate(900, { deviation: 0.3 }))).toMatch(/~900.*rounds disagree.*up to 30 %/s);
    expect(text(aRate(30_000))).toMatch(/\*30,000.*generator limits/s);
    expect(text(aSeries({ median: aSample({ serverCpuUs: 20 }) }))).toContain('*10,000');
    expect(text()).not.toMatch(/disagree|generator limits/);
  });

  it('counts errors by what came', () => {
    const series = aSeries({ median: aSample({ errors: { '503': 2, timeout: 1 } }) });
    expect(formatReport(aReport({ series: [series] }))).toContain('503: 2, timeout: 1');
  });

  it('obeys nothing that stores or files say', () => {
    const evil = 'a\x1b]0;title\x07\x9b1m\r';
    const text = formatReport(
      aReport({
        command: evil,
        machine: { ...aReport().machine, cpu: evil },
        targets: [aTarget({ name: evil, version: evil, durability: evil })],
        series: [aSeries({ target: evil, workload: evil, median: aSample({ errors: { [evil]: 1 } }) })],
      }),
    );
    expect(text.replaceAll('\n', '')).not.toMatch(/\p{Cc}/u);
    expect(text).toContain('a�]0;title��1m�');
  });

  it('says that the disk was in memory', () => {
    const text = (isDiskInMemory: boolean) =>
      formatReport(aReport({ machine: { ...aReport().machine, isDiskInMemory } }));
    expect(text(true)).toContain('the disk of the nodes is in memory');
    expect(text(false)).not.toContain('in memory');
  });

  it('leaves out costs that were not measured', () => {
    const { perPut, ...costs } = someCosts();
    const text = formatReport(aReport({ costs }));
    expect(perPut).toBeDefined();
    expect(text).toMatch(/memory of a node, 100,000 \/ 1,000,000 keys +115MiB \/ 160MiB/);
    expect(text).not.toContain('flushes');
  });
});

describe('the live line', () => {
  function written(text: string, output: Partial<LiveOutput>): readonly string[] {
    const texts: string[] = [];
    liveLine(text, { ...output, write: (one) => texts.push(one) });
    return texts;
  }

  it('is written over where somebody watches, and not in a pipe', () => {
    expect(written('text', { isTTY: true })).toEqual(['\r\x1b[Ktext']);
    expect(written('text', {})).toEqual([]);
    expect(written('text', { isTTY: false })).toEqual([]);
  });

  it('reaches a pipe at intervals, after the duration of the run', () => {
    vi.useFakeTimers();
    const texts: string[] = [];
    announce(170, '', { write: (one) => texts.push(one) });
    for (const step of ['first', 'second']) written(step, {});
    vi.advanceTimersByTime(15_000).useRealTimers();
    expect(texts).toEqual([expect.stringContaining('takes about 3 min'), '[10 s of about 3 min] second\n']);
  });

  it('obeys nothing in what it shows, and is cut before it wraps', () => {
    expect(written('a\x1b[2J', { isTTY: true })[0]?.slice(4)).not.toMatch(/\p{Cc}/u);
    expect(written('10/40  quorate', { isTTY: true, columns: 12 })).toEqual(['\r\x1b[K10/40  quor']);
  });
});

it('says which generator sent each row', () => {
  const own = aRate(1, { workload: 'ring-aware' });
  const report = aReport({ series: [aRate(2, { generator: 'autocannon' }), own] });
  expect(formatReport(report)).toMatch(/PUT w=2 +autocannon .*\n.*ring-aware +sessions /);
  expect(formatSummary(report)).toMatch(/Sent by autocannon, except .*\n {2}quorate: ring-aware\n/);
  expect(formatSummary(aReport({ series: [own] }))).toContain('sent by the built-in sessions');
});

it.each([formatReport, formatSummary])('explains "closed loop" and "sessions" once, if it uses them', (format) => {
  for (const term of [/Closed loop: each connection/g, /Sessions: the benchmark/g])
    expect(format(aFullReport()).match(term)).toHaveLength(1);
  expect(format(aReport({ series: [aRate(1, { generator: 'autocannon' })] }))).not.toMatch(/sessions/i);
});
