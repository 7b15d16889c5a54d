import { writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import type { RecordableHistogram } from 'node:perf_hooks';
import type { Command } from 'commander';
import { givenOptions, seconds, several, url, warnIgnored, whole } from '../command/options.ts';
import { type Pace, type Runner, USUAL_PER_S, withRunner } from '../command/runner.ts';
import { newLatencies, percentileMs, recordMs } from '../load/recorder.ts';
import type { Series } from '../report/bench-report.ts';
import { checkMachine } from '../report/machine.ts';
import { warningsOn } from '../report/method.ts';
import { newOrigin } from '../report/origin.ts';
import { announce } from '../report/progress.ts';
import { expectWritable, jsonReport } from '../report/report-file.ts';
import { marksOf } from '../report/series.ts';
import { duration } from '../report/units.ts';
import { failuresOf, type Setting, type Trial, VALUE_BYTES } from './probe.ts';
import { jittered, killLast, ownCluster, runningCluster, sideOf } from './probed-cluster.ts';
import type { Latency, QuorumsReport, Row } from './report.ts';
import { formatQuorums, problemsOf } from './text.ts';

interface QuorumsOptions extends Pace {
  readonly url?: readonly string[];
  readonly delay: number;
  readonly jitter: number;
  readonly nodes: number;
  readonly down: number;
  readonly n?: number;
  readonly connections: number;
  readonly warmupRequests: number;
  readonly data?: string;
  readonly json?: string;
}

const OF_OWN_CLUSTER = ['delay', 'jitter', 'nodes', 'down', 'n', 'data', 'warmupRequests'];
const WARM_UP_CLIENTS = 64;
/** Trials for each node. Nodes hedge by the median of their last 256 replies, which must include the delay. */
const SETTLING_TRIALS = 250;

export function addQuorums(bench: Command): void {
  bench
    .command('quorums')
    .description('compare the latency, stale reads and fault tolerance of each r and w')
    .option(
      '--delay <ms>',
      'add this to each message between nodes, so twice to a round trip',
      (text) => whole(0, 100)(text.replace(/ms$/, '')),
      0,
    )
    .option('--jitter <percent>', 'by which the delay varies', whole(0, 100), 20)
    .option('--url <url>', 'measure the running cluster of this node, in a temporary bucket', several(url))
    .option('--json <file>', 'write the report as JSON')
    .option(
      '--nodes <count>',
      'nodes to start; with more than --n, each row is measured strict and sloppy',
      whole(2, 16),
      3,
    )
    .option(
      '--down <count>',
      'kill this many nodes first, and show the share of requests that succeed',
      whole(0, 15),
      0,
    )
    .option('--n <count>', 'replicas of each key (default: 3, or the number of nodes)', whole(2, 7))
    .option('--data <folder>', 'where nodes keep their data (default: a temporary folder)')
    .option('--connections <count>', 'clients, each with one request at a time', whole(1, 1024), 8)
    .option('--seconds <seconds>', 'of each row in each round', seconds, 1.5)
    .option('--repetitions <count>', 'rounds', whole(1, 100), 3)
    .option('--warmup-requests <count>', 'for each node that is started', whole(0, 1_000_000), 5000)
    .action(quorums);
}

async function quorums(options: QuorumsOptions, command: Command): Promise<void> {
  const { url: urls, nodes, down, n = 0, data = tmpdir(), json } = options;
  const [alien] = urls ? givenOptions(command, OF_OWN_CLUSTER) : [];
  if (alien) command.error(`${alien} applies only to nodes that the benchmark starts: leave it out, or --url`);
  if (options.delay === 0) warnIgnored(command, 'without --delay', ['jitter']);
  if (n > nodes) command.error(`--n ${n} is more than --nodes ${nodes}`);
  if (down >= nodes) command.error(`--down ${down} leaves none of --nodes ${nodes}`);
  await expectWritable(json);
  const rows = settingsOf(n || Math.min(3, nodes), nodes).length;
  announce(10 + (nodes * options.warmupRequests) / USUAL_PER_S + rows * options.seconds * options.repetitions);
  const report: QuorumsReport = {
    ...newOrigin(),
    machine: await checkMachine(urls === undefined ? data : undefined),
    ...(await withRunner({ ...options, keys: 1, value: VALUE_BYTES }, (runner) => measure(runner, options))),
  };
  process.stdout.write(formatQuorums(report));
  if (json !== undefined) await writeFile(json, jsonReport(report));
  if (problemsOf(report).length > 0) process.exitCode = 1;
}

async function measure(runner: Runner, options: QuorumsOptions) {
  const { url: urls, nodes, down, delay, jitter, data: folder } = options;
  // The delay begins after the warm-up, which it would stretch to minutes.
  let delayMs = 0;
  const own = { nodes, n: options.n ?? Math.min(3, nodes), folder };
  const cluster = await runner.open(
    urls ? runningCluster(urls) : ownCluster(own, delay > 0 ? () => jittered(delayMs, jitter) : undefined),
  );
  const { info, members } = cluster;
  const n = cluster.store.reads.length;
  if (n === 1) throw new Error('--url: this cluster has one replica of each key, so r and w are always 1');
  const settings = settingsOf(n, members);
  const rowSeconds = options.seconds * options.repetitions;
  const connections = info.isOwn ? WARM_UP_CLIENTS : options.connections;
  const warmUp = (workload: string, trials: number) => {
    const sides = settings.map((setting) => ({ ...sideOf(cluster, setting), workload, connections }));
    return runner.run(sides, { warmupRequests: trials, repetitions: 0 });
  };
  if (info.isOwn) await warmUp('at full speed', options.warmupRequests / 2);
  if (cluster.cluster !== undefined) await killLast(cluster.cluster, down);
  delayMs = delay;
  await warmUp('settling', SETTLING_TRIALS);
  // The warm-up is a number of requests, so its length is known only now.
  const leftS = settings.length * rowSeconds;
  const time = `${duration(leftS)} more, ${duration(process.uptime() + leftS)} with the warm-up`;
  runner.say('');
  process.stdout.write(`Measuring ${settings.length} settings in turns: about ${time}.\n`);
  const tallies = settings.map(tallyOf);
  const sides = tallies.map(({ setting, record }) => sideOf(cluster, setting, record));
  const series = await runner.run(sides, { warmupRequests: 0 });
  return {
    ...(!info.isOwn && { version: info.version }),
    nodes: members,
    down,
    urls: cluster.addresses().length,
    n,
    durability: info.durability,
    delay: info.isOwn ? { ms: delay, jitterPercent: jitter } : undefined,
    clients: options.connections,
    rowSeconds,
    rows: series.flatMap((one, i) => tallies[i]?.row(one) ?? []),
    warnings: warningsOn(series),
  };
}

/** Without more nodes than `n` there are no fallbacks, so sloppy quorums are strict. */
function settingsOf(n: number, nodes: number): readonly Setting[] {
  const pairs = Array.from({ length: n * n }, (_, i) => ({ r: 1 + Math.floor(i / n), w: 1 + (i % n) }));
  return (nodes > n ? [false, true] : [false]).flatMap((sloppy) => pairs.map((pair) => ({ ...pair, sloppy })));
}

function tallyOf(setting: Setting) {
  const reads = newLatencies();
  const writes = { blindWrite: newLatencies(), r1Write: newLatencies(), contextWrite: newLatencies() };
  const counts = { checkedReads: 0, staleReads: 0, failedReads: 0, failedWrites: 0 };
  const errors: Record<string, number> = {};
  return {
    setting,
    record(trial: Trial): void {
      const { kind, write, read, isStale } = trial;
      if (typeof write === 'number') recordMs(writes[kind], write);
      else counts.failedWrites++;
      if (typeof read === 'number') recordMs(reads, read);
      else counts.failedReads++;
      if (isStale !== undefined) counts.checkedReads++;
      if (isStale) counts.staleReads++;
      for (const why of failuresOf(trial)) errors[why] = (errors[why] ?? 0) + 1;
    },
    row(series: Series): Row {
      const succeeded = [reads, ...Object.values(writes)].reduce((sum, one) => sum + one.count, 0);
      return {
        ...setting,
        requestsPerS: Math.round(succeeded / series.repetitions.reduce((sum, one) => sum + one.seconds, 0)),
        marks: marksOf(series),
        read: latencyOf(reads),
        blindWrite: latencyOf(writes.blindWrite),
        r1Write: latencyOf(writes.r1Write),
        contextWrite: latencyOf(writes.contextWrite),
        ...counts,
        errors,
      };
    },
  };
}

function latencyOf(all: RecordableHistogram): Latency {
  return { requests: all.count, p50Ms: percentileMs(all, 50), p99Ms: percentileMs(all, 99) };
}
