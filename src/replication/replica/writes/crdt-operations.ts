import { type Container, dotsOf, replaceCovered } from '../../../core/causality/container.ts';
import type { Dot } from '../../../core/causality/dot.ts';
import { addDots, type DotSet, dotSetOf, hasDot } from '../../../core/causality/dot-set.ts';
import { type Sibling, type Siblings, siblingsIn } from '../../../core/causality/sibling-list.ts';
import { expiryTimeMs, NO_TIMESTAMP, type Timestamp } from '../../../core/causality/timestamp.ts';
import {
  applyOperation,
  type OperationContext,
  type OperationDelta,
  OperationRejection,
} from '../../../core/crdt/apply-operation.ts';
import {
  contextWithout,
  coverable,
  decodeEntries,
  encodeEntry,
  outlivesValue,
  receiptPagesIn,
  typesIn,
  type ValueType,
} from '../../../core/crdt/entries.ts';
import { type AffectedEntries, affectedBy } from '../../../core/crdt/entry-index.ts';
import { pendingFold, predatesFold } from '../../../core/crdt/fold-duplicates.ts';
import type { Operation } from '../../../core/crdt/operation.ts';
import { type NewReceipt, pageWith } from '../../../core/crdt/operation-receipts.ts';
import { fieldHash, UNCHECKED_FIELDS } from '../../../core/crdt/receipt-list.ts';
import { LatestStates, NO_STATES, type SumState } from '../../../core/crdt/sum-states.ts';
import { removedSums, statesRemoved } from '../../../core/crdt/sums.ts';
import { FIRST_WITH_SURVIVING_EXPIRY, withSurvivingExpiry } from '../../../core/crdt/surviving-expiry.ts';
import type { ObjectKey } from '../../../core/ids.ts';
import { lastTimestamp, visible } from '../../../core/reduction/reduction.ts';
import { hasCrdtEntries, isTombstone } from '../../../core/versions/encoded-version.ts';
import { statsOf } from '../../../core/versions/sibling-stats.ts';
import type { CrdtType } from '../../../core/versions/version.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import type { HybridClock } from '../hybrid-clock.ts';
import type { ClientWrite, FirstAttempt, MayContinue, NewWrite } from './client-write.ts';

export interface CrdtOperationsDeps {
  readonly hlc: Pick<HybridClock, 'next' | 'observe'>;
  readonly nowMs: () => number;
  /** 0..2^64-1. */
  readonly hash64: (text: string) => bigint;
  readonly lwwUntil: (key: ObjectKey) => Timestamp;
  /** How long an operation is recognised by its `Idempotency-Key`. */
  readonly receiptMs: number;
  /** The size limit of a key. */
  readonly objectBytes: number;
  /** Whether this node's data folder has this format or a later one. */
  readonly hasFormat: (format: number) => boolean;
}

interface KeyBefore {
  readonly container: Container;
  readonly causalClock: DotSet;
  readonly mayContinue: MayContinue;
}

/** Receipts expire at multiples of this, or each operation would cause another scan of its key when it expires. */
const RECEIPT_EXPIRY_STEP_MS = 10_000;
/** A number holds 53 of a hash's 64 bits. */
const FINGERPRINT_SHIFT = 11n;

/** Applies operations on CRDTs (counters, sets and maps), each as one write of several siblings. */
export class CrdtOperations {
  constructor(
    private readonly deps: CrdtOperationsDeps,
    private readonly digest: (write: ClientWrite) => number,
  ) {}

  /** Errors: wrong-type, value-too-large, bad-context. */
  make(write: ClientWrite, operation: Operation, dot: Dot, before: KeyBefore): NewWrite {
    const { container, causalClock, mayContinue } = before;
    const { key, ttlMs, context, sums: seen = NO_STATES } = write;
    const { type } = operation;
    const nowMs = Math.floor(this.deps.nowMs());
    if (seen.length > 0) this.checkRemovable(write, container, removedBy(operation, seen));
    const affected = affectedBy(container.siblings, operation, nowMs);
    if (affected === undefined) this.checkType(key, container, type);
    const timestamp = this.timestampOf(write, latestToFollow(write, container.siblings, affected));
    const { covered, added, sums, unseen } = applyOrReject(affected?.siblings ?? container.siblings, operation, {
      dot,
      causalClock,
      context,
      nowMs,
      timestamp,
      sums: seen,
      expiresMs: ttlMs === undefined ? undefined : expiryTimeMs(timestamp, nowMs, ttlMs),
      continues: (earlier) => mayContinue(causalClock, dot, earlier),
      receipt: this.newReceipt(write, timestamp, nowMs),
    });
    const dots = added.length === 0 ? [dot] : added.map((sibling) => sibling.dot);
    const replaced = siblingsIn(container.siblings, covered);
    const isCoverable = (one: Sibling): boolean => !outlivesValue(one) && !hasDot(unseen, one.dot);
    return {
      stored: replaceCovered(container, causalClock, covered, added),
      // The context of a blind operation was read by a node. Its client has not seen it, so must not get it back.
      covered: context === undefined || write.isBlind ? coverable(covered, replaced) : context,
      dots,
      visibleDots: added.length === 0 ? dots : added.filter(isCoverable).map((sibling) => sibling.dot),
      sums: write.isBlind && seen.length > 0 ? withoutStates(sums, seen) : sums,
      timestamp,
      delta: { siblings: added, context: addDots(covered, dots) },
    };
  }

  /**
   * An operation that has been given a timestamp is raised only to just above `latest`: it may arrive late, and must not
   * overtake an assignment or an expiry that has followed it at other owners.
   */
  private timestampOf({ timestamp: given }: ClientWrite, latest: Timestamp): Timestamp {
    const { hlc } = this.deps;
    if (given === undefined) return hlc.next(latest);
    const timestamp = Math.max(given, latest + 1) as Timestamp;
    hlc.observe(timestamp);
    return timestamp;
  }

  private newReceipt(write: ClientWrite, timestamp: Timestamp, nowMs: number): NewReceipt | undefined {
    const { receiptMs } = this.deps;
    if (write.idempotencyKey === undefined) return undefined;
    const neededUntilMs = expiryTimeMs(timestamp, nowMs, receiptMs);
    return {
      fingerprint: this.fingerprint(write.idempotencyKey),
      digest: this.digest(write),
      expiresMs: Math.ceil(neededUntilMs / RECEIPT_EXPIRY_STEP_MS) * RECEIPT_EXPIRY_STEP_MS,
      standing: write.isUnchecked ? 'unchecked' : 'checked',
    };
  }

  /** Adds to an unchecked delete of a CRDT the receipt that says so (rule attempts-end-together). */
  withUncheckedReceipt(deleted: NewWrite, write: ClientWrite, { container, causalClock }: KeyBefore): NewWrite {
    const { stored, dots, timestamp } = deleted;
    const [dot] = dots;
    if (!write.isUnchecked || dot === undefined || !hasCrdtEntries(container.siblings)) return deleted;
    const nowMs = Math.floor(this.deps.nowMs());
    const receipt = this.newReceipt(write, timestamp, nowMs);
    if (receipt === undefined) return deleted;
    const receipted = { dot, dots: dots.length, timestamp, nowMs, receipt };
    const { version, replaced } = pageWith(receiptPagesIn(stored.siblings), receipted, [UNCHECKED_FIELDS]);
    const page = { dot: { ...dot, counter: dot.counter + dots.length }, version };
    return {
      ...deleted,
      stored: replaceCovered(stored, causalClock, dotSetOf(replaced), [page]),
      dots: [...dots, page.dot],
    };
  }

  /** Adds to a delete the counter sums that it removes: they may have grown at owners that have not seen it yet. */
  withRemovedSums(deleted: NewWrite, write: ClientWrite, before: KeyBefore): NewWrite {
    const { context, sums = NO_STATES } = write;
    this.checkRemovable(write, before.container, sums);
    if (sums.length === 0 && !hasCrdtEntries(before.container.siblings)) return deleted;
    const { hlc } = this.deps;
    const [dot] = deleted.dots;
    const { container, causalClock, mayContinue } = before;
    if (dot === undefined) return deleted;
    const { entries } = decodeEntries(container.siblings);
    const continues = (earlier: Dot): boolean => mayContinue(causalClock, dot, earlier);
    const states = statesRemoved(entries, { causalClock, context, sums, continues }, () => true);
    if (states.length === 0) return deleted;
    const { entry, replaced } = removedSums(entries, states);
    const head = { timestamp: hlc.next(lastTimestamp(deleted.stored.siblings)) };
    const added = { dot: { ...dot, counter: dot.counter + 1 }, version: encodeEntry('counter', entry, head) };
    const stored = replaceCovered(deleted.stored, causalClock, dotSetOf(replaced), [added]);
    return { ...deleted, stored, dots: [dot, added.dot] };
  }

  /** Adds to a delete or put what the CRDT entries that it leaves need to keep their expiry. */
  withSurvivingExpiry(written: NewWrite, container: Container, causalClock: DotSet): NewWrite {
    if (!hasCrdtEntries(container.siblings) || !this.deps.hasFormat(FIRST_WITH_SURVIVING_EXPIRY)) return written;
    return withSurvivingExpiry(written, container, causalClock);
  }

  /**
   * What a plain write covers of a key with CRDT entries. Receipts stay for retries, and removals for entries that have
   * yet to arrive. Errors: wrong-type, unless it deletes or the entries have expired.
   */
  coveredByValue({ key, change }: ClientWrite, context: DotSet | undefined, container: Container): DotSet {
    const types = this.typesIn(key, container);
    if (change.kind === 'put' && types.some((type) => type !== 'value')) throw wrongType(types, 'value');
    const staying = container.siblings.filter(outlivesValue);
    return contextWithout(context ?? dotsOf(container), container.siblings, staying);
  }

  receiptWith(siblings: Siblings, idempotencyKey: string): FirstAttempt | undefined {
    const fingerprint = this.fingerprint(idempotencyKey);
    for (const { sibling, list } of receiptPagesIn(statsOf(siblings).bookkeeping)) {
      const [receipt] = list.with(fingerprint);
      if (receipt === undefined) continue;
      const { counter, dots, digest } = receipt;
      const { actor } = sibling.dot;
      return { dots: Array.from({ length: Math.max(1, dots) }, (_, i) => ({ actor, counter: counter + i })), digest };
    }
    return undefined;
  }

  /** Errors: bad-context. */
  private checkRemovable({ isBlind }: ClientWrite, { siblings }: Container, seen: readonly SumState[]): void {
    const { nowMs, objectBytes } = this.deps;
    if (isBlind || seen.length === 0 || !predatesFold(siblings, pendingFold(siblings, nowMs(), objectBytes), seen))
      return;
    const detail = 'Causal-Context: expected a newer one, since duplicate increments were subtracted after its read';
    throw new StoreError('bad-context', detail, { field: 'Causal-Context', retryable: false });
  }

  /** Errors: wrong-type. */
  private checkType(key: ObjectKey, container: Container, type: CrdtType): void {
    // Finding the visible entries is costly, and needless if the key has no other type.
    if (typesIn(container.siblings.filter(({ version }) => !isTombstone(version))).every((one) => one === type)) return;
    const types = this.typesIn(key, container);
    if (types.length > 0 && !types.includes(type)) throw wrongType(types, type);
  }

  private typesIn(key: ObjectKey, { siblings }: Container): readonly ValueType[] {
    const { nowMs, lwwUntil } = this.deps;
    return typesIn(visible(siblings, lwwUntil(key), nowMs()));
  }

  fingerprint(text: string): number {
    return Number(this.deps.hash64(text) >> FINGERPRINT_SHIFT);
  }
}

function removedBy({ steps }: Operation, seen: readonly SumState[]): readonly SumState[] {
  const removals = steps.filter((step) => step.kind === 'remove' && step.member === undefined);
  const fields = new Set(removals.map(({ field }) => fieldHash(field)));
  return seen.filter(({ field }) => fields.has(field));
}

function withoutStates(states: readonly SumState[], others: readonly SumState[]): readonly SumState[] {
  const known = new LatestStates(others);
  return states.filter((state) => !known.has(state));
}

function applyOrReject(siblings: Siblings, operation: Operation, ctx: OperationContext): OperationDelta {
  try {
    return applyOperation(siblings, operation, ctx);
  } catch (error) {
    if (!(error instanceof OperationRejection)) throw error;
    const code = error.reason === 'wrong-type' ? 'wrong-type' : 'value-too-large';
    throw new StoreError(code, error.message, { retryable: false });
  }
}

function wrongType(current: readonly ValueType[], requested: ValueType): StoreError {
  const detail = `the key holds a ${current.join(' and a ')}, not a ${requested}: delete it first, or use another key`;
  return new StoreError('wrong-type', detail, { retryable: false });
}

/** An operation follows all entries that it finds. After a read, it follows none that is newer (rule final-timestamps). */
function latestToFollow(write: ClientWrite, siblings: Siblings, affected?: AffectedEntries): Timestamp {
  return write.isTimestampFinal ? NO_TIMESTAMP : (affected?.lastTimestamp ?? lastTimestamp(siblings));
}
