/** How a report was measured, and what a reader has to know to be fair to its figures. */

import { readableDuration } from '../../src/core/text/readable-duration.ts';
import { readableSize } from '../../src/core/text/readable-size.ts';
import type { BenchReport, Machine, Series } from './bench-report.ts';
import { DEVIATION_MAX, isGeneratorLimited, isUnsteady } from './series.ts';
import { count, digits, duration, percent, plural, ratioText } from './units.ts';

/** All that the figures depend on, in one line. */
export function machineText(machine: Machine): string {
  const { cpu, cores, memoryBytes, kernel, node, flush, isDiskInMemory, busyShare, load } = machine;
  const disk =
    flush === undefined
      ? 'flush not measured'
      : `a flush of 4 KiB takes ${readableDuration(flush.p50Ms)} (p99 ${readableDuration(flush.p99Ms)})`;
  const place = isDiskInMemory ? '; the disk of the nodes is in memory, so that nothing outlives a power cut' : '';
  const versions = `${kernel}, Node ${node.replace(/^v/, '')}`;
  const others =
    busyShare === undefined
      ? `load average at the start ${digits(load)}`
      : `${isBusy(machine) ? 'BUSY: ' : ''}other programs used ${percent(busyShare)} of the processors at the start`;
  return `${cores} × ${cpu}, ${readableSize(memoryBytes)} of memory, ${versions}; ${disk}${place}; ${others}`;
}

export const originText = ({ command, version, machine }: Pick<BenchReport, 'command' | 'version' | 'machine'>) =>
  `\`${command.replaceAll('`', '')}\`, Quorate ${version}. ${machineText(machine)}`;

/** Leaves room for idle peers and the system's own services. */
export const BUSY_SHARE_MAX = 0.1;

export const isBusy = ({ busyShare = 0 }: Machine): boolean => busyShare > BUSY_SHARE_MAX;

/** "Each measurement was made 2 to 3 times, for 30 s, after a warm-up of 5 s. ..." */
export function runText({ series, warmupS, warmupRequests }: BenchReport): string {
  const range = (values: readonly number[], first: (n: number) => string, last: (n: number) => string): string => {
    const [least, most] = values.length === 0 ? [0, 0] : [Math.min(...values), Math.max(...values)];
    return least === most ? last(most) : `${first(least)} to ${last(most)}`;
  };
  const repetitions = series.map((one) => one.repetitions.length);
  const times = range(repetitions, count, (most) => plural(most, 'time'));
  const seconds = series.map(({ median }) => Math.round(median.seconds));
  const amount = warmupRequests ? `${plural(warmupRequests, 'request')} for each node` : duration(warmupS);
  const warmup = warmupRequests || warmupS ? `after a warm-up of ${amount}` : 'without a warm-up';
  return `Each measurement was made ${times}, for ${range(seconds, duration, duration)}, ${warmup}.`;
}

const TERMS = {
  'closed loop': 'Closed loop: each connection waits for a response before its next request.',
  sessions: 'Sessions: the benchmark’s own clients, used instead of the tool autocannon.',
};

/** Explains the terms that `text` uses, in one line each. */
export const termLines = (text: string): string =>
  Object.entries(TERMS)
    .map(([term, meaning]) => (text.includes(term) ? `${meaning}\n` : ''))
    .join('');

/** Explains the marks of these series. */
export function warningsOn(series: readonly Series[]): readonly string[] {
  const worst = percent(Math.max(0, ...series.map(({ deviation = 0 }) => deviation)));
  const unsteady = `Warning: rounds disagree by more than ${percent(DEVIATION_MAX)} in rows with ~ (up to ${worst}). Measure for more --seconds, on a quiet machine.`;
  const limited = 'The load generator limits rows with *: the store can do more.';
  return [...(series.some(isUnsteady) ? [unsteady] : []), ...(series.some(isGeneratorLimited) ? [limited] : [])];
}

export const ratioLines = (series: readonly Series[]): readonly string[] =>
  series.flatMap(({ target, workload, ratios = [] }) =>
    ratios.map((ratio) => `${target}, ${workload}: ${ratioText(ratio)} the rate of ${ratio.to}.`),
  );
