import { compareDots } from '../causality/dot.ts';
import type { Sibling, Siblings } from '../causality/sibling-list.ts';
import { NO_TIMESTAMP, type Timestamp, timestampAt, timestampMs } from '../causality/timestamp.ts';
import { type IsStable, type Kind, LWW_FOREVER, type Remaining } from './kind.ts';
import { areRemembered, hasReceipt, RECEIPTS_MS } from './receipts.ts';
import {
  encodeVersion,
  headOf,
  isExpired,
  NO_CONTENT,
  ownReceipt,
  type RememberingHead,
  rememberingHeadOf,
  type VersionHead,
} from './version.ts';

/** Values as clients have written them, and deletes that must be remembered. Each is a sibling until a write covers it, or the last write wins. */
export const valueKind: Kind = { reduce, visible, lasting, withoutEnded, isGuard };

interface Candidate extends VersionHead {
  readonly sibling: Sibling;
}

type RememberingCandidate = Candidate & RememberingHead;

/**
 * Drops siblings that lose to a later one: because the last write wins, or because the later one has seen another copy of the same write, which a
 * client had retried (H31).
 */
function reduce(siblings: Siblings, lwwUntil: Timestamp): Siblings {
  if (siblings.length < 2) return siblings;
  const all = siblings.map((sibling) => ({ sibling, ...rememberingHeadOf(sibling.version) }));
  return all.flatMap((one) => {
    const later = all.filter((other) => isReplaced(one, other, lwwUntil));
    return later.length === 0 ? [one.sibling] : lostTrace(one, later);
  });
}

/** Keeps the receipts of a write that has lost, unless later versions have them. Otherwise a retry would win as a new write. */
function lostTrace(lost: RememberingCandidate, later: readonly RememberingCandidate[]): Siblings {
  const { sibling, timestamp, isDeletion } = lost;
  if (areRemembered(lost, later)) return [];
  return [
    isDeletion ? sibling : { ...sibling, version: traceOf(sibling.version, timestampMs(timestamp) + RECEIPTS_MS) },
  ];
}

/** At most one sibling if the last write wins. */
function visible(siblings: Siblings, lwwUntil: Timestamp, nowMs: number): Siblings {
  const kept = reduce(siblings, lwwUntil).map(candidate);
  const last = lwwUntil === LWW_FOREVER ? kept.toSorted(compareTimestamps).slice(-1) : kept;
  return last.filter((one) => !one.isDeletion && !isExpired(one, nowMs)).map(({ sibling }) => sibling);
}

/** Only the last sibling with an order counts, whatever the bucket's setting: the hash of a partition must not change with that. */
function lasting(siblings: Siblings): Siblings {
  const all = siblings.map(candidate).filter((one) => one.expiresMs === undefined && !one.isDeletion);
  const last = all
    .filter(({ isOrdered }) => isOrdered)
    .toSorted(compareTimestamps)
    .at(-1);
  return all.filter((one) => one === last || !one.isOrdered).map(({ sibling }) => sibling);
}

function isGuard({ version }: Sibling, lwwUntil: Timestamp): boolean {
  return lwwUntil !== NO_TIMESTAMP && headOf(version).timestamp <= lwwUntil;
}

function candidate(sibling: Sibling): Candidate {
  return { sibling, ...headOf(sibling.version) };
}

function isReplaced(one: RememberingCandidate, other: RememberingCandidate, lwwUntil: Timestamp): boolean {
  if (!one.isOrdered || !other.isOrdered || compareTimestamps(one, other) >= 0) return false;
  const own = ownReceipt(one, one.sibling.dot);
  return other.timestamp <= lwwUntil || (own !== undefined && hasReceipt(other, own));
}

function compareTimestamps(a: Candidate, b: Candidate): number {
  return a.timestamp - b.timestamp || compareDots(a.sibling.dot, b.sibling.dot);
}

/**
 * Drops expired values, and deletes that need not be remembered.
 * - The receipts of a value stay for {@link RECEIPTS_MS}, and until no owner can bring another copy of a write that they name. It would be a value again.
 * - If the last write wins, a trace of the value or delete stays until no older write can arrive (`isStable`), which would pass for the last one.
 * - A trace that hides an older version stays as long as that. If the older version has no order, only a write that covers both ends this.
 */
function withoutEnded(siblings: Siblings, lwwUntil: Timestamp, nowMs: number, isStable: IsStable): Remaining {
  let waitsSinceMs: number | undefined;
  const all =
    lwwUntil === LWW_FOREVER && siblings.length > 1 ? siblings.map(candidate).toSorted(compareTimestamps) : [];
  const hiding = all.at(-1)?.sibling;
  const willBeAlone = all.slice(0, -1).every(({ isOrdered }) => isOrdered);
  const kept = siblings.flatMap((sibling) => {
    const head = rememberingHeadOf(sibling.version);
    const isDead = head.expiresMs === undefined ? head.isDeletion : isExpired(head, nowMs);
    if (!isDead) return [sibling];
    if (head.expiresMs !== undefined && !head.isDeletion && head.receipts.length > 0)
      return [{ ...sibling, version: traceOf(sibling.version, head.expiresMs + RECEIPTS_MS) }];
    if (sibling !== hiding && isNeedless(head, lwwUntil, isStable)) return [];
    if (sibling !== hiding || willBeAlone) {
      waitsSinceMs = Math.min(waitsSinceMs ?? nowMs, head.expiresMs ?? timestampMs(head.timestamp));
    }
    return [head.isDeletion ? sibling : { ...sibling, version: traceOf(sibling.version) }];
  });
  return { siblings: kept, waitsSinceMs };
}

/** Whether no write can arrive any more that an ended version would suppress. */
function isNeedless(
  { timestamp, expiresMs, receipts }: RememberingHead,
  lwwUntil: Timestamp,
  isStable: IsStable,
): boolean {
  if (expiresMs !== undefined && receipts.length > 0) return isStable(timestampAt(expiresMs));
  // The delete that takes a duplicate back: no write is older.
  if (timestamp === NO_TIMESTAMP) return true;
  return timestamp > lwwUntil || isStable(timestamp);
}

function traceOf(version: Uint8Array, expiresMs = headOf(version).expiresMs): Uint8Array {
  return encodeVersion({ ...rememberingHeadOf(version), ...NO_CONTENT, expiresMs, isDeletion: true });
}
