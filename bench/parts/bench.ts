import { writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { messageOf } from '../../src/platform/contracts/errors.ts';
import { onInterrupt } from '../command/interruption.ts';
import type { BenchOptions } from '../command/options.ts';
import { Runner } from '../command/runner.ts';
import type { BenchReport, TargetInfo } from '../report/bench-report.ts';
import { checkMachine } from '../report/machine.ts';
import { newOrigin } from '../report/origin.ts';
import { announce, liveLine } from '../report/progress.ts';
import { expectWritable, jsonReport, writeReport } from '../report/report-file.ts';
import { formatReport, formatSummary } from '../report/terminal.ts';
import { expectValid, tallyOf } from '../report/validity.ts';
import { partsTakeS, runParts } from './parts.ts';

/** Measures and reports the parts that the options name. Rejects if a measurement fails, or is invalid. */
export async function bench(options: BenchOptions): Promise<void> {
  const { json } = options;
  await expectWritable(json);
  announce(partsTakeS(options), options.quick ? '' : 'For a short table within a minute, use --quick.');
  const report = await benchReport(options).finally(() => liveLine(''));
  if (report.failure === undefined) {
    publish(report, options);
    return expectValid(report.series.map(tallyOf));
  }
  // Finished measurements are not lost because the last of them could not be made.
  if (json === undefined || report.series.length === 0) throw new Error(report.failure);
  await writeReport(json, report);
  throw new Error(`${report.failure} (${json} has what was measured before)`);
}

/** When something cannot be measured the report has what was measured by then, and says why. */
async function benchReport(options: BenchOptions): Promise<BenchReport> {
  const { url, data, warmup, warmupRequests } = options;
  const origin = newOrigin();
  const startMs = performance.now();
  const elapsedS = (): number => Math.round((performance.now() - startMs) / 1000);
  const runner: Runner = new Runner(options, liveLine);
  const where = await checkMachine(url.length === 0 ? (data ?? tmpdir()) : undefined);
  // Nothing that is flushed to memory outlives a power cut.
  const inMemory = (target: TargetInfo): TargetInfo =>
    where.isDiskInMemory && target.isOwn
      ? { ...target, durability: `${target.durability}, to a disk in memory` }
      : target;
  const reportOf = (failure: string | undefined): BenchReport => ({
    ...origin,
    tookS: elapsedS(),
    machine: where,
    warmupS: warmup ?? 0,
    warmupRequests: warmup === undefined ? warmupRequests : undefined,
    failure,
    targets: [...runner.targets.values()].map(inMemory),
    series: runner.series,
    costs: runner.costs,
  });
  const stopListening = onInterrupt(runner, (failure) => publish(reportOf(failure), options));
  return reportOf(
    await runParts(runner, options)
      .then(() => undefined, messageOf)
      .finally(stopListening),
  );
}

function publish(report: BenchReport, { quick, part, json }: BenchOptions): void {
  const isBrief = quick && !part.includes('workload') && report.failure === undefined;
  process.stdout.write((isBrief ? formatSummary : formatReport)(report));
  if (json !== undefined) writeFileSync(json, jsonReport(report));
}
