import { compareDots } from '../causality/dot.ts';
import type { Sibling, Siblings } from '../causality/sibling-list.ts';
import { NO_SIBLINGS } from '../causality/sibling-list.ts';
import { NO_TIMESTAMP, type Timestamp, timestampAt, timestampMs } from '../causality/timestamp.ts';
import type { Touch } from '../causality/touch.ts';
import { isMarkPage } from '../causality/version-flags.ts';
import { sparesUpdates } from '../crdt/spared-updates.ts';
import { evictedPages } from '../idempotency/mark-pages.ts';
import { RECEIPTS_MS } from '../idempotency/receipt-quotas.ts';
import { areReceiptsInherited } from '../idempotency/receipts.ts';
import { losersAmong } from '../races/rank.ts';
import { hasAllLosers, winnerEndMs, winnerIn, winnerOf } from '../races/winners.ts';
import { TIMEOUT_MS_MAX } from '../timeout.ts';
import { isCollectable } from '../versions/encoded-version.ts';
import { type ExpiryResult, type IsStable, LWW_FOREVER, type SiblingKind } from '../versions/kind.ts';
import {
  encodeVersion,
  type HeadWithReceipts,
  headWithReceipts,
  isExpired,
  NO_CONTENT,
  type SiblingWithHead,
  timestampOf,
  type VersionHead,
  withHead,
} from '../versions/version.ts';

/** Plain values and tombstones. Each is a sibling until a write covers it, or it loses to another one. */
export const valueKind: SiblingKind = { reduce, visible, permanent, withoutExpired, masksOlder };

/** Drops siblings that lose to a later one under LWW. A late duplicate that loses by its rank replaces nothing. */
function reduce(siblings: Siblings, lwwUntil: Timestamp): Siblings {
  if (siblings.length < 2 || lwwUntil === NO_TIMESTAMP) return siblings;
  const losers = losersAmong(siblings);
  const all = siblings.map(withHead);
  const mayWin = (later: SiblingWithHead): boolean => later.timestamp <= lwwUntil && !losers.includes(later.sibling);
  return all.flatMap((one) => {
    const later = all.filter((other) => isEarlier(one, other) && mayWin(other) && !endsMoreThan(one, other));
    return later.length === 0 || one.marks !== undefined ? [one.sibling] : tombstoneOfLoser(one, later);
  });
}

/** An earlier delete may end an expiry that a later one leaves (rule deletes-leave-expiry). */
const endsMoreThan = (earlier: SiblingWithHead, later: SiblingWithHead): boolean =>
  earlier.isTombstone && later.isTombstone && sparesUpdates(later.sibling.version);

/** Keeps a losing write's receipts, unless later versions have them. Otherwise a retry would win as a new write. */
function tombstoneOfLoser(lost: SiblingWithHead, later: readonly SiblingWithHead[]): Siblings {
  const { sibling, timestamp, isTombstone, touch } = lost;
  if (areReceiptsInherited(lost, later)) return [];
  const expiresMs = timestampMs(timestamp) + RECEIPTS_MS;
  // The tombstone must have no touch, or a later touch could restore the value (see ../causality/touch.ts).
  return [isTombstone && touch === undefined ? sibling : tombstoneOf(sibling, undefined, expiresMs)];
}

/** At most one sibling if the last write wins. */
function visible(siblings: Siblings, lwwUntil: Timestamp, nowMs: number): Siblings {
  const losers = losersAmong(siblings);
  const kept = reduce(siblings, lwwUntil)
    .filter((sibling) => !losers.includes(sibling))
    .map(withHead);
  const last = lwwUntil === LWW_FOREVER ? kept.toSorted(compareTimestamps).slice(-1) : kept;
  return last.filter((one) => !one.isTombstone && !isExpired(one, nowMs)).map(({ sibling }) => sibling);
}

/** Only the last ordered sibling counts, so that a partition's hash does not depend on the bucket's setting. */
function permanent(siblings: Siblings): Siblings {
  // Hot path of every delete, and of every put with a TTL.
  if (siblings.every(({ version }) => isCollectable(version))) return NO_SIBLINGS;
  const all = siblings.map(withHead).filter((one) => one.expiresMs === undefined && !one.isTombstone);
  const last = all
    .filter(({ isOrdered }) => isOrdered)
    .toSorted(compareTimestamps)
    .at(-1);
  return all.filter((one) => one === last || !one.isOrdered).map(({ sibling }) => sibling);
}

function masksOlder(sibling: Sibling, lwwUntil: Timestamp): boolean {
  return (lwwUntil !== NO_TIMESTAMP && timestampOf(sibling.version) <= lwwUntil) || winnerIn(sibling) !== undefined;
}

const isEarlier = (one: SiblingWithHead, other: SiblingWithHead): boolean =>
  one.isOrdered && other.isOrdered && compareTimestamps(one, other) < 0;

function compareTimestamps(a: SiblingWithHead, b: SiblingWithHead): number {
  return a.timestamp - b.timestamp || compareDots(a.sibling.dot, b.sibling.dot);
}

/**
 * Drops expired values, and tombstones that are no longer needed.
 * - The receipts of a value stay for their time, and until no owner can bring another attempt of a write that
 *   they name. It would be a value again.
 * - If the last write wins, a tombstone stays until no older write can arrive (`isStable`), which would pass for the
 *   last one.
 * - A tombstone that hides an older version stays as long as that. If the older version has no order, only a write that
 *   covers both ends this.
 * - The tombstone of a delete stays until every earlier operation on a CRDT has arrived (rule deletes-end-expiry).
 * - A winner leaves a tombstone until all its losers have arrived, and have gone (rule deletes-are-ranked).
 * - An expired value leaves a tombstone while this replica may have missed a touch (rule latest-touch-wins). Without
 *   its sibling, the value would count as deleted, and the other owners would drop it too.
 */
function withoutExpired(
  siblings: Siblings,
  lwwUntil: Timestamp,
  nowMs: number,
  isStable: IsStable,
  hasTouches = false,
): ExpiryResult {
  let blockedSinceMs: number | undefined;
  const all = lwwUntil === LWW_FOREVER && siblings.length > 1 ? siblings.map(withHead).toSorted(compareTimestamps) : [];
  const masking = all.at(-1)?.sibling;
  const willBeAlone = all.slice(0, -1).every(({ isOrdered }) => isOrdered);
  const evicted = siblings.some(isMarkPage) ? evictedPages(siblings.map(withHead)).map((one) => one.sibling) : [];
  const kept = siblings.flatMap((sibling) => {
    const head = headWithReceipts(sibling.version);
    const isDead = head.expiresMs === undefined ? head.isTombstone : isExpired(head, nowMs);
    if (!isDead) return [sibling];
    if (evicted.includes(sibling)) return [];
    const touch = head.touch ?? (hasTouches ? { timestamp: NO_TIMESTAMP, dot: sibling.dot } : undefined);
    if (head.expiresMs !== undefined && !head.isTombstone && head.receipts.length > 0)
      return [tombstoneOf(sibling, touch, head.expiresMs + RECEIPTS_MS)];
    const { rank } = winnerOf(sibling, head) ?? {};
    if (rank !== undefined && !head.isTombstone && winnerEndMs(rank) > nowMs)
      return [tombstoneOf(sibling, touch, winnerEndMs(rank))];
    const awaitsLosers = rank !== undefined && (!hasAllLosers(rank, isStable) || losersAmong(siblings).length > 0);
    const wasTouched = head.touch !== undefined && head.touch.timestamp !== NO_TIMESTAMP;
    const awaitsTouch = (hasTouches || wasTouched) && mayHaveMissedTouch(head, isStable);
    if (sibling !== masking && !awaitsTouch && !awaitsLosers && canDrop(head, lwwUntil, isStable)) return [];
    if (sibling !== masking || willBeAlone) {
      blockedSinceMs = Math.min(blockedSinceMs ?? nowMs, head.expiresMs ?? timestampMs(head.timestamp));
    }
    return [head.isTombstone ? sibling : tombstoneOf(sibling, touch, head.expiresMs)];
  });
  return { siblings: kept, blockedSinceMs };
}

/** Whether no write can arrive any more that an expired or deleted version would suppress. */
function canDrop(head: HeadWithReceipts, lwwUntil: Timestamp, isStable: IsStable): boolean {
  const { timestamp, expiresMs, receipts, marks } = head;
  if (expiresMs !== undefined && (receipts.length > 0 || marks !== undefined))
    return isStable(timestampAt(expiresMs), undefined, TIMEOUT_MS_MAX);
  if (head.isTombstone && expiresMs === winnerEndMs(timestamp)) return hasAllLosers(timestamp, isStable);
  // Legacy: the delete with which 0.5.0 takes a duplicate back. No write is older.
  if (timestamp === NO_TIMESTAMP) return true;
  return timestamp > lwwUntil || isStable(timestamp);
}

/** The tombstone of a delete has no touch, and no touch can follow it. */
const mayHaveMissedTouch = ({ expiresMs, touch, isTombstone }: VersionHead, isStable: IsStable): boolean =>
  expiresMs !== undefined && (touch !== undefined || !isTombstone) && !isStable(timestampAt(expiresMs));

function tombstoneOf({ dot, version }: Sibling, touch: Touch | undefined, expiresMs: number | undefined): Sibling {
  const head = headWithReceipts(version);
  return { dot, version: encodeVersion({ ...head, ...NO_CONTENT, touch, expiresMs, isTombstone: true }) };
}
