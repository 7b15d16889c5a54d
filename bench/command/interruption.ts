/** Ctrl-C keeps what has been measured. */
import { writeFileSync } from 'node:fs';
import { onStopSignal } from '../../src/cli/process-signals.ts';
import type { Series } from '../report/bench-report.ts';
import { liveLine } from '../report/progress.ts';
import { jsonReport } from '../report/report-file.ts';
import { seriesTable, sharedSettings } from '../report/series.ts';
import { formatTable } from '../report/table.ts';

interface Measurements {
  readonly series: readonly Series[];
  keepFinishedRounds(): void;
}

/**
 * On a stop signal, calls `report` if a round has finished, and then lets the signal take its course. Listens until the
 * returned function is called. `report` must be synchronous: a terminal stops the nodes too, so further requests fail.
 */
export function onInterrupt(runner: Measurements, report: (failure: string) => void): () => void {
  const stopListening = onStopSignal((signal) => {
    liveLine('');
    runner.keepFinishedRounds();
    if (runner.series.length > 0) report(`interrupted by ${signal}: these are the finished rounds`);
    stopListening();
    process.kill(process.pid, signal);
  });
  return stopListening;
}

/** For subcommands, whose own reports need all of their measurements. */
export function reportSeries(series: readonly Series[], failure: string, json: string | undefined): void {
  if (json !== undefined) writeFileSync(json, jsonReport({ failure, series }));
  process.stdout.write(`ENDED EARLY: ${failure}\n${sharedSettings(series)}\n${formatTable(seriesTable(series))}`);
}
