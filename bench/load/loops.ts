import { setTimeout as pause } from 'node:timers/promises';
import type { Failure } from '../stores/store.ts';
import type { DrawnOperation, OperationSource } from './operations.ts';
import type { Recorder } from './recorder.ts';

type Client = { run(operation: DrawnOperation): Promise<Failure | undefined> };

/** A closed loop ends with the first of these limits. */
export interface Extent {
  readonly seconds?: number;
  readonly requests?: number;
  readonly signal?: AbortSignal;
}

/** Does the next operation. `startMs`: when it began, or was to begin. */
async function next(client: Client, source: OperationSource, recorder: Recorder, startMs: number): Promise<void> {
  const operation = source.next();
  const failure = await client.run(operation);
  source.ended(operation);
  if (failure === undefined) recorder.succeeded(performance.now() - startMs, operation.kind);
  else recorder.failed(failure);
}

/**
 * Each client sends its next operation when the last one has ended. While the store pauses, nothing is sent, so only
 * the open loop shows how long users would have waited.
 */
export async function closedLoop(
  clients: readonly Client[],
  source: OperationSource,
  recorder: Recorder,
  { seconds = Number.POSITIVE_INFINITY, requests = Number.POSITIVE_INFINITY, signal }: Extent,
): Promise<void> {
  const endMs = performance.now() + 1000 * seconds;
  let left = requests;
  const oneByOne = async (client: Client): Promise<void> => {
    for (let nowMs = performance.now(); nowMs < endMs && left-- > 0 && !signal?.aborted; nowMs = performance.now()) {
      await next(client, source, recorder, nowMs);
    }
  };
  await Promise.all(clients.map(oneByOne));
}

/** Operation `i` is to start at `startMs + 1000 i / ratePerS`, for all `i` with which that is within `lengthMs`. */
export interface Schedule {
  readonly startMs: number;
  readonly lengthMs: number;
  readonly ratePerS: number;
}

export const intendedMs = ({ startMs, ratePerS }: Schedule, i: number): number => startMs + (1000 * i) / ratePerS;

/** Operations that are to start before or at `nowMs`, counted from the start of the schedule. */
export function dueBy({ startMs, lengthMs, ratePerS }: Schedule, nowMs: number): number {
  if (nowMs < startMs) return 0;
  const all = Math.ceil((lengthMs * ratePerS) / 1000);
  return Math.min(all, Math.floor(((nowMs - startMs) * ratePerS) / 1000) + 1);
}

/** The finest that timers have. What an operation starts late because of it belongs to its latency, too. */
const TICK_MS = 1;

/**
 * Operations start at a fixed rate, whatever the store does. Each one's latency is counted from when it was to start:
 * the time in which it waited for a free connection belongs to it, or a pause of the store would be seen by one
 * operation of each connection and by none of those that would have come meanwhile ("coordinated omission", Tene, "How
 * not to measure latency"). What waited for longer than `giveUpMs` is not sent any more and counts as `not-sent`: no
 * backlog grows beyond that.
 */
export async function openLoop(
  clients: readonly Client[],
  source: OperationSource,
  recorder: Recorder,
  schedule: Schedule,
  giveUpMs: number,
): Promise<void> {
  const underWay = new Set<Promise<void>>();
  // Taken in turn: were the last one taken first, a few would do all the work at a low rate.
  const free = [...clients];
  // The backlog is whatever is due and not sent.
  let sent = 0;
  const sendDue = (): void => {
    const nowMs = performance.now();
    const due = dueBy(schedule, nowMs);
    while (sent < due && nowMs - intendedMs(schedule, sent) > giveUpMs) {
      sent++;
      recorder.failed('not-sent');
    }
    while (sent < due) {
      const client = free.shift();
      if (client === undefined) return;
      const work = next(client, source, recorder, intendedMs(schedule, sent++)).then(() => {
        underWay.delete(work);
        free.push(client);
        // It does not wait for the next tick.
        sendDue();
      });
      underWay.add(work);
    }
  };
  const endMs = schedule.startMs + schedule.lengthMs;
  while (performance.now() < endMs || sent < dueBy(schedule, endMs)) {
    sendDue();
    await pause(TICK_MS);
  }
  await Promise.all(underWay);
}
