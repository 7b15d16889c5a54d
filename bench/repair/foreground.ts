import { setTimeout as pause } from 'node:timers/promises';
import { quantile } from '../statistics.ts';
import { AWAY, type RepairCluster } from './cluster.ts';

/** What clients feel, in milliseconds. */
export interface Latency {
  readonly seconds: number;
  readonly operationsPerS: number;
  readonly putP50Ms: number;
  readonly putP99Ms: number;
  readonly getP50Ms: number;
  readonly getP99Ms: number;
  /**
   * Answers other than success, and none. Siblings are a success: a blind write at a node that is behind makes some.
   */
  readonly errors: number;
}

const CLIENTS = 8;
/** Between a client's answer and its next request: a load that leaves the machine room to breathe. */
const THINK_MS = 8;
const LOOK_MS = 250;
/** Fewer requests would have no percentile to speak of. */
const LEAST_S = 1;
/** `foreground/key-0` and so on, which must be there. */
export const FOREGROUND_KEYS = 200;

/**
 * What a fixed number of clients feel while `work` is done. Each writes (w=2) and reads (r=2) in turn at all nodes in
 * turn, and pauses after each answer.
 */
export async function latencyDuring<T>(
  { ids, ask }: Pick<RepairCluster, 'ids' | 'ask'>,
  value: Uint8Array,
  work: () => Promise<T>,
): Promise<{ readonly latency: Latency; readonly result: T }> {
  const [puts, gets]: [number[], number[]] = [[], []];
  let errors = 0;
  let isOver = false;
  const client = async (_: unknown, number: number): Promise<void> => {
    for (let turn = number; !isOver; turn++) {
      const [isPut, id] = [Math.floor(turn / ids.length) % 2 === 0, ids[turn % ids.length] ?? ''];
      const key = `foreground/key-${Math.floor(Math.random() * FOREGROUND_KEYS)}`;
      const sentMs = performance.now();
      const status = await (isPut ? ask(id, 'PUT', `${key}?w=2`, value) : ask(id, 'GET', `${key}?r=2`));
      (isPut ? puts : gets).push(performance.now() - sentMs);
      if (!(isPut ? [204] : [200, 300]).includes(status)) errors++;
      await pause(THINK_MS);
    }
  };
  const startMs = performance.now();
  const clients = Promise.all(Array.from({ length: CLIENTS }, client));
  const result = await work().finally(() => {
    isOver = true;
  });
  const lastedS = (performance.now() - startMs) / 1000;
  await clients;
  const latency = {
    seconds: round(lastedS),
    operationsPerS: Math.round((puts.length + gets.length) / lastedS),
    errors,
    putP50Ms: round(quantile(puts, 0.5)),
    putP99Ms: round(quantile(puts, 0.99)),
    getP50Ms: round(quantile(gets, 0.5)),
    getP99Ms: round(quantile(gets, 0.99)),
  };
  return { latency, result };
}

/** Until the node that was away lacks nothing, or for `seconds` at most. A calm load always lasts for `seconds`. */
export async function foregroundLoad(
  cluster: RepairCluster,
  value: Uint8Array,
  seconds: number,
  isCalm: boolean,
): Promise<{ readonly latency: Latency; readonly healedS: number | undefined }> {
  const { latency, result: healedS } = await latencyDuring(cluster, value, async () => {
    const startMs = performance.now();
    const passedS = (): number => (performance.now() - startMs) / 1000;
    let lacking: readonly string[] | undefined;
    let healedS: number | undefined;
    while (passedS() < seconds && (isCalm || healedS === undefined || passedS() < LEAST_S)) {
      await pause(LOOK_MS);
      // A calm load has the same looks: the nodes have work with them.
      lacking = stillLacking(lacking, await cluster.differences([AWAY], cluster.staying));
      if (lacking?.length === 0) healedS ??= round(passedS());
    }
    return healedS;
  });
  return { latency, healedS };
}

export const round = (value: number): number => Math.round(value * 10) / 10;

/**
 * What was among the differences in every look so far. While clients write, something is on its way at any moment, and
 * the nodes may never be equal; but that is another write in another partition each time, and what a node has missed
 * stays until it is repaired.
 */
export function stillLacking(
  before: readonly string[] | undefined,
  seen: readonly string[] | undefined,
): readonly string[] | undefined {
  return before === undefined ? seen : before.filter((one) => seen?.includes(one) ?? true);
}
