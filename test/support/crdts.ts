import { type Container, mergeRemote, replaceCovered, strip } from '../../src/core/causality/container.ts';
import { type Actor, type Dot, sameDot } from '../../src/core/causality/dot.ts';
import { addDots, type DotSet, dotSetOf, EMPTY_DOTS, union } from '../../src/core/causality/dot-set.ts';
import { checkReplaced, MissingVersions } from '../../src/core/causality/partial-container.ts';
import type { Sibling } from '../../src/core/causality/sibling-list.ts';
import { NO_TIMESTAMP, type Timestamp, timestampAfter } from '../../src/core/causality/timestamp.ts';
import { applyOperation, type OperationContext } from '../../src/core/crdt/apply-operation.ts';
import { deletionOfExpiry } from '../../src/core/crdt/deleted-expiry.ts';
import {
  contextWithout,
  decodeEntries,
  encodeEntry,
  isExpiryEntry,
  outlivesValue,
  receiptsVersion,
} from '../../src/core/crdt/entries.ts';
import { foldDuplicates } from '../../src/core/crdt/fold-duplicates.ts';
import { deletionOfHidden } from '../../src/core/crdt/hidden-entries.ts';
import { mergedValues } from '../../src/core/crdt/merged-value.ts';
import { type Operation, onlyRemoves, type Step } from '../../src/core/crdt/operation.ts';
import { attemptRecordIn, ReceiptList } from '../../src/core/crdt/receipt-list.ts';
import { mayContinue, removedSums, statesRemoved } from '../../src/core/crdt/sums.ts';
import { type CoveringWrite, withSurvivingExpiry } from '../../src/core/crdt/surviving-expiry.ts';
import { winnerEndMs } from '../../src/core/races/winners.ts';
import { lastTimestamp, reduce, visible, withoutExpired } from '../../src/core/reduction/reduction.ts';
import { isReceiptPage } from '../../src/core/versions/encoded-version.ts';
import type { IsStable } from '../../src/core/versions/kind.ts';
import { encodeVersion, headOf, NO_CONTENT, openCrdtEntry } from '../../src/core/versions/version.ts';
import { ReplicaCopy } from './causality.ts';

export const increment = (by: number, field = ''): Step => ({ kind: 'increment', field, by });
export const add = (member: string, field = ''): Step => ({ kind: 'add', field, member });
export const remove = (member: string | undefined, field = ''): Step => ({ kind: 'remove', field, member });
export const assign = (field: string, value: unknown): Step => ({ kind: 'assign', field, json: JSON.stringify(value) });

export interface OperationOptions extends Partial<OperationContext> {
  /** Stores the receipts as release 0.5.0 did. */
  readonly hasLegacyReceipts?: boolean;
  /**
   * Stores what releases before folder format 10 did. Only a removal keeps the expiry, a counter has no entry for it,
   * and receipts do not describe earlier writes.
   */
  readonly isBeforeFormat10?: boolean;
  /** Gives the expiry of an addition no entry of its own, as release 0.7.0 did. */
  readonly hasLegacyExpiry?: boolean;
}

const RECEIPT_BYTES = 48;
/** The first byte of a page, which 0.5.0 lacks, and how many of a receipt's bytes it has. */
const PAGE_OF_0_5_0 = { head: [], receiptBytes: 36 };
const PAGE_OF_FORMAT_9 = { head: [1], receiptBytes: 44 };

function withLegacyReceipts(sibling: Sibling, { head, receiptBytes }: typeof PAGE_OF_FORMAT_9): Sibling {
  if (!isReceiptPage(sibling.version)) return sibling;
  const { timestamp, expiresMs = 0 } = headOf(sibling.version);
  const list = new ReceiptList(openCrdtEntry(sibling.version).value.rest());
  const receipts = Array.from({ length: list.length }, (_, at) => list.at(at));
  // The record of an attempt has its `begunBy` in place of an amount.
  const older = receipts.map((one) => ({ ...one, since: one.since ?? 0, by: attemptRecordIn(one) ? 0 : one.by }));
  const records = ReceiptList.empty().plus(older).subarray(1);
  const page = Uint8Array.from([...head, ...records.filter((_, at) => at % RECEIPT_BYTES < receiptBytes)]);
  return { ...sibling, version: receiptsVersion(page, timestamp, expiresMs) };
}

export interface Sent {
  /** What the operation has changed. */
  readonly change: Container;
  /** For owners that have missed earlier writes. */
  readonly whole: Container;
  readonly dots: readonly Dot[];
}

/** One owner's copy of a key with a data type, changed as a replica changes it. */
export class TypedCopy {
  readonly copy = new ReplicaCopy();
  nowMs = 0;
  private before: { readonly stored: Container; readonly causalClock: DotSet } | undefined;
  private lastTimestamp = NO_TIMESTAMP;

  constructor(public actor: Actor) {}

  get siblings() {
    return this.copy.stored().siblings;
  }

  /** The value, parsed from JSON. Undefined if there is none. */
  get value(): unknown {
    const [value] = mergedValues(visible(this.siblings, NO_TIMESTAMP, this.nowMs));
    return value === undefined ? undefined : JSON.parse(value.json);
  }

  /** The facts that a client learns from a read. */
  read(): Pick<OperationContext, 'context' | 'sums'> {
    return { context: this.copy.filled().context, sums: mergedValues(this.siblings).flatMap(({ sums }) => sums) };
  }

  /** Undoes the last operation, as a power cut just before its flush does. */
  forgetLast(): void {
    if (this.before !== undefined) this.copy.keep(this.before.stored, this.before.causalClock);
  }

  /** Applies the operation, and returns what the other owners are sent. */
  operate(operation: Operation, options: OperationOptions = {}): Sent {
    const { hasLegacyReceipts, hasLegacyExpiry, isBeforeFormat10, ...more } = options;
    const setsExpiry = (isBeforeFormat10 || hasLegacyExpiry) && !onlyRemoves(operation);
    const { copy, actor, nowMs } = this;
    const dot = this.nextDot();
    const stored = copy.stored();
    this.before = { stored, causalClock: copy.causalClock };
    const { covered, added: current } = applyOperation(stored.siblings, operation, {
      ...{ dot, nowMs, causalClock: copy.causalClock, context: undefined, receipt: undefined },
      sums: [],
      timestamp: this.nextTimestamp(),
      continues: (earlier) => mayContinue(copy.causalClock, { actor, counter: dot.counter }, earlier),
      ...more,
      expiresMs: more.expiresMs ?? (setsExpiry ? Number.POSITIVE_INFINITY : undefined),
    });
    const lacksExpiryEntry = hasLegacyExpiry || (isBeforeFormat10 && operation.type === 'counter');
    const written = lacksExpiryEntry ? current.filter((one) => !isExpiryEntry(one)) : current;
    const page = hasLegacyReceipts ? PAGE_OF_0_5_0 : isBeforeFormat10 && PAGE_OF_FORMAT_9;
    const added = page ? written.map((one) => withLegacyReceipts(one, page)) : written;
    const dots = added.length === 0 ? [dot] : added.map((one) => one.dot);
    this.keep(replaceCovered(stored, copy.causalClock, covered, added), dots);
    return { change: { siblings: added, context: addDots(covered, dots) }, whole: copy.filled(), dots };
  }

  /** Deletes what a client has read, and leaves the tombstone that a replica would. */
  delete({ context = EMPTY_DOTS, sums }: ReturnType<TypedCopy['read']>): void {
    const { siblings, copy } = this;
    const timestamp = this.nextTimestamp();
    const head = { timestamp, expiresMs: winnerEndMs(timestamp), isTombstone: true, receipts: [] };
    const { entries } = decodeEntries(siblings);
    const removal = { causalClock: copy.causalClock, context, sums, continues: () => false };
    const states = statesRemoved(entries, removal, () => true);
    const ofSums = states.length === 0 ? [] : [encodeEntry('counter', removedSums([], states).entry, { timestamp })];
    const covered = contextWithout(context, siblings, siblings.filter(outlivesValue));
    const written = this.written(covered, [encodeVersion({ ...NO_CONTENT, ...head }), ...ofSums]);
    const { stored, dots } = withSurvivingExpiry(written, copy.stored(), copy.causalClock);
    this.keep(stored, dots);
  }

  private nextTimestamp(): Timestamp {
    const latest = Math.max(this.lastTimestamp, lastTimestamp(this.siblings)) as Timestamp;
    this.lastTimestamp = timestampAfter(latest, this.nowMs);
    return this.lastTimestamp;
  }

  take(sent: Sent): void {
    const [mine, { causalClock }] = [this.copy.stored(), this.copy];
    const merged = mergeRemote(mine, causalClock, this.known(sent), sent.dots);
    if (merged !== undefined) this.keep(merged.stored, merged.added);
  }

  private known({ change, whole, dots }: Sent): Container {
    try {
      checkReplaced(change, dots, this.copy.causalClock);
      return change;
    } catch (error) {
      if (error instanceof MissingVersions) return whole;
      throw error;
    }
  }

  /** Drops what has ended. By default all owners know every write. */
  dropExpired(isStable: IsStable = () => true): void {
    const { siblings, context } = this.copy.stored();
    const left = withoutExpired(siblings, NO_TIMESTAMP, this.nowMs, isStable);
    this.copy.keep({ siblings: left.siblings, context }, this.copy.causalClock);
  }

  /** Folds the duplicates on pages that had expired `lagMs` ago. False if there are none. */
  fold(lagMs: number): boolean {
    const fold = foldDuplicates(
      this.siblings,
      ({ expiresMs = 0 }) => expiresMs <= this.nowMs - lagMs,
      this.lastTimestamp,
    );
    if (fold !== undefined) this.writeAsOwner(fold.covered, [fold.version]);
    return fold !== undefined;
  }

  /** Deletes the hidden entries or deleted expiries that are due. False if there are none. */
  deleteHidden(isStable: IsStable = () => true): boolean {
    const deletion = deletionOfHidden(this.siblings, this.nowMs, isStable) ?? deletionOfExpiry(this.siblings, isStable);
    if (deletion !== undefined) this.writeAsOwner(deletion.covered, deletion.versions);
    return deletion !== undefined;
  }

  private writeAsOwner(covered: readonly Dot[], versions: readonly Uint8Array[]): void {
    const { stored, dots } = this.written(dotSetOf(covered), versions);
    this.keep(stored, dots);
  }

  private written(covered: DotSet, versions: readonly Uint8Array[]): CoveringWrite {
    const dot = this.nextDot();
    const added = versions.map((version, i) => ({ dot: { ...dot, counter: dot.counter + i }, version }));
    const dots = added.length === 0 ? [dot] : added.map((one) => one.dot);
    return { stored: replaceCovered(this.copy.stored(), this.copy.causalClock, covered, added), covered, dots };
  }

  /** A full comparison. */
  takeAllFrom(other: TypedCopy): void {
    this.take({ change: other.copy.filled(), whole: other.copy.filled(), dots: [] });
    this.takeClock(other.copy.causalClock);
  }

  takeClock(causalClock: DotSet): void {
    const all = union(this.copy.causalClock, causalClock);
    this.copy.keep(strip(this.copy.stored(), all), all);
  }

  /** The first dot of the operation whose receipt has this fingerprint. */
  receiptOf(fingerprint: number): Dot | undefined {
    for (const { sibling, list } of decodeEntries(this.siblings).receipts) {
      const [receipt] = list.with(fingerprint);
      if (receipt !== undefined) return { actor: sibling.dot.actor, counter: receipt.counter };
    }
    return undefined;
  }

  has(dot: Dot): boolean {
    return this.siblings.some((one) => sameDot(one.dot, dot));
  }

  private nextDot(): Dot {
    return {
      actor: this.actor,
      counter: (this.copy.causalClock.find(({ actor }) => actor === this.actor)?.runs.at(-1) ?? 0) + 1,
    };
  }

  private keep({ siblings, context }: Container, dots: readonly Dot[]): void {
    this.copy.keep({ siblings: reduce(siblings, NO_TIMESTAMP), context }, addDots(this.copy.causalClock, dots));
  }
}
