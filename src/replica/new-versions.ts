import { ByteWriter } from '../core/bytes.ts';
import { type Container, coordinateWrite, dotsOf, versionOf } from '../core/causality/container.ts';
import type { Dot } from '../core/causality/dot.ts';
import { type DotSet, hasDot } from '../core/causality/dot-set.ts';
import type { Sibling } from '../core/causality/sibling-list.ts';
import { expiryTimeMs, NO_TIMESTAMP, type Timestamp } from '../core/causality/timestamp.ts';
import { encodeOperation } from '../core/kinds/crdt/operation.ts';
import { NO_STATES } from '../core/kinds/crdt/sum-states.ts';
import { hasCrdtEntries } from '../core/kinds/encoded-version.ts';
import { LWW_FOREVER } from '../core/kinds/kind.ts';
import type { BlindWrite } from '../core/kinds/missed-writes.ts';
import type { Receipt } from '../core/kinds/receipt.ts';
import { RECEIPTS_MS, receiptsOf, receiptWith } from '../core/kinds/receipts.ts';
import { lastTimestamp } from '../core/kinds/reduction.ts';
import { encodeVersion, headOf, NO_CONTENT } from '../core/kinds/version.ts';
import { StoreError } from '../errors.ts';
import type { Sequence } from '../ports.ts';
import type { ClientWrite, MayContinue, NewWrite } from './client-write.ts';
import { CrdtOperations, type CrdtOperationsDeps } from './crdt-operations.ts';
import type { HybridClock } from './hybrid-clock.ts';

export interface NewVersionsDeps extends CrdtOperationsDeps {
  readonly hlc: Pick<HybridClock, 'next' | 'reserve' | 'last'>;
  readonly checksum32: (bytes: Uint8Array) => number;
}

/** Creates versions of clients' writes, and recognises retries of applied writes. */
export class NewVersions {
  private readonly scratch = new ByteWriter();
  private readonly operations: CrdtOperations;

  constructor(private readonly deps: NewVersionsDeps) {
    this.operations = new CrdtOperations(deps, (write) => this.digest(write));
  }

  /**
   * The container after the write; stores nothing. A fallback's clock is empty. Errors: wrong-type, value-too-large.
   */
  make(write: ClientWrite, dot: Dot, container: Container, causalClock: DotSet, mayContinue: MayContinue): NewWrite {
    const { change } = write;
    if (change.kind === 'operate')
      return this.operations.make(write, change.operation, dot, { container, causalClock, mayContinue });
    const context = hasCrdtEntries(container.siblings)
      ? this.operations.coveredByValue(write, container)
      : write.context;
    // Later than all siblings, replaced or not: under LWW, the write must not lose to an earlier one.
    const timestamp = write.timestamp ?? this.deps.hlc.next(lastTimestamp(container.siblings));
    const version = this.encode(write, dot, container, context ?? dotsOf(container), timestamp);
    const { stored, covered } = coordinateWrite(container, causalClock, dot, version, context);
    const written = {
      stored,
      covered,
      dots: [dot],
      visibleDots: [dot],
      sums: NO_STATES,
      blind: this.blindWriteOf(write, timestamp, false),
    };
    if (change.kind === 'put') return written;
    return this.operations.withRemovedSums(written, write, { container, causalClock, mayContinue });
  }

  /**
   * Lets other nodes report what a blind write (one without a context) has yet to replace, or whether a write with an
   * `Idempotency-Key` is a duplicate. Undefined if its context or LWW alone decides.
   */
  private blindWriteOf(write: ClientWrite, timestamp: Timestamp, isRetry: boolean): BlindWrite | undefined {
    const { key, context, change, idempotencyKey } = write;
    const isLww = this.deps.lwwUntil(key) === LWW_FOREVER;
    if (context !== undefined && idempotencyKey !== undefined && !isLww)
      return { timestamp: NO_TIMESTAMP, keepsLater: true };
    // A delete also removes CRDTs, to which LWW does not apply.
    if (context !== undefined || (isLww && change.kind !== 'delete')) return undefined;
    return { timestamp, keepsLater: isRetry || isLww };
  }

  /** The same for a retry of the write that was applied as `dot`. Undefined if that has been replaced since. */
  blindOfRetry(write: ClientWrite, dot: Dot, container: Container): BlindWrite | undefined {
    const version = write.change.kind === 'operate' ? undefined : versionOf(container, dot);
    return version === undefined ? undefined : this.blindWriteOf(write, headOf(version).timestamp, true);
  }

  /** `covered` has the dots of the siblings that it replaces. Undefined for a delete that needs no tombstone. */
  private encode(
    write: ClientWrite,
    dot: Dot,
    before: Container,
    covered: DotSet,
    timestamp: Timestamp,
  ): Uint8Array | undefined {
    const { nowMs, lwwUntil } = this.deps;
    const { key, change, ttlMs } = write;
    const isLww = lwwUntil(key) === LWW_FOREVER;
    const replaced = before.siblings.filter((sibling) => isLww || hasDot(covered, sibling.dot));
    const receipts = this.receipts(write, dot, replaced, covered, timestamp);
    const isTombstone = change.kind === 'delete';
    if (isTombstone && receipts.length === 0 && timestamp > lwwUntil(key)) return undefined;
    const lifeMs = isTombstone && receipts.length > 0 ? RECEIPTS_MS : ttlMs;
    const { value, contentType, meta } = change.kind === 'put' ? change : NO_CONTENT;
    return encodeVersion({
      timestamp,
      expiresMs: lifeMs === undefined ? undefined : expiryTimeMs(timestamp, nowMs(), lifeMs),
      isTombstone,
      receipts,
      value,
      contentType,
      meta,
    });
  }

  get latestTimestamp(): Timestamp {
    return this.deps.hlc.last;
  }

  reserveTimestamps(sequence: Sequence): Sequence {
    return this.deps.hlc.reserve(sequence);
  }

  /** The dots of an earlier attempt with the same `Idempotency-Key`. Errors: idempotency-mismatch. */
  dotsOfFirstAttempt(write: ClientWrite, { siblings }: Container): readonly Dot[] | undefined {
    const { idempotencyKey, change } = write;
    if (idempotencyKey === undefined) return undefined;
    const receipt =
      change.kind === 'operate'
        ? this.operations.receiptWith(siblings, idempotencyKey)
        : receiptOf(receiptWith(siblings, idempotencyKey));
    if (receipt === undefined || receipt.digest === this.digest(write)) return receipt?.dots;
    const detail = 'Idempotency-Key: expected a new one, since another write to this key came with it';
    throw new StoreError('idempotency-mismatch', detail, { field: 'Idempotency-Key', retryable: false });
  }

  /** The write's own receipt, if it has one, and those that it inherits. */
  private receipts(
    write: ClientWrite,
    dot: Dot,
    replaced: readonly Sibling[],
    covered: DotSet,
    timestamp: Timestamp,
  ): readonly Receipt[] {
    const { idempotencyKey } = write;
    // Legacy: older contexts have receipts without timestamps. This can go with those in `readFacts`.
    const seen = write.receipts
      ?.filter((one) => hasDot(covered, one.dot))
      .map((one) => ({ ...one, timestamp: one.timestamp || timestamp }));
    const earlier = receiptsOf(replaced, seen);
    return idempotencyKey === undefined
      ? earlier
      : [{ idempotencyKey, digest: this.digest(write), dot, timestamp }, ...earlier];
  }

  /** The hash for receipts, which must stay stable. It omits the TTL: a bucket's may change before a retry. */
  digest({ change }: Pick<ClientWrite, 'change'>): number {
    const { checksum32 } = this.deps;
    const out = this.scratch.reset();
    if (change.kind === 'put') {
      out.string(change.contentType);
      for (const [name, text] of change.meta) out.string(name).string(text);
      out.u32(checksum32(change.value));
    } else if (change.kind === 'operate') out.string('').u32(checksum32(encodeOperation(change.operation)));
    return checksum32(out.view()) >>> 0;
  }
}

const receiptOf = (receipt: Receipt | undefined) => receipt && { dots: [receipt.dot], digest: receipt.digest };
