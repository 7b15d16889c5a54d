import { setTimeout as pause } from 'node:timers/promises';
import { quantile, sum } from '../statistics.ts';
import type { Figures, Run } from './report.ts';
import type { Subject } from './subject.ts';
import { type Outcome, sendTraffic } from './traffic.ts';

export const RATE_PER_S = 400;
/** Requests flow for this long before they are measured. */
const LEAD_IN_MS = 1000;

/** Measures the healthy cluster, and then a freeze. It lasts until the last request has ended, so that it rescues none. */
export async function measureRun(subject: Subject, seconds: number, warmupS: number): Promise<Run> {
  await sendTraffic(subject.newKinds(), RATE_PER_S, warmupS);
  const calm = await measureAround(subject, seconds, () => {});
  await subject.recover();
  const frozen = await measureAround(subject, seconds, () => subject.signal('SIGSTOP'));
  subject.signal('SIGCONT');
  return { setup: subject.setup, version: subject.info.version, calm, trials: [frozen] };
}

/** Calls `begin` after the lead-in, and measures from that moment. */
async function measureAround(subject: Subject, seconds: number, begin: () => void) {
  const kinds = subject.newKinds();
  const startMs = performance.now() + LEAD_IN_MS;
  const [outcomes] = await Promise.all([
    sendTraffic(kinds, RATE_PER_S, LEAD_IN_MS / 1000 + seconds),
    pause(LEAD_IN_MS).then(begin),
  ]);
  const during = outcomes.filter(({ dueMs }) => dueMs >= startMs);
  return { kinds: kinds.map(({ name }) => figuresOf(name, during)) };
}

function figuresOf(kind: string, all: readonly Outcome[]): Figures {
  const outcomes = all.filter((outcome) => outcome.kind === kind);
  const errors: Record<string, number> = {};
  for (const { failure } of outcomes) if (failure !== undefined) errors[failure] = (errors[failure] ?? 0) + 1;
  const latencies = outcomes.map(({ latencyMs }) => Math.max(0, latencyMs));
  return { kind, requests: outcomes.length, errors, p99Ms: quantile(latencies, 0.99) || 0 };
}

export const failedIn = (kinds: readonly Figures[]): number =>
  sum(kinds.flatMap(({ errors }) => Object.values(errors)));

export const requestsIn = (kinds: readonly Figures[]): number => sum(kinds.map(({ requests }) => requests));

/** The p99 of the kind for which it is highest. */
export const worstP99Ms = (kinds: readonly Figures[]): number => Math.max(0, ...kinds.map(({ p99Ms }) => p99Ms));
