import type { Timestamp } from '../core/causality/timestamp.ts';
import type { ObjectKey, Partition } from '../core/ids.ts';
import type { IsStable } from '../core/kinds/kind.ts';
import { withoutExpired } from '../core/kinds/reduction.ts';
import { StoreError } from '../errors.ts';
import { PeriodicTask } from '../periodic-task.ts';
import type { Clock } from '../ports.ts';
import { rethrowIfBug } from './damaged-records.ts';
import type { DueKey, ExpiryIndex } from './expiry-index.ts';
import type { HintStore } from './hint-store.ts';
import type { Dropped, PartitionReplica } from './partition-replica.ts';

export interface ExpiryDeps {
  readonly replicas: {
    readonly expiryIndex: ExpiryIndex;
    of(partition: Partition): Pick<PartitionReplica, 'dropExpired'>;
  };
  readonly hints: Pick<HintStore, 'hintsOf' | 'reduce'>;
  readonly lwwUntil: (key: ObjectKey) => Timestamp;
  /** Whether the key's bucket may have touches by now (rule C16). */
  readonly hasTouches: (key: ObjectKey) => boolean;
  readonly clock: Pick<Clock, 'after' | 'monotonicMs'>;
  /** The wall clock that most nodes agree on. Undefined while this node's disagrees: then nothing expires here. */
  readonly nowMs: () => number | undefined;
  /** Called for keys with an expired value or a tombstone that cannot be dropped yet. */
  readonly onBlocked?: (partition: Partition, key: ObjectKey) => void;
  readonly isStable: (partition: Partition, ...write: Parameters<IsStable>) => boolean;
}

const POLL_MS = 500;
const NEXT_BATCH_MS = 5;
/** Batches grow with the time since the last one, as timers may fire late. This rate takes a fifth of a core. */
const KEYS_PER_MS = 13;
/** A batch of this size takes 4 ms. */
const BATCH_KEYS_MAX = 256;
/**
 * Limits blocked keys to a tenth of the time. An expired linearizable value stays until Paxos has chosen its delete:
 * polling a large backlog would leave no time for that, nor for clients.
 */
const PAUSE_PER_WASTED_MS = 9;
/** A batch also takes long if the process is paused during it. */
const PAUSE_MS_MAX = 2000;
/**
 * Exponential backoff: what cannot be dropped yet is retried after the shorter time, and then after half the time that
 * it has waited, up to the longer one. An owner may be unreachable for days, while there are millions of deletes.
 */
const RETRY_MS_MIN = 5000;
const RETRY_MS_MAX = 3_600_000;

const pauseFor = (wastedMs: number): number => Math.min(PAUSE_MS_MAX, PAUSE_PER_WASTED_MS * wastedMs);

/** Drops expired values, and tombstones that are no longer needed. Every replica does so by itself. */
export class Expiry {
  private readonly expiryIndex: ExpiryIndex;
  private readonly task: PeriodicTask;
  /** The number of keys from which something was dropped, since the start. */
  dropped = 0;
  /** The time that this batch has spent on keys of which nothing could be dropped. */
  private wastedMs = 0;
  private scheduledAtMs = 0;
  private tombstonesPausedUntilMs = Number.NEGATIVE_INFINITY;

  constructor(private readonly deps: ExpiryDeps) {
    this.expiryIndex = deps.replicas.expiryIndex;
    this.task = new PeriodicTask(deps.clock, () => this.runBatch());
  }

  start(): void {
    this.schedulePoll(POLL_MS);
  }

  stop(): void {
    this.task.stop();
  }

  private schedulePoll(ms: number): void {
    this.scheduledAtMs = this.deps.clock.monotonicMs();
    this.task.runAfter(ms);
  }

  private runBatch(): void {
    const keys = Math.ceil((this.deps.clock.monotonicMs() - this.scheduledAtMs) * KEYS_PER_MS);
    this.wastedMs = 0;
    const nextMs = this.tryPoll(Math.min(BATCH_KEYS_MAX, keys)) ? NEXT_BATCH_MS : POLL_MS;
    this.schedulePoll(Math.max(nextMs, pauseFor(this.wastedMs)));
  }

  private tryPoll(keysMax: number): boolean {
    try {
      return this.poll(keysMax);
    } catch (error) {
      // The disk cannot be read at the moment.
      if (!(error instanceof StoreError)) throw error;
      return false;
    }
  }

  /** Returns true if more than `keysMax` keys may be due. */
  private poll(keysMax: number): boolean {
    const nowMs = this.deps.nowMs();
    if (nowMs === undefined) return false;
    const { expiryIndex } = this;
    const first = expiryIndex.next(expiryIndex.dueCursor, nowMs, keysMax);
    this.wastedMs += this.dropAll(first, nowMs, true);
    const retries = expiryIndex.next(expiryIndex.retryCursor, nowMs - RETRY_MS_MIN, keysMax);
    this.wastedMs += this.dropAll(retries, nowMs, false);
    return this.pollTombstones(nowMs, keysMax) || Math.max(first.length, retries.length) === keysMax;
  }

  /** As {@link Expiry.poll}. Tombstones that must stay pause only their own queue. */
  private pollTombstones(nowMs: number, keysMax: number): boolean {
    const { clock } = this.deps;
    const { expiryIndex } = this;
    if (clock.monotonicMs() < this.tombstonesPausedUntilMs) return true;
    const keys = expiryIndex.next(expiryIndex.tombstoneCursor, nowMs, keysMax);
    const wastedMs = this.dropAll(keys, nowMs, false);
    this.tombstonesPausedUntilMs = clock.monotonicMs() + pauseFor(wastedMs);
    return keys.length === keysMax;
  }

  /**
   * Returns the time spent on keys of which nothing could be dropped. `isFirstTry`: a blocked key that has only just
   * become due keeps its entry, for `retryCursor`.
   */
  private dropAll(keys: readonly DueKey[], nowMs: number, isFirstTry: boolean): number {
    const { clock } = this.deps;
    let wastedMs = 0;
    const left = new Set<ObjectKey>();
    // A large set may be due once for each member, and each check takes milliseconds.
    for (const one of new Map(keys.map((one) => [one.key, one])).values()) {
      const begunMs = clock.monotonicMs();
      const { dropped } = this;
      const { blockedSinceMs: sinceMs, hasValue } = this.drop(one, nowMs);
      if (sinceMs === undefined) continue;
      const retryMs = Math.min(RETRY_MS_MAX, Math.max(RETRY_MS_MIN, (nowMs - sinceMs) / 2));
      if (isFirstTry && nowMs - sinceMs < RETRY_MS_MIN) left.add(one.key);
      else this.expiryIndex.postpone(one, Math.floor(nowMs + retryMs), hasValue);
      if (this.dropped === dropped) wastedMs += clock.monotonicMs() - begunMs;
    }
    this.expiryIndex.remove(keys.filter(({ key }) => !left.has(key)));
    return wastedMs;
  }

  private drop({ partition, key }: DueKey, nowMs: number): Omit<Dropped, 'isChanged'> {
    const { replicas, isStable, hasTouches } = this.deps;
    try {
      const isStableHere: IsStable = (...write) => isStable(partition, ...write);
      const { isChanged, blockedSinceMs, hasValue } = replicas
        .of(partition)
        .dropExpired(key, nowMs, isStableHere, hasTouches(key));
      if (isChanged) this.dropped++;
      this.reduceHints(key, nowMs);
      if (blockedSinceMs !== undefined) this.deps.onBlocked?.(partition, key);
      return { blockedSinceMs, hasValue };
    } catch (error) {
      // A damaged record: it is restored from the other owners, and checked again after that.
      rethrowIfBug(error);
      return { blockedSinceMs: nowMs, hasValue: true };
    }
  }

  /** Drops expired values from hints too: a hint may wait long for an unreachable owner. */
  private reduceHints(key: ObjectKey, nowMs: number): void {
    const { hints, lwwUntil, hasTouches } = this.deps;
    for (const hint of hints.hintsOf(key)) {
      const before = hint.container.siblings;
      const { siblings } = withoutExpired(before, lwwUntil(key), nowMs, () => false, hasTouches(key));
      if (siblings.length < before.length || siblings.some((one, i) => one !== before[i])) hints.reduce(hint, siblings);
    }
  }
}
