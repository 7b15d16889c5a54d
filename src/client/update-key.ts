import { setTimeout } from 'node:timers/promises';
import { jitteredBackoffMs } from '../core/backoff.ts';
import { bufferOf } from '../core/bytes.ts';
import { type WriteId, writeOnce } from './client-calls.ts';
import { ClientError, undefinedOn, withOutcome } from './client-error.ts';
import { isOfLinearizable } from './conditions.ts';
import type { Content, ReadResult, Sibling, ValueResult } from './results.ts';
import { encodeValue, type StoredValue } from './stored-value.ts';
import type { UpdateQueues } from './update-queues.ts';

/** What the function of an update returns to leave the key as it is. */
export const UNCHANGED: unique symbol = Symbol.for('quorate.unchanged');

/** Undefined deletes the key. */
export type NextValue = StoredValue | undefined | typeof UNCHANGED;

export interface UpdateCalls {
  read(): Promise<ReadResult>;
  /** Returns what the coordinator holds after a put; `missing` after a delete. */
  write(value: StoredValue | undefined, replaced: ReadResult, name: WriteId): Promise<ReadResult>;
  readonly signal?: AbortSignal | undefined;
  readonly attempts?: number | undefined;
}

const ATTEMPTS = 10;
const ROUND_PAUSE_MS_MAX = 5000;

type Next = (values: readonly Content[]) => NextValue | Promise<NextValue>;

/** The outcome of an error is that of the whole update, whichever of its reads and writes has failed. */
export async function updateKey(
  next: Next,
  calls: UpdateCalls,
  queues: UpdateQueues,
  key: string,
): Promise<ReadResult> {
  let hasWritten = false;
  const write: UpdateCalls['write'] = async (...args) => {
    const written = await calls.write(...args);
    hasWritten = true;
    return written;
  };
  let endTurn: (() => void) | undefined;
  const lineUp = async (): Promise<void> => {
    endTurn ??= await queues.takeTurn(key, calls.signal);
  };
  try {
    // Otherwise new updates could keep beating the one whose turn it is.
    if (queues.isContended(key)) await lineUp();
    return await runRounds(next, { ...calls, write }, lineUp);
  } catch (error) {
    if (!(error instanceof ClientError)) throw error;
    // While the cluster is unavailable, the others must not fail one after another.
    if (isUnavailable(error)) queues.beginAll(key);
    throw withOutcome(error, hasWritten ? 'unknown' : (error.outcome ?? 'not_applied'));
  } finally {
    endTurn?.();
  }
}

async function runRounds(next: Next, calls: UpdateCalls, lineUp: () => Promise<void>): Promise<ReadResult> {
  const { attempts = ATTEMPTS, signal } = calls;
  let read = await calls.read();
  for (let round = 0; round < attempts; round++) {
    const beganMs = performance.now();
    const isLast = round + 1 === attempts;
    const readAfterLoss = async (): Promise<ReadResult> => {
      if (isLast) throw contended(attempts);
      await pauseAfter(round, performance.now() - beganMs, signal);
      await lineUp();
      return calls.read();
    };
    const value = await next(valuesOf(read));
    if (value === UNCHANGED || (value === undefined && read.kind === 'missing')) return read;
    const write = (name: WriteId): Promise<ReadResult> => calls.write(value, read, name);
    if (isOfLinearizable(read.context)) {
      // Compare-and-set: after a concurrent write, the condition fails, and nothing is stored.
      const written = await undefinedOn('precondition-failed', writeOnce(write));
      if (written !== undefined) return written;
      read = await readAfterLoss();
      continue;
    }
    // Another client has merged what this call wrote before. Writing it again would only disturb others that merge.
    if (round > 0 && isStored(value, read)) return read;
    const written = await (isLast ? writeOnce(write) : undefinedOn('sibling-limit', writeOnce(write)));
    if (written === undefined) {
      read = await readAfterLoss();
      continue;
    }
    // This response lacks concurrent writes through another owner. The client that reads last sees both.
    const stored = written.kind === 'siblings' ? written : await calls.read();
    if (stored.kind !== 'siblings' && written.kind === 'value') return written;
    // The context of a write covers what it has replaced, but not the other siblings in its response.
    read = stored.kind === 'siblings' ? await readAfterLoss() : stored;
    if (read.kind === 'missing') return read;
  }
  throw contended(attempts);
}

const isUnavailable = ({ code, problem: { status = 0 } }: ClientError): boolean =>
  status >= 500 || code === 'no-answer' || code === 'unreachable';

function contended(attempts: number): ClientError {
  const advice = 'Try again, raise the option attempts, or use client.counter for a number';
  const detail = `others wrote to the key during each of ${attempts} attempts. ${advice}`;
  return new ClientError({ code: 'conflict', title: 'Too many concurrent writes', detail, retryable: true });
}

export function valuesOf(read: ReadResult): readonly (Sibling | ValueResult)[] {
  if (read.kind === 'siblings') return read.siblings;
  return read.kind === 'value' ? [read] : [];
}

/** Backs off, so that clients in conflict spread out. */
async function pauseAfter(round: number, tookMs: number, signal: AbortSignal | undefined): Promise<void> {
  const pauseMs = jitteredBackoffMs(
    { firstMs: tookMs, maxMs: ROUND_PAUSE_MS_MAX, jitter: [0, 1] },
    round,
    Math.random(),
  );
  // If the signal is aborted, the next call reports that.
  await setTimeout(pauseMs, undefined, signal === undefined ? {} : { signal }).catch(() => {});
}

function isStored(value: StoredValue | undefined, read: ReadResult): boolean {
  if (value === undefined || read.kind !== 'value') return false;
  const { body } = encodeValue(value);
  return body instanceof Uint8Array && bufferOf(body).equals(read.value);
}
