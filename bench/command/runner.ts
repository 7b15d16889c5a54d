import { ProcessMeter } from '../cluster/process-meter.ts';
import { type FillOptions, fill } from '../load/fill.ts';
import { generatorOf, type Load } from '../load/measure.ts';
import type { Mix } from '../load/operations.ts';
import { Recorder } from '../load/recorder.ts';
import type { Costs, Section, Series, TargetInfo } from '../report/bench-report.ts';
import { liveLine } from '../report/progress.ts';
import { count, percent } from '../report/units.ts';
import { ratioOf, sum } from '../statistics.ts';
import { onInterrupt, reportSeries } from './interruption.ts';
import { batchRates, deviationsOf, orderOf, settingOf, summaryOf, type Turn } from './rounds.ts';
import { type Target, toldApart } from './target.ts';

/** One side of a comparison: a workload against a target. Its load defaults to the runner's options. */
export interface Side extends Partial<Load> {
  readonly target: Target;
  readonly mix: Mix;
  /** Default: the name of the mix, or of its only request. */
  readonly workload?: string;
  /** Keys in each request. Rates, processor times and the warm-up count each as an operation. */
  readonly items?: number;
  /** Wraps each measured turn, to prepare it or to do something beside it. */
  readonly around?: (turn: () => Promise<void>) => Promise<unknown>;
}

export interface Pace {
  /** Of each side in each round. */
  readonly seconds: number;
  /** Of each side in each round, instead of `seconds`. */
  readonly requests?: number;
  /** Rounds. */
  readonly repetitions: number;
  /** The shortest turn. */
  readonly turnS?: number;
  /** For each node, divided among the sides of a target: V8 optimizes code after a number of calls, not of seconds. */
  readonly warmupRequests?: number;
  /** Seconds for each side, instead of `warmupRequests`. */
  readonly warmup?: number | undefined;
}

export interface RunnerOptions extends Pace, Pick<Load, 'keys' | 'connections' | 'generator'> {
  /** Bytes of a value. */
  readonly value: number;
}

export const WARMUP_REQUESTS = 10_000;
const WARMUP_S_MAX = 60;
const WARMUP_TURN_REQUESTS = 500;
/** A rate for a store that others may be using is a limit, so the warm-up keeps to it. */
const LIMITED_WARMUP_S = 2;
const REHEARSAL_S = 0.5;
/** Short against the changes in a shared machine's speed. */
const TURN_S = 0.1;
/** Connections idle while a turn waits for its last response. Turns grow until that takes this share of their time. */
const DRAIN_SHARE = 0.05;
const TURN_REQUESTS = 250;
/** If the sides have more connections together, each keeps them only for its turn: servers limit their number. */
const KEPT_CONNECTIONS_MAX = 2048;
const FILL_CONNECTIONS = 64;

type Entry = ReturnType<typeof entryOf>;

/** For estimates: the rate of three nodes that share two cores with their clients. */
export const USUAL_PER_S = 3000;
const START_S = 5;

/** Estimates the seconds for starting and filling `stores`, for `warmups` of three nodes, and for measuring `sides`. */
export function estimateS(options: RunnerOptions, { sides = 0, stores = 1, warmups = 1 }): number {
  const { keys, seconds, repetitions, warmup, warmupRequests = WARMUP_REQUESTS } = options;
  const requests = stores * keys + (warmup === undefined ? 3 * warmups * warmupRequests : 0);
  return stores * START_S + requests / USUAL_PER_S + sides * (seconds * repetitions + (warmup ?? REHEARSAL_S));
}

/**
 * Uses a runner that shows its progress, and stops its targets in the end. After Ctrl-C, its finished rounds are printed,
 * and written to the file `json`.
 */
export function withRunner<T>(
  options: RunnerOptions & { readonly json?: string | undefined },
  use: (runner: Runner) => Promise<T>,
): Promise<T> {
  const runner = new Runner(options, liveLine);
  const stopListening = onInterrupt(runner, (failure) => reportSeries(runner.series, failure, options.json));
  return runner
    .scope(() => use(runner))
    .finally(() => {
      stopListening();
      liveLine('');
    });
}

/** Measures sides against each other, and keeps the results, even if a later measurement fails. */
export class Runner {
  readonly series: Series[] = [];
  readonly targets = new Map<string, TargetInfo>();
  costs: Costs | undefined;
  /** Of the next sides. */
  section: Section = 'main';
  private readonly opened: Target[] = [];
  private readonly deferred: (() => Promise<void>)[] = [];
  private readonly warm = new Set<string>();
  /** The sides that are being measured, as they were at the end of the last round. */
  private finished: readonly Entry[] = [];

  constructor(
    readonly options: RunnerOptions,
    readonly say: (text: string) => void,
  ) {}

  /** Stops all targets that `work` has opened, however it ends. */
  async scope<T>(work: () => Promise<T>): Promise<T> {
    const [outer, outerDeferred] = [this.opened.length, this.deferred.length];
    let outcome = work();
    await Promise.allSettled([outcome]);
    for (const { cluster, stop } of this.opened.splice(outer)) {
      const before = outcome;
      // A cluster adds the last output of nodes that have ended to an error.
      outcome = (cluster?.during(() => before) ?? before).finally(stop);
    }
    for (const cleanUp of this.deferred.splice(outerDeferred)) outcome = outcome.finally(cleanUp);
    return outcome;
  }

  /** Cleans up at the end of the current scope, after its targets have stopped. */
  defer(cleanUp: () => Promise<void>): void {
    this.deferred.push(cleanUp);
  }

  async open<T extends Target>(opening: Promise<T>): Promise<T> {
    this.say('starting');
    const target = toldApart(await opening, this.opened);
    this.opened.push(target);
    return target;
  }

  /** Writes every key once, and waits until the store has finished the background work for them. */
  async fill(target: Target, changes: Partial<FillOptions> = {}): Promise<void> {
    const { store, addresses } = target;
    const { keys = this.options.keys, valueBytes = this.options.value } = changes;
    const load = { store, addresses: addresses(), connections: FILL_CONNECTIONS, keys, valueBytes, ...changes };
    await fill(load, (written) => this.say(`filling ${target.info.name}: ${count(written)} of ${count(keys)} keys`));
    await target.settled?.();
  }

  /** Warms the sides up, and lets them take turns. Returns a series for each, in their order. */
  async run(sides: readonly Side[], changes: Partial<Pace> = {}): Promise<readonly Series[]> {
    const pace = { ...this.options, ...changes };
    const entries = entriesOf(sides, this.options);
    const first = this.series.length;
    try {
      await this.warmUp(entries, pace);
      await rehearse(entries, pace);
      for (let round = 0; round < pace.repetitions; round++) {
        await this.round(entries, pace, round);
        this.finished = entries.map((entry) => ({ ...entry, rounds: [...entry.rounds], turns: [...entry.turns] }));
      }
    } finally {
      this.finished = [];
      for (const { generator } of entries) generator.disconnect();
      this.keep(entries.filter(({ rounds }) => rounds.length > 0));
    }
    return this.series.slice(first);
  }

  /** Adds the finished rounds of the current measurement to {@link series}, for a process that is about to end. */
  keepFinishedRounds(): void {
    this.keep(this.finished);
    this.finished = [];
  }

  private async warmUp(entries: readonly Entry[], { warmup, warmupRequests = WARMUP_REQUESTS }: Pace): Promise<void> {
    const cold = entries.filter(({ identity }) => warmup !== undefined || !this.warm.has(identity));
    // In turns, because nodes that have idled for minutes are slow again.
    const turns = Math.max(1, Math.ceil(warmupRequests / WARMUP_TURN_REQUESTS));
    for (let turn = 1; turn <= turns; turn++) {
      for (const { side, generator, title, identity } of cold) {
        this.say(`warm-up, ${percent((turn - 1) / turns)}: ${title}`);
        const { target, items = 1 } = side;
        const sharing = cold.filter((other) => other.side.target.info === target.info).length;
        const requests = Math.ceil((warmupRequests * target.info.nodes) / sharing / items / turns);
        const seconds = warmup ?? (side.loop?.kind === 'open' && !target.info.isOwn ? LIMITED_WARMUP_S : undefined);
        if (seconds === undefined) await generator.run({ requests, seconds: WARMUP_S_MAX / turns });
        else if (seconds > 0 && turn === turns) await generator.run({ seconds });
        if (isCrowded(entries)) generator.disconnect();
        this.warm.add(identity);
      }
    }
  }

  private async round(entries: readonly Entry[], pace: Pace, round: number): Promise<void> {
    const { seconds, requests, repetitions } = pace;
    const total = requests ?? seconds;
    // A side pays for its servers until their next turn, which includes deferred work such as checkpoints.
    const accounts = new Map<TargetInfo, () => void>();
    const settle = (info: TargetInfo): void => accounts.get(info)?.();
    for (let left = total; left > 0; ) {
      const amount = nextTurn(entries, pace, left);
      const extent = requests === undefined ? { seconds: amount } : { requests: amount };
      const order = orderOf(entries.length, entries[0]?.turns.length ?? 0);
      for (const { side, generator, rounds, title, turns } of order.flatMap((i) => entries[i] ?? [])) {
        this.say(
          `round ${round + 1} of ${repetitions}, ${percent((round + 1 - left / total) / repetitions)}: ${title}`,
        );
        const { target, around = (work) => work() } = side;
        const recorder = rounds[round] ?? new Recorder(side.items);
        settle(target.info);
        await around(async () => {
          accounts.set(target.info, openAccount(target, recorder));
          const [beforeMs, before] = [recorder.elapsedMs, recorder.latencies.count];
          rounds[round] = await generator.run(extent, recorder);
          const tookS = (recorder.elapsedMs - beforeMs) / 1000;
          turns.push({
            requests: recorder.latencies.count - before,
            seconds: tookS,
            drainS: tookS - (extent.seconds ?? 0),
          });
        });
        if (isCrowded(entries)) generator.disconnect();
      }
      left -= amount;
    }
    for (const info of accounts.keys()) settle(info);
  }

  private keep(entries: readonly Entry[]): void {
    const deviations = deviationsOf(entries.map(({ rounds }) => rounds.map((one) => one.sample().operationsPerS)));
    for (const [i, entry] of entries.entries()) {
      const { side, setting, rounds } = entry;
      const ratios = side.target.info === entries[0]?.side.target.info ? ratiosOf(entry, entries) : [];
      this.targets.set(side.target.info.name, side.target.info);
      this.series.push({ section: this.section, ...setting, ...summaryOf(rounds), deviation: deviations[i], ratios });
    }
  }
}

/** Compared stores all get the sessions as their generator, because autocannon reconnects for each turn. */
function entriesOf(sides: readonly Side[], options: RunnerOptions): readonly Entry[] {
  const isComparison = new Set(sides.map(({ target }) => target.info)).size > 1;
  return sides.map((side) => entryOf(isComparison ? { ...side, generator: 'sessions' } : side, options));
}

/** Sends exactly the load to be measured. A warm-up by requests is a closed loop, and serves several settings. */
async function rehearse(entries: readonly Entry[], pace: Pace): Promise<void> {
  if (pace.warmup !== undefined || pace.warmupRequests === 0 || pace.requests || pace.repetitions === 0) return;
  for (const { generator } of entries) {
    await generator.run({ seconds: Math.min(REHEARSAL_S, pace.seconds) });
    if (isCrowded(entries)) generator.disconnect();
  }
}

/** Compares a closed loop with those that ask the same of other stores. */
function ratiosOf(own: Entry, entries: readonly Entry[]): Series['ratios'] {
  const loadOf = ({ side, setting, generator: { load } }: Entry): string =>
    [load.mix.name, load.read.strength, load.write.strength, load.connections, side.items, setting.generator].join();
  if (own.setting.loop.kind === 'open') return [];
  return entries
    .filter((other) => other.side.target.info !== own.side.target.info)
    .filter((other) => loadOf(other) === loadOf(own))
    .flatMap(({ title, turns }) => {
      const ratio = ratioOf(batchRates(own.turns), batchRates(turns));
      return ratio === undefined ? [] : [{ to: title, ...ratio }];
    });
}

function entryOf(side: Side, { value: valueBytes, keys, connections, generator: sender }: RunnerOptions) {
  const { store, info, addresses, pids } = side.target;
  const defaults = { store, addresses: addresses(), keys, connections, valueBytes, generator: sender };
  const generator = generatorOf({ ...defaults, ...side });
  const found = settingOf(generator.load);
  const setting = { target: info.name, nodes: info.nodes, ...found, workload: side.workload ?? found.workload };
  const title = `${info.name}, ${setting.workload}`;
  const rounds: Recorder[] = [];
  const turns: (Turn & { readonly drainS: number })[] = [];
  return { side, generator, setting, title, rounds, turns, identity: [title, pids(), setting.r, setting.w].join() };
}

const isCrowded = (entries: readonly Entry[]): boolean =>
  entries.reduce((sum, { side, setting }) => sum + (side.call ? 0 : setting.connections), 0) > KEPT_CONNECTIONS_MAX;

/** Returns how many of the seconds or requests that are `left` each side gets in its next turn. */
function nextTurn(entries: readonly Entry[], { requests, turnS = TURN_S }: Pace, left: number): number {
  // A pause would let the backlog of an open loop drain, and autocannon or many connections take long to start.
  const isWhole = ({ generator: { load } }: Entry) => load.loop.kind === 'open' || load.generator === 'autocannon';
  if (entries.some(isWhole) || isCrowded(entries) || entries.length === 1) return left;
  if (requests !== undefined) return Math.min(left, TURN_REQUESTS);
  const drainS = Math.max(...entries.map(({ turns }) => sum(turns.map((one) => one.drainS)) / (turns.length || 1)));
  return left / Math.max(1, Math.round(left / Math.max(turnS, drainS / DRAIN_SHARE)));
}

/** Returns a function that charges the recorder with the target's processor time from now on. */
function openAccount(target: Target, recorder: Recorder): () => void {
  const meter = new ProcessMeter(target.pids());
  return () => {
    const used = meter.used();
    recorder.serverCpuUs = used && (recorder.serverCpuUs ?? 0) + used.cpuUs;
  };
}
