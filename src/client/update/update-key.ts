import { setTimeout } from 'node:timers/promises';
import { jitteredBackoffMs } from '../../core/backoff.ts';
import { bufferOf } from '../../core/bytes.ts';
import { type WriteId, writeOnce } from '../calls/client-calls.ts';
import { isOfLinearizable, isOfOneVersion } from '../calls/conditions.ts';
import { badArgument, ClientError, hasCode, undefinedOn, withOutcome } from '../client-error.ts';
import type { Content, ReadResult, Sibling, ValueResult } from '../values/results.ts';
import { bytesOf, type EncodedBytes, encodeValue, type StoredValue } from '../values/stored-value.ts';
import { type Application, type Change, isIdempotent, notIdempotent } from './idempotence.ts';
import type { UpdateQueues } from './update-queues.ts';

/** What the function of an update returns to leave the key as it is. */
export const UNCHANGED: unique symbol = Symbol.for('quorate.unchanged');

/** What the function of an update returns to delete the key. */
export const DELETE: unique symbol = Symbol.for('quorate.delete');

/** Undefined is an error, unless the key has no value. */
export type NextValue = StoredValue | typeof DELETE | typeof UNCHANGED | undefined;

export type UpdateFunction = (values: readonly Content[]) => NextValue | Promise<NextValue>;

/**
 * Has `text()` and `json()` if the function always returns a value. They throw `missing` if the update has found that
 * value deleted or expired since.
 */
export type UpdateResult<Next extends UpdateFunction> =
  Awaited<ReturnType<Next>> extends StoredValue ? ReadResult & Pick<Content, 'text' | 'json'> : ReadResult;

export interface UpdateCalls {
  read(): Promise<ReadResult>;
  /** Returns what the coordinator holds after a put; `missing` after a delete. */
  write(value: EncodedBytes | undefined, replaced: ReadResult, name: WriteId): Promise<ReadResult>;
  /** The content type and metadata of a put that replaces what was read. Default: none. */
  describe?(replaced: ReadResult): Application['description'];
  /** Lets later calls for the key pass this update. Without that, it would wait for ever for any of them. */
  readonly admitLaterCalls?: () => void;
  readonly signal?: AbortSignal | undefined;
  readonly attempts?: number | undefined;
}

const ATTEMPTS = 10;
const ROUND_PAUSE_MS_MAX = 5000;
/** Without the option `attempts`, an update of a linearizable key keeps trying for at least this long. */
const CONTENDED_MS = 30_000;
const BRIEF_PAUSE_MS_MAX = 500;
/** Half of the time for which the owners keep a receipt: the rest is a margin for their clocks. */
const RECEIPT_TRUSTED_MS = 300_000;

/** The outcome of an error is that of the whole update, whichever of its reads and writes has failed. */
export async function updateKey(
  next: UpdateFunction,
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
  const read = async (): Promise<ReadResult> => {
    const result = await calls.read();
    if (result.facts.lastWriteWins) throw lastWriteWins(key);
    return result;
  };
  let endTurn: (() => void) | undefined;
  const lineUp = async (): Promise<void> => {
    // The update before this one may be waiting for such a call.
    if (endTurn === undefined && queues.isContended(key)) calls.admitLaterCalls?.();
    endTurn ??= await queues.takeTurn(key, calls.signal);
  };
  try {
    // Otherwise new updates could keep beating the one whose turn it is.
    if (queues.isContended(key)) await lineUp();
    return await runRounds(next, { ...calls, read, write }, lineUp);
  } catch (error) {
    if (!(error instanceof ClientError)) throw error;
    // While the cluster is unavailable, the others must not fail one after another.
    if (isUnavailable(error)) queues.beginAll(key);
    throw withOutcome(error, hasWritten ? 'unknown' : (error.outcome ?? 'not_applied'));
  } finally {
    endTurn?.();
  }
}

async function runRounds(next: UpdateFunction, calls: UpdateCalls, lineUp: () => Promise<void>): Promise<ReadResult> {
  const { attempts = ATTEMPTS, signal } = calls;
  let read = await calls.read();
  const untilMs = performance.now() + CONTENDED_MS;
  const hasTime = (): boolean =>
    calls.attempts === undefined && isOfLinearizable(read.context) && performance.now() < untilMs;
  const apply = (values: readonly Content[]) => changeBy(next, values, calls);
  const requireIdempotent = async (application: Application): Promise<void> => {
    if (!(await isIdempotent(apply, application))) throw notIdempotent(lastStored !== undefined);
  };
  let lastStored: Application | undefined;
  for (let round = 0; ; round++) {
    const beganMs = performance.now();
    const isLast = round + 1 >= attempts;
    const readAfterLoss = async (): Promise<ReadResult> => {
      if (isLast && !hasTime()) throw contended(round + 1);
      const pauseMsAfter = isOfLinearizable(read.context) ? briefPauseMs : growingPauseMs;
      await pause(pauseMsAfter(round, performance.now() - beganMs), signal);
      await lineUp();
      return calls.read();
    };
    const values = valuesOf(read);
    const change = await apply(values);
    if (change === 'none') return read;
    const value = change === 'delete' ? undefined : change;
    const write = (name: WriteId): Promise<ReadResult> => calls.write(value, read, name);
    if (isOfLinearizable(read.context)) {
      const written = await compareAndSet(write, read.context);
      if (written !== undefined) return written;
      read = await readAfterLoss();
      continue;
    }
    // Another client has merged what this call wrote before. Writing it again would only disturb others that merge.
    if (round > 0 && isStored(value, read)) return read;
    const application = { values, change, description: (value && calls.describe?.(read)) ?? {} };
    if (read.kind === 'siblings' || lastStored !== undefined) await requireIdempotent(application);
    // At a bound, such as a stock of 0, the second application of a decrement looks idempotent, but the first does not.
    if (lastStored !== undefined) await requireIdempotent(lastStored);
    const written = await (isLast ? writeOnce(write) : undefinedOn('sibling-limit', writeOnce(write)));
    if (written === undefined) {
      read = await readAfterLoss();
      continue;
    }
    lastStored = application;
    // This response lacks concurrent writes through another owner. The client that reads last sees both.
    const stored = written.kind === 'siblings' ? written : await calls.read();
    if (stored.kind !== 'siblings' && written.kind === 'value') return written;
    // The context of a write covers what it has replaced, but not the other siblings in its response.
    read = stored.kind === 'siblings' ? await readAfterLoss() : stored;
    if (read.kind === 'missing') return read;
    if (isLast) throw contended(round + 1);
  }
}

const isPromise = (value: unknown): value is Promise<unknown> => typeof Object(value).then === 'function';

/** Errors: those of the function; `bad-body`. */
async function changeBy(next: UpdateFunction, values: readonly Content[], calls: UpdateCalls): Promise<Change> {
  const result = next(values);
  const isAsync = isPromise(result);
  // An async function may call the client for this very key.
  if (isAsync) calls.admitLaterCalls?.();
  // Any other result is read at once: the function of another update may reuse the same object.
  const returned = isAsync ? await result : result;
  if (returned === UNCHANGED) return 'none';
  if (returned !== DELETE && returned !== undefined) return bytesOf(encodeValue(returned));
  // Also for a missing key, which `quorate undo` could otherwise bring back.
  if (returned === DELETE) return 'delete';
  if (values.length === 0) return 'none';
  const advice = 'return the new value, DELETE to delete the key, or UNCHANGED to leave it';
  throw badArgument('bad-body', 'Bad value', `the function of the update has returned nothing: ${advice}`);
}

/**
 * Returns undefined if the condition has failed, and the write will never be applied.
 *
 * A 412 to a retry proves that no earlier attempt was applied, or the owners would have found its receipt. But one may
 * still be in flight. It cannot match a replaced ETag, whereas `If-None-Match` holds again after a delete.
 */
function compareAndSet(
  write: (name: WriteId) => Promise<ReadResult>,
  context: string,
): Promise<ReadResult | undefined> {
  const coversAllAttempts = ({ firstSentMs }: WriteId): boolean =>
    firstSentMs === undefined || (isOfOneVersion(context) && performance.now() - firstSentMs < RECEIPT_TRUSTED_MS);
  return writeOnce((name) =>
    write(name).catch((error: unknown) => {
      if (hasCode(error, 'precondition-failed') && coversAllAttempts(name)) return undefined;
      throw error;
    }),
  );
}

const isUnavailable = ({ code, problem: { status = 0 } }: ClientError): boolean =>
  status >= 500 || code === 'no-answer' || code === 'unreachable';

function contended(attempts: number): ClientError {
  const advice = 'Try again, raise the option attempts, or use client.patch or client.counter';
  const detail = `others wrote to the key during each of ${attempts} attempts. ${advice}`;
  return new ClientError({ code: 'conflict', title: 'Too many concurrent writes', detail, retryable: true });
}

/** There, a concurrent write leaves no sibling, so an update could not notice that it has lost or erased one. */
function lastWriteWins(key: string): ClientError {
  const detail = [
    `the last write to ${key} wins, so concurrent updates would erase each other`,
    "Use a bucket with conflict: 'linearizable' or 'siblings', or put to replace the value",
    "A change from 'lww' to 'siblings' takes effect within two seconds",
  ].join('. ');
  return new ClientError({ code: 'bad-bucket', title: 'No update in an lww bucket', detail, retryable: false });
}

export function valuesOf(read: ReadResult): readonly (Sibling | ValueResult)[] {
  if (read.kind === 'siblings') return read.siblings;
  return read.kind === 'value' ? [read] : [];
}

/** Backs off, so that clients in conflict spread out. */
const growingPauseMs = (round: number, tookMs: number): number =>
  jitteredBackoffMs({ firstMs: tookMs, maxMs: ROUND_PAUSE_MS_MAX, jitter: [0, 1] }, round, Math.random());

/**
 * Shrinks with each loss, so that the oldest update tries most often. Every race of compare-and-sets has a winner, and
 * a growing pause would only let new updates overtake the losers. Retrying immediately with the value in the 412 is
 * unfair too: without jitter, the clients keep their order, and the same one can lose every race.
 */
const briefPauseMs = (round: number, tookMs: number): number =>
  (Math.random() * Math.min(16 * tookMs, BRIEF_PAUSE_MS_MAX)) / (round + 1);

async function pause(pauseMs: number, signal: AbortSignal | undefined): Promise<void> {
  // If the signal is aborted, the next call reports that.
  await setTimeout(pauseMs, undefined, signal === undefined ? {} : { signal }).catch(() => {});
}

function isStored(value: EncodedBytes | undefined, read: ReadResult): boolean {
  return value !== undefined && read.kind === 'value' && bufferOf(value.body).equals(read.value);
}
