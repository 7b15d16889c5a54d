import { compareDots } from '../causality/dot.ts';
import type { Sibling, Siblings } from '../causality/sibling-list.ts';
import { NO_TIMESTAMP, type Timestamp, timestampAt, timestampMs } from '../causality/timestamp.ts';
import { type ExpiryResult, type IsStable, LWW_FOREVER, type SiblingKind } from './kind.ts';
import { areReceiptsInherited, hasReceipt, RECEIPTS_MS } from './receipts.ts';
import {
  encodeVersion,
  type HeadWithReceipts,
  headOf,
  headWithReceipts,
  isExpired,
  NO_CONTENT,
  ownReceipt,
  type VersionHead,
} from './version.ts';

/** Plain values and tombstones. Each is a sibling until a write covers it, or it loses under LWW. */
export const valueKind: SiblingKind = { reduce, visible, permanent, withoutExpired, masksOlder };

interface Candidate extends VersionHead {
  readonly sibling: Sibling;
}

type CandidateWithReceipts = Candidate & HeadWithReceipts;

/** Drops siblings that lose to a later one: under LWW, or because that has seen another attempt of the write (H31). */
function reduce(siblings: Siblings, lwwUntil: Timestamp): Siblings {
  if (siblings.length < 2) return siblings;
  const all = siblings.map((sibling) => ({ sibling, ...headWithReceipts(sibling.version) }));
  return all.flatMap((one) => {
    const later = all.filter((other) => isReplaced(one, other, lwwUntil));
    return later.length === 0 ? [one.sibling] : tombstoneOfLoser(one, later);
  });
}

/** Keeps a losing write's receipts, unless later versions have them. Otherwise a retry would win as a new write. */
function tombstoneOfLoser(lost: CandidateWithReceipts, later: readonly CandidateWithReceipts[]): Siblings {
  const { sibling, timestamp, isTombstone } = lost;
  if (areReceiptsInherited(lost, later)) return [];
  return [
    isTombstone ? sibling : { ...sibling, version: tombstoneOf(sibling.version, timestampMs(timestamp) + RECEIPTS_MS) },
  ];
}

/** At most one sibling if the last write wins. */
function visible(siblings: Siblings, lwwUntil: Timestamp, nowMs: number): Siblings {
  const kept = reduce(siblings, lwwUntil).map(candidate);
  const last = lwwUntil === LWW_FOREVER ? kept.toSorted(compareTimestamps).slice(-1) : kept;
  return last.filter((one) => !one.isTombstone && !isExpired(one, nowMs)).map(({ sibling }) => sibling);
}

/** Only the last ordered sibling counts, so that a partition's hash does not depend on the bucket's setting. */
function permanent(siblings: Siblings): Siblings {
  const all = siblings.map(candidate).filter((one) => one.expiresMs === undefined && !one.isTombstone);
  const last = all
    .filter(({ isOrdered }) => isOrdered)
    .toSorted(compareTimestamps)
    .at(-1);
  return all.filter((one) => one === last || !one.isOrdered).map(({ sibling }) => sibling);
}

function masksOlder({ version }: Sibling, lwwUntil: Timestamp): boolean {
  return lwwUntil !== NO_TIMESTAMP && headOf(version).timestamp <= lwwUntil;
}

function candidate(sibling: Sibling): Candidate {
  return { sibling, ...headOf(sibling.version) };
}

function isReplaced(one: CandidateWithReceipts, other: CandidateWithReceipts, lwwUntil: Timestamp): boolean {
  if (!one.isOrdered || !other.isOrdered || compareTimestamps(one, other) >= 0) return false;
  const own = ownReceipt(one, one.sibling.dot);
  return other.timestamp <= lwwUntil || (own !== undefined && hasReceipt(other, own));
}

function compareTimestamps(a: Candidate, b: Candidate): number {
  return a.timestamp - b.timestamp || compareDots(a.sibling.dot, b.sibling.dot);
}

/**
 * Drops expired values, and tombstones that are no longer needed.
 * - The receipts of a value stay for {@link RECEIPTS_MS}, and until no owner can bring another attempt of a write that
 *   they name. It would be a value again.
 * - If the last write wins, a tombstone stays until no older write can arrive (`isStable`), which would pass for the
 *   last one.
 * - A tombstone that hides an older version stays as long as that. If the older version has no order, only a write that
 *   covers both ends this.
 */
function withoutExpired(siblings: Siblings, lwwUntil: Timestamp, nowMs: number, isStable: IsStable): ExpiryResult {
  let blockedSinceMs: number | undefined;
  const all =
    lwwUntil === LWW_FOREVER && siblings.length > 1 ? siblings.map(candidate).toSorted(compareTimestamps) : [];
  const masking = all.at(-1)?.sibling;
  const willBeAlone = all.slice(0, -1).every(({ isOrdered }) => isOrdered);
  const kept = siblings.flatMap((sibling) => {
    const head = headWithReceipts(sibling.version);
    const isDead = head.expiresMs === undefined ? head.isTombstone : isExpired(head, nowMs);
    if (!isDead) return [sibling];
    if (head.expiresMs !== undefined && !head.isTombstone && head.receipts.length > 0)
      return [{ ...sibling, version: tombstoneOf(sibling.version, head.expiresMs + RECEIPTS_MS) }];
    if (sibling !== masking && canDrop(head, lwwUntil, isStable)) return [];
    if (sibling !== masking || willBeAlone) {
      blockedSinceMs = Math.min(blockedSinceMs ?? nowMs, head.expiresMs ?? timestampMs(head.timestamp));
    }
    return [head.isTombstone ? sibling : { ...sibling, version: tombstoneOf(sibling.version) }];
  });
  return { siblings: kept, blockedSinceMs };
}

/** Whether no write can arrive any more that an expired or deleted version would suppress. */
function canDrop(
  { timestamp, expiresMs, receipts }: HeadWithReceipts,
  lwwUntil: Timestamp,
  isStable: IsStable,
): boolean {
  if (expiresMs !== undefined && receipts.length > 0) return isStable(timestampAt(expiresMs));
  // The delete that takes a duplicate back: no write is older.
  if (timestamp === NO_TIMESTAMP) return true;
  return timestamp > lwwUntil || isStable(timestamp);
}

function tombstoneOf(version: Uint8Array, expiresMs = headOf(version).expiresMs): Uint8Array {
  return encodeVersion({ ...headWithReceipts(version), ...NO_CONTENT, expiresMs, isTombstone: true });
}
