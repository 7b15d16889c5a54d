import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { badNodeHeadline, badNodePlot, badNodeSection, readBadNodeReports } from './docs.ts';
import { aBadNodeReport, aMeasured, aRun } from './report-builders.ts';

const LEADER = aRun({
  setup: { store: 'etcd', nodes: 3, role: 'leader' },
  version: '3.4.16',
  trials: [{ fault: 'freeze', ...aMeasured({ p99Ms: 7000, maxMs: 60_000, errors: { 503: 1 } }) }],
  skipped: [{ fault: 'slow-disk', reason: 'it cannot be made' }],
});
const QUORATE = aRun({
  hedgeShare: 0.012,
  trials: [
    { fault: 'slow-disk', ...aMeasured() },
    { fault: 'freeze', ...aMeasured({ p99Ms: 8 }) },
  ],
});
const BESIDE = aBadNodeReport({ runs: [QUORATE, LEADER] });
const FIVE = aBadNodeReport({
  version: '0.7.0 (abc)',
  runs: [aRun({ setup: { store: 'quorate', nodes: 5, processes: 1, isThroughClient: false } })],
});

describe('the headline', () => {
  it('states the worst figures of each store, whatever they are', () => {
    expect(badNodeHeadline([BESIDE]).split('\n').slice(-2)).toEqual([
      '- **Quorate**, over 2 faults: the highest p99 is 8 ms (6 ms without a fault), and no request fails.',
      '- **etcd with a bad leader**, over 1 fault: the highest p99 is 7 s (6 ms without a fault), and 0.5 % fail.',
    ]);
  });

  it('warns exactly if the machine was busy', () => {
    const withShare = (busyShare: number) =>
      badNodeHeadline([{ ...BESIDE, machine: { ...BESIDE.machine, busyShare } }]);
    expect(withShare(0.5)).toContain('unreliable');
    expect(withShare(0.01)).not.toContain('unreliable');
  });
});

describe('the section of results', () => {
  const section = badNodeSection([BESIDE, FIVE], 'reports');

  it('has a column for each run, and a dash for a fault that was not measured', () => {
    expect(section).toContain('| the node | Quorate, 3 nodes | Quorate, 5 nodes | etcd, 3 members, bad leader |');
    expect(section).toContain('| takes 300 ms per flush | 6 ms | – | – |');
    expect(section).toContain('| freezes | 8 ms | 8 ms | 7 s; 0.5 % fail |');
    expect(section).toContain('| **largest rise of any p99** | 2 ms | 2 ms | 6.99 s |');
  });

  it('says what each report was measured on, what was skipped, and how much was hedged', () => {
    expect(section).toContain('Quorate 0.7.0 (abc); 200 requests a second for 1 s.');
    expect(section).toContain(', etcd 3.4.16;');
    expect(section).toContain('- Skipped `slow-disk`: it cannot be made.');
    expect(section).toContain('without a fault: 1.2 % (Quorate, 3 nodes).');
  });
});

describe('the plot', () => {
  const panels = badNodePlot([BESIDE]).split('<g ').slice(1);

  it('has a panel for each fault, with a line for each run that measured it', () => {
    const linesOf = (panel: string) => [...panel.matchAll(/<path class="(quorate|leader)"/g)].map(([, name]) => name);
    expect(panels.map(linesOf)).toEqual([['quorate'], ['leader', 'quorate']]);
    expect(panels.map((panel) => panel.includes('etcd was not measured'))).toEqual([true, false]);
  });

  it('marks failures, and draws a latency beyond the scale at its top', () => {
    expect(panels[1]?.match(/M[\d.]+ [\d.-]+(?=m)/g)).toEqual([expect.stringMatching(/ 0\.0$/)]);
  });
});

describe('a folder of reports', () => {
  let folder = '';
  beforeEach(async () => {
    folder = await mkdtemp(join(tmpdir(), 'quorate-bad-node-'));
  });
  afterEach(() => rm(folder, { recursive: true }));

  it('is read with the simplest setup first', async () => {
    await writeFile(join(folder, 'a.json'), JSON.stringify(FIVE));
    await writeFile(join(folder, 'b.json'), JSON.stringify(BESIDE));
    expect(await readBadNodeReports(folder)).toEqual([BESIDE, FIVE]);
  });

  it('must have one, and only well-formed ones', async () => {
    await expect(readBadNodeReports(folder)).rejects.toThrow('expected a report');
    await writeFile(join(folder, 'a.json'), JSON.stringify({ ...FIVE, ratePerS: 'many' }));
    await expect(readBadNodeReports(folder)).rejects.toThrow('a.json: ratePerS: ');
  });
});
