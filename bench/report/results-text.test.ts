import { describe, expect, it } from 'vitest';
import { aFullReport, aReport, aSeries, aTarget } from './report-builders.ts';
import { ycsbSection } from './results-text.ts';

describe('the table of results', () => {
  const section = ycsbSection(aFullReport(), '../report.json');

  it('names the command, the machine, the stores and the method, but no date', () => {
    expect(section).toContain('`quorate bench --part ycsb');
    expect(section).toContain('Example CPU @ 2.50GHz');
    expect(section).toContain('quorate (0.1.0, flush)');
    expect(section).toContain('after a warm-up of 2 s');
    expect(section).toContain('[report](../report.json)');
    expect(section).not.toContain('2031');
  });

  it('leaves out other parts, and YCSB C, whose plain reads stand in the comparison with etcd', () => {
    expect(section.match(/^\| (YCSB|PUT).*/gm)).toEqual([expect.stringContaining('| YCSB A | sessions | 11,200 |')]);
  });

  it('escapes text from other stores and from files', () => {
    const name = 'a | b\n<!-- bench:end -->';
    const targets = [aTarget({ name })];
    const report = aReport({
      command: `${name} \x1b[2J`,
      targets,
      series: [aSeries({ section: 'ycsb', target: name, workload: name })],
    });
    const text = ycsbSection(report, 'report.json');
    expect(text).toContain('| a \\| b &lt;!-- bench:end --> |');
    expect(text).toContain('�[2J');
    expect(text).not.toContain('<');
  });
});
