/**
 * Receipts that a merge would lose (rule idempotent-retries).
 *
 * A write inherits the receipts of the siblings that its coordinator holds, and a few from its client's context. If
 * the coordinator has missed a sibling that the context covers, the write may lack some of that sibling's receipts, and
 * a retry of those writes would pass for a new one. So an owner that sees the sibling go keeps them in a tombstone of
 * its own. A write that a majority had is then still known to every majority. That includes a replica that is still
 * being filled or repaired: it may serve before any other owner has seen both the sibling and the write that replaces it.
 */

import type { Sibling, Siblings } from '../causality/sibling-list.ts';
import { timestampMs } from '../causality/timestamp.ts';
import { isCrdtEntry, isLinearizable, isPlain } from '../versions/encoded-version.ts';
import type { EncodedReceipt } from '../versions/receipt.ts';
import { withHead } from '../versions/version.ts';
import { RECEIPTS_MS } from './receipt-quotas.ts';
import { receiptTombstone } from './receipt-tombstone.ts';
import { lostReceipts, receiptsStillDue } from './receipts.ts';

const NONE: readonly Uint8Array[] = [];

/**
 * Tombstones with those receipts of `gone` that none of `kept` has, as long as a delete would keep them.
 *
 * Each has the rank of the sibling that it stands for, so it beats only other copies of the writes that this one had.
 */
export function tombstonesOfOrphans(gone: Siblings, kept: Siblings, nowMs: number): readonly Uint8Array[] {
  if (gone.every(({ version }) => isPlain(version)) || !gone.every(isValue) || !kept.every(isValue)) return NONE;
  const [replaced, heirs] = [gone.map(withHead), kept.map(withHead)];
  const orphans = replaced.map(({ receipts }) => lostReceipts(receipts, heirs).filter((one) => endMsOf(one) > nowMs));
  if (orphans.every(({ length }) => length === 0)) return NONE;
  const due = receiptsStillDue([...replaced, ...heirs]);
  return replaced.flatMap((one, at) => {
    const receipts = orphans[at]?.filter((receipt) => due.has(receipt)) ?? [];
    if (receipts.length === 0) return [];
    const expiresMs = Math.max(...receipts.map(endMsOf));
    return receiptTombstone({ replaced: one, survivors: heirs, rank: one.rank, receipts, expiresMs });
  });
}

const isValue = ({ version }: Sibling): boolean => !isCrdtEntry(version) && !isLinearizable(version);

/**
 * When a receipt may go. That counts from its write and not from now, or owners would renew each other's tombstones.
 */
const endMsOf = (receipt: EncodedReceipt): number => timestampMs(receipt.timestamp) + RECEIPTS_MS;
