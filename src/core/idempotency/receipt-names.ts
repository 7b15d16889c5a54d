import type { EncodedReceipt } from '../versions/receipt.ts';

/** Comparing the bytes of so few receipts is faster than decoding their names. */
const COMPARED_MAX = 16;

/** A set of receipts, in which the attempts of one write count as one. A key may have a thousand to look up in it. */
export class ReceiptNames {
  private readonly first: EncodedReceipt[] = [];
  private others: Set<string> | undefined;

  constructor(receipts: readonly EncodedReceipt[] = []) {
    for (const receipt of receipts) this.add(receipt);
  }

  get size(): number {
    return this.first.length + (this.others?.size ?? 0);
  }

  add(receipt: EncodedReceipt): void {
    if (this.first.some((one) => one.isSameWrite(receipt))) return;
    if (this.first.length < COMPARED_MAX) this.first.push(receipt);
    else {
      this.others ??= new Set();
      this.others.add(receipt.idempotencyKey);
    }
  }

  has(receipt: EncodedReceipt): boolean {
    for (const one of this.first) if (one.isSameWrite(receipt)) return true;
    return this.others?.has(receipt.idempotencyKey) ?? false;
  }
}
