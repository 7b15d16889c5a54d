/** Adds the receipts of one write to the pages of its actor. A write rewrites one page; each page expires as a whole. */

import type { Dot } from '../causality/dot.ts';
import type { Timestamp } from '../causality/timestamp.ts';
import { type ReceiptPage, receiptsVersion } from './entries.ts';
import { type OperationReceipt, type ReceiptFields, ReceiptList } from './receipt-list.ts';

export interface NewReceipt extends Pick<OperationReceipt, 'fingerprint' | 'digest'> {
  readonly expiresMs: number;
  /**
   * What it says for the hiding of duplicate entries. Undefined: nothing, as before folder format 8. `unchecked`: the
   * write may be the late duplicate of an acknowledged one, since it has not read or does not wait for a majority.
   */
  readonly standing?: 'checked' | 'unchecked' | undefined;
}

export interface ReceiptedWrite {
  /** Its first dot. */
  readonly dot: Dot;
  /** How many dots it has, beside that of the page. */
  readonly dots: number;
  readonly timestamp: Timestamp;
  readonly nowMs: number;
  readonly receipt: NewReceipt;
}

/** The new page, and the dot of the one that it continues. The write gets one receipt for each of `fields`. */
export function pageWith(
  pages: readonly ReceiptPage[],
  { dot, dots, timestamp, nowMs, receipt }: ReceiptedWrite,
  fields: readonly ReceiptFields[],
): { readonly version: Uint8Array; readonly replaced: readonly Dot[] } {
  const { fingerprint, digest } = receipt;
  const { counter } = dot;
  // An expired page is not continued: another owner may be folding its duplicates.
  const open = pages.find(
    ({ sibling, list, expiresMs = 0 }) => sibling.dot.actor === dot.actor && expiresMs > nowMs && list.hasRoom,
  );
  const added = fields.map(({ by, field, since, previous }) => ({
    fingerprint,
    digest,
    counter,
    dots,
    by,
    field,
    since,
    previous,
  }));
  const latest = Math.max(timestamp, open?.timestamp ?? timestamp) as Timestamp;
  const expiresMs = Math.max(receipt.expiresMs, open?.expiresMs ?? 0);
  const list = open?.list ?? ReceiptList.empty();
  const version = receiptsVersion(list.plus(added), latest, expiresMs);
  return { version, replaced: open === undefined ? [] : [open.sibling.dot] };
}
