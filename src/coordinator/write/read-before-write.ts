/**
 * The read that precedes a blind write (rules read-before-write and idempotent-retries): which writes need one, and
 * what they take from it. `./summary-read.ts` chooses the nodes.
 *
 * Each node replies with its *summary* of the key: a context, receipts and a new timestamp, but no values. The write
 * takes these before it is sent anywhere, so it replaces the same values wherever and however late it is stored.
 */

import { EMPTY_DOTS, hasDot } from '../../core/causality/dot-set.ts';
import { type Timestamp, timestampMs } from '../../core/causality/timestamp.ts';
import { NO_FACTS } from '../../core/contexts/context-facts.ts';
import { TOKEN_LATEST_RECEIPTS } from '../../core/contexts/context-token.ts';
import type { KeySummary } from '../../core/contexts/key-summary.ts';
import { onlyRemoves } from '../../core/crdt/operation.ts';
import { latestReceipts } from '../../core/idempotency/receipts.ts';
import { invariant } from '../../core/invariant.ts';
import type { KeyChange } from '../../core/key-change.ts';
import { LOWEST_RANK } from '../../core/races/rank.ts';
import type { SummaryRequest } from '../../replica/messages/key-summaries.ts';
import type { WriteToStore } from '../../replica/writes/client-write.ts';
import type { WriteRequest } from '../api.ts';
import type { WriteTask } from './write-messages.ts';

/**
 * Whether the write replaces values that its client has not read. Under LWW, a put does so by its timestamp alone, so
 * it reads only to learn whether it is a retry.
 */
export function needsRead({ change, context, idempotencyKey }: WriteToStore, isLww: boolean): boolean {
  if (change.kind === 'operate')
    return context === undefined && change.operation.steps.some(({ kind }) => kind === 'remove' || kind === 'assign');
  if (!isLww) return context === undefined;
  return idempotencyKey !== undefined || (context === undefined && change.kind === 'delete');
}

/**
 * Whether the write may be the retry of an operation on a CRDT. Applied again, it would restore what was removed since,
 * or an earlier expiry, so it reads for its receipt. That includes increments: the amount of a duplicate is subtracted,
 * but a removed counter would return as 0.
 */
export function mayRestore({ write, isFirstAttempt }: Pick<WriteTask, 'write' | 'isFirstAttempt'>): boolean {
  const { change, idempotencyKey, ttlMs } = write;
  if (change.kind !== 'operate' || idempotencyKey === undefined || isFirstAttempt) return false;
  return !onlyRemoves(change.operation) || ttlMs !== undefined;
}

/**
 * Whether the write would have no effect if its read reached no owner. It removes only what was read, except that a
 * delete under LWW also wins by its timestamp.
 */
export function needsOwner({ change, context }: WriteToStore, isLww: boolean): boolean {
  if (context !== undefined) return false;
  if (change.kind === 'operate') return change.operation.steps.some(({ kind }) => kind === 'remove');
  return change.kind === 'delete' && !isLww;
}

export function purposeOf(change: KeyChange): SummaryRequest['purpose'] {
  invariant(change.kind !== 'touch', 'a touch reads values, not summaries');
  if (change.kind !== 'operate') return change.kind;
  const removesField = change.operation.steps.some((step) => step.kind === 'remove' && step.member === undefined);
  return removesField ? 'remove field' : 'operate';
}

/** Whether the client's token may have omitted receipts that the write must inherit. */
export const mayLackReceipts = ({ receipts = NO_FACTS.receipts }: WriteToStore): boolean =>
  receipts.length >= TOKEN_LATEST_RECEIPTS;

/** Whether the write must find out by a read that it was applied before. */
export const mayBeRetry = (write: WriteToStore, isLww: boolean): boolean =>
  write.idempotencyKey !== undefined && needsRead(write, isLww);

/**
 * A write with a context inherits only the receipts that this covers. Others must go before summaries are merged: the
 * merge keeps one receipt for each write, which might be that of a copy that the client has not seen.
 */
export function asSeenBy({ context }: WriteToStore, summary: KeySummary): KeySummary {
  if (context === undefined) return summary;
  return { ...summary, receipts: summary.receipts.filter(({ dot }) => hasDot(context, dot)) };
}

/**
 * Whether a retry would replace later values if the read missed its first attempt. Not so for a put that may leave
 * siblings: without a majority, {@link withSummary} lets it replace nothing.
 */
export const isRetryDestructive = (write: WriteToStore, isLww: boolean): boolean =>
  mayBeRetry(write, isLww) && (isLww || write.change.kind !== 'put');

/**
 * A write with an `Idempotency-Key` and a context ranks just above what its client has read, and not by its timestamp.
 * A late retry gets a new timestamp, with which it would outrank the writes that have followed its first attempt.
 */
export function rankOf(
  { change, idempotencyKey }: Pick<WriteRequest, 'change' | 'idempotencyKey'>,
  read: Timestamp,
  isLww: boolean,
): Timestamp | undefined {
  return idempotencyKey === undefined || isLww || change.kind === 'operate' ? undefined : ((read + 1) as Timestamp);
}

/** Other clients' writes to a busy key overlap with every read. To add a sibling for each would fill the key. */
const OVERLAP_MS = 100;

/**
 * Whether the write is a first attempt, and the summary shows that no retry has overtaken it. A later write may lack
 * the retry's receipt: one with a context that reaches no owner inherits only those of its token.
 */
export function isAheadOfRetries(
  { isFirstAttempt, arrivedAt }: Pick<WriteTask, 'isFirstAttempt' | 'arrivedAt'>,
  { receipts }: KeySummary,
): boolean {
  if (!isFirstAttempt) return false;
  if (receipts.length <= TOKEN_LATEST_RECEIPTS) return true;
  return receipts.every(({ timestamp }) => timestampMs(timestamp) <= timestampMs(arrivedAt) + OVERLAP_MS);
}

/** The write after its read. `majorityZone`: where a majority has replied, or `ALL_ZONES`. Undefined if none has. */
export function withSummary(
  task: Pick<WriteTask, 'write' | 'isLww' | 'isFirstAttempt' | 'arrivedAt'>,
  summary: KeySummary,
  majorityZone: string | undefined,
): WriteToStore {
  const { write, isLww } = task;
  const { context, timestamp, receipts, sums } = summary;
  if (write.context !== undefined) {
    const inherited = latestReceipts([write.receipts ?? NO_FACTS.receipts, receipts]);
    return withFields(write, { receipts: inherited, timestamp: isLww ? timestamp : write.timestamp });
  }
  // It has read only for its receipt. With that read's context, an increment's response might not cover its own sum.
  if (write.change.kind === 'operate' && !needsRead(write, isLww)) return withFields(write, { timestamp });
  const isRanked = write.change.kind === 'put' && !isLww;
  // It may be a retry whose receipt the read has missed, so it must neither replace nor outrank any value.
  if (isRanked && majorityZone === undefined && write.idempotencyKey !== undefined && !isAheadOfRetries(task, summary))
    return withFields(write, { context: EMPTY_DOTS, timestamp, rank: LOWEST_RANK, isBlind: true });
  const zone = isRanked ? majorityZone : undefined;
  return withFields(write, { context, timestamp, receipts, sums, isBlind: true, majorityZone: zone });
}

/** Every write has all fields from the start, so a copy keeps its hidden class in V8, and its users stay fast. */
export const withFields = (write: WriteToStore, fields: Partial<WriteToStore>): WriteToStore =>
  Object.assign({ ...write }, fields);
