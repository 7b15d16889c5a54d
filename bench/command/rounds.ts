/** The order in which sides take their turns, and what their rounds say together. */
import type { Generator } from '../load/measure.ts';
import { GET, PUT } from '../load/operations.ts';
import type { Recorder } from '../load/recorder.ts';
import type { Sample, Series } from '../report/bench-report.ts';
import { median, sum } from '../statistics.ts';

/**
 * The order in which `count` measurements are made in a round: in a balanced Latin square (Williams, "Experimental
 * designs balanced for the estimation of residual effects of treatments", 1949), so that what one leaves behind
 * (checkpoints, compactions, a hot machine) is not always paid for by the same next one.
 *
 * Law: in `count` rounds, twice as many where it is odd, each measurement stands at each place equally often, and comes
 * right after each other one equally often. Rounds count from 0.
 */
export function orderOf(count: number, round: number): readonly number[] {
  // 0, 1, count - 1, 2, count - 2, ...
  const zigzag = (place: number): number => (place % 2 === 1 ? (place + 1) / 2 : count - place / 2);
  const row = Array.from({ length: count }, (_, place) => (zigzag(place) + round) % count);
  const isMirrored = count % 2 === 1 && Math.floor(round / count) % 2 === 1;
  return isMirrored ? row.reverse() : row;
}

type Setting = Pick<
  Series,
  'workload' | 'loop' | 'connections' | 'keys' | 'valueBytes' | 'distribution' | 'generator' | 'r' | 'w'
>;

export function settingOf({ mix, read, write, ...load }: Generator['load']): Setting {
  const { loop, connections, keys, valueBytes, distribution, generator } = load;
  const setting = { loop, connections, keys, valueBytes, distribution, generator };
  // The name of a single request has its quorum.
  if (mix === PUT || mix === GET) return { ...setting, workload: (mix === PUT ? write : read).label };
  const r = mix.read + mix.scan + mix.readModifyWrite > 0 ? read.replicas : undefined;
  return { ...setting, workload: mix.name, r, w: mix.read < 1 ? write.replicas : undefined };
}

/** Returns the medians of at least one round, and their spread. */
export function summaryOf(rounds: readonly Recorder[]) {
  const repetitions = rounds.map((round) => round.sample());
  const rates = repetitions.map(({ operationsPerS }) => operationsPerS);
  const spread = { minPerS: Math.min(...rates), maxPerS: Math.max(...rates) };
  return { repetitions, median: medianSample(repetitions), spread };
}

/** Errors are added up and the maximum is the highest, since a median would hide those of a single round. */
export function medianSample(samples: readonly Sample[]): Sample {
  const errors: Record<string, number> = {};
  for (const [why, count] of samples.flatMap((one) => Object.entries(one.errors))) {
    errors[why] = (errors[why] ?? 0) + count;
  }
  const serverCpu = samples.flatMap(({ serverCpuUs }) => serverCpuUs ?? []);
  const latencyOf = (kind: 'reads' | 'writes') => {
    const found = samples.flatMap((one) => one[kind] ?? []);
    return found.length === 0 ? undefined : medians(found, ['p50Ms', 'p99Ms']);
  };
  return {
    ...medians(samples, ['seconds', 'operationsPerS', 'p50Ms', 'p90Ms', 'p99Ms', 'p999Ms', 'clientCpuUs']),
    maxMs: Math.max(...samples.map(({ maxMs }) => maxMs)),
    reads: latencyOf('reads'),
    writes: latencyOf('writes'),
    errors,
    serverCpuUs: serverCpu.length === 0 ? undefined : median(serverCpu),
  };
}

const medians = <K extends string>(all: readonly Record<NoInfer<K>, number>[], names: readonly K[]) =>
  Object.fromEntries(names.map((name) => [name, median(all.map((one) => one[name]))])) as Record<K, number>;

/**
 * Takes the rates of each side by round, and returns for each side how far a round lies from its median at most, as a
 * share. A change that the other sides have in the same round is the machine's: it leaves the ratios as they are, and
 * does not count. Undefined with a single round.
 */
export function deviationsOf(rates: readonly (readonly number[])[]): readonly (number | undefined)[] {
  const relative = (values: readonly number[]) => values.map((value) => value / (median(values) || 1));
  const all = rates.map(relative);
  return all.map((own) => {
    const others = all.filter((other) => other !== own);
    const corrected = own.map((rate, round) => rate / (median(others.flatMap((other) => other[round] ?? [])) || 1));
    return own.length < 2 ? undefined : Math.max(...relative(corrected).map((rate) => Math.abs(rate - 1)));
  });
}

export interface Turn {
  readonly requests: number;
  readonly seconds: number;
}

const BATCHES_MAX = 10;

/** Returns the rates of batches of consecutive turns. Single turns are correlated, which would narrow an interval. */
export function batchRates(turns: readonly Turn[]): readonly number[] {
  const length = Math.min(BATCHES_MAX, turns.length);
  return Array.from({ length }, (_, batch) => {
    const own = turns.filter((_, i) => Math.floor((i * length) / turns.length) === batch);
    return sum(own.map(({ requests }) => requests)) / sum(own.map(({ seconds }) => seconds));
  });
}
