import { readFileSync } from 'node:fs';
import { memoryDuring } from '../cluster/process-meter.ts';
import { option, seconds as parseSeconds, partOf, positive, several, whole } from '../command/options.ts';
import { estimateS, type Runner, type RunnerOptions } from '../command/runner.ts';
import { scenario } from '../command/scenario.ts';
import { ownTarget, peerTarget } from '../command/target.ts';
import { GREEDY_KINDS, PATCH_KINDS } from '../load/greedy.ts';
import { PUT } from '../load/operations.ts';
import type { Sample } from '../report/bench-report.ts';
import { figure } from '../report/series.ts';
import { formatTable } from '../report/table.ts';
import { count, decimalBytes, digits, percent } from '../report/units.ts';
import { sum } from '../statistics.ts';
import { etcdPeer, type Peer } from '../stores/peer.ts';
import { flood } from './background.ts';
import { measureGreedy, type Row } from './greedy-client.ts';

/** The share of the highest rate that the measured clients send before, during and after the overload. */
const MEASURED_SHARE = 0.5;
/** A request that finds no free connection soon is not sent, or the load generator's own backlog would be measured. */
const GIVE_UP_MS = 100;
const RATES = ['served/s', '429/s', 'other errors/s', 'not sent/s'];
const ROWS: readonly Row[] = ['alone', ...GREEDY_KINDS, ...PATCH_KINDS];
const PARTS = ['capacity', ...ROWS];

interface Options extends RunnerOptions {
  readonly factor: number;
  readonly timeout: number;
  readonly part?: readonly string[];
  readonly peer?: Peer;
}

export const addOverload = scenario<Options>({
  name: 'overload',
  description: 'send more writes than the nodes can handle, then measure a modest client beside a greedy one',
  defaults: { keys: 10_000, value: 100, warmupRequests: 10_000 },
  options: [
    option('--factor <number>', 'times the rate of a closed loop', positive, 5),
    option('--connections <count>', 'of the overload', whole(1, 16_384), 1024),
    option('--seconds <seconds>', 'of the overload; every other row takes a third', parseSeconds, 60),
    option('--timeout <ms>', 'of a write in the part capacity', whole(1, 60_000), 5000),
    option('--part <part>', `${PARTS.join(', ')}; again for more (default: all)`, several(partOf(PARTS))),
    option('--peer <peer>', 'beside it, etcd=URL,... with --max-txn-ops 1000; not in the part capacity', etcdPeer),
  ],
  takesS: ({ part = PARTS, peer, ...load }) => {
    const rowS = (peer ? 2 : 1) * (load.seconds / 3 + 6);
    return (
      estimateS(load, { stores: 2, warmups: 2 }) +
      sum(part.map((one) => (one === 'capacity' ? 2 * load.seconds : rowS)))
    );
  },
  async measure(runner, options) {
    const { part = PARTS, peer, seconds, value } = options;
    const peers = peer ? [await peerTarget(peer)] : [];
    const rows = ROWS.filter((row) => part.includes(row));
    const hasCapacity = part.includes('capacity');
    const found = hasCapacity ? [await runner.scope(() => measureCapacity(runner, options))] : [];
    if (rows.length > 0) found.push(await measureGreedy(runner, rows, peers, seconds / 3));
    return {
      setup: `3 nodes, n=3${hasCapacity ? `, PUT w=2 of ${value} bytes` : ''}; latencies are of what was served`,
      table: found.map(({ text }) => text).join('\n'),
      series: found.flatMap(({ series }) => series),
    };
  },
});

async function measureCapacity(runner: Runner, options: Options) {
  const { factor, connections, seconds: overloadS, value: valueBytes, keys, timeout: timeoutMs } = options;
  const limits = { timeoutMs, giveUpMs: GIVE_UP_MS };
  const target = await runner.open(ownTarget({}));
  await runner.fill(target);
  // The rates of the open loops follow from the closed loop, so the same generator sends them all.
  const side = { target, mix: PUT, connections: 64, generator: 'sessions', ...limits } as const;
  const [closed] = await runner.run([side], { seconds: overloadS / 3, repetitions: 1 });
  const capacityPerS = closed?.median.operationsPerS ?? 0;
  const loopOf = (share: number) => ({ kind: 'open', ratePerS: share * capacityPerS }) as const;
  const phase = async (workload: string, share: number, seconds: number) => {
    const [startMs, waitedBeforeMs] = [performance.now(), waitedMs(target.pids())];
    const rest = { addresses: target.addresses(), keys, valueBytes, connections, seconds, ...limits };
    const loads = Promise.all([
      runner.run([{ ...side, workload, loop: loopOf(MEASURED_SHARE) }], { seconds, repetitions: 1, warmup: 0 }),
      share > MEASURED_SHARE ? flood({ ...rest, loop: loopOf(share - MEASURED_SHARE) }) : undefined,
    ]);
    const [memory, [[own], others]] = await memoryDuring(target.pids(), seconds, loads);
    const held = memory.map(({ bytesPerNode }) => bytesPerNode);
    const waited = (waitedMs(target.pids()) - waitedBeforeMs) / (performance.now() - startMs);
    const usage = Number.isNaN(waited) ? [] : [decimalBytes(Math.max(0, ...held)), percent(waited)];
    const servedPerS = (own?.median.operationsPerS ?? 0) + (others?.operationsPerS ?? 0);
    return { servedPerS, cells: [workload, ...cellsOf(own?.median, others), ...usage] };
  };
  const before = await phase('half of it', MEASURED_SHARE, overloadS / 3);
  const during = await phase(`${digits(factor)} times as much`, factor, overloadS);
  const after = await phase('half of it, at once', MEASURED_SHARE, overloadS / 3);
  const rows = [
    ['load', ...RATES, 'p50 ms', 'p99 ms', 'memory of a node', 'without a processor'],
    ...[before, during, after].map(({ cells }) => cells),
    ['closed loop', ...cellsOf(closed?.median)],
  ];
  const share = percent(during.servedPerS / (capacityPerS || 1));
  const goodput = `${share} of the capacity was served within ${count(timeoutMs)} ms`;
  const text = `${formatTable({ rows })}At ${digits(factor)} times the capacity, ${goodput}.\n`;
  // Only the closed loop must succeed.
  return { text, series: closed ? [closed] : [] };
}

function cellsOf(own?: Sample, others?: Sample): readonly string[] {
  const ratesOf = ({ operationsPerS, seconds, errors }: Sample): readonly number[] => {
    const { 429: refused = 0, 'not-sent': notSent = 0, ...rest } = errors;
    const failed = sum(Object.values(rest));
    return [operationsPerS, refused / seconds, failed / seconds, notSent / seconds];
  };
  const [first, second] = [own && ratesOf(own), others && ratesOf(others)];
  const rates = RATES.map((_, i) => figure((first?.[i] ?? 0) + (second?.[i] ?? 0)));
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
    return sum(waits) / 1e6 / pids.length;
  } catch {
    return Number.NaN;
  }
}
