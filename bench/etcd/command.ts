/** Quorate beside etcd: the README's table, from one run on two clusters that take turns. */
import { writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { type Command, Option } from 'commander';
import { addLoadOptions } from '../command/options.ts';
import { orderOf } from '../command/rounds.ts';
import { type Runner, type RunnerOptions, type Side, withRunner } from '../command/runner.ts';
import { jsonOption } from '../command/scenario.ts';
import type { Target } from '../command/target.ts';
import { BULK_KEYS, GREEDY_KINDS, type GreedyKind } from '../load/greedy.ts';
import { GET, keyName, PUT } from '../load/operations.ts';
import type { Sample } from '../report/bench-report.ts';
import { checkMachine } from '../report/machine.ts';
import { machineText } from '../report/method.ts';
import { newOrigin } from '../report/origin.ts';
import { announce } from '../report/progress.ts';
import { expectWritable, jsonReport } from '../report/report-file.ts';
import { count } from '../report/units.ts';
import { expectValid, tallyOf } from '../report/validity.ts';
import { measureRow, prepareModest } from '../scenarios/greedy-client.ts';
import { inBatches } from '../stores/batches.ts';
import { expectEtcd, openEtcd } from './etcd-subject.ts';
import { failedIn, measureRun, RATE_PER_S, requestsIn } from './freeze.ts';
import { openQuorate } from './quorate-subject.ts';
import type { Run } from './report.ts';
import { type EtcdReport, etcdReport } from './report.ts';
import type { Subject } from './subject.ts';
import { etcdSummary } from './text.ts';
import { sendTraffic, VALUE_BYTES } from './traffic.ts';

interface EtcdOptions extends RunnerOptions {
  readonly etcd: string;
  readonly greedy: GreedyKind;
  readonly json?: string;
}

const LISTED = 50;
/** Batches write these disjoint sets of keys in turn, so that concurrent ones do not compete for a key. */
const BULK_SETS = 10;
/** Those of the published run: each figure is measured for 21 s. Node.js 24 needs this warm-up to reach its rate. */
const DEFAULTS = { keys: 10_000, connections: 64, seconds: 7, repetitions: 3, warmupRequests: 25_000 };
/** At the measured rate, Quorate's code would take a minute to warm up. */
const WARMUP_PER_S = 2000;
const GREEDY_WARMUP_S = 2;

export function addEtcd(bench: Command): void {
  const command = bench
    .command('etcd')
    .description('compare rates and latencies with etcd, also with a frozen node')
    .option('--etcd <program>', 'etcd 3.4 or later', 'etcd')
    .addOption(new Option('--greedy <part>', 'as in overload').choices(GREEDY_KINDS).default('batches'))
    .addOption(jsonOption())
    .action((given: EtcdOptions) => compare({ ...given, keys: Math.max(given.keys, BULK_KEYS), value: VALUE_BYTES }));
  addLoadOptions(command, DEFAULTS);
}

async function compare(options: EtcdOptions): Promise<void> {
  const { etcd: program, greedy: greedyKind, seconds, json } = options;
  expectEtcd(program);
  await expectWritable(json);
  announce(takesS(options));
  const origin = { ...newOrigin(), machine: await checkMachine(tmpdir()), ratePerS: RATE_PER_S, seconds };
  const report: EtcdReport = await withRunner(options, async (runner) => {
    const own = await openQuorate(runner);
    const withBad = await openEtcd(runner, program);
    const [leader, follower] = [await withBad('leader'), await withBad('follower')];
    const modest = [await prepareModest(runner, own, options.keys), await prepareModest(runner, leader, options.keys)];
    const rates = await measureRates(runner, [own, leader]);
    const runs = await measureFrozen(runner, own, [leader, follower]);
    // These two come last, because etcd keeps every version that they write.
    rates.push(await measureBulk(runner, [own, leader]));
    const greedy = await measureModest(runner, greedyKind, modest);
    return etcdReport.parse({ ...origin, rates, runs, greedyKind, greedy });
  });
  if (json !== undefined) await writeFile(json, jsonReport(report));
  process.stdout.write(`${machineText(report.machine)}\n\n${etcdSummary(report)}`);
}

/** A round has 8 measurements of rates, 6 around freezes and 2 beside a greedy client, and rests between them. */
function takesS({ seconds, repetitions, warmup, warmupRequests = 0 }: EtcdOptions): number {
  const warmupS = warmup === undefined ? warmupRequests / 400 : (8 + 3 * repetitions) * warmup;
  return 30 + warmupS + repetitions * (16 * seconds + 32);
}

async function measureRates(runner: Runner, targets: readonly Target[]) {
  const sides = (load: Omit<Side, 'target'>) => targets.map((target) => ({ ...load, target }));
  const operate: Side['operate'] = ({ key }, client) => client.run({ kind: 'scan', key, limit: LISTED });
  const listings = sides({ mix: GET, workload: `listings of ${LISTED} values`, connections: 8, operate });
  const rates = [
    await runner.run(sides({ mix: PUT, workload: 'writes' })),
    await runner.run(sides({ mix: GET, workload: 'reads' })),
    // A listing runs its hot code once for each value.
    await runner.run(listings, { warmupRequests: (runner.options.warmupRequests ?? 0) / 20 }),
  ];
  expectValid(rates.flat().map(tallyOf));
  return rates;
}

async function measureBulk(runner: Runner, targets: readonly Target[]) {
  const load = { mix: PUT, workload: `writes in batches of ${count(BULK_KEYS)}`, items: BULK_KEYS, connections: 6 };
  const sides = targets.map((target): Side => {
    const format = target.store.name === 'etcd' ? 'a transaction' : 'MessagePack';
    const store = inBatches(target.store, format, BULK_KEYS, BULK_SETS * BULK_KEYS);
    let sent = 0;
    const operate: Side['operate'] = ({ kind }, client) => client.run({ kind, key: keyName(sent++ % BULK_SETS) });
    return { ...load, target, store, operate };
  });
  const series = await runner.run(sides, { turnS: 1 });
  // Like the rate, failures count keys. A batch fails as a whole.
  const inKeys = (one: Sample): Sample => {
    const errors = Object.entries(one.errors).map(([why, batches]) => [why, batches * BULK_KEYS]);
    return { ...one, errors: Object.fromEntries(errors) };
  };
  const found = series.map((one) => ({ ...one, median: inKeys(one.median), repetitions: one.repetitions.map(inKeys) }));
  expectValid(found.map(tallyOf));
  return found;
}

async function measureFrozen(runner: Runner, own: Subject, etcd: readonly Subject[]): Promise<readonly Run[]> {
  const { options, say } = runner;
  const { seconds, repetitions, warmup, warmupRequests = 0 } = options;
  const subjects = [own, ...etcd];
  const runs: Run[] = [];
  say('warm-up of linearizable requests');
  if (warmup === undefined) await sendTraffic(own.newKinds(), WARMUP_PER_S, warmupRequests / WARMUP_PER_S);
  for (let round = 0; round < repetitions; round++) {
    for (const subject of orderOf(subjects.length, round).flatMap((i) => subjects[i] ?? [])) {
      say(`frozen node, round ${round + 1} of ${repetitions}: ${subject.info.name}`);
      await subject.recover();
      const warmupS = warmup ?? subject.restS;
      const run = await measureRun(subject, seconds, warmupS);
      expectValid([
        { name: subject.info.name, requests: requestsIn(run.calm.kinds), failed: failedIn(run.calm.kinds) },
      ]);
      runs.push(run);
      await subject.recover();
    }
  }
  return runs;
}

async function measureModest(runner: Runner, kind: GreedyKind, sides: readonly Side[]) {
  const found = sides.map((side): { side: Side; rounds: object[] } => ({ side, rounds: [] }));
  const warmup = { ...runner.options, seconds: Math.min(runner.options.seconds, GREEDY_WARMUP_S) };
  // Round 0 is the warm-up.
  for (let round = 0; round <= runner.options.repetitions; round++) {
    for (const { side, rounds } of orderOf(sides.length, round).flatMap((i) => found[i] ?? [])) {
      const { modest, greedy } = await measureRow(runner, kind, side, round > 0 ? runner.options : warmup);
      if (round > 0) rounds.push({ modest: modest[0]?.median, greedy });
    }
  }
  return found.map(({ rounds }) => rounds);
}
