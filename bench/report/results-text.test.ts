import { describe, expect, it } from 'vitest';
import { aFullReport } from './full-report-builder.ts';
import { aReport, aSeries, aTarget } from './report-builders.ts';
import { resultsSection } from './results-text.ts';

describe('the table of results', () => {
  const section = resultsSection(aFullReport(), '../report.json');

  it('names the command, the machine, the stores and the method, but no date', () => {
    expect(section).toContain('`quorate bench --full');
    expect(section).toContain('Example CPU @ 2.50GHz');
    expect(section).toContain('quorate (0.1.0, flush); etcd (3.4.23, fsync by a majority);');
    expect(section).toContain('after a warm-up of 2 s');
    expect(section).toContain('[report](../report.json)');
    expect(section).not.toContain('2031');
  });

  it('has one rate for each request, even if other parts measured it again', () => {
    const rows = section.split('\n').filter((line) => line.startsWith('| quorate | PUT w=2 |'));
    expect(rows).toEqual([expect.stringContaining('| 9,820 | 9,130–10,400 |')]);
  });

  it('escapes text from other stores and from files', () => {
    const name = 'a | b\n<!-- bench:end -->';
    const targets = [aTarget({ name })];
    const report = aReport({ command: `${name} \x1b[2J`, targets, series: [aSeries({ target: name })] });
    const text = resultsSection(report, 'report.json');
    expect(text).toContain('| a \\| b &lt;!-- bench:end --> |');
    expect(text).toContain('�[2J');
    expect(text).not.toContain('<');
  });
});
