/**
 * The read that precedes a blind write (rules read-before-write and idempotent-retries): what the write takes from it.
 * `./write-policy.ts` says which writes need one, and `./summary-read.ts` chooses the nodes.
 *
 * Each node replies with its *summary* of the key: a context, receipts and a new timestamp, but no values. The write
 * takes these before it is sent anywhere, so it replaces the same values wherever and however late it is stored.
 */

import { EMPTY_DOTS, hasDot } from '../../../core/causality/dot-set.ts';
import { type Timestamp, timestampMs } from '../../../core/causality/timestamp.ts';
import { NO_FACTS } from '../../../core/contexts/context-facts.ts';
import { TOKEN_LATEST_RECEIPTS } from '../../../core/contexts/context-token.ts';
import type { KeySummary } from '../../../core/contexts/key-summary.ts';
import { latestReceipts } from '../../../core/idempotency/receipts.ts';
import { invariant } from '../../../core/invariant.ts';
import type { KeyChange } from '../../../core/key-change.ts';
import { isBelowMajority } from '../../../core/quorum/quorum-spec.ts';
import { LOWEST_RANK } from '../../../core/races/rank.ts';
import { ALL_ZONES } from '../../../core/versions/version.ts';
import type { SummaryRequest } from '../../replica/messages/key-summaries.ts';
import type { WriteToStore } from '../../replica/writes/client-write.ts';
import type { WriteRequest } from '../api.ts';
import type { WriteTask } from './write-messages.ts';

export function purposeOf(change: KeyChange): SummaryRequest['purpose'] {
  invariant(change.kind !== 'touch', 'a touch reads values, not summaries');
  if (change.kind !== 'operate') return change.kind;
  const removesField = change.operation.steps.some((step) => step.kind === 'remove' && step.member === undefined);
  return removesField ? 'remove field' : 'operate';
}

/** Whether the client's token may have omitted receipts that the write must inherit. */
export const mayLackReceipts = ({ receipts = NO_FACTS.receipts }: WriteToStore): boolean =>
  receipts.length >= TOKEN_LATEST_RECEIPTS;

/**
 * A write with a context inherits only the receipts that this covers. Others must go before summaries are merged: the
 * merge keeps one receipt for each write, which might be that of a copy that the client has not seen.
 */
export function asSeenBy({ context }: WriteToStore, summary: KeySummary): KeySummary {
  if (context === undefined) return summary;
  return { ...summary, receipts: summary.receipts.filter(({ dot }) => hasDot(context, dot)) };
}

/**
 * A write with an `Idempotency-Key` and a context ranks just above what its client has read, and not by its timestamp
 * (rule idempotent-retries). A late retry gets a new timestamp, with which it would outrank the writes that have
 * followed its first attempt.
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
  { write, arrivedAt }: { readonly write: Pick<WriteToStore, 'attempt'>; readonly arrivedAt: Timestamp },
  { receipts }: KeySummary,
): boolean {
  if (write.attempt !== 'first') return false;
  if (receipts.length <= TOKEN_LATEST_RECEIPTS) return true;
  return receipts.every(({ timestamp }) => timestampMs(timestamp) <= timestampMs(arrivedAt) + OVERLAP_MS);
}

/** The write after its read. `majorityZone`: where a majority has replied, or `ALL_ZONES`. Undefined if none has. */
export function withSummary(
  task: Pick<WriteTask, 'write' | 'policy' | 'isLww' | 'isRankedDelete' | 'arrivedAt'>,
  summary: KeySummary,
  majorityZone: string | undefined,
): WriteToStore {
  const { write, policy, isLww } = task;
  const { context, timestamp, receipts, sums } = summary;
  if (write.context !== undefined) {
    const inherited = latestReceipts([write.receipts ?? NO_FACTS.receipts, receipts]);
    return withFields(write, { receipts: inherited, timestamp: isLww ? timestamp : write.timestamp });
  }
  // It has read only for its receipt. With that read's context, an increment's response might not cover its own sum.
  if (!policy.readsFirst && policy.readsForReceipt) return write;
  const { isRanked } = policy;
  // It may be a retry whose receipt the read has missed, so it must neither replace nor outrank any value.
  if (isRanked && majorityZone === undefined && write.idempotencyKey !== undefined && !isAheadOfRetries(task, summary))
    return withFields(write, { context: EMPTY_DOTS, timestamp, rank: LOWEST_RANK, isBlind: true });
  const zone = isRanked || task.isRankedDelete ? majorityZone : undefined;
  return withFields(write, { context, timestamp, receipts, sums, isBlind: true, majorityZone: zone });
}

/**
 * An operation or delete with an `Idempotency-Key`, after a read that has not found its receipt. Other writes stay as
 * they are.
 */
export function withReceiptMissing(
  { policy, view, arrivedAt }: Pick<WriteTask, 'policy' | 'view' | 'arrivedAt'>,
  write: WriteToStore,
  summary: KeySummary,
  majorityZone: string | undefined,
): WriteToStore {
  if (!policy.readsForReceipt && !(policy.mayBeRetry && write.change.kind === 'delete')) return write;
  const isUnchecked = majorityZone !== ALL_ZONES || isBelowMajority(write.w, view.state.n);
  if (!policy.readsForReceipt) return withFields(write, { isUnchecked });
  const timestamp = finalTimestamp(arrivedAt, summary, majorityZone !== undefined);
  return withFields(write, { isUnchecked, timestamp, isTimestampFinal: true });
}

/**
 * The timestamp of an operation that has read for its receipt (rule final-timestamps). It exceeds every entry that the
 * read has shown.
 *
 * If a majority lacks the receipt, no other attempt was acknowledged before the read, so its timestamp precedes all that
 * follows such an acknowledgement. A minority proves nothing, and the operation may have waited long for more replies.
 */
function finalTimestamp(arrivedAt: Timestamp, summary: KeySummary, hasMajority: boolean): Timestamp {
  return hasMajority ? summary.timestamp : (Math.max(arrivedAt, summary.latest + 1) as Timestamp);
}

/** Every write has all fields from the start, so a copy keeps its hidden class in V8, and its users stay fast. */
export const withFields = (write: WriteToStore, fields: Partial<WriteToStore>): WriteToStore =>
  Object.assign({ ...write }, fields);
