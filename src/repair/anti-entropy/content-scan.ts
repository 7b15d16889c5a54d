import type { Clock, Logger, Recount, Store, StoredObject } from '../../contracts/ports.ts';
import { backoffMs } from '../../core/backoff.ts';
import { tryDecode } from '../../core/bytes.ts';
import { decodeContainer } from '../../core/causality/container.ts';
import { consistencyOf } from '../../core/cluster/bucket-properties.ts';
import { bucketOf, keyOf, type ObjectKey, type Partition } from '../../core/ids.ts';
import type { MembershipView } from '../../membership/membership-view.ts';
import type { Permissions } from '../../membership/permissions.ts';
import { predateBucket } from '../../replica/deleted-buckets.ts';
import { storeErrorOf } from '../../replica/partition/damaged-records.ts';
import type { Replicas } from '../../replica/replicas.ts';
import type { Pacer } from '../../scheduling/pacer.ts';

export interface ContentScanOptions {
  readonly store: Store;
  readonly replicas: Replicas;
  readonly clock: Clock;
  readonly pacer: Pacer;
  readonly logger: Logger;
  readonly keys: number;
  readonly permissions: Pick<Permissions, 'actor'>;
  readonly currentView: () => MembershipView | undefined;
}

const STEP_BYTES = 1 << 20;
const PACE = { pauseMs: 2 };
/** The scan then yields to syncs with other owners, and continues in the next round. */
const TIME_SLICE_MS = 1000;
/** Scrubbing: at this interval the next partition is read again, to detect what has vanished from the disk. */
const RESCAN_MS = 600_000;
/** A failed scan is retried, because a read error may be temporary. */
const BACKOFF = { firstMs: 5000, maxMs: RESCAN_MS };

export const CONTENT_MISMATCH = 'what is stored of a partition is not what was written';
export const COUNTS_CORRECTED = 'the counts of keys and bytes in a partition were wrong, and have been corrected';

/** One scan of a partition. The keys up to `passed` have been read. */
interface Pass {
  readonly partition: Partition;
  readonly recount: Recount | undefined;
  lastKey: ObjectKey | undefined;
  isIntact: boolean;
}

/** Scans all partitions, to hash and recount their contents, and to find damaged records and keys with a context. */
export class ContentScan {
  /** Continues in the next round. Writes meanwhile are either in its hash or still ahead of it. */
  private interrupted: Pass | undefined;
  /** Each scan cancels the previous one of its partition, which has one count at a time. */
  private readonly latest = new Map<Partition, Pass>();
  /** The partitions whose last scan has failed. */
  private readonly retries = new Map<Partition, { readonly atMs: number; readonly count: number }>();
  private isStopped = false;
  private rescanAtMs: number;
  private rescans = 0;
  mismatches = 0;

  constructor(private readonly options: ContentScanOptions) {
    this.rescanAtMs = options.clock.monotonicMs() + RESCAN_MS;
  }

  stop(): void {
    this.isStopped = true;
  }

  /** Scans, for one time slice, the partitions not read since the start, and periodically one of the others. */
  async run(partitions: readonly Partition[]): Promise<void> {
    const { clock } = this.options;
    const endMs = clock.monotonicMs() + TIME_SLICE_MS;
    while (!this.isStopped && clock.monotonicMs() < endMs) {
      const pass = this.interrupted ?? this.beginNext(partitions);
      if (pass === undefined) return;
      await this.proceed(pass, endMs);
    }
  }

  /** Scans the whole partition, however long that takes. If it is unreadable, that is logged and the hash stays. */
  async rehash(partition: Partition): Promise<void> {
    await this.proceed(this.begin(partition), Number.POSITIVE_INFINITY);
  }

  private beginNext(partitions: readonly Partition[]): Pass | undefined {
    const next = partitions.find((partition) => this.isDue(partition)) ?? this.dueAgain(partitions);
    return next === undefined ? undefined : this.begin(next);
  }

  private isDue(partition: Partition): boolean {
    const { replicas, store, clock } = this.options;
    const replica = replicas.of(partition);
    if (replica.scan === 'due') return true;
    const retry = this.retries.get(partition);
    if (retry === undefined) return replica.hasAllData && store.needsRecount(partition);
    // Damaged keys are restored first, which makes the scan due.
    return replica.damaged.size === 0 && clock.monotonicMs() >= retry.atMs;
  }

  private dueAgain(partitions: readonly Partition[]): Partition | undefined {
    const nowMs = this.options.clock.monotonicMs();
    if (nowMs < this.rescanAtMs || partitions.length === 0) return undefined;
    this.rescanAtMs = nowMs + RESCAN_MS;
    return partitions[this.rescans++ % partitions.length];
  }

  private begin(partition: Partition): Pass {
    const replica = this.options.replicas.of(partition);
    if (replica.scan === 'due') replica.scan = 'begun';
    replica.content.beginScan();
    const pass = { partition, recount: this.options.store.recount(partition), lastKey: undefined, isIntact: true };
    this.latest.set(partition, pass);
    return pass;
  }

  private async proceed(pass: Pass, endMs: number): Promise<void> {
    const { partition } = pass;
    if (this.interrupted === pass) this.interrupted = undefined;
    try {
      if (!(await this.scanUntil(pass, endMs))) this.interrupted = pass;
    } catch (error) {
      pass.isIntact = false;
      this.options.replicas.of(partition).content.abortScan();
      this.options.logger.error(
        { partition, reason: storeErrorOf(error).message },
        'a partition cannot be looked through',
      );
    } finally {
      if (this.interrupted !== pass) this.end(pass);
    }
  }

  private end(pass: Pass): void {
    const { partition, recount, isIntact } = pass;
    recount?.abort();
    if (this.latest.get(partition) !== pass) return;
    if (isIntact) this.retries.delete(partition);
    else this.retryLater(partition);
  }

  private retryLater(partition: Partition): void {
    const last = this.retries.get(partition);
    // Each restored record starts a scan too. If those doubled the pause, seconds of errors would make it minutes.
    if (last !== undefined && this.options.clock.monotonicMs() < last.atMs) return;
    const count = last === undefined ? 0 : last.count + 1;
    this.retries.set(partition, { atMs: this.options.clock.monotonicMs() + backoffMs(BACKOFF, count), count });
  }

  /** Returns false if the time is up. The last read and the end are one step, or a write between them is missed. */
  private async scanUntil(pass: Pass, endMs: number): Promise<boolean> {
    const { store, clock, keys, replicas } = this.options;
    const { partition } = pass;
    const job = this.options.pacer.job(PACE);
    for (;;) {
      if (this.latest.get(partition) !== pass) return true;
      const found = store.scan(partition, pass.lastKey, keys, STEP_BYTES);
      if (found.length === 0) break;
      for (const { key, object } of found) pass.isIntact = this.note(partition, key, object) && pass.isIntact;
      for (const { key, object } of found) pass.recount?.add(key, object);
      for (const one of found) this.purgeIfObsolete(partition, one);
      pass.lastKey = found.at(-1)?.key;
      await job.rest();
      if (this.isStopped) {
        replicas.of(partition).content.abortScan();
        return true;
      }
      if (clock.monotonicMs() >= endMs) return false;
    }
    const replica = replicas.of(partition);
    // The scan is due again if the replica was dropped meanwhile, or if a damaged record was restored.
    if (replica.scan === 'begun') replica.scan = 'done';
    if (pass.isIntact && pass.recount?.end() === 'corrected') this.options.logger.warn({ partition }, COUNTS_CORRECTED);
    if (!pass.isIntact) replica.content.abortScan();
    else if (!replica.content.endScan()) {
      this.mismatches++;
      this.options.logger.error({ partition }, CONTENT_MISMATCH);
    }
    return true;
  }

  /** Deletes values that a restore has brought back into a linearizable bucket. */
  private purgeIfObsolete(partition: Partition, { key, object }: StoredObject): void {
    const { currentView, permissions, replicas } = this.options;
    const state = permissions.actor === undefined ? undefined : currentView()?.state;
    if (state === undefined || object === undefined || consistencyOf(state, bucketOf(key)) !== 'linearizable') return;
    if (predateBucket(state, key, tryDecode(() => decodeContainer(object))?.siblings ?? []))
      replicas.of(partition).purge(key);
  }

  /** Returns false for a damaged record, which must not hide those after it. */
  private note(partition: Partition, key: ObjectKey, object: Uint8Array | undefined): boolean {
    try {
      this.options.replicas.of(partition).onScanned(key, object);
      return true;
    } catch (error) {
      this.options.logger.error(
        { partition, key: keyOf(key), reason: storeErrorOf(error).message },
        'a damaged record',
      );
      return false;
    }
  }
}
