import { ByteReader, ByteWriter, bufferOf } from '../../../core/bytes.ts';
import { type Dot, sameDot } from '../../../core/causality/dot.ts';
import type { Sibling } from '../../../core/causality/sibling-list.ts';
import { NO_TIMESTAMP, type Timestamp, timestampMs } from '../../../core/causality/timestamp.ts';
import { RECEIPTS_MS } from '../../../core/idempotency/receipt-quotas.ts';
import { type EncodedReceipt, type Receipt, readReceipts, writeReceipts } from '../../../core/versions/receipt.ts';
import { CLOCK_SKEW_MS_MAX } from './acceptor.ts';
import { RECEIPTS_KEPT, receiptLogOf, receiptsIn } from './linearizable-receipts.ts';

/** Old receipts are dropped after this many new ones. */
const UNDECODED_BATCH = 64;
/** A shared empty map, since most histories are never read. */
const NO_WRITES = new Map<string, Receipt>();

/**
 * The receipts of the writes that led to a version, as far as this node has seen them. It detects retries that come too
 * late for the few receipts in the version itself.
 *
 * Every accept adds to a history, but few are ever read, so receipts are decoded lazily. Until then they are byte
 * strings (latin1): these take a third of the memory of objects, and a `Uint8Array` for each would be an object too.
 */
export class KeyHistory {
  /** By idempotency key, oldest first. */
  private writes = NO_WRITES;
  /** The latest write. */
  private dot: Dot | undefined;
  private timestamp = NO_TIMESTAMP;
  private completeAfter = NO_TIMESTAMP;
  /** The encoded receipts of the first version. */
  private initial = '';
  private initialCount = 0;
  private initialRoundSize = 1;
  /** The encoded receipts after {@link writes}, oldest first. */
  private undecoded: string[] = [];

  /** The approximate number of known writes. */
  get size(): number {
    return this.writes.size + this.undecoded.length + this.initialCount;
  }

  /** Makes this the history of `version`, which need not be later than the previous one. */
  advanceTo(version: Sibling | undefined): this {
    if (this.tryAppend(receiptLogOf(version, 2).receipts)) return this;
    const { receipts, roundSize } = receiptLogOf(version);
    if (this.tryInitialize(receipts, roundSize)) return this;
    this.decode();
    const known = receipts.findIndex((receipt) => this.has(receipt));
    const shared = receipts[known];
    if (shared === undefined) this.restart(receipts, roundSize);
    else if (this.dot !== undefined && !sameDot(shared.dot, this.dot)) this.forgetAfter(shared);
    this.dot = shared?.dot;
    this.timestamp = shared?.timestamp ?? NO_TIMESTAMP;
    for (const receipt of receipts.slice(0, shared === undefined ? receipts.length : known).reverse())
      this.add(receipt);
    this.forgetOld();
    return this;
  }

  /** Fast path for nearly every accept: the version is the latest one, or its direct successor. */
  private tryAppend([own, previous]: readonly EncodedReceipt[]): boolean {
    if (this.dot === undefined || own === undefined) return false;
    const { dot } = own;
    if (sameDot(dot, this.dot)) return true;
    if (previous === undefined || !sameDot(previous.dot, this.dot)) return false;
    this.undecoded.push(toByteString([own]));
    this.dot = dot;
    this.timestamp = own.timestamp;
    if (this.undecoded.length % UNDECODED_BATCH !== 0) return true;
    const [oldest = own] = fromByteString(this.undecoded[0] ?? '');
    if (timestampMs(oldest.timestamp) < timestampMs(this.timestamp) - RECEIPTS_MS) this.decode();
    return true;
  }

  /** Starts an empty history with this version. */
  private tryInitialize(receipts: readonly EncodedReceipt[], roundSize: number): boolean {
    const [own] = receipts;
    if (this.dot !== undefined || this.completeAfter !== NO_TIMESTAMP || own === undefined) return false;
    this.dot = own.dot;
    this.timestamp = own.timestamp;
    this.initial = toByteString(receipts);
    this.initialCount = receipts.length;
    this.initialRoundSize = roundSize;
    return true;
  }

  /** Must precede any query. */
  private decode(): void {
    const { initial, undecoded } = this;
    if (initial !== '') {
      this.initial = '';
      this.initialCount = 0;
      const receipts = fromByteString(initial);
      this.restart(receipts, this.initialRoundSize);
      for (const receipt of [...receipts].reverse()) this.add(receipt);
    }
    if (undecoded.length === 0) return;
    this.undecoded = [];
    for (const receipt of undecoded.flatMap(fromByteString)) this.add(receipt);
    this.forgetOld();
  }

  receiptOf(idempotencyKey: string): Receipt | undefined {
    this.decode();
    return this.writes.get(idempotencyKey);
  }

  /** All later writes are known, as far as they came after the key's first version. */
  get horizon(): Timestamp {
    this.decode();
    return this.completeAfter;
  }

  /** Whether all writes after this version are known. */
  isCompleteSince(version: Sibling | undefined): boolean {
    this.decode();
    const [last] = receiptsIn(version);
    return last === undefined ? this.completeAfter === NO_TIMESTAMP : this.has(last);
  }

  /** Whether all writes proposed after this moment are known, allowing for clock skew. */
  isCompleteSinceTime(moment: Timestamp, nowMs: number): boolean {
    this.decode();
    const completeAfterMs = timestampMs(this.completeAfter);
    // If clocks were set back, timestamps say nothing about time until they catch up. Waiting for that would be worse
    // than applying a write twice.
    const isClockSane = completeAfterMs <= nowMs + CLOCK_SKEW_MS_MAX;
    return (
      this.completeAfter === NO_TIMESTAMP || !isClockSane || completeAfterMs < timestampMs(moment) - CLOCK_SKEW_MS_MAX
    );
  }

  forgetOldest(count: number): void {
    this.decode();
    let left = count;
    for (const receipt of this.writes.values()) {
      if (left-- <= 0) return;
      this.forget(receipt);
    }
  }

  private add(encoded: EncodedReceipt): void {
    const receipt = encoded.decode();
    if (this.writes === NO_WRITES) this.writes = new Map();
    // A write that was applied again, long after the first time, moves to the end.
    this.writes.delete(receipt.idempotencyKey);
    this.writes.set(receipt.idempotencyKey, receipt);
    this.dot = receipt.dot;
    this.timestamp = receipt.timestamp;
  }

  private has({ idempotencyKey, dot }: Receipt): boolean {
    const known = this.writes.get(idempotencyKey);
    return known !== undefined && sameDot(known.dot, dot);
  }

  private restart(receipts: readonly Receipt[], roundSize: number): void {
    this.writes.clear();
    const earliest = receipts.findLast(({ timestamp }) => timestamp !== NO_TIMESTAMP);
    // A version with fewer than the maximum has dropped none.
    const isComplete = receipts.length - roundSize < RECEIPTS_KEPT;
    this.completeAfter = isComplete || earliest === undefined ? NO_TIMESTAMP : earliest.timestamp;
  }

  /** Always keeps as many receipts as a version does, however old. */
  private forgetOld(): void {
    const ms = timestampMs(this.timestamp) - RECEIPTS_MS;
    for (const receipt of this.writes.values()) {
      if (this.writes.size <= RECEIPTS_KEPT + 1 || timestampMs(receipt.timestamp) >= ms) return;
      this.forget(receipt);
    }
  }

  private forget({ idempotencyKey, timestamp }: Receipt): void {
    this.writes.delete(idempotencyKey);
    this.completeAfter = Math.max(
      this.completeAfter,
      timestamp === NO_TIMESTAMP ? this.earliestTimestamp : timestamp,
    ) as Timestamp;
  }

  private get earliestTimestamp(): Timestamp {
    for (const { timestamp } of this.writes.values()) if (timestamp !== NO_TIMESTAMP) return timestamp;
    return NO_TIMESTAMP;
  }

  /** Drops the writes after this one: their version was not chosen. */
  private forgetAfter({ idempotencyKey }: Receipt): void {
    let isAfter = false;
    for (const key of this.writes.keys()) {
      if (isAfter) this.writes.delete(key);
      isAfter ||= key === idempotencyKey;
    }
  }
}

const scratch = new ByteWriter();

function toByteString(receipts: readonly EncodedReceipt[]): string {
  writeReceipts(scratch.reset(), receipts);
  return bufferOf(scratch.view()).toString('latin1');
}

const fromByteString = (text: string): readonly EncodedReceipt[] =>
  readReceipts(new ByteReader(Buffer.from(text, 'latin1')));
