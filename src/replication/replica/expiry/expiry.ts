import type { Timestamp } from '../../../core/causality/timestamp.ts';
import type { ObjectKey, Partition } from '../../../core/ids.ts';
import { withoutExpired } from '../../../core/reduction/reduction.ts';
import { type IsStable, LWW_FOREVER } from '../../../core/versions/kind.ts';
import { tryStore } from '../../../platform/contracts/errors.ts';
import type { Clock, Store } from '../../../platform/contracts/ports.ts';
import { BackgroundJob, busy, idle, type Progress } from '../../../platform/scheduling/background-job.ts';
import type { Pacer } from '../../../platform/scheduling/pacer.ts';
import { SKEW_MS_MAX } from '../../membership/failure-detection/peer-clocks.ts';
import type { HintStore } from '../hints/hint-store.ts';
import type { DropConditions, Dropped, PartitionReplica } from '../partition/partition-replica.ts';
import { rethrowIfBug } from '../partition/record-errors.ts';
import type { ExpiryIndex } from './expiry-index.ts';
import type { DueKey } from './expiry-records.ts';
import type { LateExpiryLog } from './late-expiry.ts';
import type { OutageEnd } from './outage-end.ts';
import type { ReceiptLimits } from './receipt-limits.ts';
import type { RetainedData } from './retained-data.ts';

export interface ExpiryDeps {
  readonly replicas: {
    readonly expiryIndex: ExpiryIndex;
    of(partition: Partition): Pick<PartitionReplica, 'dropExpired'>;
  };
  readonly retained: Pick<RetainedData, 'countNext' | 'update' | 'release'>;
  readonly outageEnd: Pick<OutageEnd, 'poll' | 'isAwaited'>;
  readonly lateExpiry?: Pick<LateExpiryLog, 'poll'>;
  readonly hints: Pick<HintStore, 'hintsOf' | 'reduce'>;
  readonly lwwUntil: (key: ObjectKey) => Timestamp;
  /** Whether the key's bucket has touches (rule latest-touch-wins). */
  readonly hasTouches: (key: ObjectKey) => boolean;
  /** Updates the bucket settings in the view, by a read of the metadata that a majority confirms. */
  readonly confirmView: (done: (isConfirmed: boolean) => void) => void;
  readonly receiptLimits: Pick<ReceiptLimits, 'enforce'>;
  readonly store: Pick<Store, 'hasBacklog'>;
  readonly pacer: Pacer;
  readonly clock: Pick<Clock, 'after' | 'monotonicMs'>;
  /** The wall clock that most nodes agree on. Undefined while this node's disagrees: then nothing expires here. */
  readonly nowMs: () => number | undefined;
  /** When that clock last jumped ahead, or this process started, on the monotonic clock. */
  readonly steadySinceMs?: () => number;
  /** Called for keys with an expired value or a tombstone that cannot be dropped yet. */
  readonly onBlocked?: (partition: Partition, key: ObjectKey) => void;
  readonly isStable: (partition: Partition, ...write: Parameters<IsStable>) => boolean;
}

/** One pass over the keys that were due by `untilMs`. */
interface Sweep {
  readonly untilMs: number;
  /** Whether a read of the metadata, begun after that time by every node's clock, has confirmed this node's view. */
  readonly isConfirmed: boolean;
}

type Conditions = Required<DropConditions>;

/** The clocks of two nodes differ by at most this. */
const CLOCKS_APART_MS = 2 * SKEW_MS_MAX;
const POLL_MS = 500;
const NEXT_BATCH_MS = 5;
/** Batches grow with the time since the last one, as timers may fire late. This rate takes a fifth of a core. */
const KEYS_PER_MS = 13;
/** A batch of this size takes 4 ms. */
const BATCH_KEYS_MAX = 256;
/**
 * Limits the work on keys that cannot be dropped yet to a tenth of the time. Polling a large backlog of them would
 * leave no time for clients, nor for the work that they wait for.
 */
const PAUSE_PER_WASTED_MS = 9;
/** Limits that pause, because a batch also seems slow if the process was paused during it. */
const PAUSE_MS_MAX = 2000;
const RETRY_MS_MIN = 5000;
const RETRY_MS_MAX = 3_600_000;

/**
 * When to retry a key that could not be dropped since `sinceMs`: within half the time that it has waited, because an
 * owner may be unreachable for days, while there are millions of deletes. The possible times depend on no earlier retry.
 * So the second entry that each scan of the partition gives a postponed key falls together with its first.
 */
function nextRetryMs(sinceMs: number, nowMs: number, steadyMs: number): number {
  const waitedMs = nowMs - sinceMs;
  const doublings = Math.floor(Math.log2(Math.max(1, Math.min(waitedMs, steadyMs) / 2 / RETRY_MS_MIN)));
  const stepMs = Math.min(RETRY_MS_MAX, RETRY_MS_MIN * 2 ** doublings);
  return Math.ceil(sinceMs + stepMs * (Math.floor(waitedMs / stepMs) + 1));
}

const OUTAGE_RETRY_MS_MIN = 40_000;
const OUTAGE_RETRY_MS_MAX = 86_400_000;
const OUTAGE_BACKOFF = 8;

/**
 * As {@link nextRetryMs}, for a tombstone that the end of the outage will make due. Its retries are only a safeguard.
 * At the usual pace they would make each minute of an outage more expensive than the one before.
 */
function nextRetryInOutageMs(sinceMs: number, nowMs: number, steadyMs: number): number {
  const waitedMs = nowMs - sinceMs;
  const steadilyWaitedMs = Math.min(waitedMs, steadyMs);
  if (steadilyWaitedMs < OUTAGE_RETRY_MS_MIN) return nextRetryMs(sinceMs, nowMs, steadyMs);
  let stepMs = OUTAGE_RETRY_MS_MIN;
  while (stepMs <= steadilyWaitedMs && stepMs < OUTAGE_RETRY_MS_MAX) stepMs *= OUTAGE_BACKOFF;
  stepMs = Math.min(stepMs, OUTAGE_RETRY_MS_MAX);
  return Math.ceil(sinceMs + stepMs * (Math.floor(waitedMs / stepMs) + 1));
}

const pauseFor = (wastedMs: number): number => Math.min(PAUSE_MS_MAX, PAUSE_PER_WASTED_MS * wastedMs);

/**
 * Drops expired values, and tombstones that are no longer needed. Every replica does so by itself.
 *
 * What one replica drops counts as deleted at all others. Whether it may go depends on the bucket's settings, and this
 * node's view of them may be outdated. So each sweep begins with a read of the metadata (rule drop-on-proof).
 */
export class Expiry extends BackgroundJob {
  private readonly expiryIndex: ExpiryIndex;
  /** The number of keys from which something was dropped, since the start. */
  dropped = 0;
  /** The time that this batch has spent on keys of which nothing could be dropped. */
  private wastedMs = 0;
  private lastBatchMs = 0;
  private sweep: Sweep | undefined;
  private isConfirming = false;
  private tombstonesPausedUntilMs = Number.NEGATIVE_INFINITY;

  constructor(private readonly deps: ExpiryDeps) {
    super(deps.clock, () => this.runBatch(), { pace: deps.pacer.job(), writesTo: deps.store });
    this.expiryIndex = deps.replicas.expiryIndex;
  }

  start(): void {
    this.lastBatchMs = this.deps.clock.monotonicMs();
    this.wake(POLL_MS);
  }

  private runBatch(): Progress {
    const { clock } = this.deps;
    const keys = Math.ceil((clock.monotonicMs() - this.lastBatchMs) * KEYS_PER_MS);
    this.wastedMs = 0;
    // If the disk cannot be read at the moment, the next poll tries again.
    const hasMore = tryStore(() => this.poll(Math.min(BATCH_KEYS_MAX, keys)));
    this.lastBatchMs = clock.monotonicMs();
    const pauseMs = pauseFor(this.wastedMs);
    return hasMore ? busy(Math.max(NEXT_BATCH_MS, pauseMs)) : idle(Math.max(POLL_MS, pauseMs));
  }

  /** Returns true if more than `keysMax` keys may be due. */
  private poll(keysMax: number): boolean {
    this.deps.lateExpiry?.poll();
    // Counting drops nothing, so it need not wait until this node trusts its time.
    const isCounting = this.deps.retained.countNext(keysMax);
    const nowMs = this.deps.nowMs();
    if (nowMs === undefined) return isCounting;
    const untilMs = nowMs - CLOCKS_APART_MS;
    const hasMore = isCounting || this.deps.outageEnd.poll(untilMs, keysMax);
    // The time may have been set back.
    if (this.sweep !== undefined && this.sweep.untilMs > nowMs) this.sweep = undefined;
    if (this.sweep === undefined || untilMs - this.sweep.untilMs >= POLL_MS) this.beginSweep(untilMs);
    if (this.sweep !== undefined && !this.continueSweep(this.sweep, keysMax)) this.sweep = undefined;
    return this.sweep !== undefined || this.isConfirming || hasMore;
  }

  /** An earlier sweep goes on until the read has ended, so a slow leader does not slow down the work on a backlog. */
  private beginSweep(untilMs: number): void {
    const { dueCursor, retryCursor, tombstoneCursor } = this.expiryIndex;
    const dueMs = Math.min(dueCursor.nextMs, retryCursor.nextMs + RETRY_MS_MIN, tombstoneCursor.nextMs);
    if (this.isConfirming || dueMs > untilMs) return;
    this.isConfirming = true;
    this.deps.confirmView((isConfirmed) => {
      this.isConfirming = false;
      this.sweep = { untilMs, isConfirmed };
    });
  }

  /** As {@link Expiry.poll}. */
  private continueSweep(sweep: Sweep, keysMax: number): boolean {
    const { expiryIndex } = this;
    const { dueCursor, retryCursor } = expiryIndex;
    const first = expiryIndex.next(dueCursor, sweep.untilMs, keysMax);
    const hasMoreDue = dueCursor.nextMs <= sweep.untilMs;
    this.wastedMs += this.dropAll(first, sweep, 'first');
    const retries = expiryIndex.next(retryCursor, sweep.untilMs - RETRY_MS_MIN, keysMax);
    const hasMoreRetries = retryCursor.nextMs <= sweep.untilMs - RETRY_MS_MIN;
    this.wastedMs += this.dropAll(retries, sweep, 'retry');
    return this.pollTombstones(sweep, keysMax) || hasMoreDue || hasMoreRetries;
  }

  /** As {@link Expiry.poll}. Tombstones that must stay pause only their own queue. */
  private pollTombstones(sweep: Sweep, keysMax: number): boolean {
    const { clock } = this.deps;
    const { expiryIndex } = this;
    if (clock.monotonicMs() < this.tombstonesPausedUntilMs) return true;
    const keys = expiryIndex.next(expiryIndex.tombstoneCursor, sweep.untilMs, keysMax);
    const wastedMs = this.dropAll(keys, sweep, 'retry');
    this.tombstonesPausedUntilMs = clock.monotonicMs() + pauseFor(wastedMs);
    return expiryIndex.tombstoneCursor.nextMs <= sweep.untilMs;
  }

  /**
   * Returns the time spent on keys of which nothing could be dropped. At first, a blocked key that has only just
   * become due keeps its entry, for `retryCursor`.
   */
  private dropAll(keys: readonly DueKey[], sweep: Sweep, attempt: 'first' | 'retry'): number {
    const { untilMs: nowMs } = sweep;
    const { clock, steadySinceMs, retained } = this.deps;
    // Each jump of the time restarts the backoff, since the keys only seem to have waited long.
    const steadyMs = clock.monotonicMs() - (steadySinceMs?.() ?? Number.NEGATIVE_INFINITY);
    const isInOutage = keys.length > 0 && this.deps.outageEnd.isAwaited;
    let wastedMs = 0;
    const left = new Set<ObjectKey>();
    // A large set may be due once for each member, and each check takes milliseconds.
    for (const one of new Map(keys.map((one) => [one.key, one])).values()) {
      const begunMs = clock.monotonicMs();
      const { dropped } = this;
      const { blockedSinceMs: sinceMs, hasValue } = this.drop(one, nowMs, this.conditionsOf(one, sweep));
      if (sinceMs === undefined) {
        retained.release(one.partition, one.key);
        continue;
      }
      if (attempt === 'first' && nowMs - sinceMs < RETRY_MS_MIN) left.add(one.key);
      else {
        const isRetained = retained.update(one.partition, one.key).bytes > 0;
        const nextMs = isInOutage && isRetained && !hasValue ? nextRetryInOutageMs : nextRetryMs;
        this.expiryIndex.postpone(one, nextMs(sinceMs, nowMs, steadyMs), hasValue);
      }
      if (this.dropped === dropped) wastedMs += clock.monotonicMs() - begunMs;
    }
    this.expiryIndex.remove(keys.filter(({ key }) => !left.has(key)));
    return wastedMs;
  }

  /**
   * Without a confirmed view, the bucket may use LWW or touches by now. Both are then assumed, so that expired values
   * leave tombstones until they are stable.
   */
  private conditionsOf({ partition, key }: DueKey, { isConfirmed }: Sweep): Conditions {
    const { lwwUntil, hasTouches, isStable } = this.deps;
    return {
      lwwUntil: isConfirmed ? lwwUntil(key) : LWW_FOREVER,
      hasTouches: !isConfirmed || hasTouches(key),
      isStable: (...write) => isStable(partition, ...write),
    };
  }

  private drop({ partition, key }: DueKey, nowMs: number, conditions: Conditions): Omit<Dropped, 'isChanged'> {
    const { replicas, receiptLimits, store } = this.deps;
    // What is left of each key is written again, so one batch of large keys could fill the memtable.
    if (store.hasBacklog) return { blockedSinceMs: nowMs, hasValue: true };
    const { isStable } = conditions;
    try {
      const { isChanged, blockedSinceMs, hasValue } = replicas.of(partition).dropExpired(key, nowMs, conditions);
      if (isChanged) this.dropped++;
      this.reduceHints(key, nowMs, conditions);
      if (blockedSinceMs !== undefined) this.deps.onBlocked?.(partition, key);
      const receiptsSinceMs = hasValue ? receiptLimits.enforce(partition, key, nowMs, isStable) : undefined;
      return { blockedSinceMs: blockedSinceMs ?? receiptsSinceMs, hasValue };
    } catch (error) {
      // A damaged record: it is restored from the other owners, and checked again after that.
      rethrowIfBug(error);
      return { blockedSinceMs: nowMs, hasValue: true };
    }
  }

  /** Drops expired values from hints too: a hint may wait long for an unreachable owner. */
  private reduceHints(key: ObjectKey, nowMs: number, { lwwUntil, hasTouches }: Conditions): void {
    const { hints } = this.deps;
    for (const hint of hints.hintsOf(key)) {
      const before = hint.container.siblings;
      const { siblings } = withoutExpired(before, lwwUntil, nowMs, () => false, hasTouches);
      if (siblings.length < before.length || siblings.some((one, i) => one !== before[i])) hints.reduce(hint, siblings);
    }
  }
}
