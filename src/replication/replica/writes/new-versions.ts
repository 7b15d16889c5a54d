import { ByteWriter } from '../../../core/bytes.ts';
import {
  type Container,
  coordinateWrite,
  dotsOf,
  replaceCovered,
  withoutMarkPages,
} from '../../../core/causality/container.ts';
import type { Dot } from '../../../core/causality/dot.ts';
import { type DotSet, EMPTY_DOTS, hasDot, union } from '../../../core/causality/dot-set.ts';
import type { Sibling, Siblings } from '../../../core/causality/sibling-list.ts';
import { expiryTimeMs, NO_TIMESTAMP, type Timestamp } from '../../../core/causality/timestamp.ts';
import { encodeOperation, withRoundedNumbers } from '../../../core/crdt/operation.ts';
import { NO_STATES } from '../../../core/crdt/sum-states.ts';
import { encodeMarkPage } from '../../../core/idempotency/mark-pages.ts';
import { MISMATCH_DETAIL } from '../../../core/idempotency/mismatch.ts';
import { RECEIPTS_MS, RETRIES_MAX } from '../../../core/idempotency/receipt-quotas.ts';
import { hasRoomForRetry, receiptsOf, receiptWith, sealMarks } from '../../../core/idempotency/receipts.ts';
import type { Partition } from '../../../core/ids.ts';
import { highestWinnerIn, winnerEndMs } from '../../../core/races/winners.ts';
import { lastTimestamp, visible } from '../../../core/reduction/reduction.ts';
import { hasCrdtEntries } from '../../../core/versions/encoded-version.ts';
import { LWW_FOREVER } from '../../../core/versions/kind.ts';
import { EncodedReceipt, NO_RECEIPTS } from '../../../core/versions/receipt.ts';
import { valuesIn } from '../../../core/versions/sibling-stats.ts';
import { hasOnlyTombstones } from '../../../core/versions/tombstone.ts';
import { encodeVersion, headOf, NO_CONTENT, timestampOf } from '../../../core/versions/version.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import type { Sequence } from '../../../platform/contracts/ports.ts';
import type { HybridClock } from '../hybrid-clock.ts';
import type { ClientWrite, FirstAttempt, MayContinue, NewWrite } from './client-write.ts';
import { CrdtOperations, type CrdtOperationsDeps } from './crdt-operations.ts';
import { touchValues } from './touch-values.ts';

export interface NewVersionsDeps extends CrdtOperationsDeps {
  readonly hlc: Pick<HybridClock, 'next' | 'observe' | 'reserve'>;
  readonly checksum32: (bytes: Uint8Array) => number;
  /** Omits the inherited receipts of retries of which this owner has applied every copy. */
  readonly withoutSpent?: (partition: Partition, receipts: readonly EncodedReceipt[]) => readonly EncodedReceipt[];
}

/** What the version of a put or delete gets from its coordinator. */
interface Origin {
  readonly dot: Dot;
  readonly timestamp: Timestamp;
  readonly before: Container;
  readonly replaced: Siblings;
  readonly inherited: readonly EncodedReceipt[];
}

/** Creates versions of clients' writes, and recognises retries of applied writes. */
export class NewVersions {
  private readonly scratch = new ByteWriter();
  private readonly operations: CrdtOperations;

  constructor(private readonly deps: NewVersionsDeps) {
    this.operations = new CrdtOperations(deps, (write) => this.digest(write));
  }

  /**
   * The container after the write; stores nothing. A fallback has an empty clock, and no `owned` partition.
   * Errors: wrong-type, value-too-large, overloaded, and those of {@link touchValues}.
   */
  make(
    write: ClientWrite,
    dot: Dot,
    container: Container,
    causalClock: DotSet,
    mayContinue: MayContinue,
    owned?: Partition,
  ): NewWrite {
    const { change } = write;
    if (change.kind === 'operate')
      return this.operations.make(write, change.operation, dot, { container, causalClock, mayContinue });
    if (change.kind === 'touch') {
      const nowMs = this.deps.nowMs();
      const shown = visible(container.siblings, this.deps.lwwUntil(write.key), nowMs);
      return touchValues(write, dot, { container, visible: shown, causalClock, nowMs });
    }
    // Later than all siblings, replaced or not: under LWW, the write must not lose to an earlier one.
    const latest = Math.max(write.rank ?? NO_TIMESTAMP, lastTimestamp(container.siblings)) as Timestamp;
    const timestamp = write.timestamp ?? this.deps.hlc.next(latest);
    const isOvertaken = write.timestamp !== undefined && timestamp <= latest;
    let seen = write.context ?? (isOvertaken ? earlierThan(timestamp, container) : undefined);
    // A blind put may replace earlier writes that race it, whether or not the bucket still uses LWW. Covering them here
    // removes them at once, where LWW would have to wait for an `LwwProof`.
    if (seen !== undefined && write.isBlind && change.kind === 'put' && this.deps.lwwUntil(write.key) === LWW_FOREVER)
      seen = union(seen, earlierThan(timestamp, container));
    const context = hasCrdtEntries(container.siblings) ? this.operations.coveredByValue(write, seen, container) : seen;
    const replaced = this.replacedBy(write, container, context ?? dotsOf(container));
    const { kept, sealed } = this.inherit(write, container, replaced, context ?? dotsOf(container), owned);
    const version = this.encode(write, { dot, timestamp, before: container, replaced, inherited: kept });
    const { stored, covered } = coordinateWrite(container, causalClock, dot, version, context);
    let written: NewWrite = { stored, covered, dots: [dot], visibleDots: [dot], sums: NO_STATES, timestamp };
    if (change.kind === 'delete') {
      const before = { container, causalClock, mayContinue };
      written = this.operations.withUncheckedReceipt(
        this.operations.withRemovedSums(written, write, before),
        write,
        before,
      );
    }
    written = this.operations.withSurvivingExpiry(written, container, causalClock);
    if (sealed.length === 0) return written;
    const page = {
      dot: { ...dot, counter: dot.counter + written.dots.length },
      version: encodeMarkPage(sealed, write.rank ?? timestamp),
    };
    return {
      ...written,
      stored: replaceCovered(written.stored, causalClock, EMPTY_DOTS, [page]),
      dots: [...written.dots, page.dot],
    };
  }

  /** The siblings whose receipts a put or delete inherits. */
  private replacedBy({ key }: ClientWrite, { siblings }: Container, covered: DotSet): Siblings {
    const isLww = this.deps.lwwUntil(key) === LWW_FOREVER;
    // LWW losers leave their receipts in tombstones, which go once a later write has those. The receipt of a value is
    // not taken: that would make the value lose by rank (rule ranked-races), even if the bucket keeps siblings by now.
    return withoutMarkPages(siblings).filter(
      (one) => hasDot(covered, one.dot) || (isLww && headOf(one.version).isTombstone),
    );
  }

  /** Only an owner omits spent receipts, and seals marks. */
  private inherit(
    write: ClientWrite,
    { siblings }: Container,
    replaced: Siblings,
    covered: DotSet,
    owned: Partition | undefined,
  ): ReturnType<typeof sealMarks> {
    const { withoutSpent } = this.deps;
    const all = receiptsOf(
      replaced,
      write.receipts?.filter((one) => hasDot(covered, one.dot)),
    );
    if (owned === undefined || all.length === 0) return { kept: all, sealed: NO_RECEIPTS };
    // A sibling that stays may be another copy of a put that the client has read. Only the receipt makes it lose.
    const mayDrop = replaced.length === withoutMarkPages(siblings).length;
    const kept = mayDrop && withoutSpent !== undefined ? withoutSpent(owned, all) : all;
    return sealMarks(kept, siblings);
  }

  /** Undefined for a delete that needs no tombstone. */
  private encode(write: ClientWrite, { dot, timestamp, before, replaced, inherited }: Origin): Uint8Array | undefined {
    const { nowMs, lwwUntil } = this.deps;
    const { key, change, ttlMs, rank, majorityZone } = write;
    const isLww = lwwUntil(key) === LWW_FOREVER;
    const own = this.receiptFor(write, dot, timestamp);
    if (own?.isRetry) this.requireRoomForRetry(write, before);
    const receipts = own === undefined ? inherited : [own, ...inherited];
    const inheritsWinner = majorityZone === undefined && !write.mayEndAtMinority && !isLww;
    const replacedWinner = inheritsWinner ? highestWinnerIn(replaced) : undefined;
    const isTombstone = change.kind === 'delete';
    const winnerRank =
      majorityZone === undefined && !(isTombstone && mayEndCrdt(before)) ? replacedWinner?.rank : timestamp;
    const lifeMs = isTombstone ? tombstoneLifeMs(receipts, winnerRank) : ttlMs;
    if (isTombstone && lifeMs === undefined && timestamp > lwwUntil(key)) return undefined;
    const { value, contentType, meta } = change.kind === 'put' ? change : NO_CONTENT;
    return encodeVersion({
      timestamp,
      expiresMs: lifeMs === undefined ? undefined : expiryTimeMs(timestamp, nowMs(), lifeMs),
      isTombstone,
      rank,
      majorityZone,
      replacedWinner,
      receipts,
      value,
      contentType,
      meta,
    });
  }

  /** To forget an earlier retry instead would let its abandoned attempt undo later writes. Errors: overloaded. */
  private requireRoomForRetry({ receipts = NO_RECEIPTS }: ClientWrite, { siblings }: Container): void {
    if (hasRoomForRetry(valuesIn(siblings), receipts, this.deps.nowMs())) return;
    const limit = `${RETRIES_MAX} retries in ${RECEIPTS_MS / 60_000} minutes`;
    const detail = `the key has reached its limit of ${limit}, and an earlier attempt of this write may still be applied`;
    throw new StoreError('overloaded', detail, { outcome: 'not_applied', retryable: true, retryAfterS: 60 });
  }

  reserveTimestamps(sequence: Sequence): Sequence {
    return this.deps.hlc.reserve(sequence);
  }

  /** A hash that fits into a number. */
  fingerprint(text: string): number {
    return this.operations.fingerprint(text);
  }

  /**
   * The dots of an earlier attempt with the same `Idempotency-Key`: by the key's receipt, or else by one that it has
   * `forgotten`. Errors: idempotency-mismatch.
   */
  dotsOfFirstAttempt(
    write: ClientWrite,
    { siblings }: Container,
    forgotten?: FirstAttempt,
  ): readonly Dot[] | undefined {
    const receipt = this.receiptOf(write.idempotencyKey, write.change.kind === 'operate', siblings) ?? forgotten;
    if (receipt === undefined || receipt.digest === this.digest(write)) return receipt?.dots;
    throw new StoreError('idempotency-mismatch', MISMATCH_DETAIL, { field: 'Idempotency-Key', retryable: false });
  }

  receiptOf(name: string | undefined, isOperation: boolean, siblings: readonly Sibling[]): FirstAttempt | undefined {
    if (name === undefined) return undefined;
    if (isOperation) return this.operations.receiptWith(siblings, name);
    const receipt = receiptWith(valuesIn(siblings), name);
    return receipt && { dots: [receipt.dot], digest: receipt.tag };
  }

  /** The receipt of a put or delete. Undefined if it has no `Idempotency-Key`. */
  receiptFor(write: ClientWrite, dot: Dot, timestamp: Timestamp): EncodedReceipt | undefined {
    const { idempotencyKey, attempt } = write;
    if (idempotencyKey === undefined) return undefined;
    const isRetry = attempt === 'retry';
    return EncodedReceipt.of({ idempotencyKey, tag: this.digest(write), isRetry, dot, timestamp });
  }

  /**
   * The hash for receipts, which must stay stable: so it rounds the numbers of a map, as earlier releases did. It omits
   * the TTL: a bucket's may change before a retry.
   */
  digest({ change }: Pick<ClientWrite, 'change'>): number {
    const { checksum32 } = this.deps;
    const out = this.scratch.reset();
    if (change.kind === 'put') {
      out.string(change.contentType);
      for (const [name, text] of change.meta) out.string(name).string(text);
      out.u32(checksum32(change.value));
    } else if (change.kind === 'operate')
      out.string('').u32(checksum32(encodeOperation(withRoundedNumbers(change.operation))));
    return checksum32(out.view()) >>> 0;
  }
}

/** Even an empty key may have a CRDT at another owner. Its delete needs a tombstone like a winner's (rule deletes-end-expiry). */
export const mayEndCrdt = (key: Container): boolean => hasCrdtEntries(key.siblings) || hasOnlyTombstones(key);

/** A time to live or an expiry time, as for `expiryTimeMs`. Undefined if the tombstone has nothing to keep. */
function tombstoneLifeMs(receipts: readonly EncodedReceipt[], winnerRank: Timestamp | undefined): number | undefined {
  if (receipts.length > 0) return RECEIPTS_MS;
  return winnerRank === undefined ? undefined : winnerEndMs(winnerRank);
}

/** What an LWW put without a context replaces: not all siblings, since later writes may have arrived before it. */
const earlierThan = (timestamp: Timestamp, { siblings }: Container): DotSet =>
  dotsOf({ siblings: siblings.filter(({ version }) => timestampOf(version) < timestamp) });
