import { StoreError } from '../../platform/contracts/errors.ts';

export interface Holder {
  heldBytes: number;
}

/** A client that transfers nothing for this fraction of `progressMs` is stalled: 2 s by default. */
export const STALL_SHARE = 0.2;
/** Bodies up to this size may use a reserved share of the budget, so that slow readers do not block most writes. */
export const SMALL_BYTES = 64 * 1024;
export const LARGE_SHARE = 15 / 16;

/**
 * A memory budget for request bodies and their operations, until they have a response, and for responses, until they
 * are read. A single body or batch may exceed it while nothing else is held, so that each legal request can be served.
 * When it is exhausted, responses to stalled clients are aborted first, and only then is the new body rejected.
 */
export class BodyBudget {
  rejected = 0;
  /** Aborts the response that has been stalled for longest. False if all clients are reading. */
  evictSlowest: () => boolean = () => false;
  private bodyBytes = 0;
  /** The part of `bodyBytes` that belongs to requests which wait for their turn. */
  private queuedBytes = 0;

  constructor(private readonly bytesMax: number) {}

  get heldBytes(): number {
    return this.bodyBytes;
  }

  /** `share`: the part of the budget that may be used, this body included. Errors: `overloaded`. */
  take(holder: Holder, bytes: number, share = bytes > SMALL_BYTES ? LARGE_SHARE : 1): void {
    if (!this.makeRoom(bytes, share)) {
      this.rejected++;
      throw new StoreError('overloaded', 'request bodies and unread responses use too much memory');
    }
    this.bodyBytes += bytes;
    holder.heldBytes += bytes;
  }

  /** Adds to a body that has `bytes` so far. It is judged as a whole, by its new size. Errors: `overloaded`. */
  grow(holder: Holder, bytes: number, addedBytes: number): void {
    this.hold(holder, holder.heldBytes - bytes);
    this.take(holder, bytes + addedBytes);
  }

  /** Adds to what a request holds, and always succeeds if it is alone: a retry would do no better. Errors: `overloaded`. */
  takeMore(holder: Holder, bytes: number): void {
    if (this.bodyBytes === holder.heldBytes) this.hold(holder, holder.heldBytes + bytes);
    else this.take(holder, bytes);
  }

  /** Whether the bytes fit into this share of the budget. */
  fits(bytes: number, share: number): boolean {
    return this.bodyBytes === 0 || this.bodyBytes + bytes <= this.limitOf(share);
  }

  /** The same, once stalled clients are evicted. */
  makeRoom(bytes: number, share: number): boolean {
    while (!this.fits(bytes, share)) if (!this.evictSlowest()) return false;
    return true;
  }

  /** Counts the holder's body as queued until its turn comes. */
  async whileQueued<T>({ heldBytes }: Holder, turn: Promise<T>): Promise<T> {
    this.queuedBytes += heldBytes;
    try {
      return await turn;
    } finally {
      this.queuedBytes -= heldBytes;
    }
  }

  /** Sets the bytes held for the request whatever the budget is, because its response has already been started. */
  hold(holder: Holder, bytes: number): void {
    this.bodyBytes += bytes - holder.heldBytes;
    holder.heldBytes = bytes;
  }

  release(holder: Holder): void {
    this.hold(holder, 0);
  }

  /** Evicts clients until the bytes that could not be rejected fit into the budget. */
  enforceLimit(): void {
    while (this.bodyBytes > this.bytesMax && this.evictSlowest());
  }

  /** Smaller shares grow by the queued bodies, up to {@link LARGE_SHARE}, or a bulk load would end others' streams. */
  private limitOf(share: number): number {
    const shareBytes = share * this.bytesMax;
    return Math.max(shareBytes, Math.min(shareBytes + this.queuedBytes, LARGE_SHARE * this.bytesMax));
  }
}
