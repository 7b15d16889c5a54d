import { NO_TIMESTAMP, type Timestamp } from '../causality/timestamp.ts';
import {
  EXPIRES,
  FORMAT,
  FORMAT_1,
  FORMAT_WITH_LOCK,
  HAS_READ_MAJORITY,
  HAS_RECEIPT_CHUNK,
  HAS_RECEIPTS,
  HAS_TIMESTAMPS,
  hasAnyFlag,
  IS_CRDT_ENTRY,
  IS_LINEARIZABLE,
  IS_TOMBSTONE,
} from '../causality/version-flags.ts';

/** In a linearizable version, the write's timestamp comes next. Then follows the expiry time, if any. */
export const TIMESTAMP_AT = 2;
/** Varint continuation bit. */
export const CONTINUED = 0x80;

/** The CRDT tag of a page of receipts. */
export const RECEIPTS = 0;

/** The number of the kind `expiry` in an encoded CRDT entry (../crdt/entries.ts). */
const EXPIRY_KIND = 5;

/** Whether the version is a value without expiry or receipts, as most are. Alone in its key, it needs no decision. */
export function isPlain(version: Uint8Array): boolean {
  return version[0] === FORMAT_1 || version[1] === 0 || version[1] === HAS_READ_MAJORITY;
}

/** Whether the version is a plain value that never expires. As the only sibling, it is visible at every owner. */
export function isPermanent(version: Uint8Array): boolean {
  if (isLocked(version)) return false;
  return version[0] === FORMAT_1 || ((version[1] ?? 0) & (EXPIRES | IS_TOMBSTONE | IS_CRDT_ENTRY)) === 0;
}

/** Hot path of every request. */
export function hasCrdtEntries(siblings: readonly { readonly version: Uint8Array }[]): boolean {
  for (const { version } of siblings) if (isCrdtEntry(version)) return true;
  return false;
}

export function isCrdtEntry(version: Uint8Array): boolean {
  return hasAnyFlag(version, IS_CRDT_ENTRY);
}

export function mayExpire(version: Uint8Array): boolean {
  return hasAnyFlag(version, EXPIRES);
}

export function isLinearizable(version: Uint8Array): boolean {
  return hasAnyFlag(version, IS_LINEARIZABLE);
}

export const isLocked = (version: Uint8Array): boolean => version[0] === FORMAT_WITH_LOCK;

function hasReceiptChunk(version: Uint8Array): boolean {
  return isLinearizable(version) && hasAnyFlag(version, HAS_RECEIPT_CHUNK);
}

export function isTombstone(version: Uint8Array): boolean {
  return hasAnyFlag(version, IS_TOMBSTONE);
}

/** Whether the version may go without a write that covers it: it expires, or is a tombstone, a removal or locked. */
export function isCollectable(version: Uint8Array): boolean {
  return hasAnyFlag(version, EXPIRES | IS_TOMBSTONE) || isLocked(version);
}

/** Whether the version removes CRDT entries that its coordinator had not seen. */
export function isRemoval(version: Uint8Array): boolean {
  return isCrdtEntry(version) && ((version[1] ?? 0) & IS_TOMBSTONE) !== 0;
}

export function isReceiptPage(version: Uint8Array): boolean {
  if (!isCrdtEntry(version) || !mayExpire(version)) return false;
  return version[afterVarint(version, afterVarint(version, TIMESTAMP_AT))] === RECEIPTS;
}

/** Whether the version is the entry that says when a set or map expires. */
export const isExpiryVersion = (version: Uint8Array): boolean =>
  isCrdtEntry(version) && !isRemoval(version) && !isReceiptPage(version) && !isCrdtContentAt(version, 0);

/**
 * Whether the version that begins at this offset is a sum, member or register of a CRDT. It allocates nothing, since a
 * set may have tens of thousands of them.
 */
export function isCrdtContentAt(bytes: Uint8Array, start: number): boolean {
  const flags = bytes[start + 1] ?? 0;
  if (bytes[start] !== FORMAT || (flags & (IS_CRDT_ENTRY | IS_TOMBSTONE)) !== IS_CRDT_ENTRY) return false;
  let tagAt = afterVarint(bytes, start + TIMESTAMP_AT);
  if ((flags & EXPIRES) !== 0) tagAt = afterVarint(bytes, tagAt);
  // After the tag come an empty content type, no metadata, and the time at which the value began.
  return bytes[tagAt] !== RECEIPTS && bytes[afterVarint(bytes, tagAt + 3)] !== EXPIRY_KIND;
}

/** The expiry time. Only for versions of which {@link mayExpire} is true. */
export function expiryIn(version: Uint8Array): number {
  const next = afterVarint(version, TIMESTAMP_AT);
  return varintAt(version, isLinearizable(version) ? afterVarint(version, next) : next);
}

/** Only for linearizable versions. */
export const ballotTimestampOf = (version: Uint8Array): Timestamp => varintAt(version, TIMESTAMP_AT) as Timestamp;

/** When the coordinator accepted the client's write. {@link NO_TIMESTAMP} unless the version is linearizable. */
export const writtenTimestampOf = (version: Uint8Array): Timestamp =>
  isLinearizable(version) ? (varintAt(version, afterVarint(version, TIMESTAMP_AT)) as Timestamp) : NO_TIMESTAMP;

/** Of a linearizable version, and 0 for any other. For a malformed one, at most its length. */
export function receiptCountIn(version: Uint8Array): number {
  if (!isLinearizable(version) || !hasAnyFlag(version, HAS_RECEIPTS)) return 0;
  let at = afterTimes(version);
  if (hasReceiptChunk(version)) at = afterVarint(version, at) + varintAt(version, at);
  // Skips the size of the round, which legacy versions lack.
  if (hasAnyFlag(version, HAS_TIMESTAMPS)) at = afterVarint(version, at);
  return Math.min(varintAt(version, at), version.length);
}

/** The encoded chunk of earlier receipts in a linearizable version, as a view. */
export function receiptChunkIn(version: Uint8Array): Uint8Array | undefined {
  if (!hasReceiptChunk(version)) return undefined;
  const at = afterTimes(version);
  const start = afterVarint(version, at);
  return version.subarray(start, start + varintAt(version, at));
}

/** The offset after the timestamps and the expiry time of a linearizable version. */
function afterTimes(version: Uint8Array): number {
  const at = afterVarint(version, afterVarint(version, TIMESTAMP_AT));
  return mayExpire(version) ? afterVarint(version, at) : at;
}

export function varintAt(version: Uint8Array, first: number): number {
  let number = 0;
  for (let at = afterVarint(version, first) - 1; at >= first; at--)
    number = number * CONTINUED + ((version[at] ?? 0) % CONTINUED);
  return number;
}

export function afterVarint(version: Uint8Array, start: number): number {
  let at = start;
  while ((version[at] ?? 0) >= CONTINUED) at++;
  return at + 1;
}
