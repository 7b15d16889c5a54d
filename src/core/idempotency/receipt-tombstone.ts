import type { Timestamp } from '../causality/timestamp.ts';
import type { EncodedReceipt } from '../versions/receipt.ts';
import { encodeVersion, NO_CONTENT, type Winner } from '../versions/version.ts';

interface Timestamped {
  readonly timestamp: Timestamp;
}

interface ReceiptTombstone {
  /** The version that goes. */
  readonly replaced: Timestamped;
  /** The versions that stay beside the tombstone. */
  readonly survivors: readonly Timestamped[];
  readonly rank: Timestamp;
  readonly receipts: readonly EncodedReceipt[];
  readonly expiresMs: number;
  readonly replacedWinner?: Winner;
}

/**
 * A tombstone that only keeps the receipts of a version that goes, or its place as a winner.
 *
 * No client has deleted anything, so it must hide no survivor, even if the bucket is set to LWW later. So it has the
 * timestamp of the replaced version, or else the last one before those of all survivors.
 */
export function receiptTombstone({ replaced, survivors, ...fields }: ReceiptTombstone): Uint8Array {
  const earliestSurvivor = Math.min(...survivors.map(({ timestamp }) => timestamp));
  const timestamp = Math.max(0, Math.min(replaced.timestamp, earliestSurvivor - 1)) as Timestamp;
  return encodeVersion({ ...NO_CONTENT, ...fields, timestamp, isTombstone: true });
}
