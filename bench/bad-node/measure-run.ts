import { setTimeout as pause } from 'node:timers/promises';
import { type EndFault, FAULTS, obstacleTo } from './faults.ts';
import { summarize, worstP99Ms } from './figures.ts';
import { type FaultName, LEAD_IN_MS, type Measured, type Run, type Trial } from './report.ts';
import type { Hedging, Subject } from './subject.ts';
import { sendTraffic } from './traffic.ts';
import type { Unavailable } from './unavailable.ts';
import { WINDOW_S, warmUp } from './warm-up.ts';

export interface RunOptions {
  /** In the order of `FAULT_NAMES`. */
  readonly faults: readonly FaultName[];
  readonly ratePerS: number;
  readonly seconds: number;
  /** Of the returning node. */
  readonly nice: number;
  /** Default: until the p99 has settled. */
  readonly warmupS?: number | undefined;
  /** Default: the subject's own. */
  readonly restS?: number | undefined;
  /** Called before each step. */
  say(text: string): void;
}

/** Measures the calm cluster, and then each fault. Between two faults, the cluster recovers under load. */
export async function measureRun(subject: Subject, options: RunOptions): Promise<Run> {
  const { faults, ratePerS, seconds, warmupS, restS = subject.restS, say } = options;
  const load = (forS: number) => sendTraffic(subject.newKinds(), ratePerS, forS);
  say('warm-up');
  const window = async (): Promise<number> => {
    const { calm } = await measureCalm(subject, { ...options, seconds: WINDOW_S - LEAD_IN_MS / 1000 });
    return worstP99Ms(calm.kinds);
  };
  const warmup = warmupS === undefined ? await warmUp(window) : void (await load(warmupS));
  say('calm');
  const { calm, hedgeShare } = await measureCalm(subject, options);
  const trials: Trial[] = [];
  const skipped: Run['skipped'][number][] = [];
  let state: 'calm' | 'recovering' | 'down' = 'calm';
  for (const fault of faults) {
    const obstacle = obstacleTo(fault, subject);
    if (obstacle !== undefined) {
      skipped.push({ fault, reason: obstacle.reason });
      continue;
    }
    say(fault);
    if (state === 'recovering') {
      await subject.recover();
      await load(restS);
    }
    const { down } = FAULTS[fault];
    // Leadership may have moved during the rest.
    if (state !== 'down') await subject.recover();
    if (down === 'before' && state !== 'down') {
      await subject.kill();
      await load(seconds);
    }
    const trial = await measureFault(subject, fault, options);
    if ('reason' in trial) skipped.push({ fault, reason: trial.reason });
    else trials.push(trial);
    state = down === 'during' ? 'down' : 'recovering';
  }
  return { setup: subject.setup, version: subject.version, warmup, calm, hedgeShare, trials, skipped };
}

/** The warm-up does the same, so that no code runs here for the first time, not even that of the metrics. */
async function measureCalm(subject: Subject, options: RunOptions) {
  const before = await subject.hedging();
  const calm = await measureAround(subject, options, () => {});
  return { calm, hedgeShare: shareBetween(before, await subject.hedging()) };
}

/** The fault lasts until the last request has ended, so that none is rescued by its end. */
async function measureFault(subject: Subject, fault: FaultName, options: RunOptions): Promise<Trial | Unavailable> {
  let servesAfterMs: number | undefined;
  const restart = async (): Promise<void> => {
    const startMs = performance.now();
    await subject.restart(options.nice);
    servesAfterMs = Math.round(performance.now() - startMs);
  };
  let end: EndFault | undefined;
  const measured = await measureAround(subject, options, () => {
    end = FAULTS[fault].begin({ ...subject, restart });
  });
  return (await end?.()) ?? { fault, ...measured, servesAfterMs };
}

/** Calls `begin` after the lead-in, and measures from that moment. */
async function measureAround(subject: Subject, options: RunOptions, begin: () => void): Promise<Measured> {
  const kinds = subject.newKinds();
  const faultMs = performance.now() + LEAD_IN_MS;
  const [outcomes] = await Promise.all([
    sendTraffic(kinds, options.ratePerS, LEAD_IN_MS / 1000 + options.seconds),
    pause(LEAD_IN_MS).then(begin),
  ]);
  const names = kinds.map(({ name }) => name);
  return summarize(names, outcomes, faultMs, options.seconds);
}

function shareBetween(before: Hedging | undefined, after: Hedging | undefined): number | undefined {
  if (before === undefined || after === undefined || after.messages === before.messages) return undefined;
  return (after.hedges - before.hedges) / (after.messages - before.messages);
}
