import { aReport } from '../report/report-builders.ts';
import type { QuorumsReport, Row } from './report.ts';

/** Nine settings without a stale read. `changes` apply to each. */
export function aQuorumsReport(changes: Partial<Row> = {}): QuorumsReport {
  const { date, machine, version } = aReport();
  const latency = (p50Ms: number) => ({ requests: 2000, p50Ms, p99Ms: 2 * p50Ms });
  const rowOf = (r: number, w: number): Row => {
    const latencies = {
      read: latency(r),
      blindWrite: latency(w + 2),
      r1Write: latency(w + 1),
      contextWrite: latency(w),
    };
    const counts = { checkedReads: 2000, staleReads: 0, failedReads: 0, failedWrites: 0 };
    return { r, w, sloppy: false, requestsPerS: 900, marks: '', ...latencies, ...counts, errors: {}, ...changes };
  };
  const rows = [1, 2, 3].flatMap((r) => [1, 2, 3].map((w) => rowOf(r, w)));
  const setup = { nodes: 3, down: 0, urls: 3, n: 3, durability: 'flush', clients: 4 };
  return { format: 1, date, machine, version, command: 'quorate bench quorums', ...setup, rows, warnings: [] };
}
