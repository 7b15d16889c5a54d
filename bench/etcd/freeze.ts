/** What clients of the other nodes see of a healthy cluster, and of one with a frozen node. */
import { setTimeout as pause } from 'node:timers/promises';
import type { Runner } from '../command/runner.ts';
import { TIMEOUT_MS } from '../load/measure.ts';
import { expectValid } from '../report/validity.ts';
import { quantile } from '../statistics.ts';
import { TIMEOUT } from '../stores/store.ts';
import type { Calm, Freeze } from './report.ts';
import type { Subject, Trial } from './subject.ts';
import { type Outcome, putAndGet, type RequestKind, sendTraffic } from './traffic.ts';

export const RATE_PER_S = 400;
/** During a freeze, a write that takes longer has failed. So no store's own deadline becomes a figure. */
export const DEADLINE_MS = 250;
/** The time for which writes fail is the sum of the steps of this length in which a failing write was due. */
export const STEP_MS = 100;
/** Twice etcd's longest election timeout. */
const FREEZE_S_MAX = 4;
/** Requests flow for this long before they are measured, so that the clients have connected. */
const LEAD_IN_MS = 500;

export const freezeS = (seconds: number): number => Math.min(seconds, FREEZE_S_MAX);

/** Returns the rounds of each healthy cluster, and the rows of all freezes. The stores take turns. */
export async function measureFreezes(runner: Runner, subjects: readonly Subject[]) {
  const { seconds, repetitions, keys } = runner.options;
  const calm = subjects.map((): Calm[] => []);
  const freezes: Freeze[] = [];
  for (let round = 0; round < repetitions; round++) {
    const say = (what: string, { info }: Subject) =>
      runner.say(`round ${round + 1} of ${repetitions}: ${info.name}, ${what}`);
    for (const [i, subject] of subjects.entries()) {
      say('healthy', subject);
      await subject.trials[0].prepare();
      calm[i]?.push(await measureCalm(subject, keys, seconds));
    }
    for (const turn of [0, 1] as const) {
      for (const subject of subjects) {
        say('frozen node', subject);
        freezes.push(...(await measureFreeze(subject, subject.trials[turn], keys, freezeS(seconds))));
      }
    }
  }
  for (const { trials } of subjects) await trials[0].prepare();
  return { calm, freezes };
}

async function measureCalm(subject: Subject, keys: number, seconds: number): Promise<Calm> {
  const { store, healthy, info } = subject;
  const kinds = putAndGet(store, healthy, TIMEOUT_MS);
  const outcomes = await afterLeadIn(kinds, keys, seconds, () => {});
  const failures = outcomes.flatMap(({ failure }) => failure ?? []);
  const tally = { requests: outcomes.length, failed: failures.length };
  expectValid([{ name: `${info.name}, without a fault (${[...new Set(failures)].join(', ')})`, ...tally }]);
  const p99Ms = Math.max(...kinds.map((kind) => p99MsOf(outcomes.filter((one) => one.kind === kind)) ?? 0));
  return { ...tally, p99Ms };
}

/** The freeze lasts until the last request has ended, so that its end rescues none. */
async function measureFreeze(subject: Subject, trial: Trial, keys: number, seconds: number) {
  await trial.prepare();
  const kinds = putAndGet(trial.store, subject.healthy, DEADLINE_MS);
  const outcomes = await afterLeadIn(kinds, keys, seconds, () => subject.signal('SIGSTOP'));
  subject.signal('SIGCONT');
  // The stores share the processors, so neither is measured while the other recovers.
  await pause(subject.recoveryMs);
  const writes = outcomes.filter(({ kind }) => kind.operation === 'update');
  const rows = new Set(writes.map(({ key }) => trial.rowOf(key)));
  return [...rows].map((name) => ({ name, ...summarize(writes.filter(({ key }) => trial.rowOf(key) === name)) }));
}

/** Calls `begin` after the lead-in, and returns the requests that were due from then on. */
async function afterLeadIn(kinds: readonly RequestKind[], keys: number, seconds: number, begin: () => void) {
  const startMs = performance.now() + LEAD_IN_MS;
  const [outcomes] = await Promise.all([
    sendTraffic(kinds, keys, RATE_PER_S, LEAD_IN_MS / 1000 + seconds),
    pause(LEAD_IN_MS).then(begin),
  ]);
  return outcomes.filter(({ dueMs }) => dueMs >= startMs);
}

type Timed = Pick<Outcome, 'dueMs' | 'latencyMs' | 'failure'>;

export function summarize(writes: readonly Timed[]): Omit<Freeze, 'name'> {
  const errors: Record<string, number> = {};
  const failingSteps = new Set<number>();
  const served: Timed[] = [];
  for (const write of writes) {
    const failure = write.failure ?? (write.latencyMs > DEADLINE_MS ? TIMEOUT : undefined);
    if (failure === undefined) served.push(write);
    else {
      errors[failure] = (errors[failure] ?? 0) + 1;
      failingSteps.add(Math.floor(write.dueMs / STEP_MS));
    }
  }
  return { writes: writes.length, errors, failingMs: failingSteps.size * STEP_MS, p99Ms: p99MsOf(served) };
}

function p99MsOf(outcomes: readonly Timed[]): number | undefined {
  const latencies = outcomes.map(({ latencyMs }) => latencyMs);
  return latencies.length === 0 ? undefined : quantile(latencies, 0.99);
}
