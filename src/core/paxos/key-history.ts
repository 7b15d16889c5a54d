import { ByteReader, bufferOf } from '../bytes.ts';
import { type Actor, type Dot, sameDot } from '../causality/dot.ts';
import type { Sibling } from '../causality/sibling-list.ts';
import { NO_TIMESTAMP, type Timestamp, timestampMs } from '../causality/timestamp.ts';
import {
  afterReceipts,
  dotInReceipt,
  firstReceiptIn,
  receiptCountIn,
  roundOffset,
  timestampBefore,
} from '../kinds/encoded-version.ts';
import { type Receipt, readReceipt, readReceipts } from '../kinds/receipt.ts';
import { RECEIPTS_MS } from '../kinds/receipts.ts';
import { CLOCK_SKEW_MS_MAX } from './acceptor.ts';
import { RECEIPTS_KEPT, receiptLogOf, receiptsIn } from './linearizable-receipts.ts';

/** After this many new receipts, the history checks whether it can drop some. */
const UNDECODED_BATCH = 64;
/** A shared empty map, since most histories are never read. */
const NO_WRITES = new Map<string, Receipt>();

/**
 * The writes that have led to a version, as far as a node knows: those of which the version has receipts, and those before them that the node has seen
 * with earlier versions. A version has few receipts, as it is sent and stored with each write, and a client may repeat its write much later.
 *
 * Each vote of an owner adds to a history, but few are ever read. So receipts stay encoded, as latin1 strings, which take a third of the memory of
 * objects.
 */
export class KeyHistory {
  /** By `Idempotency-Key`, the earliest first. */
  private writes = NO_WRITES;
  /** The latest write. */
  private dot: Dot | undefined;
  private timestamp = NO_TIMESTAMP;
  /** All writes with a later stamp are known. */
  private completeAfter = NO_TIMESTAMP;
  /** The receipts of the version with which the history begins, from {@link roundOffset}. */
  private initial = '';
  private initialCount = 0;
  /** The receipts of the versions after that, the earliest first. They follow {@link writes}, and all are of the actor of {@link dot}. */
  private undecoded: string[] = [];

  /** The approximate number of known writes. */
  get size(): number {
    return this.writes.size + this.undecoded.length + this.initialCount;
  }

  /** Makes this the history of that version, which need not be later than the one before. */
  advanceTo(version: Sibling | undefined): this {
    if (version !== undefined && (this.tryAppend(version.version) || this.tryInitialize(version.version))) return this;
    this.decode();
    const { receipts, roundSize } = receiptLogOf(version);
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

  /** Fast path for nearly every vote: the version is the latest one, or the one right after it, which is added. */
  private tryAppend(version: Uint8Array): boolean {
    if (this.dot === undefined || roundOffset(version) === 0) return false;
    const own = firstReceiptIn(version);
    const dot = dotInReceipt(version, own);
    if (sameDot(dot, this.dot)) return true;
    const end = afterReceipts(version, own, 1);
    if (receiptCountIn(version) === 1 || !sameDot(dotInReceipt(version, end), this.dot)) return false;
    if (dot.actor !== this.dot.actor && this.undecoded.length > 0) this.decode();
    this.undecoded.push(textOf(version, own, end));
    this.dot = dot;
    this.timestamp = timestampBefore(version, end);
    const [oldest = ''] = this.undecoded;
    const isLong = this.undecoded.length % UNDECODED_BATCH === 0;
    if (isLong && timestampMs(readReceipt(sourceOf(oldest)).timestamp) < timestampMs(this.timestamp) - RECEIPTS_MS)
      this.decode();
    return true;
  }

  /** Whether this is the first version of the history, which has been empty. */
  private tryInitialize(version: Uint8Array): boolean {
    if (this.dot !== undefined || this.completeAfter !== NO_TIMESTAMP || roundOffset(version) === 0) return false;
    const count = receiptCountIn(version);
    const own = firstReceiptIn(version);
    this.dot = dotInReceipt(version, own);
    this.timestamp = timestampBefore(version, afterReceipts(version, own, 1));
    this.initial = textOf(version, roundOffset(version), afterReceipts(version, own, count));
    this.initialCount = count;
    return true;
  }

  /** Decodes the receipts. Call it before any query. */
  private decode(): void {
    const { initial, undecoded } = this;
    if (initial !== '') {
      this.initial = '';
      this.initialCount = 0;
      const source = sourceOf(initial);
      const roundSize = source.varint();
      const receipts = readReceipts(source);
      this.restart(receipts, roundSize);
      for (const receipt of [...receipts].reverse()) this.add(receipt);
    }
    if (undecoded.length === 0) return;
    this.undecoded = [];
    for (const receipt of undecoded) this.add(readReceipt(sourceOf(receipt)));
    this.forgetOld();
  }

  receiptOf(idempotencyKey: string): Receipt | undefined {
    this.decode();
    return this.writes.get(idempotencyKey);
  }

  /**
   * As {@link receiptOf}, for a write that `own` has not proposed, and whose name is ASCII. It decodes nothing while that actor coordinates all
   * writes to the key.
   */
  receiptByOther(name: string, own: Actor): Receipt | undefined {
    const mayBeEncoded = this.initial.includes(name) || (this.undecoded.length > 0 && this.dot?.actor !== own);
    return mayBeEncoded ? this.receiptOf(name) : this.writes.get(name);
  }

  /** Whether all writes are known that have followed this version. */
  isCompleteSince(version: Sibling | undefined): boolean {
    this.decode();
    const [last] = receiptsIn(version);
    return last === undefined ? this.completeAfter === NO_TIMESTAMP : this.has(last);
  }

  /** Whether all writes are known that were proposed after this moment, whatever the difference between the nodes' clocks. */
  isCompleteSinceTime(moment: Timestamp, nowMs: number): boolean {
    this.decode();
    const completeAfterMs = timestampMs(this.completeAfter);
    // If the clocks of the nodes were set back, stamps say nothing about time until the clocks have caught up. Waiting for that would be worse than a
    // write that is applied twice.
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

  private add(receipt: Receipt): void {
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
    // With fewer earlier ones than a version keeps, it has all.
    const isComplete = receipts.length - roundSize < RECEIPTS_KEPT;
    this.completeAfter = isComplete || earliest === undefined ? NO_TIMESTAMP : earliest.timestamp;
  }

  /** Versions have receipts of their latest writes, however old these are. */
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

  /** Drops the writes after this one: their version has lost to another. */
  private forgetAfter({ idempotencyKey }: Receipt): void {
    let isAfter = false;
    for (const name of this.writes.keys()) {
      if (isAfter) this.writes.delete(name);
      isAfter ||= name === idempotencyKey;
    }
  }
}

const textOf = (version: Uint8Array, start: number, end: number): string =>
  bufferOf(version).toString('latin1', start, end);
const sourceOf = (text: string): ByteReader => new ByteReader(Buffer.from(text, 'latin1'));
