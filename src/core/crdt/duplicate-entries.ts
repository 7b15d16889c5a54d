/**
 * Finds members and registers that the duplicate of an operation has written, and that a removal has missed (rule
 * attempts-end-together).
 *
 * Several owners may each apply one operation. The like entries of these attempts are *twins*. A client removes those
 * that it has read, and another twin may arrive afterwards.
 *
 * Law: an entry is hidden if one of its twins is gone, and
 * 1. its attempt has replaced nothing, or the same entries as the attempt of that twin;
 * 2. its value had begun when that twin was written, so the twin has not gone by expiring;
 * 3. it was written while the receipt of that twin was valid;
 * 4. no receipt is that of an unchecked write.
 *
 * Why 1? A twin also goes when another operation replaces it. Two clients add `tea` at one owner, and retry at another
 * in the other order. Each surviving entry has then lost its twin, and has replaced the twin of the other. With this
 * condition, whatever has replaced a twin lies deeper in the order of replacements than the hidden entry. So every chain
 * of hidden entries ends at one that is shown, or at a client's removal.
 *
 * Why 4? Without a majority, the late duplicate of an earlier removal is applied again, and may take a twin that its
 * client never meant to remove.
 *
 * No merge drops a hidden entry, since a hint may bring a receipt before its entry. An owner deletes it with a write,
 * once the receipts have expired and that time is stable.
 */

import { compareDots, type Dot } from '../causality/dot.ts';
import type { Sibling } from '../causality/sibling-list.ts';
import { timestampMs } from '../causality/timestamp.ts';
import { bisect, groupedBy, groupsBy } from '../lists.ts';
import { type DecodedEntries, type DecodedEntry, entryName, type ReceiptPage, valuesOf } from './entries.ts';
import { type AttemptRecord, attemptRecordIn, fieldHash, repeatedReceipts } from './receipt-list.ts';

interface Attempt extends AttemptRecord {
  /** Equal for the attempts of one operation. */
  readonly operation: string;
  readonly page: ReceiptPage;
  /** Its members and registers that are left, by name. */
  readonly entries: ReadonlyMap<string, readonly DecodedEntry[]>;
}

/** An entry of the attempt `own`, whose twin in the attempt `twin` is gone. */
interface Survivor {
  readonly entry: DecodedEntry;
  readonly own: Attempt;
  readonly twin: Attempt;
}

const NOTHING_REPLACED = 0;
const NONE: readonly never[] = [];
const NO_SIBLINGS: ReadonlySet<Sibling> = new Set();

/** The value of {@link AttemptRecord.replaced} for these dots, in any order. */
export function hashOfReplaced(dots: readonly Dot[]): number {
  if (dots.length === 0) return NOTHING_REPLACED;
  const names = dots.toSorted(compareDots).map(({ actor, counter }) => `${actor}.${counter}`);
  return fieldHash(names.join()) || NOTHING_REPLACED + 1;
}

/**
 * The entries must ascend by dot, and lack those that a waiting removal has taken. `among`: finds only those for which
 * such a page has the receipt of their attempt, or of their twin's.
 */
export function hiddenEntries(decoded: DecodedEntries, among = (_page: ReceiptPage) => true): ReadonlySet<Sibling> {
  const survivors = allSurvivors(decoded);
  if (survivors.length === 0 || uncheckedPage(decoded) !== undefined) return NO_SIBLINGS;
  const chosen = survivors.filter(({ own, twin }) => among(own.page) || among(twin.page));
  return new Set(chosen.map(({ entry }) => entry.sibling));
}

/** The pages of receipts without which an entry would be shown again, or would be hidden. */
export function decidingPages(decoded: DecodedEntries): ReadonlySet<Sibling> {
  const survivors = allSurvivors(decoded);
  if (survivors.length === 0) return NO_SIBLINGS;
  const unchecked = uncheckedPage(decoded);
  const pages = unchecked === undefined ? survivors.flatMap(({ own, twin }) => [own.page, twin.page]) : [unchecked];
  return new Set(pages.map(({ sibling }) => sibling));
}

/** One such page is enough. All owners choose the same, or each could drop the one that another keeps. */
const uncheckedPage = ({ receipts }: DecodedEntries): ReceiptPage | undefined =>
  receipts.findLast(({ list }) => list.hasUncheckedWrite);

/** The entries for which conditions 1 to 3 hold. */
function allSurvivors(decoded: DecodedEntries): readonly Survivor[] {
  const { entries, receipts } = decoded;
  if (receipts.length < 2 || !entries.some(mayHaveTwin)) return NONE;
  const operations = groupsBy(repeatedAttempts(decoded), ({ operation }) => operation);
  const survivors = operations.flatMap((attempts) =>
    attempts.flatMap((own) => attempts.flatMap((twin) => survivorsOf(own, twin))),
  );
  if (survivors.length === 0) return NONE;
  const beginnings = beginningsOf(entries);
  return survivors.filter(({ entry, twin }) => (beginnings.get(entry) ?? Infinity) <= timestampMs(twin.timestamp));
}

const mayHaveTwin = ({ entry }: DecodedEntry): boolean => entry.kind === 'member' || entry.kind === 'register';

/** Empty unless conditions 1 and 3 hold. */
function survivorsOf(own: Attempt, twin: Attempt): readonly Survivor[] {
  if (own.replaced !== NOTHING_REPLACED && own.replaced !== twin.replaced) return NONE;
  if (timestampMs(own.timestamp) >= (twin.page.expiresMs ?? 0)) return NONE;
  const left = [...own.entries].flatMap(([name, entries]) => (twin.entries.has(name) ? NONE : entries));
  return left.map((entry) => ({ entry, own, twin }));
}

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
