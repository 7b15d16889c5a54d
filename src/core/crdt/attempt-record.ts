/** What an attempt records of the entries that it replaces, so that {@link ./duplicate-entries.ts} can compare it with others. */

import { compareDots, type Dot } from '../causality/dot.ts';
import { type Timestamp, timestampAt } from '../causality/timestamp.ts';
import type { DecodedEntry, ReceiptPage } from './entries.ts';
import { type AttemptRecord, attemptRecordIn, fieldHash } from './receipt-list.ts';

export const NOTHING_REPLACED = 0;

/** The most that the timestamps of two nodes differ at one moment: a second by their clocks, and one that either has adopted. */
const SKEW_MAX = timestampAt(2000);

export function recordOfAttempt(
  timestamp: Timestamp,
  replaced: readonly DecodedEntry[],
  pages: readonly ReceiptPage[],
): AttemptRecord {
  const recent = replaced.filter((one) => one.timestamp + SKEW_MAX > timestamp);
  const begunBy = recent.reduce((latest, one) => Math.max(latest, begunByOf(one, pages)) as Timestamp, timestamp);
  return { timestamp, replaced: hashOf(replaced.map(({ sibling }) => sibling.dot)), begunBy };
}

/**
 * A write with a record has read a majority, so its timestamp exceeds those of all writes that had ended before it
 * began. Any other may have followed a removal, and yet have an earlier timestamp from a slow clock.
 */
function begunByOf({ sibling: { dot }, timestamp }: DecodedEntry, pages: readonly ReceiptPage[]): number {
  const page = pages.find(({ sibling }) => sibling.dot.actor === dot.actor && sibling.dot.counter > dot.counter);
  const [record] = page?.list.ofWrite(dot.counter).flatMap((receipt) => attemptRecordIn(receipt) ?? []) ?? [];
  return record?.begunBy ?? timestamp + SKEW_MAX;
}

function hashOf(dots: readonly Dot[]): number {
  if (dots.length === 0) return NOTHING_REPLACED;
  const names = dots.toSorted(compareDots).map(({ actor, counter }) => `${actor}.${counter}`);
  return fieldHash(names.join()) || NOTHING_REPLACED + 1;
}
