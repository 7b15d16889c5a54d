/** Quorate beside etcd: the README's table, from one run on two clusters that take turns. */

import { writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import type { Command } from 'commander';
import { addLoadOptions } from '../command/options.ts';
import { type Runner, type RunnerOptions, type Side, withRunner } from '../command/runner.ts';
import { jsonOption } from '../command/scenario.ts';
import type { Target } from '../command/target.ts';
import { BULK_KEYS } from '../load/greedy.ts';
import { GET, keyName, PUT } from '../load/operations.ts';
import type { Sample } from '../report/bench-report.ts';
import { checkMachine } from '../report/machine.ts';
import { machineText } from '../report/method.ts';
import { newOrigin } from '../report/origin.ts';
import { announce } from '../report/progress.ts';
import { expectWritable, jsonReport } from '../report/report-file.ts';
import { count } from '../report/units.ts';
import { expectValid, tallyOf } from '../report/validity.ts';
import { inBatches } from '../stores/batches.ts';
import { expectEtcd, openEtcd } from './etcd-subject.ts';
import { DEADLINE_MS, freezeS, measureFreezes, RATE_PER_S } from './freeze.ts';
import { measureGreedy } from './greedy-client.ts';
import { LISTED, listingsOf } from './listings.ts';
import { loadEtcd3, measureNodeClients } from './node-clients.ts';
import { openQuorate } from './quorate-subject.ts';
import { type EtcdReport, etcdReport } from './report.ts';
import type { Subject } from './subject.ts';
import { etcdSummary } from './text.ts';
import { VALUE_BYTES } from './traffic.ts';
import { measureTransactions } from './transactions.ts';

interface EtcdOptions extends RunnerOptions {
  readonly etcd: string;
  readonly clients?: boolean;
  readonly json?: string;
}

/** Batches write these disjoint sets of keys in turn, so that concurrent ones do not compete for a key. */
const BULK_SETS = 10;
/** Those of the published run: each rate is measured for 21 s. Node.js 24 needs this warm-up to reach its rate. */
const DEFAULTS = { keys: 10_000, connections: 64, seconds: 7, repetitions: 3, warmupRequests: 25_000 };

export function addEtcd(bench: Command): void {
  const command = bench
    .command('etcd')
    .description('compare rates and latencies with etcd, also with a frozen node')
    .option('--etcd <program>', 'etcd 3.4 or later', 'etcd')
    .option('--clients', 'also measure through the Node clients; needs the package etcd3')
    .addOption(jsonOption())
    .action((given: EtcdOptions) => compare({ ...given, keys: Math.max(given.keys, BULK_KEYS), value: VALUE_BYTES }));
  addLoadOptions(command, DEFAULTS);
}

async function compare(options: EtcdOptions): Promise<void> {
  const { etcd: program, seconds, json } = options;
  expectEtcd(program);
  const etcd3 = options.clients ? await loadEtcd3() : undefined;
  await expectWritable(json);
  announce(takesS(options));
  const origin = { ...newOrigin(), format: 2, machine: await checkMachine(tmpdir()) };
  const method = { seconds, ratePerS: RATE_PER_S, freezeS: freezeS(seconds), deadlineMs: DEADLINE_MS };
  const report: EtcdReport = await withRunner(options, async (runner) => {
    const [own, etcd] = [await openQuorate(runner), await openEtcd(runner, program)];
    await runner.fill({ ...own, store: own.linearizable, settled: undefined });
    for (const target of [own, etcd]) await runner.fill(target);
    const rates = await measureRates(runner, own, etcd);
    const { calm, freezes } = await measureFreezes(runner, [own, etcd]);
    // These come last, because etcd keeps every version that they write.
    const clients = etcd3 === undefined ? [] : await measureNodeClients(runner, own, etcd, etcd3);
    rates.push(...(await measureTransactions(runner, [own, etcd])), await measureBulk(runner, [own, etcd]));
    const greedy = await measureGreedy(runner, [own, etcd]);
    const found = { etcdVersion: etcd.info.version, rates, clients, calm, freezes, greedy };
    return etcdReport.parse({ ...origin, ...method, ...found });
  });
  if (json !== undefined) await writeFile(json, jsonReport(report));
  process.stdout.write(`${machineText(report.machine)}\n\n${etcdSummary(report)}`);
}

/** A round has 15 measurements of rates, 2 of healthy clusters, 2 beside a greedy client, 4 freezes, and their lead-ins. */
function takesS({ seconds, repetitions, warmup, warmupRequests = 0, clients }: EtcdOptions): number {
  const measurements = clients ? 23 : 19;
  const warmupS = warmup === undefined ? warmupRequests / 350 : measurements * warmup;
  return 30 + warmupS + repetitions * (measurements * seconds + 4 * freezeS(seconds) + 30);
}

/** Returns the pairs of Quorate's and etcd's series. etcd's writes stand beside those of both of Quorate's buckets. */
async function measureRates(runner: Runner, own: Subject, etcd: Subject) {
  const { keys, warmupRequests = 0 } = runner.options;
  const sides = (load: Omit<Side, 'target'>) => [own, etcd].map((target) => ({ ...load, target }));
  const linearizable = { target: own, store: own.linearizable, generator: 'sessions' } as const;
  const writes = [
    ...sides({ mix: PUT, workload: 'writes', generator: 'sessions' }),
    { ...linearizable, mix: PUT, workload: 'linearizable writes' },
  ];
  // One by one, because the sides of a cluster would share its warm-up.
  for (const side of writes) await runner.run([side], { repetitions: 0 });
  const [plain, ofEtcd, ordered] = await runner.run(writes);
  const reads = await runner.run(sides({ mix: GET, workload: 'reads' }));
  const listingAt = listingsOf(keys);
  const operate: Side['operate'] = ({ number }, client) => client.run(listingAt(number));
  const listing = { mix: GET, workload: `listings of ${LISTED} values`, connections: 8, operate };
  // A listing runs its hot code once for each value.
  const listings = await runner.run(sides(listing), { warmupRequests: warmupRequests / 20 });
  // For the freezes, whose load includes linearizable reads.
  await runner.run([{ ...linearizable, mix: GET }], { repetitions: 0, warmupRequests: warmupRequests / 3 });
  expectValid(runner.series.map(tallyOf));
  return [[plain, ofEtcd], [ordered, ofEtcd], reads, listings];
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
