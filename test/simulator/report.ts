import { latencyOverAllSeeds } from './checkers/latency.ts';
import type { Draw } from './planning/plan-kinds.ts';
import type { Report } from './run-seed.ts';
import { isJudgement, missingStates, type Totals } from './totals.ts';

const FAILURES_MAX = 10;

/** The command that draws such plans. */
function commandOf({ kind = 'ordinary', features = [] }: Omit<Draw, 'seed'>, ...more: string[]): string {
  const options = [
    kind === 'ordinary' ? [] : `--${kind}`,
    features.length === 0 ? [] : `--with ${features}`,
    more,
  ].flat();
  return options.length === 0 ? 'npm run simulate' : `npm run simulate -- ${options.join(' ')}`;
}

/** The command that runs one seed again, and tells what happens in it. */
export const replayCommand = (draw: Draw): string => commandOf(draw, `--seed ${draw.seed} --runs 1 --trace`);

/** In one line. */
export function failureText(report: Report): string {
  return `seed ${report.seed}: ${report.violations[0]?.checker}; ${replayCommand(report)}`;
}

/** Everything that is to be said at the end of a run of many seeds. */
export function summary(totals: Totals, elapsedMs: number, jobs: number): string {
  return [
    ...(totals.runs > 1 ? [...sometimes(totals), ...judgements(totals)] : []),
    '',
    ...throughput(totals, elapsedMs, jobs),
    ...failuresOfTotals(totals),
    ...failures(totals),
    verdict(totals),
  ].join('\n');
}

export function verdict(totals: Totals): string {
  const { runs, failed, repeated } = totals;
  const ofTotals = failuresOfTotals(totals).length === 0 ? 'no violation' : 'their totals failed';
  return `${runs} seeds, ${repeated} run twice: ${failed.length === 0 ? ofTotals : `${failed.length} failed`}`;
}

function sometimes({ tally, runs }: Totals): readonly string[] {
  const entries = tally.entries().filter(([what]) => !isJudgement(what));
  const width = Math.max(0, ...entries.map(([, times]) => grouped(times).length));
  return [
    '',
    `reached in ${runs} runs:`,
    ...entries.map(([what, times]) => `  ${grouped(times).padStart(width)}  ${what}`),
  ];
}

/** A check that was skipped is not a pass, so each checker says what it has judged and what it has excused. */
function judgements({ tally }: Totals): readonly string[] {
  const entries = tally.entries().filter(([what]) => isJudgement(what));
  return ['', 'judged and excused:', ...entries.map(([what, times]) => `  ${grouped(times).padStart(11)}  ${what}`)];
}

function throughput(totals: Totals, elapsedMs: number, jobs: number): readonly string[] {
  const { events, virtualMs, allOperations, processorMs } = totals;
  const perSecond = (count: number): string => grouped(Math.round((count / elapsedMs) * 1000));
  const seconds = (ms: number): string => grouped(Math.round(ms / 1000));
  return [
    `${grouped(events)} events in ${seconds(elapsedMs)} s with ${jobs} processes: ${perSecond(events)} events, ${perSecond(allOperations)} client operations, ${perSecond(virtualMs / 1000)} simulated seconds per second`,
    `${grouped(Math.round((events / Math.max(1, processorMs)) * 1000))} events per second of processor time`,
    `median run: ${totals.medianOperations} client operations, ${totals.medianFaults} fault episodes`,
  ];
}

/** The failures that no single seed shows. */
export function failuresOfTotals(totals: Totals): readonly string[] {
  return [
    ...missingStates(totals).map((what) => `never reached in ${totals.runs} runs, but should have been: ${what}`),
    ...latencyOverAllSeeds(totals.tally),
  ];
}

function failures(totals: Totals): readonly string[] {
  return [...totals.failuresByChecker()].flatMap(([checker, reports]) => [
    '',
    `${checker}: ${reports.length} seeds`,
    ...reports.slice(0, FAILURES_MAX).map(({ seed, violations }) => `  seed ${seed}: ${violations[0]?.what}`),
    ...(reports.length > FAILURES_MAX ? [`  and ${reports.length - FAILURES_MAX} more`] : []),
  ]);
}

function grouped(count: number): string {
  return String(count).replace(/\B(?=(\d{3})+$)/g, ',');
}

const TERMINAL_EVERY_MS = 250;
const PLAIN_EVERY_MS = 15_000;

/** A line that says how far a long run is: rewritten on a terminal, now and then a new one elsewhere. On stderr. */
export class Progress {
  private readonly timer: NodeJS.Timeout;
  private readonly isTerminal = process.stderr.isTTY === true;

  constructor(text: () => string) {
    const everyMs = this.isTerminal ? TERMINAL_EVERY_MS : PLAIN_EVERY_MS;
    this.timer = setInterval(
      () => process.stderr.write(this.isTerminal ? `\r${text()}\x1b[K` : `${text()}\n`),
      everyMs,
    );
  }

  end(): void {
    clearInterval(this.timer);
    if (this.isTerminal) process.stderr.write('\r\x1b[K');
  }
}

export function progressText({ runs, failed, events }: Totals, runsMax: number | undefined, elapsedMs: number): string {
  const of = runsMax === undefined ? '' : ` of ${runsMax}`;
  const perSecond = Math.round((events / Math.max(1, elapsedMs)) * 1000);
  return `${runs}${of} seeds, ${failed.length} failed, ${Math.round(elapsedMs / 1000)} s, ${perSecond} events/s`;
}
