/**
 * A key keeps up to a thousand marked receipts (rule retries-stay-remembered), which no write should copy or send. So a
 * write that would inherit many *seals* them in a page: a tombstone of its own, which never changes.
 *
 * - No context covers a page, and merges unite the pages of both sides. A write sends only their dots. Each owner
 *   drops a page by itself, once its marks are spent.
 * - A page has only receipts of writes that later ones have replaced. So it hides every copy of these, and never has to
 *   choose between two: a write's own receipt stays in its version.
 */

import { ByteReader, ByteWriter, bufferOf } from '../bytes.ts';
import { NO_TIMESTAMP, type Timestamp, timestampMs } from '../causality/timestamp.ts';
import { type EncodedReceipt, NO_RECEIPTS, readReceipts, writeReceipts } from '../versions/receipt.ts';
import { encodeVersion, NO_CONTENT, type VersionHead } from '../versions/version.ts';
import { ReceiptNames } from './receipt-names.ts';
import { RECEIPTS_MS, RETRIES_MAX } from './receipt-quotas.ts';

/** A version carries fewer marks than this, and a key with all its retries about thirty pages. */
export const PAGE_MARKS = 32;

type MaybePage = Pick<VersionHead, 'marks'>;

/** `rank` is that of the write that seals the marks. The page ranks just below it. */
export function encodeMarkPage(receipts: readonly EncodedReceipt[], rank: Timestamp): Uint8Array {
  const out = new ByteWriter();
  writeReceipts(out, receipts);
  return encodeVersion({
    ...NO_CONTENT,
    // Under LWW, a later timestamp would hide values.
    timestamp: NO_TIMESTAMP,
    rank: (rank - 1) as Timestamp,
    expiresMs: Math.max(...receipts.map(({ timestamp }) => timestampMs(timestamp))) + RECEIPTS_MS,
    isTombstone: true,
    receipts: NO_RECEIPTS,
    marks: out.view(),
  });
}

/** Empty for any other version. */
export const marksIn = ({ marks }: MaybePage): readonly EncodedReceipt[] =>
  marks === undefined ? NO_RECEIPTS : readReceipts(new ByteReader(marks));

/** Decodes a page only if the name occurs in its bytes. */
export function markNamed(page: MaybePage, name: string): EncodedReceipt | undefined {
  if (page.marks === undefined || !bufferOf(page.marks).includes(name)) return undefined;
  return marksIn(page).find((mark) => mark.hasName(name));
}

/** The pages that go without proof once they have expired, because later ones fill the quota of marks. */
export function evictedPages<Page extends Pick<VersionHead, 'marks' | 'expiresMs'>>(all: readonly Page[]): Page[] {
  const pages = all.filter(({ marks }) => marks !== undefined).sort((a, b) => (b.expiresMs ?? 0) - (a.expiresMs ?? 0));
  // Owners that seal at the same time put one mark in several pages.
  const later = new ReceiptNames();
  return pages.filter((page) => {
    if (later.size >= RETRIES_MAX) return true;
    for (const mark of marksIn(page)) later.add(mark);
    return false;
  });
}
