import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { Worker } from 'node:worker_threads';
import type { Command } from 'commander';
import { checkMachine } from './cluster/machine.ts';
import { readings } from './cluster/process-meter.ts';
import { positive, whole } from './command/options.ts';
import { filled, ownTarget } from './command/target.ts';
import { measureWrites, type WriteLoad } from './flood.ts';
import type { Sample } from './report/bench-report.ts';
import { machineText } from './report/method.ts';
import { formatTable, liveLine } from './report/table.ts';
import { count, digits } from './report/units.ts';

interface OverloadOptions {
  readonly factor: number;
  readonly connections: number;
  readonly seconds: number;
  readonly value: number;
  readonly keys: number;
}

export function addOverload(bench: Command): void {
  bench
    .command('overload')
    .description('more writes than the nodes can take: about two minutes')
    .option('--factor <number>', 'times what they take in a closed loop', positive('--factor'), 5)
    .option('--connections <count>', 'of the overload', whole(1, 16_384), 1024)
    .option('--seconds <seconds>', 'of the overload; the other measurements take a third', positive('--seconds'), 60)
    .option('--value <bytes>', 'of a value', whole(0, 1_048_576), 100)
    .option('--keys <count>', 'that are written before', whole(1, 100_000_000), 10_000)
    .action(overload);
}

const CALM_CONNECTIONS = 64;
/**
 * Of what the nodes take: so much is sent by clients of their own, before, during and after the overload. Their
 * latencies are measured.
 */
const MEASURED_SHARE = 0.5;

type Found = Omit<Sample, 'serverCpuUs'>;

async function overload(options: OverloadOptions): Promise<void> {
  const where = await checkMachine();
  const { factor, connections, seconds, value: valueBytes, keys } = options;
  const target = await ownTarget({});
  const rows = await target.cluster.during(async () => {
    await filled(target, keys, valueBytes, liveLine);
    const calm = { addresses: target.addresses(), keys, valueBytes, connections: CALM_CONNECTIONS };
    const closed = await measureWrites({ ...calm, seconds: seconds / 3, loop: { kind: 'closed' } });
    const mostPerS = closed.sample.operationsPerS;
    const at = async (name: string, share: number, load: Pick<WriteLoad, 'connections' | 'seconds'>) => {
      liveLine(name);
      let memoryBytes = 0;
      const look = (): void => {
        const held = (readings(target.pids()) ?? []).map(({ anonBytes }) => anonBytes);
        memoryBytes = Math.max(memoryBytes, ...held);
      };
      const [startMs, waitedBeforeMs] = [performance.now(), waitedMs(target.pids())];
      const loopOf = (part: number) => ({ kind: 'open', ratePerS: part * mostPerS }) as const;
      const rest: WriteLoad = { ...calm, ...load, loop: loopOf(share - MEASURED_SHARE) };
      const [others, own] = await Promise.all([
        inWorker(rest),
        measureWrites({ ...calm, seconds: load.seconds, loop: loopOf(MEASURED_SHARE) }, look),
      ]);
      const waited = (waitedMs(target.pids()) - waitedBeforeMs) / (performance.now() - startMs);
      return [...rowOf(name, others, own.sample), `${count(memoryBytes / 1e6)} MB`, percent(waited)];
    };
    const short = { connections: CALM_CONNECTIONS, seconds: seconds / 3 };
    return [
      await at('half of it', 0.5, short),
      await at(`${digits(factor)} times as much`, factor, { connections, seconds }),
      await at('half of it, at once', 0.5, short),
    ].concat([
      ['closed loop', count(mostPerS), '0', '0', '0', digits(closed.sample.p50Ms), digits(closed.sample.p99Ms), '', ''],
    ]);
  });
  liveLine('');
  const head = [
    'load',
    'served/s',
    '429/s',
    'other errors/s',
    'not sent/s',
    'p50 ms',
    'p99 ms',
    'memory of a node',
    'without a processor',
  ];
  const setup = `3 nodes, n=3, PUT w=2 of ${valueBytes} bytes; latencies are of what was served`;
  const table = formatTable({ rows: [head, ...rows] });
  process.stdout.write(`${machineText(where)}\n${setup}\n\n${table}`);
}

export async function inWorker(load: WriteLoad): Promise<Found> {
  const [found] = await once(new Worker(new URL('./flood.js', import.meta.url), { workerData: load }), 'message');
  return found;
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

const percent = (part: number): string => (Number.isNaN(part) ? '' : `${count(part * 100)} %`);

function rowOf(name: string, others: Found, own: Found): readonly string[] {
  const failures = (isCounted: (why: string) => boolean): string => {
    const counts = [others, own].flatMap(({ errors }) => Object.entries(errors).filter(([why]) => isCounted(why)));
    return count(counts.reduce((sum, [, number]) => sum + number, 0) / own.seconds);
  };
  return [
    ...[name, count(others.operationsPerS + own.operationsPerS), failures((why) => why === '429')],
    ...[failures((why) => why !== '429' && why !== 'not-sent'), failures((why) => why === 'not-sent')],
    ...[digits(own.p50Ms), digits(own.p99Ms)],
  ];
}
