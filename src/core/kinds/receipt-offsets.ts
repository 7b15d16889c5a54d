/** Finds the receipts within an encoded linearizable version, so that they can be copied without being decoded. */

import { type Dot, dotOf } from '../causality/dot.ts';
import type { Timestamp } from '../causality/timestamp.ts';
import { FORMAT, HAS_RECEIPTS, HAS_TIMESTAMPS, IS_LINEARIZABLE } from '../causality/version-flags.ts';
import { afterVarint, CONTINUED, mayExpire, TIMESTAMP_AT, varintAt } from './encoded-version.ts';

/** The offset of the round size, which the receipt count follows. 0 without receipts, or with legacy ones. */
export const roundOffset = (version: Uint8Array): number =>
  ((version[1] ?? 0) & HAS_TIMESTAMPS) === 0 ? 0 : afterTimes(version);

/** 0 if the version is not linearizable, or has no receipts. */
function afterTimes(version: Uint8Array): number {
  if (version[0] !== FORMAT || ((version[1] ?? 0) & LINEARIZABLE_RECEIPTS) !== LINEARIZABLE_RECEIPTS) return 0;
  const next = afterVarint(version, afterVarint(version, TIMESTAMP_AT));
  return mayExpire(version) ? afterVarint(version, next) : next;
}
const LINEARIZABLE_RECEIPTS = IS_LINEARIZABLE | HAS_RECEIPTS;

export const roundSizeIn = (version: Uint8Array): number => varintAt(version, roundOffset(version));

/** Of a linearizable version, also a legacy one. For a malformed one, at most its length. */
export function receiptCountIn(version: Uint8Array): number {
  const offset = afterTimes(version);
  if (offset === 0) return 0;
  return Math.min(
    varintAt(version, roundOffset(version) === 0 ? offset : afterVarint(version, offset)),
    version.length,
  );
}

export const firstReceiptIn = (version: Uint8Array): number =>
  afterVarint(version, afterVarint(version, roundOffset(version)));

export function dotInReceipt(version: Uint8Array, receipt: number): Dot {
  const member = dotOffset(version, receipt);
  const incarnation = afterVarint(version, member);
  return dotOf(
    varintAt(version, member),
    varintAt(version, incarnation),
    varintAt(version, afterVarint(version, incarnation)),
  );
}

/** The timestamp of the receipt that ends at this offset. */
export function timestampBefore(version: Uint8Array, end: number): Timestamp {
  let start = end - 1;
  while ((version[start - 1] ?? 0) >= CONTINUED) start--;
  return varintAt(version, start) as Timestamp;
}

export function afterReceipts(version: Uint8Array, first: number, count: number): number {
  let offset = first;
  for (let left = count; left > 0; left--) {
    offset = dotOffset(version, offset);
    for (let numbers = 4; numbers > 0; numbers--) offset = afterVarint(version, offset);
  }
  return offset;
}

/** The offset of the dot, after the `Idempotency-Key` and the tag. */
const dotOffset = (version: Uint8Array, receipt: number): number =>
  afterVarint(version, receipt) + varintAt(version, receipt) + TAG_BYTES;
const TAG_BYTES = 4;
