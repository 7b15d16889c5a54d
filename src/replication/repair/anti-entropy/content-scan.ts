import { backoffMs } from '../../../core/backoff.ts';
import { tryDecode } from '../../../core/bytes.ts';
import { decodeContainer } from '../../../core/causality/container.ts';
import { consistencyOf } from '../../../core/cluster/bucket-properties.ts';
import { bucketOf, keyOf, type ObjectKey, type Partition } from '../../../core/ids.ts';
import type { ReadAhead, Recount, StoredObject } from '../../../platform/contracts/ports.ts';
import { isLastPage } from '../../../storage/last-page.ts';
import type { ServingState } from '../../membership/serving-state.ts';
import { predateBucket } from '../../replica/deleted-buckets.ts';
import { storeErrorOf } from '../../replica/partition/record-errors.ts';
import type { RepairDeps } from '../repair-deps.ts';

export interface ContentScanDeps
  extends RepairDeps<'store' | 'replicas' | 'clock' | 'pacer' | 'logger' | 'currentView'> {
  readonly keys: number;
  readonly servingState: Pick<ServingState, 'actor'>;
}

export const SCANNED_KEYS = 256;
const STEP_BYTES = 1 << 20;
const PACE = { pauseMs: 2, share: 1 / 2 };
/** After this time the scan yields to syncs with other owners, and continues in the next round. */
const TIME_SLICE_MS = 1000;
/** Scrubbing: at this interval the next partition is read again, to detect what has vanished from the disk. */
const RESCAN_MS = 600_000;
/** A failed scan is retried, because a read error may be temporary. */
const BACKOFF = { firstMs: 5000, maxMs: RESCAN_MS };

export const CONTENT_MISMATCH = 'what is stored of a partition is not what was written';
export const COUNTS_CORRECTED = 'the counts of keys and bytes in a partition were wrong, and have been corrected';

/** One scan of a partition. The keys up to `lastKey` have been read. */
interface Pass {
  readonly partition: Partition;
  readonly recount: Recount | undefined;
  /** The check for lost keys, which follows the last key. */
  readonly verification: Iterator<ReadAhead>;
  /** For the next step of the verification, once that has begun. */
  readAhead?: ReadAhead | undefined;
  lastKey: ObjectKey | undefined;
  isIntact: boolean;
}

/** Scans all partitions, to hash and recount their contents, and to find damaged records and keys with a context. */
export class ContentScan {
  /** Continues in the next round. Writes meanwhile are either in its hash or still ahead of it. */
  private interrupted: Pass | undefined;
  /** Each scan cancels the previous one of its partition, because the store keeps only one recount of it. */
  private readonly latest = new Map<Partition, Pass>();
  /** The partitions whose last scan has failed. */
  private readonly retries = new Map<Partition, { readonly atMs: number; readonly count: number }>();
  private isStopped = false;
  private rescanAtMs: number;
  private rescans = 0;
  mismatches = 0;

  constructor(private readonly deps: ContentScanDeps) {
    this.rescanAtMs = deps.clock.monotonicMs() + RESCAN_MS;
  }

  /** Whether a time slice has ended within a partition. The next round then follows at once. */
  get isInterrupted(): boolean {
    return this.interrupted !== undefined;
  }

  stop(): void {
    this.isStopped = true;
  }

  /** Scans, for one time slice, the partitions not read since the start, and periodically one of the others. */
  async run(partitions: readonly Partition[]): Promise<void> {
    const { clock } = this.deps;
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
    const { replicas, store, clock } = this.deps;
    const replica = replicas.of(partition);
    if (replica.scan.isDue) return true;
    const retry = this.retries.get(partition);
    if (retry === undefined) return replica.scan.hasAllData && store.needsRecount(partition);
    // Damaged keys are restored first, which makes the scan due.
    return replica.damaged.isIntact && clock.monotonicMs() >= retry.atMs;
  }

  private dueAgain(partitions: readonly Partition[]): Partition | undefined {
    const nowMs = this.deps.clock.monotonicMs();
    if (nowMs < this.rescanAtMs || partitions.length === 0) return undefined;
    this.rescanAtMs = nowMs + RESCAN_MS;
    return partitions[this.rescans++ % partitions.length];
  }

  private begin(partition: Partition): Pass {
    const replica = this.deps.replicas.of(partition);
    replica.scan.begin();
    replica.content.beginScan();
    const { store } = this.deps;
    const verification = store.lostKeys.verify(partition, 'a scan');
    const pass = { partition, recount: store.recount(partition), verification, lastKey: undefined, isIntact: true };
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
      this.deps.replicas.of(partition).content.abortScan();
      this.deps.logger.error(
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
    if (last !== undefined && this.deps.clock.monotonicMs() < last.atMs) return;
    const count = last === undefined ? 0 : last.count + 1;
    this.retries.set(partition, { atMs: this.deps.clock.monotonicMs() + backoffMs(BACKOFF, count), count });
  }

  /** Returns false if the time is up. The last read and the end are one step, or a write between them is missed. */
  private async scanUntil(pass: Pass, endMs: number): Promise<boolean> {
    const { store, clock, keys, replicas } = this.deps;
    const { partition } = pass;
    const job = this.deps.pacer.job(PACE);
    const readAhead = () => pass.readAhead?.() ?? store.readAhead(partition, pass.lastKey, keys, STEP_BYTES);
    const first = readAhead();
    if (first !== undefined) await job.rest(0, first);
    for (;;) {
      if (this.latest.get(partition) !== pass) return true;
      const found = store.scan(partition, pass.lastKey, keys, STEP_BYTES);
      for (const { key, object } of found) pass.isIntact = this.note(partition, key, object) && pass.isIntact;
      for (const { key, object } of found) pass.recount?.add(key, object);
      const hasPurged = found.filter((one) => this.purgeIfObsolete(partition, one)).length > 0;
      pass.lastKey = found.at(-1)?.key ?? pass.lastKey;
      if (isLastPage(store, partition, found, keys) && this.verifyNext(pass)) break;
      await job.rest(0, readAhead());
      if (hasPurged) await job.awaitStore(store, () => this.isStopped);
      if (this.isStopped) {
        replicas.of(partition).content.abortScan();
        return true;
      }
      if (clock.monotonicMs() >= endMs) return false;
    }
    const replica = replicas.of(partition);
    if (pass.isIntact && pass.recount?.end() === 'corrected') this.deps.logger.warn({ partition }, COUNTS_CORRECTED);
    if (!pass.isIntact) replica.content.abortScan();
    else if (!replica.content.endScan()) {
      this.mismatches++;
      this.deps.logger.error({ partition }, CONTENT_MISMATCH);
    }
    if (pass.lastKey !== undefined) await job.rest();
    return true;
  }

  /** Takes one step of the verification. False if more must follow. Errors: storage-failed. */
  private verifyNext(pass: Pass): boolean {
    let hasEnded = true;
    try {
      pass.readAhead = pass.verification.next().value;
      hasEnded = pass.readAhead === undefined;
      return hasEnded;
    } finally {
      // The records that a failed verification has found are known as lost from now on.
      if (hasEnded) this.deps.replicas.of(pass.partition).scan.end();
    }
  }

  /** Deletes values that a restore has brought back into a linearizable bucket. Returns whether it has. */
  private purgeIfObsolete(partition: Partition, { key, object }: StoredObject): boolean {
    const { currentView, servingState, replicas } = this.deps;
    const state = servingState.actor === undefined ? undefined : currentView()?.state;
    if (state === undefined || object === undefined || consistencyOf(state, bucketOf(key)) !== 'linearizable')
      return false;
    if (!predateBucket(state, key, tryDecode(() => decodeContainer(object))?.siblings ?? [])) return false;
    replicas.of(partition).purge(key);
    return true;
  }

  /** Returns false for a damaged record, which must not hide those after it. */
  private note(partition: Partition, key: ObjectKey, object: Uint8Array | undefined): boolean {
    try {
      this.deps.replicas.of(partition).onScanned(key, object);
      return true;
    } catch (error) {
      this.deps.logger.error({ partition, key: keyOf(key), reason: storeErrorOf(error).message }, 'a damaged record');
      return false;
    }
  }
}
