import { aReport } from '../report/report-builders.ts';
import type { BadNodeReport, Figures, Measured, Run } from './report.ts';

/** 100 PUTs and 100 GETs in one second. `put` changes the figures of the PUTs. */
export function aMeasured(put: Partial<Figures> = {}): Measured {
  const figures = { requests: 100, errors: {}, p50Ms: 1, p99Ms: 4, maxMs: 9 };
  const hasFailed = put.errors !== undefined;
  return {
    kinds: [
      { kind: 'PUT', ...figures, p99Ms: 6, ...put },
      { kind: 'GET', ...figures },
    ],
    timeline: { maxMs: [2, 2, 2, put.maxMs ?? 9, 3, 3, 3], errors: [0, 0, 0, hasFailed ? 1 : 0, 0, 0, 0] },
  };
}

export function aRun(values: Partial<Run> = {}): Run {
  return {
    setup: { store: 'quorate', nodes: 3, processes: 1, isThroughClient: false },
    version: '0.6.0',
    calm: aMeasured(),
    trials: [{ fault: 'freeze', ...aMeasured({ p99Ms: 8 }) }],
    skipped: [],
    ...values,
  };
}

export function aBadNodeReport(values: Partial<BadNodeReport> = {}): BadNodeReport {
  const { date, machine, version } = aReport();
  const command = 'quorate bench bad-node';
  return { format: 1, date, machine, version, command, ratePerS: 200, seconds: 1, runs: [aRun()], ...values };
}
