import { ProcessMeter } from '../cluster/process-meter.ts';
import { type Measured, measure, type Workload } from '../load/measure.ts';
import { GET, isPlain, type Mix, PUT } from '../load/operations.ts';
import { newLatencies, percentileCurve } from '../load/recorder.ts';
import type { Costs, Sample, Section, Series, TargetInfo, TimelinePoint } from '../report/bench-report.ts';
import { median } from '../statistics.ts';
import { type Store, type Way, wayOf } from '../stores/store.ts';
import type { BenchOptions } from './options.ts';
import type { Target } from './target.ts';

/** One workload against one target, in one setting: what becomes a {@link Series}. */
export interface Measurement extends Workload {
  readonly section: Section;
  readonly target: Target;
  readonly workload: string;
}

type Extent = Pick<BenchOptions, 'seconds' | 'repetitions'>;

export interface Script {
  readonly events: Series['events'];
  onSecond(second: number): void;
}

/** One repetition, and what the servers took for it. */
export interface Repetition extends Measured {
  readonly serverCpuUs: number | undefined;
}

export type Runner = ReturnType<typeof runnerOf>;

/**
 * Makes measurements, one at a time, and keeps what came of each. `say` tells people what is being done, and how the
 * last second went.
 */
export function runnerOf(
  options: Extent & Pick<BenchOptions, 'warmup' | 'generator'>,
  say: (text: string, now?: TimelinePoint) => void,
) {
  const series: Series[] = [];
  /** Whoever was measured, in this order. */
  const targets = new Map<string, TargetInfo>();

  const once = async (
    { section, target, workload, ...load }: Measurement,
    which: string,
    seconds: number,
    script: Script | undefined,
  ): Promise<Repetition> => {
    const { store, info } = target;
    targets.set(info.name, info);
    const title = `${section} (${which}): ${info.name}, ${workload}`;
    let meter: ProcessMeter | undefined;
    let cpuUs: number | undefined;
    say(`${title}: warm-up`);
    const suitsAutocannon = store.dialect !== undefined && load.loop.kind === 'closed' && isPlain(load.mix);
    const measured = await measure({
      ...load,
      store,
      addresses: target.addresses(),
      seconds,
      warmupS: options.warmup,
      generator: suitsAutocannon ? options.generator : 'sessions',
      onWindow: (moment) => {
        if (moment === 'start') meter = new ProcessMeter(target.pids());
        else cpuUs = meter?.used()?.cpuUs;
      },
      onSecond: (point) => {
        say(title, point);
        script?.onSecond(point.second);
      },
    });
    const operations = measured.sample.operationsPerS * measured.sample.seconds;
    const perOperation = cpuUs === undefined || operations === 0 ? undefined : cpuUs / operations;
    return { ...measured, serverCpuUs: perOperation && Math.round(10 * perOperation) / 10 };
  };

  /**
   * Makes each measurement once in every repetition, one after the other, so that a slow moment of the machine hits
   * them all, and in another order in each, see {@link orderOf}. Returns a series for each, in their own order. Rejects
   * when one cannot be made; what was measured by then is kept.
   */
  const run = async (
    measurements: readonly Measurement[],
    { seconds, repetitions }: Extent = options,
    script?: Script,
  ): Promise<readonly Series[]> => {
    const found = measurements.map((measurement) => ({ measurement, repetitions: [] as Repetition[] }));
    try {
      for (let round = 0; round < repetitions; round++) {
        for (const [place, i] of orderOf(found.length, round).entries()) {
          const one = found[i];
          const which = `round ${round + 1} of ${repetitions}, ${place + 1} of ${found.length}`;
          one?.repetitions.push(await once(one.measurement, which, seconds, script));
        }
      }
    } finally {
      const measured = found.filter((one) => one.repetitions.length > 0);
      const events = script?.events ?? [];
      series.push(...measured.map((one) => ({ ...settingOf(one.measurement), ...seriesOf(one.repetitions), events })));
    }
    return series.slice(-measurements.length);
  };

  return { series, targets, say, run, costs: undefined as Costs | undefined };
}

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

function settingOf({ section, target, workload, mix, read, write, ...load }: Measurement) {
  const { info, store } = target;
  const { loop, connections, keys, valueBytes, distribution } = load;
  return {
    section,
    target: info.name,
    workload,
    kind: kindOf(store, mix, read),
    loop,
    connections,
    nodes: info.nodes,
    keys,
    valueBytes,
    distribution,
    isRingAware: store.isRingAware,
    r: mix.read + mix.readModifyWrite > 0 ? read.replicas : undefined,
    w: mix.read < 1 ? write.replicas : undefined,
  };
}

export function kindOf({ reads }: Pick<Store, 'reads'>, mix: Mix, { strength, replicas }: Way): Series['kind'] {
  if (mix === PUT) return 'write';
  if (mix !== GET) return 'mix';
  if (strength === 'one' || replicas === 1) return 'local-read';
  // A way with neither strength is Consul's default, which the leader answers, or has a number of replicas.
  const majority = wayOf(reads, 'quorum').replicas ?? 1;
  return strength === 'quorum' || replicas === undefined || replicas > majority ? 'agreed-read' : 'local-read';
}

/**
 * What all repetitions say together, at least one: medians, the spread, the curve of all latencies, and the last
 * timeline.
 */
export function seriesOf(repetitions: readonly Repetition[]) {
  const samples: Sample[] = repetitions.map(({ sample, serverCpuUs }) => ({ ...sample, serverCpuUs }));
  const rates = samples.map(({ operationsPerS }) => operationsPerS);
  const latencies = newLatencies();
  for (const one of repetitions) latencies.add(one.latencies);
  // Errors are added up and the maximum is the highest, since a median would hide those of a single repetition.
  const errors: Record<string, number> = {};
  for (const [why, count] of samples.flatMap((one) => Object.entries(one.errors))) {
    errors[why] = (errors[why] ?? 0) + count;
  }
  const serverCpu = samples.flatMap(({ serverCpuUs }) => serverCpuUs ?? []);
  const of = (name: Exclude<keyof Sample, 'errors' | 'serverCpuUs'>): number => median(samples.map((one) => one[name]));
  const middle: Sample = {
    seconds: of('seconds'),
    operationsPerS: of('operationsPerS'),
    p50Ms: of('p50Ms'),
    p90Ms: of('p90Ms'),
    p99Ms: of('p99Ms'),
    p999Ms: of('p999Ms'),
    maxMs: Math.max(...samples.map(({ maxMs }) => maxMs)),
    errors,
    serverCpuUs: serverCpu.length === 0 ? undefined : median(serverCpu),
    clientCpuUs: of('clientCpuUs'),
  };
  return {
    repetitions: samples,
    median: middle,
    percentiles: percentileCurve(latencies),
    spread: { minPerS: Math.min(...rates), maxPerS: Math.max(...rates) },
    timeline: repetitions.at(-1)?.timeline ?? [],
  };
}
