/**
 * Compare-and-set on the present version of a key, in linearizable buckets.
 *
 * Each version has the receipts of the writes that led to it, the latest first. So a write that is proposed again, by its client or by its
 * coordinator, is recognised. Its receipt also names it for clients: the dot of a version changes when another coordinator proposes it again.
 */

import { type Dot, sameDot } from '../causality/dot.ts';
import type { Sibling } from '../causality/sibling-list.ts';
import { expiryTimeMs, NO_TIMESTAMP, type Timestamp, timestampAfter, timestampMs } from '../causality/timestamp.ts';
import type { Delete, Put, Update } from '../key-change.ts';
import { mayExpire, writtenTimestampOf } from '../kinds/encoded-version.ts';
import { isAbsent } from '../kinds/linearizable.ts';
import type { Receipt } from '../kinds/receipt.ts';
import { RECEIPTS_MS } from '../kinds/receipts.ts';
import {
  decodeVersion,
  dotOfWrite,
  encodeVersion,
  headOf,
  headWithReceipts,
  isExpired,
  NO_CONTENT,
} from '../kinds/version.ts';
import { CLOCK_SKEW_MS_MAX } from './acceptor.ts';
import type { Ballot } from './ballot.ts';
import { nextReceipts, RECEIPTS_KEPT, receiptLogOf, receiptsIn } from './linearizable-receipts.ts';
import { isUnchanged, type WatchedState } from './watched-state.ts';

/** The precondition of a write. */
export type Condition =
  | { readonly kind: 'absent' }
  | { readonly kind: 'present' }
  /** The present value was written by one of these writes. */
  | { readonly kind: 'written-by'; readonly dots: readonly Dot[] }
  /** The key was not written since it had this state. */
  | ({ readonly kind: 'unchanged' } & WatchedState);

export interface LinearizableWrite {
  readonly change: Put | Delete | Update;
  readonly condition: Condition | undefined;
  readonly ttlMs: number | undefined;
  readonly idempotencyKey: string;
  /** Hash of the change, if a client has named the write: it may reuse the name for another one. */
  readonly digest: number;
}

/** A write whose new value does not depend on the present one. */
export interface PlainWrite extends LinearizableWrite {
  readonly change: Put | Delete;
}

export const isPlainWrite = (write: LinearizableWrite): write is PlainWrite => write.change.kind !== 'update';

/** The maximum duration of a request. */
export const REQUEST_MS_MAX = 60_000;

/** The prefix of names that coordinators give to writes without an `Idempotency-Key`. No client can send it. */
export const GENERATED_PREFIX = '\0';

/** Gives each write a name of its own. `start` must be one that no other node has, and none of this node's earlier processes. */
export function idempotencyKeyGenerator(start: () => Uint8Array): () => string {
  let prefix: string | undefined;
  let count = 0;
  return () => {
    prefix ??= GENERATED_PREFIX + Buffer.from(start()).toString('base64url');
    return prefix + (count++).toString(36);
  };
}

/**
 * - `change`: the write is to be applied.
 * - `shown`: the request was a read.
 * - `repeated`: the write was applied before. `mismatch`: its `Idempotency-Key` belongs to another one.
 * - `unmet`: the condition does not hold. `unneeded`: nothing would change.
 */
export type Verdict = (typeof VERDICTS)[number];

/** The index of a verdict is its number in messages between nodes. */
export const VERDICTS = ['change', 'shown', 'repeated', 'mismatch', 'unmet', 'unneeded'] as const;

/** `receipt`: left by the write before, if the key remembers that. */
export function verdictOn(
  write: LinearizableWrite,
  current: Sibling | undefined,
  nowMs: number,
  receipt: Receipt | undefined,
): Verdict {
  // An update has a name of its own, and its receipt another digest: see `Updates.carryOut`.
  const isSame = receipt?.digest === write.digest || write.change.kind === 'update';
  if (receipt !== undefined) return isSame ? 'repeated' : 'mismatch';
  const value = isLive(current, nowMs) ? current : undefined;
  if (!conditionHolds(write.condition, current, value, nowMs)) return 'unmet';
  return write.change.kind === 'delete' && value === undefined ? 'unneeded' : 'change';
}

function conditionHolds(
  condition: Condition | undefined,
  current: Sibling | undefined,
  value: Sibling | undefined,
  nowMs: number,
): boolean {
  if (condition === undefined) return true;
  if (condition.kind === 'unchanged') {
    const lastWrite = value === undefined ? lastWriteOf(current) : writeDotOf(value);
    return isUnchanged(condition, { hasValue: value !== undefined, lastWrite }, nowMs);
  }
  if (condition.kind === 'absent') return value === undefined;
  if (value === undefined || condition.kind === 'present') return value !== undefined;
  const written = writeDotOf(value);
  return condition.dots.some((dot) => sameDot(dot, written));
}

/** Whether there is a value: neither deleted nor expired. */
export function isLive(current: Sibling | undefined, nowMs: number): boolean {
  return !isAbsent(current) && !hasExpired(current, nowMs);
}

/** Whether the version is a value that has expired, without a delete that says so. */
export function hasExpired(current: Sibling | undefined, nowMs: number): boolean {
  if (current === undefined || isAbsent(current) || !mayExpire(current.version)) return false;
  return isExpired(headOf(current.version), nowMs);
}

export const writeDotOf = ({ dot, version }: Sibling): Dot => dotOfWrite(dot, headWithReceipts(version, 1));

/** The dot of the last write that a version remembers. A delete that no client has written may remember none. */
export const lastWriteOf = (current: Sibling | undefined): Dot | undefined => receiptsIn(current)[0]?.dot;

/** The version that a write puts in place of the present one. */
export function versionAfterWrite(
  { change, ttlMs, idempotencyKey, digest }: PlainWrite,
  current: Sibling | undefined,
  { timestamp }: Ballot,
  dot: Dot,
  nowMs: number,
): Uint8Array {
  const isTombstone = change.kind === 'delete';
  const { value, contentType, meta } = isTombstone ? NO_CONTENT : change;
  const lifeMs = isTombstone ? tombstoneTtlMs(current, nowMs, idempotencyKey) : ttlMs;
  const before = current === undefined ? NO_TIMESTAMP : writtenTimestampOf(current.version);
  // Ballots that follow each other without a new promise fall behind the clock.
  const written = Math.max(timestamp, timestampAfter(before, nowMs)) as Timestamp;
  const own: Receipt = { idempotencyKey, digest, dot, timestamp: written };
  const expiresMs = lifeMs === undefined ? undefined : expiryTimeMs(timestamp, nowMs, lifeMs);
  const receipts = nextReceipts(own, current);
  return encodeVersion({ timestamp, written, isTombstone, expiresMs, receipts, value, contentType, meta });
}

/**
 * The present version, proposed again under another ballot. An expired value becomes a delete: whoever finds it expired writes that first, since
 * other nodes' clocks may still show it. So does a key without a version, to void what an earlier ballot may have left somewhere.
 */
export function reproposedVersion(current: Sibling | undefined, { timestamp }: Ballot, nowMs: number): Uint8Array {
  if (current !== undefined && !hasExpired(current, nowMs))
    return encodeVersion({ ...decodeVersion(current.version), timestamp });
  const expiresMs = expiryTimeMs(timestamp, nowMs, tombstoneTtlMs(current, nowMs));
  const receiptLog = receiptLogOf(current);
  return encodeVersion({ ...receiptLog, ...NO_CONTENT, timestamp, written: timestamp, isTombstone: true, expiresMs });
}

/**
 * How long a delete is remembered at least (rule L6): as long as a write may be retried that must not be applied twice, or a round that has begun may
 * end. Clients retry writes that have an `Idempotency-Key`, up to minutes later. All other writes end with their request.
 */
function tombstoneTtlMs(before: Sibling | undefined, nowMs: number, idempotencyKey = GENERATED_PREFIX): number {
  const { receipts, roundSize } = receiptLogOf(before);
  const hasClientKey = [idempotencyKey, ...receipts.map((one) => one.idempotencyKey)].some(
    (one) => !one.startsWith(GENERATED_PREFIX),
  );
  if (hasClientKey) return RECEIPTS_MS;
  const earliest = receipts.length - roundSize < RECEIPTS_KEPT ? undefined : receipts.at(-1);
  if (earliest === undefined) return TOMBSTONE_MS_MIN;
  // Those before it are not known, and may have had a name.
  const leftMs =
    earliest.timestamp === NO_TIMESTAMP
      ? RECEIPTS_MS
      : timestampMs(earliest.timestamp) + RECEIPTS_MS - Math.floor(nowMs);
  return Math.min(RECEIPTS_MS, Math.max(TOMBSTONE_MS_MIN, leftMs));
}

/** Allows for the clock skew between nodes. */
const TOMBSTONE_MS_MIN = REQUEST_MS_MAX + 2 * CLOCK_SKEW_MS_MAX;

/** The receipt which shows that the write was applied, although others may have followed. */
export function receiptOf(
  version: Sibling | undefined,
  { idempotencyKey }: Pick<LinearizableWrite, 'idempotencyKey'>,
): Receipt | undefined {
  return receiptsIn(version).find((receipt) => receipt.idempotencyKey === idempotencyKey);
}

/** The version with one more receipt, for the answer to a write that the version itself does not remember. */
export function withReceipt(current: Sibling, receipt: Receipt): Sibling {
  if (receiptOf(current, receipt) !== undefined) return current;
  const version = decodeVersion(current.version);
  return { ...current, version: encodeVersion({ ...version, receipts: [...version.receipts, receipt] }) };
}
