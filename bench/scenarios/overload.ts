import { readFileSync } from 'node:fs';
import { memoryDuring } from '../cluster/process-meter.ts';
import { option, positive, whole } from '../command/options.ts';
import { scenario } from '../command/scenario.ts';
import { ownTarget } from '../command/target.ts';
import { PUT } from '../load/operations.ts';
import type { Sample } from '../report/bench-report.ts';
import { figure } from '../report/series.ts';
import { count, decimalBytes, digits, percent } from '../report/units.ts';
import { flood } from './background.ts';

/** The share of the highest rate that the measured clients send before, during and after the overload. */
const MEASURED_SHARE = 0.5;
/** A request that finds no free connection soon is not sent, or the load generator's own backlog would be measured. */
const LIMITS = { timeoutMs: 5000, giveUpMs: 100 };
const RATES = ['served/s', '429/s', 'other errors/s', 'not sent/s'];

export const addOverload = scenario<{ readonly factor: number }>({
  name: 'overload',
  description: 'send more writes than the nodes can handle; the phases before and after take a third of --seconds',
  defaults: { keys: 10_000, value: 100, seconds: 60, warmupRequests: 10_000 },
  options: [
    option('--factor <number>', 'times the rate of a closed loop', positive, 5),
    option('--connections <count>', 'of the overload', whole(1, 16_384), 1024),
  ],
  async measure(runner, { factor, connections, seconds: overloadS, value: valueBytes, keys }) {
    const target = await runner.open(ownTarget({}));
    await runner.fill(target);
    // The rates of the open loops follow from the closed loop, so the same generator sends them all.
    const side = { target, mix: PUT, connections: 64, generator: 'sessions', ...LIMITS } as const;
    const [closed] = await runner.run([side], { seconds: overloadS / 3, repetitions: 1 });
    const loopOf = (share: number) =>
      ({ kind: 'open', ratePerS: share * (closed?.median.operationsPerS ?? 0) }) as const;
    const phase = async (workload: string, share: number, seconds: number) => {
      const [startMs, waitedBeforeMs] = [performance.now(), waitedMs(target.pids())];
      const rest = { addresses: target.addresses(), keys, valueBytes, connections, seconds, ...LIMITS };
      const loads = Promise.all([
        runner.run([{ ...side, workload, loop: loopOf(MEASURED_SHARE) }], { seconds, repetitions: 1, warmup: 0 }),
        share > MEASURED_SHARE ? flood({ ...rest, loop: loopOf(share - MEASURED_SHARE) }) : undefined,
      ]);
      const [memory, [[own], others]] = await memoryDuring(target.pids(), seconds, loads);
      const held = memory.map(({ bytesPerNode }) => bytesPerNode);
      const waited = (waitedMs(target.pids()) - waitedBeforeMs) / (performance.now() - startMs);
      const usage = Number.isNaN(waited) ? [] : [decimalBytes(Math.max(0, ...held)), percent(waited)];
      return [workload, ...cellsOf(own?.median, others), ...usage];
    };
    const rows = [
      ['load', ...RATES, 'p50 ms', 'p99 ms', 'memory of a node', 'without a processor'],
      await phase('half of it', MEASURED_SHARE, overloadS / 3),
      await phase(`${digits(factor)} times as much`, factor, overloadS),
      await phase('half of it, at once', MEASURED_SHARE, overloadS / 3),
      ['closed loop', ...cellsOf(closed?.median)],
    ];
    const setup = `3 nodes, n=3, PUT w=2 of ${valueBytes} bytes; latencies are of what was served`;
    // Only the closed loop must succeed.
    return { setup, table: { rows }, series: closed ? [closed] : [] };
  },
});

function cellsOf(own?: Sample, others?: Sample): readonly string[] {
  const ratesOf = ({ operationsPerS, seconds, errors }: Sample): readonly number[] => {
    const { 429: refused = 0, 'not-sent': notSent = 0, ...rest } = errors;
    const failed = Object.values(rest).reduce((sum, times) => sum + times, 0);
    return [operationsPerS, refused / seconds, failed / seconds, notSent / seconds];
  };
  const [first, second] = [own && ratesOf(own), others && ratesOf(others)];
  const rates = RATES.map((_, i) => count((first?.[i] ?? 0) + (second?.[i] ?? 0)));
  return [...rates, figure(own?.p50Ms), figure(own?.p99Ms)];
}

/**
 * How long the event loop of a node was ready to run and had no processor so far: the mean of all nodes. Where other
 * processes share the processors, latencies are made of that first. NaN outside Linux.
 */
function waitedMs(pids: readonly number[]): number {
  try {
    // In ns: time on a processor, time spent waiting for one (Documentation/scheduler/sched-stats.rst).
    const waits = pids.map((pid) => Number(readFileSync(`/proc/${pid}/schedstat`, 'utf8').split(' ')[1]));
    return waits.reduce((sum, ns) => sum + ns, 0) / 1e6 / pids.length;
  } catch {
    return Number.NaN;
  }
}
