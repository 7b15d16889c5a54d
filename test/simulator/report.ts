import type { PlanKind } from './plan-kinds.ts';
import type { Report } from './run-seed.ts';
import { missingStates, type Totals } from './totals.ts';

const FAILURES_MAX = 10;

export const commandOf = (kind: PlanKind): string =>
  kind === 'ordinary' ? 'npm run simulate' : `npm run simulate -- --${kind}`;

/** The command that runs one seed again, and tells what happens in it. */
export function replayCommand(seed: number, kind: PlanKind = 'ordinary'): string {
  return `npm run simulate -- ${kind === 'ordinary' ? '' : `--${kind} `}--seed ${seed} --runs 1 --trace`;
}

/** In one line. */
export function failureText({ seed, kind, violations }: Report): string {
  return `seed ${seed}: ${violations[0]?.checker}; ${replayCommand(seed, kind)}`;
}

/** Everything that is to be said at the end of a run of many seeds. */
export function summary(totals: Totals, elapsedMs: number, jobs: number): string {
  return [
    ...(totals.runs > 1 ? sometimes(totals) : []),
    '',
    ...throughput(totals, elapsedMs, jobs),
    ...missing(totals),
    ...failures(totals),
    verdict(totals),
  ].join('\n');
}

export function verdict({ runs, failed, repeated }: Totals): string {
  const twice = `${repeated} run twice`;
  return `${runs} seeds, ${twice}: ${failed.length === 0 ? 'no violation' : `${failed.length} failed`}`;
}

function sometimes({ tally, runs }: Totals): readonly string[] {
  const entries = tally.entries();
  const width = Math.max(0, ...entries.map(([, times]) => grouped(times).length));
  return [
    '',
    `reached in ${runs} runs:`,
    ...entries.map(([what, times]) => `  ${grouped(times).padStart(width)}  ${what}`),
  ];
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

/** What a long run has to reach. */
export function missing(totals: Totals): readonly string[] {
  return missingStates(totals).map((what) => `never reached in ${totals.runs} runs, but should have been: ${what}`);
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
