/** What each part of the benchmark measures. */
import { constants } from 'node:os';
import { onStopSignal } from '../../src/cli/process-signals.ts';
import { type BenchOptions, type Part, quorumProblem, replicasOf } from '../command/options.ts';
import { estimateS, type Runner, type Side } from '../command/runner.ts';
import { inBucket, ownTarget, runningTarget, type Target } from '../command/target.ts';
import { GET, PUT, READ_MODIFY_WRITE, readsAndWrites, YCSB } from '../load/operations.ts';
import type { Section } from '../report/bench-report.ts';
import { sum } from '../statistics.ts';
import { ringAware } from '../stores/ring-aware.ts';
import { type Way, wayOf, wayWith } from '../stores/store.ts';
import { measureCosts } from './costs.ts';

export async function runParts(runner: Runner, options: BenchOptions): Promise<void> {
  const { url, part, nodes, n, durability, data: folder } = options;
  const start = () => runner.open(ownTarget({ nodes, n, durability, folder }));
  const sections = part.filter((one) => one !== 'costs');
  await runner.scope(async () => {
    if (sections.length === 0) return;
    const target = await filledBucket(
      runner,
      options,
      await (url.length > 0 ? runner.open(runningTarget(url)) : start()),
    );
    for (const section of sections) {
      runner.section = section;
      await SECTIONS[section](runner, target, options);
    }
  });
  // Costs need a new cluster, whose memory and disk hold nothing else.
  if (part.includes('costs')) runner.costs = await runner.scope(async () => measureCosts(runner, await start()));
}

/** Estimates the seconds of a run. */
export function partsTakeS(options: BenchOptions): number {
  const of = (sides: number, warmups: number, stores = 0) => estimateS(options, { sides, warmups, stores });
  const seconds: Record<Part, number> = { workload: of(1, 1), main: of(5, 2), ycsb: of(3.5, 1), costs: 1200 };
  return of(0, 0, 1) + sum(options.part.map((name) => seconds[name]));
}

/** Returns the cluster with the bucket that the options ask for, once its keys are written. */
async function filledBucket(runner: Runner, options: BenchOptions, cluster: Target): Promise<Target> {
  const problem = quorumProblem(options, cluster.store.reads.length);
  if (problem !== undefined) throw new Error(problem);
  const conflict = options.conflict === 'linearizable' ? 'refuse' : options.conflict;
  const target = conflict ? await inBucket(cluster, conflict) : cluster;
  const [[url], { bucket }] = [options.url, target.store];
  if (url !== undefined) {
    const command = `quorate bucket ${bucket} --delete --url ${url}`;
    sayAtExit(`The written keys stay in the bucket ${bucket}. To delete it: ${command}\n`);
  }
  await runner.fill(target);
  return target;
}

/** Also if the run fails, or is interrupted. */
function sayAtExit(text: string): void {
  process.once('exit', () => process.stdout.write(text));
  onStopSignal((signal) => process.exit(128 + constants.signals[signal]));
}

type Measurement = (runner: Runner, target: Target, options: BenchOptions) => Promise<unknown>;

const SECTIONS: Readonly<Record<Section, Measurement>> = {
  workload(runner, target, { r, w, reads = 50, workload: mix = readsAndWrites(reads), distribution, conflict, rate }) {
    const { store } = target;
    const side: Side = {
      target,
      mix,
      workload: conflict ? `${mix.name}, ${conflict}` : mix.name,
      read: wayWith(store.reads, replicasOf(store.reads.length, r)),
      write: wayWith(store.writes, replicasOf(store.writes.length, w)),
      distribution: distribution ?? mix.distribution,
      loop: rate === undefined ? { kind: 'closed' } : { kind: 'open', ratePerS: rate },
    };
    return runner.run([side]);
  },

  /** Writes and reads do not take turns, so that reads do not pay for the deferred work of writes. */
  async main(runner, target) {
    const isCommon = ({ strength }: Way): boolean => strength !== 'other';
    const writes = target.store.writes.filter(isCommon).map((write): Side => ({ target, mix: PUT, write }));
    const store = await ringAware(target.store, target.addresses());
    const workload = `${wayOf(target.store.writes, 'quorum').label}, ring-aware`;
    await runner.run(store ? writes.toSpliced(1, 0, { target, mix: PUT, store, workload }) : writes);
    await runner.run(target.store.reads.filter(isCommon).map((read) => ({ target, mix: GET, read })));
  },

  /** Each of its many rows gets half of the seconds. */
  ycsb(runner, target, { seconds }) {
    const sides = [...YCSB, READ_MODIFY_WRITE].map((mix) => ({ target, mix }));
    return runner.run(sides, { seconds: seconds / 2 });
  },
};
