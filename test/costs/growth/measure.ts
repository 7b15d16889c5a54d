import { type Counts, countsOf, rounded } from './counts.ts';
import type { Scene } from './scene.ts';
import { visitedRanges } from './visited-ranges.ts';

export interface Outcome {
  /** The number of keys that were touched. Default: 1. */
  readonly keys?: number;
  /** The context or cursor that the client got. */
  readonly context?: string | undefined;
}

/** Their traffic depends on time alone. */
const PERIODIC = ['heartbeat', 'raft', 'unchanged'];
const ROUNDS = 3;
/** A multiple of every number of coordinators. */
const ROUND = 6;
export const REQUESTS = ROUNDS * ROUND;
/** Lets a request's aftermath count: the last owner's write, read repair, and woken feeds. */
const AFTERMATH_MS = 30;

/** Counts all work of all nodes during the task. */
export async function measure({ cluster }: Scene, task: () => Promise<readonly Outcome[]>): Promise<Counts> {
  let outcomes: readonly Outcome[] = [];
  const rangesBefore = visitedRanges();
  const usage = await cluster.meter(async () => {
    outcomes = await task();
  });
  const touched = outcomes.reduce((sum, { keys = 1 }) => sum + keys, 0);
  const each = (total: number): number => rounded(total / touched);
  const traffic = [...usage.traffic].flatMap(([method, used]) => (PERIODIC.includes(method) ? [] : [used]));
  return {
    messages: each(traffic.reduce((sum, { messages }) => sum + messages, 0)),
    sent: each(traffic.reduce((sum, { bytes }) => sum + bytes, 0)),
    logged: each(usage.loggedBytes),
    records: each(usage.recordsRead),
    scans: each(usage.scans),
    ranges: each(visitedRanges() - rangesBefore),
    step: usage.longestStep,
    token: Math.max(...outcomes.map(({ context = '' }) => context.length)),
  };
}

/** Takes the lowest cost of several rounds, so it does not matter whether periodic jobs run during some of them. */
export async function measureRequests(
  scene: Scene,
  send: (turn: number) => Promise<Outcome>,
  count = ROUNDS,
): Promise<Counts> {
  const rounds: Counts[] = [];
  const round = async (): Promise<Outcome[]> => {
    const outcomes: Outcome[] = [];
    while (outcomes.length < ROUND) {
      outcomes.push(await scene.cluster.settle(send(rounds.length * ROUND + outcomes.length)));
      await scene.cluster.pass(AFTERMATH_MS);
    }
    return outcomes;
  };
  while (rounds.length < count) rounds.push(await measure(scene, round));
  return countsOf((name) => (name === 'token' ? Math.max : Math.min)(...rounds.map((counts) => counts[name])));
}
