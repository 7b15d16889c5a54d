import { ByteReader, bufferOf } from '../bytes.ts';
import { type Actor, type Dot, sameDot } from '../causality/dot.ts';
import type { Sibling } from '../causality/sibling-list.ts';
import { NO_STAMP, type Stamp, stampMs } from '../causality/stamp.ts';
import {
  afterReceipts,
  dotInReceipt,
  firstReceiptIn,
  receiptCountIn,
  roundPlace,
  stampBefore,
} from '../kinds/encoded-version.ts';
import { type Receipt, readReceipt, readReceipts } from '../kinds/receipt.ts';
import { RECEIPTS_MS } from '../kinds/receipts.ts';
import { CLOCKS_MARGIN_MS } from './acceptor.ts';
import { RECEIPTS_KEPT, receiptsIn, rememberedBy } from './linearizable-receipts.ts';

/** After this many new receipts, the history checks whether it can drop some. */
const UNREAD_MANY = 64;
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
  private stamp = NO_STAMP;
  /** All writes with a later stamp are known. */
  private reach = NO_STAMP;
  /** The receipts of the version with which the history begins, from {@link roundPlace}. */
  private first = '';
  private firstCount = 0;
  /** The receipts of the versions after that, the earliest first. They follow {@link writes}, and all are of the actor of {@link dot}. */
  private unread: string[] = [];

  /** The approximate number of known writes. */
  get size(): number {
    return this.writes.size + this.unread.length + this.firstCount;
  }

  /** Makes this the history of that version, which need not be later than the one before. */
  follow(version: Sibling | undefined): this {
    if (version !== undefined && (this.isNext(version.version) || this.isFirst(version.version))) return this;
    this.read();
    const { receipts, round } = rememberedBy(version);
    const known = receipts.findIndex((receipt) => this.has(receipt));
    const shared = receipts[known];
    if (shared === undefined) this.beginAnew(receipts, round);
    else if (this.dot !== undefined && !sameDot(shared.dot, this.dot)) this.forgetBehind(shared);
    this.dot = shared?.dot;
    this.stamp = shared?.stamp ?? NO_STAMP;
    for (const receipt of receipts.slice(0, shared === undefined ? receipts.length : known).reverse())
      this.add(receipt);
    this.forgetOld();
    return this;
  }

  /** Fast path for nearly every vote: the version is the latest one, or the one right after it, which is added. */
  private isNext(version: Uint8Array): boolean {
    if (this.dot === undefined || roundPlace(version) === 0) return false;
    const own = firstReceiptIn(version);
    const dot = dotInReceipt(version, own);
    if (sameDot(dot, this.dot)) return true;
    const end = afterReceipts(version, own, 1);
    if (receiptCountIn(version) === 1 || !sameDot(dotInReceipt(version, end), this.dot)) return false;
    if (dot.actor !== this.dot.actor && this.unread.length > 0) this.read();
    this.unread.push(textOf(version, own, end));
    this.dot = dot;
    this.stamp = stampBefore(version, end);
    const [oldest = ''] = this.unread;
    const isLong = this.unread.length % UNREAD_MANY === 0;
    if (isLong && stampMs(readReceipt(sourceOf(oldest)).stamp) < stampMs(this.stamp) - RECEIPTS_MS) this.read();
    return true;
  }

  /** Whether this is the first version of the history, which has been empty. */
  private isFirst(version: Uint8Array): boolean {
    if (this.dot !== undefined || this.reach !== NO_STAMP || roundPlace(version) === 0) return false;
    const count = receiptCountIn(version);
    const own = firstReceiptIn(version);
    this.dot = dotInReceipt(version, own);
    this.stamp = stampBefore(version, afterReceipts(version, own, 1));
    this.first = textOf(version, roundPlace(version), afterReceipts(version, own, count));
    this.firstCount = count;
    return true;
  }

  /** Decodes the receipts. Call it before any query. */
  private read(): void {
    const { first, unread } = this;
    if (first !== '') {
      this.first = '';
      this.firstCount = 0;
      const source = sourceOf(first);
      const round = source.varint();
      const receipts = readReceipts(source);
      this.beginAnew(receipts, round);
      for (const receipt of [...receipts].reverse()) this.add(receipt);
    }
    if (unread.length === 0) return;
    this.unread = [];
    for (const receipt of unread) this.add(readReceipt(sourceOf(receipt)));
    this.forgetOld();
  }

  receiptOf(idempotencyKey: string): Receipt | undefined {
    this.read();
    return this.writes.get(idempotencyKey);
  }

  /**
   * As {@link receiptOf}, for a write that `own` has not proposed, and whose name is ASCII. It decodes nothing while that actor coordinates all
   * writes to the key.
   */
  receiptByOther(name: string, own: Actor): Receipt | undefined {
    const mayBeEncoded = this.first.includes(name) || (this.unread.length > 0 && this.dot?.actor !== own);
    return mayBeEncoded ? this.receiptOf(name) : this.writes.get(name);
  }

  /** Whether all writes are known that have followed this version. */
  reachesTo(version: Sibling | undefined): boolean {
    this.read();
    const [last] = receiptsIn(version);
    return last === undefined ? this.reach === NO_STAMP : this.has(last);
  }

  /** Whether all writes are known that were proposed after this moment, whatever the difference between the nodes' clocks. */
  reachesBackTo(moment: Stamp, nowMs: number): boolean {
    this.read();
    const reachMs = stampMs(this.reach);
    // If the clocks of the nodes were set back, stamps say nothing about time until the clocks have caught up. Waiting for that would be worse than a
    // write that is applied twice.
    const isTime = reachMs <= nowMs + CLOCKS_MARGIN_MS;
    return this.reach === NO_STAMP || !isTime || reachMs < stampMs(moment) - CLOCKS_MARGIN_MS;
  }

  forgetOldest(count: number): void {
    this.read();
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
    this.stamp = receipt.stamp;
  }

  private has({ idempotencyKey, dot }: Receipt): boolean {
    const known = this.writes.get(idempotencyKey);
    return known !== undefined && sameDot(known.dot, dot);
  }

  private beginAnew(receipts: readonly Receipt[], round: number): void {
    this.writes.clear();
    const earliest = receipts.findLast(({ stamp }) => stamp !== NO_STAMP);
    // With fewer earlier ones than a version keeps, it has all.
    const areAll = receipts.length - round < RECEIPTS_KEPT;
    this.reach = areAll || earliest === undefined ? NO_STAMP : earliest.stamp;
  }

  /** Versions have receipts of their latest writes, however old these are. */
  private forgetOld(): void {
    const ms = stampMs(this.stamp) - RECEIPTS_MS;
    for (const receipt of this.writes.values()) {
      if (this.writes.size <= RECEIPTS_KEPT + 1 || stampMs(receipt.stamp) >= ms) return;
      this.forget(receipt);
    }
  }

  private forget({ idempotencyKey, stamp }: Receipt): void {
    this.writes.delete(idempotencyKey);
    this.reach = Math.max(this.reach, stamp === NO_STAMP ? this.earliestFence : stamp) as Stamp;
  }

  private get earliestFence(): Stamp {
    for (const { stamp } of this.writes.values()) if (stamp !== NO_STAMP) return stamp;
    return NO_STAMP;
  }

  /** Drops the writes after this one: their version has lost to another. */
  private forgetBehind({ idempotencyKey }: Receipt): void {
    let isBehind = false;
    for (const name of this.writes.keys()) {
      if (isBehind) this.writes.delete(name);
      isBehind ||= name === idempotencyKey;
    }
  }
}

const textOf = (version: Uint8Array, start: number, end: number): string =>
  bufferOf(version).toString('latin1', start, end);
const sourceOf = (text: string): ByteReader => new ByteReader(Buffer.from(text, 'latin1'));
