/**
 * Compare-and-set on the current version of a key, in linearizable buckets.
 *
 * Receipts identify a write that its client or coordinator retries. They also give clients a stable dot: that of the
 * version changes when another coordinator proposes it again.
 */

import { type Dot, sameDot } from '../../../core/causality/dot.ts';
import type { Sibling } from '../../../core/causality/sibling-list.ts';
import {
  expiryTimeMs,
  NO_TIMESTAMP,
  type Timestamp,
  timestampAfter,
  timestampMs,
} from '../../../core/causality/timestamp.ts';
import { type Condition, isUnchanged } from '../../../core/condition.ts';
import { RECEIPTS_MS } from '../../../core/idempotency/receipt-quotas.ts';
import type { Delete, Put, Update } from '../../../core/key-change.ts';
import { isAbsent } from '../../../core/reduction/linearizable.ts';
import { TIMEOUT_MS_MAX } from '../../../core/timeout.ts';
import { mayExpire, writtenTimestampOf } from '../../../core/versions/encoded-version.ts';
import { hasLock } from '../../../core/versions/lock.ts';
import { EncodedReceipt, GENERATED_PREFIX, type Receipt } from '../../../core/versions/receipt.ts';
import {
  decodeVersion,
  dotOfWrite,
  encodeVersion,
  headOf,
  headWithReceipts,
  isExpired,
  NO_CONTENT,
} from '../../../core/versions/version.ts';
import { CLOCK_SKEW_MS_MAX } from './acceptor.ts';
import type { Ballot } from './ballot.ts';
import { inheritedReceipts, RECEIPTS_KEPT, receiptLogOf, receiptsIn } from './linearizable-receipts.ts';
import type { LockStep } from './lock-steps.ts';

export interface LinearizableWrite {
  readonly change: Put | Delete | Update;
  readonly condition: Condition | undefined;
  readonly ttlMs: number | undefined;
  readonly idempotencyKey: string;
  /** What the receipt is to store: see {@link Receipt.tag}. */
  readonly tag: number;
  /** Set if the write is a step of a transaction. */
  readonly step?: LockStep | undefined;
}

/** A write whose new value does not depend on the current one. */
export interface PlainWrite extends LinearizableWrite {
  readonly change: Put | Delete;
  /** See {@link Receipt.sum}. */
  readonly sum?: number | undefined;
}

/** Patches and touches have conditions too, but no reply. Those of Redis transactions are `unchanged`. */
export const isConditionalPiece = (write: LinearizableWrite | undefined): boolean =>
  write?.change.kind === 'update' &&
  !isPatchWrite(write) &&
  write.condition !== undefined &&
  write.condition.kind !== 'unchanged';

export const isPlainWrite = (write: LinearizableWrite): write is PlainWrite => write.change.kind !== 'update';

export const isPatchWrite = (write: LinearizableWrite | undefined): boolean =>
  write?.change.kind === 'update' && write.change.patch !== undefined;

/** Whether a client has chosen the `Idempotency-Key`, and so may send the write again. */
export const hasClientKey = ({ idempotencyKey }: Pick<LinearizableWrite, 'idempotencyKey'>): boolean =>
  !idempotencyKey.startsWith(GENERATED_PREFIX);

/** `start` must be unique among all nodes and their incarnations. */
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
 * - `read`: the request was no write.
 * - `repeated`: the write was applied before. `mismatch`: its `Idempotency-Key` belongs to another one.
 * - `unmet`: the condition does not hold. `unneeded`: nothing would change.
 * - `late`: the write is the put of a head, whose pages may have been swept.
 * - `locked`: a transaction has locked the key. `done`: the step of a transaction has nothing left to do.
 */
export type Verdict = (typeof VERDICTS)[number];

/** The index of a verdict is its number in messages between nodes. */
export const VERDICTS = [
  'change',
  'read',
  'repeated',
  'mismatch',
  'unmet',
  'unneeded',
  'late',
  'locked',
  'done',
] as const;

/** `receipt`: that of an earlier attempt of the write, if any. */
export function verdictOn(
  write: LinearizableWrite,
  current: Sibling | undefined,
  nowMs: number,
  receipt: Receipt | undefined,
): Verdict {
  // A tag that is the short reply of an update cannot be compared. But the key of such an update is never reused.
  const isSame = receipt?.tag === write.tag || (write.change.kind === 'update' && write.change.digest === undefined);
  if (receipt !== undefined) return isSame ? 'repeated' : 'mismatch';
  if (hasLock(current)) return 'locked';
  const value = isLive(current, nowMs) ? current : undefined;
  if (!conditionHolds(write.condition, current, value, nowMs)) return 'unmet';
  if (write.step !== undefined) return write.step.kind === 'lock' ? 'change' : 'done';
  // A client may retry its delete after a later put. So it needs a receipt even if there is nothing to delete.
  const isUnneeded = write.change.kind === 'delete' && value === undefined && !hasClientKey(write);
  return isUnneeded ? 'unneeded' : 'change';
}

/** `value`: the version, if it is a live value. */
export function conditionHolds(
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

export function isLive(current: Sibling | undefined, nowMs: number): boolean {
  return !isAbsent(current) && !hasExpired(current, nowMs);
}

/** Whether the version is an expired value that no tombstone has replaced yet. A locked one expires after its unlock. */
export function hasExpired(current: Sibling | undefined, nowMs: number): boolean {
  if (current === undefined || isAbsent(current) || !mayExpire(current.version)) return false;
  return !hasLock(current) && isExpired(headOf(current.version), nowMs);
}

export const writeDotOf = ({ dot, version }: Sibling): Dot => dotOfWrite(dot, headWithReceipts(version, 1));

/** A tombstone that no client has written may have no receipt. */
export const lastWriteOf = (current: Sibling | undefined): Dot | undefined => receiptsIn(current)[0]?.dot;

/** Whether no write and no expiry lies between two versions of a key. */
export function isSameWrite(one: Sibling | undefined, other: Sibling | undefined): boolean {
  const [a, b] = [lastWriteOf(one), lastWriteOf(other)];
  return isAbsent(one) === isAbsent(other) && (a === undefined || b === undefined ? a === b : sameDot(a, b));
}

/** No receipt in the history of the version is later. */
export const lastWrittenOf = (current: Sibling | undefined): Timestamp =>
  current === undefined ? NO_TIMESTAMP : writtenTimestampOf(current.version);

/** `origin`: that of the write. `origins`, `receiptChunk`: what the version is to store, encoded. */
export function versionAfterWrite(
  { change, ttlMs, idempotencyKey, tag, sum }: PlainWrite,
  current: Sibling | undefined,
  { timestamp }: Ballot,
  dot: Dot,
  nowMs: number,
  origin = NO_TIMESTAMP,
  origins?: Uint8Array,
  receiptChunk?: Uint8Array,
): Uint8Array {
  const isTombstone = change.kind === 'delete';
  const { value, contentType, meta } = isTombstone ? NO_CONTENT : change;
  const lifeMs = isTombstone ? tombstoneTtlMs(current, nowMs, idempotencyKey) : ttlMs;
  // The ballot alone would not do: without phase 1 it grows by one for each write, and falls behind the clock.
  const written = Math.max(timestamp, timestampAfter(lastWrittenOf(current), nowMs), origin + 1) as Timestamp;
  const own = EncodedReceipt.of({ idempotencyKey, tag, sum, dot, timestamp: written });
  const expiresMs = lifeMs === undefined ? undefined : expiryTimeMs(timestamp, nowMs, lifeMs);
  const receipts = [own, ...inheritedReceipts(receiptLogOf(current))];
  return encodeVersion({
    timestamp,
    written,
    isTombstone,
    expiresMs,
    receipts,
    origins,
    receiptChunk,
    value,
    contentType,
    meta,
  });
}

/**
 * The current version under a new ballot. An expired value becomes a tombstone, since other nodes' clocks may still
 * show it as live. So does a missing version, to void what a lower ballot may have left on a minority.
 */
export function reproposedVersion(
  current: Sibling | undefined,
  { timestamp }: Ballot,
  nowMs: number,
  origins?: Uint8Array,
): Uint8Array {
  if (current !== undefined && !hasExpired(current, nowMs))
    return encodeVersion({ ...decodeVersion(current.version), timestamp, origins });
  const expiresMs = expiryTimeMs(timestamp, nowMs, tombstoneTtlMs(current, nowMs));
  const { receipts, roundSize, receiptChunk } = receiptLogOf(current);
  const written = Math.max(timestamp, lastWrittenOf(current)) as Timestamp;
  return encodeVersion({
    ...NO_CONTENT,
    receipts,
    roundSize,
    receiptChunk,
    timestamp,
    written,
    isTombstone: true,
    expiresMs,
    origins,
  });
}

/**
 * The minimum lifetime of a tombstone (rule floor-before-forgetting): as long as a write may be retried, or a round may
 * still end. Clients retry writes with an `Idempotency-Key` for minutes. All other writes end with their request. A
 * restarted round needs the tombstone to learn that its write was applied.
 */
function tombstoneTtlMs(before: Sibling | undefined, nowMs: number, idempotencyKey = GENERATED_PREFIX): number {
  const { receipts, roundSize } = receiptLogOf(before);
  if (hasClientKey({ idempotencyKey }) || receipts.some((one) => !one.isGenerated)) return RECEIPTS_MS;
  const earliest = receipts.length - roundSize < RECEIPTS_KEPT ? undefined : receipts.at(-1);
  if (earliest === undefined) return TOMBSTONE_MS_MIN;
  // Earlier writes are unknown, and may have had a client's key.
  const leftMs =
    earliest.timestamp === NO_TIMESTAMP
      ? RECEIPTS_MS
      : timestampMs(earliest.timestamp) + RECEIPTS_MS - Math.floor(nowMs);
  return Math.min(RECEIPTS_MS, Math.max(TOMBSTONE_MS_MIN, leftMs));
}

const TOMBSTONE_MS_MIN = TIMEOUT_MS_MAX + 2 * CLOCK_SKEW_MS_MAX;

/** Searches only the version. That suffices for the result of a round: see {@link withReceipt}. */
export function receiptOf(
  version: Sibling | undefined,
  { idempotencyKey }: Pick<LinearizableWrite, 'idempotencyKey'>,
): Receipt | undefined {
  return receiptsIn(version)
    .find((receipt) => receipt.hasName(idempotencyKey))
    ?.decode();
}

/** Adds the receipt, for the response to a retry that the version itself no longer remembers. */
export function withReceipt(current: Sibling, receipt: Receipt): Sibling {
  if (receiptOf(current, receipt) !== undefined) return current;
  const version = decodeVersion(current.version);
  return {
    ...current,
    version: encodeVersion({ ...version, receipts: [...version.receipts, EncodedReceipt.of(receipt)] }),
  };
}
