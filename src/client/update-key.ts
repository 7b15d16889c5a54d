import { setTimeout } from 'node:timers/promises';
import { jitteredBackoffMs } from '../core/backoff.ts';
import { bufferOf } from '../core/bytes.ts';
import { type WriteId, writeOnce } from './client-calls.ts';
import { ClientError, undefinedOn, withOutcome } from './client-error.ts';
import { isOfLinearizable } from './conditions.ts';
import type { Content, ReadResult, Sibling, ValueResult } from './results.ts';
import { encodeValue, type StoredValue } from './stored-value.ts';

/** Undefined deletes the key. */
export type NextValue = StoredValue | undefined;

export interface UpdateCalls {
  read(): Promise<ReadResult>;
  /** Returns what the coordinator holds after a put; `missing` after a delete. */
  write(value: NextValue, replaced: ReadResult, name: WriteId): Promise<ReadResult>;
  readonly signal?: AbortSignal | undefined;
}

const ROUNDS_MAX = 10;
const ROUND_PAUSE_MS_MAX = 5000;

type Next = (values: readonly Content[]) => NextValue | Promise<NextValue>;

/** The outcome of an error is that of the whole update, whichever of its reads and writes has failed. */
export async function updateKey(next: Next, calls: UpdateCalls): Promise<ReadResult> {
  let hasWritten = false;
  const write: UpdateCalls['write'] = async (...args) => {
    const written = await calls.write(...args);
    hasWritten = true;
    return written;
  };
  try {
    return await runRounds(next, { ...calls, write });
  } catch (error) {
    if (!(error instanceof ClientError)) throw error;
    throw withOutcome(error, hasWritten ? 'unknown' : (error.outcome ?? 'not_applied'));
  }
}

async function runRounds(next: Next, calls: UpdateCalls): Promise<ReadResult> {
  let read = await calls.read();
  for (let round = 0; round < ROUNDS_MAX; round++) {
    const beganMs = performance.now();
    const value = await next(valuesOf(read));
    if (value === undefined && read.kind === 'missing') return read;
    const write = (name: WriteId): Promise<ReadResult> => calls.write(value, read, name);
    if (isOfLinearizable(read.context)) {
      // Compare-and-set: after a concurrent write, the condition fails, and nothing is stored.
      const written = await undefinedOn('precondition-failed', writeOnce(write));
      if (written !== undefined) return written;
      await pauseAfter(round, performance.now() - beganMs, calls.signal);
      read = await calls.read();
      continue;
    }
    // Another client has merged what this call wrote before. Writing it again would only disturb others that merge.
    if (round > 0 && isStored(value, read)) return read;
    const written = await writeOnce(write);
    // This response lacks concurrent writes through another owner. The client that reads last sees both.
    const stored = written.kind === 'siblings' ? written : await calls.read();
    if (stored.kind !== 'siblings' && written.kind === 'value') return written;
    if (stored.kind === 'siblings') await pauseAfter(round, performance.now() - beganMs, calls.signal);
    // The context of a write covers what it has replaced, but not the other siblings in its response.
    read = stored.kind === 'siblings' ? await calls.read() : stored;
    if (read.kind === 'missing') return read;
  }
  const detail = `others have written to the key during each of ${ROUNDS_MAX} attempts`;
  throw new ClientError({ code: 'conflict', title: 'Not updated alone', detail, retryable: true });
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

function isStored(value: NextValue, read: ReadResult): boolean {
  if (value === undefined || read.kind !== 'value') return false;
  const { body } = encodeValue(value);
  return body instanceof Uint8Array && bufferOf(body).equals(read.value);
}
