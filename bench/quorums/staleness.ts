import type { Command } from 'commander';
import { QuorateClient } from '../../src/client/quorate-client.ts';
import { positive, whole } from '../command/options.ts';
import { type Runner, withRunner } from '../command/runner.ts';
import { checkMachine } from '../report/machine.ts';
import { machineText } from '../report/method.ts';
import { announce } from '../report/progress.ts';
import { formatTable } from '../report/table.ts';
import { count, digits } from '../report/units.ts';
import { median, quantile } from '../statistics.ts';
import { failuresOf, type Setting, VALUE_BYTES } from './probe.ts';
import { jittered, ownCluster, type ProbedCluster, sideOf } from './probed-cluster.ts';

interface StalenessOptions {
  readonly delay: number;
  readonly jitter: number;
  readonly reads: number;
  readonly connections: number;
}

export function addStaleness(bench: Command): void {
  bench
    .command('staleness')
    .description('count stale reads, beside what `quorate quorums` predicts')
    .option('--delay <ms>', 'of each message between nodes', positive, 50)
    .option('--jitter <percent>', 'by which the delay varies', whole(0, 100), 20)
    .option('--reads <count>', 'for each r, w and time', whole(100, 1_000_000), 500)
    .option('--connections <count>', 'clients at a time', whole(1, 1024), 2)
    .action(staleness);
}

/**
 * Predictions use the nodes' recent latencies, at first those of the warm-up, so the settings with most stale reads come
 * last. `pause` is the time between a write and its read, in delays between nodes.
 */
const SETTINGS = [
  { r: 2, w: 2, pause: 0 },
  { r: 2, w: 1, pause: 0 },
  { r: 1, w: 2, pause: 0 },
  ...[0, 0.4, 0.8, 1.6].map((pause) => ({ r: 1, w: 1, pause })),
];

async function staleness({ delay, jitter, reads, connections }: StalenessOptions): Promise<void> {
  // A trial takes about two round trips.
  announce(20 + (SETTINGS.length * reads * 4 * delay) / 1000 / connections);
  const where = await checkMachine();
  const rows = [['r', 'w', 'read after', 'stale, predicted', 'stale, measured']];
  const pace = { seconds: 1, requests: reads, repetitions: 1, warmupRequests: 0 };
  await withRunner({ ...pace, keys: 1, value: VALUE_BYTES, connections }, async (runner) => {
    const cluster = await runner.open(ownCluster({}, () => jittered(delay, jitter)));
    const warmUp = { ...sideOf(cluster, { r: 1, w: 1, sloppy: false }), connections: 8 };
    await runner.run([warmUp], { warmupRequests: 400, repetitions: 0 });
    for (const { r, w, pause } of SETTINGS)
      rows.push(await comparison(runner, cluster, { r, w, sloppy: false, pauseMs: pause * delay }));
  });
  const setup = `${delay} ms between nodes, ${jitter} % more or less, ${count(reads)} reads for each line, ${connections} clients`;
  process.stdout.write(`${machineText(where)}\n${setup}\n\n${formatTable({ rows, words: 0 })}`);
}

/** A row of the table. The times between write and read vary, so the prediction is the mean over their deciles. */
async function comparison(runner: Runner, cluster: ProbedCluster, setting: Setting): Promise<string[]> {
  const { r, w } = setting;
  const afterMs: number[] = [];
  let stale = 0;
  const failures = new Set<string>();
  const side = sideOf(cluster, setting, async (trial) => {
    const { isStale, pausedMs } = trial;
    for (const why of failuresOf(trial)) failures.add(why);
    // For the nodes, the pause is longer by a round trip to the client, which takes about as long as a local read.
    const local = await cluster.probe.read('missing', 1);
    afterMs.push(pausedMs + (typeof local === 'string' ? 0 : local.ms));
    if (isStale) stale++;
  });
  await runner.run([side]);
  if (failures.size > 0) throw new Error(`requests with r=${r} and w=${w} failed: ${[...failures].join(', ')}`);
  const client = new QuorateClient(cluster.addresses());
  let predicted = 0;
  for (let i = 0; i < 10; i++) {
    const atMs = Math.round(quantile(afterMs, (i + 0.5) / 10));
    const { rows, waitsFor } = await client.quorums({ stale: 1, afterMs: atMs });
    const found = rows.find((one) => one.r === r && one.w === w)?.stale.find((one) => one.afterMs === atMs);
    if (found === undefined) throw new Error(`nothing is predicted: that waits for ${waitsFor.join(', ')}`);
    predicted += found.probability / 10;
  }
  const shares = [predicted, stale / afterMs.length].map((share) => `${digits(100 * share)} %`);
  return [`${r}`, `${w}`, `${digits(median(afterMs))} ms`, ...shares];
}
