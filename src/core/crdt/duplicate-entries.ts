/**
 * Finds members and registers that the duplicate of an operation has written, and that a removal has missed (rule
 * attempts-end-together).
 *
 * Several owners may each apply one operation. The like entries of these attempts are *twins*. A client removes those
 * that it has read, and another twin may arrive afterwards.
 *
 * Law: the twins that are left are hidden if each of them has a twin that is gone, such that
 * 1. that twin is later than the entry and all that it stands for ({@link AttemptRecord.begunBy}); or the entry's
 *    attempt has replaced nothing, or the same entries as the attempt of that twin;
 * 2. its value had begun when that twin was written, so the twin has not gone by expiring;
 * 3. it was written while the receipt of that twin was valid;
 * 4. no receipt is that of an unchecked write.
 *
 * Why 1? A twin also goes when another operation replaces it. Two clients add `tea` at one owner, and retry at another
 * in the other order. Each surviving entry has then lost its twin, and has replaced the twin of the other. No write
 * replaces a later one. So with this condition, whatever has replaced a twin is later than the hidden entry's
 * predecessors, or lies deeper in the order of replacements. Every chain of hidden entries thus ends at one that is
 * shown, or at a client's removal.
 *
 * Why not hide every twin of an operation that a removal has seen? A late attempt may have replaced an addition that
 * followed the removal, and is all that is left of it.
 *
 * Why all or none? An owner deletes hidden entries. A twin that was still shown would take that for a removal.
 *
 * Why 4? Without a majority, the late duplicate of an earlier removal is applied again, and may take a twin that its
 * client never meant to remove.
 */

import { compareDots, type Dot } from '../causality/dot.ts';
import { timestampMs } from '../causality/timestamp.ts';
import { bisect, groupedBy, groupsBy } from '../lists.ts';
import { NOTHING_REPLACED } from './attempt-record.ts';
import { type DecodedEntries, type DecodedEntry, entryName, type ReceiptPage, valuesOf } from './entries.ts';
import { type AttemptRecord, attemptRecordIn, repeatedReceipts } from './receipt-list.ts';

/** The twins that are left of one member or register. */
export interface Survivors {
  readonly entries: readonly DecodedEntry[];
  /** With the receipts of their attempts, and of those whose twins are gone. */
  readonly pages: readonly ReceiptPage[];
}

interface Attempt extends AttemptRecord {
  /** Equal for the attempts of one operation. */
  readonly operation: string;
  readonly page: ReceiptPage;
  /** Its members and registers that are left, by name. */
  readonly entries: ReadonlyMap<string, readonly DecodedEntry[]>;
}

const NONE: readonly never[] = [];

/**
 * The twins for which conditions 1 to 3 hold. The entries must ascend by dot, and lack those that a waiting removal has
 * taken.
 */
export function survivingTwins(decoded: DecodedEntries): readonly Survivors[] {
  const { entries, receipts } = decoded;
  if (receipts.length < 2 || !entries.some(mayHaveTwin)) return NONE;
  let beginnings: ReadonlyMap<DecodedEntry, number> | undefined;
  const beganMs = (entry: DecodedEntry): number => {
    beginnings ??= beginningsOf(entries);
    return beginnings.get(entry) ?? Infinity;
  };
  return groupsBy(repeatedAttempts(decoded), ({ operation }) => operation).flatMap((attempts) => {
    const names = new Set(attempts.flatMap((attempt) => [...attempt.entries.keys()]));
    return [...names].flatMap((name) => survivorsOf(name, attempts, beganMs) ?? NONE);
  });
}

/** A page that breaks condition 4. All owners choose the same, or each could drop the one that another keeps. */
export const uncheckedPage = ({ receipts }: DecodedEntries): ReceiptPage | undefined =>
  receipts.findLast(({ list }) => list.hasUncheckedWrite);

function survivorsOf(
  name: string,
  attempts: readonly Attempt[],
  beganMs: (entry: DecodedEntry) => number,
): Survivors | undefined {
  const gone = attempts.filter(({ entries }) => !entries.has(name));
  const entriesOf = ({ entries }: Attempt): readonly DecodedEntry[] => entries.get(name) ?? NONE;
  const isEnded = (own: Attempt, entry: DecodedEntry): boolean =>
    gone.some((twin) => endsWith(own, twin) && beganMs(entry) <= timestampMs(twin.timestamp));
  if (!attempts.every((own) => entriesOf(own).every((entry) => isEnded(own, entry)))) return undefined;
  return { entries: attempts.flatMap(entriesOf), pages: attempts.map(({ page }) => page) };
}

/** Conditions 1 and 3. */
function endsWith(own: Attempt, twin: Attempt): boolean {
  if (timestampMs(own.timestamp) >= (twin.page.expiresMs ?? 0)) return false;
  const isEarlier = own.begunBy !== undefined && own.begunBy < twin.timestamp;
  return isEarlier || own.replaced === NOTHING_REPLACED || own.replaced === twin.replaced;
}

const mayHaveTwin = ({ entry }: DecodedEntry): boolean => entry.kind === 'member' || entry.kind === 'register';

function repeatedAttempts({ entries, receipts }: DecodedEntries): readonly Attempt[] {
  const indexOf = (dot: Dot): number =>
    bisect(entries.length, (at) => compareDots(entries[at]?.sibling.dot ?? dot, dot) < 0);
  return repeatedReceipts(receipts).flatMap(({ page, receipt }) => {
    const record = attemptRecordIn(receipt);
    if (record === undefined) return NONE;
    const { fingerprint, digest, counter, dots } = receipt;
    const { actor } = page.sibling.dot;
    const written = entries.slice(indexOf({ actor, counter }), indexOf({ actor, counter: counter + dots }));
    const byName = groupedBy(written.filter(mayHaveTwin), nameOf);
    return { ...record, operation: `${fingerprint} ${digest}`, page, entries: byName };
  });
}

const nameOf = ({ entry }: DecodedEntry): string =>
  entryName(entry.field, entry.kind === 'member' ? entry.member : undefined);

/** When the value of each entry began. */
function beginningsOf(entries: readonly DecodedEntry[]): ReadonlyMap<DecodedEntry, number> {
  const beginnings = new Map<DecodedEntry, number>();
  for (const value of valuesOf(entries)) {
    const beganMs = value.reduce((earliestMs, { sinceMs }) => Math.min(earliestMs, sinceMs), Infinity);
    for (const one of value) beginnings.set(one, beganMs);
  }
  return beginnings;
}
