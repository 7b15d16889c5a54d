import {
  derivationOf,
  LONG_LIST,
  NO_SIBLINGS,
  type Sibling,
  type Siblings,
  spliced,
} from '../causality/sibling-list.ts';
import { NO_TIMESTAMP, type Timestamp } from '../causality/timestamp.ts';
import {
  hasCrdtEntries,
  isCollectable,
  isCrdtContentAt,
  isCrdtEntry,
  isReceiptPage,
  isRemoval,
} from './encoded-version.ts';
import { contentBytesOf, timestampOf } from './version.ts';

export interface SiblingStats {
  /** The number of siblings that are not CRDT entries. */
  readonly values: number;
  /** Those that may go without a write that covers them. */
  readonly collectable: Siblings;
  /** Removals and pages of receipts, which stay when a CRDT is deleted. All of them are `collectable`. */
  readonly bookkeeping: Siblings;
  /** The total size of the versions. */
  readonly bytes: number;
  /** The size of the sums, members and registers of CRDTs. */
  readonly crdtBytes: number;
  /** No CRDT entry has a later timestamp. In a long list, it may be that of an entry which has gone. */
  readonly crdtTimestamp: Timestamp;
}

const cache = new WeakMap<Siblings, SiblingStats>();

/** Cached and updated incrementally for long lists, since a set may have tens of thousands of members. */
export function statsOf(siblings: Siblings): SiblingStats {
  if (siblings.length < LONG_LIST) return computeStats(siblings);
  const stats = knownStats(siblings) ?? computeStats(siblings);
  cache.set(siblings, stats);
  return stats;
}

/** The cached ones, or those of the list from which this one was made, with that change. */
function knownStats(siblings: Siblings): SiblingStats | undefined {
  const cached = cache.get(siblings);
  if (cached !== undefined) return cached;
  const derivation = derivationOf(siblings);
  const stats = derivation && knownStats(derivation.before);
  if (derivation === undefined || stats === undefined) return undefined;
  const [less, more] = [computeStats(derivation.removed), computeStats(derivation.added)];
  return {
    values: stats.values - less.values + more.values,
    collectable: spliced(stats.collectable, less.collectable, more.collectable),
    bookkeeping: spliced(stats.bookkeeping, less.bookkeeping, more.bookkeeping),
    bytes: stats.bytes - less.bytes + more.bytes,
    crdtBytes: stats.crdtBytes - less.crdtBytes + more.crdtBytes,
    crdtTimestamp: Math.max(stats.crdtTimestamp, more.crdtTimestamp) as Timestamp,
  };
}

/** The siblings that are not CRDT entries. Hot path of every request. */
export function valuesIn(siblings: Siblings): Siblings {
  if (!hasCrdtEntries(siblings)) return siblings;
  return statsOf(siblings).values === 0 ? NO_SIBLINGS : siblings.filter(({ version }) => !isCrdtEntry(version));
}

export const crdtEntriesIn = (siblings: Siblings): Siblings => siblings.filter(({ version }) => isCrdtEntry(version));

/** The size of a CRDT's entries, without its receipts, its removals and the entry for its expiry. */
export const crdtBytes = (siblings: Siblings): number => statsOf(siblings).crdtBytes;

/** The size of the clients' data, without timestamps, receipts and tombstones. Even an empty value is above 0. */
export function contentBytes(siblings: Siblings): number {
  let bytes = hasCrdtEntries(siblings) ? crdtBytes(siblings) : 0;
  for (const { version } of valuesIn(siblings)) bytes += contentBytesOf(version);
  return bytes;
}

function computeStats(siblings: Siblings): SiblingStats {
  let values = 0;
  let bytes = 0;
  let crdtBytes = 0;
  let crdtTimestamp = NO_TIMESTAMP;
  let collectable: Sibling[] | undefined;
  let bookkeeping: Sibling[] | undefined;
  for (const sibling of siblings) {
    const { version } = sibling;
    if (!isCrdtEntry(version)) values++;
    else {
      if (isCrdtContentAt(version, 0)) crdtBytes += version.length;
      crdtTimestamp = Math.max(crdtTimestamp, timestampOf(version)) as Timestamp;
    }
    if (isCollectable(version)) {
      collectable ??= [];
      collectable.push(sibling);
      if (isRemoval(version) || isReceiptPage(version)) {
        bookkeeping ??= [];
        bookkeeping.push(sibling);
      }
    }
    bytes += version.length;
  }
  return {
    values,
    collectable: collectable ?? NO_SIBLINGS,
    bookkeeping: bookkeeping ?? NO_SIBLINGS,
    bytes,
    crdtBytes,
    crdtTimestamp,
  };
}
