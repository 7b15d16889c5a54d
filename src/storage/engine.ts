import type { Dot } from '../core/causality/dot.ts';
import type { DotSet } from '../core/causality/dot-set.ts';
import { compareKeys, type ObjectKey, type Partition } from '../core/ids.ts';
import { invariant } from '../core/invariant.ts';
import { ASCENDING } from '../core/key-order.ts';
import type { Weight } from '../core/reduction/weight.ts';
import { messageOf, StoreError } from '../platform/contracts/errors.ts';
import {
  type BucketCounts,
  type Compaction,
  type Durability,
  endsWithin,
  type LoggedWrite,
  type LostKeys,
  type MetaPage,
  type OutlineScan,
  type Recount,
  type Sequence,
  type SpaceClaim,
  type Store,
  type StoredKey,
  type StoredObject,
  type StoreStats,
  type Timer,
} from '../platform/contracts/ports.ts';
import type { MetaChange, StoreChange } from '../platform/contracts/store-change.ts';
import type { Checkpointer } from './checkpoint.ts';
import type { Contents, ScanMode } from './contents.ts';
import { isNoSpace } from './disk.ts';
import type { TableRepair } from './keys/table-repair.ts';
import type { WriteAheadLog } from './log/write-ahead-log.ts';
import type { LogSpace, SpaceMonitor, WatchedStore } from './space-monitor.ts';
import { storedBytes } from './state/lmdb-file.ts';
import { boundsAfter, damaged, valueBounds } from './state/state-format.ts';
import { nextCheckpointDelayMs, type StoreSettings } from './store-options.ts';

/**
 * The store of a node. A change goes to the memtable, where reads see it immediately (`./contents.ts`), and to the
 * write-ahead log, which makes it durable (`./log/`). Every few seconds a checkpoint moves the memtable into the state
 * table, a B+tree (`./state/`), so that the log can be reused. After a crash, `./open-store.ts` replays the log.
 */
export class StorageEngine implements Store, WatchedStore {
  private failure: StoreError | undefined;
  private closing: Promise<void> | undefined;
  private timer: Timer | undefined;
  private checkpointing: Promise<void> | undefined;
  private watched: { readonly partition: Partition; readonly changed: (key: ObjectKey) => void } | undefined;
  private taps: readonly { readonly since: Sequence; readonly changed: (changes: readonly StoreChange[]) => void }[] =
    [];

  constructor(
    private readonly settings: StoreSettings,
    private readonly contents: Contents,
    private readonly log: WriteAheadLog,
    private readonly checkpointer: Checkpointer,
    private readonly spaceMonitor: SpaceMonitor,
    private readonly repair: TableRepair,
    private logged: readonly LoggedWrite[],
  ) {
    contents.lost.listen({
      onFault: (partition) => {
        settings.logger.error({ partition }, RECORDS_LOST);
        this.repairSoon();
      },
      onForgotten: () => this.checkpointUnlogged(),
    });
    for (const partition of contents.lost.byPartition.keys()) settings.logger.error({ partition }, RECORDS_LOST);
  }

  read(partition: Partition, key: ObjectKey): Uint8Array | undefined {
    return this.contents.read(partition, key);
  }

  preload(keys: readonly StoredKey[]): void {
    this.contents.preload(keys);
  }

  get isCold(): boolean {
    return this.contents.prefetcher.isCold;
  }

  prefetch(partition: Partition, key: ObjectKey, bodyBytes?: number): Promise<void> | undefined {
    return this.contents.prefetch(partition, key, bodyBytes);
  }

  readAhead(partition: Partition, after: ObjectKey | undefined, limit: number, bytesMax: number) {
    return this.contents.prefetcher.readAhead(boundsAfter(valueBounds(partition), after, ASCENDING), limit, bytesMax);
  }

  /** Begins to read the state table into memory, if it fits. */
  warm(): void {
    void this.settings.pageCache.warm?.(() => this.closing !== undefined);
  }

  readOutline(partition: Partition, key: ObjectKey): StoredObject | undefined {
    return this.contents.readOutline(partition, key);
  }

  unflushed(partition: Partition, key: ObjectKey): Sequence {
    const sequence = this.contents.sequenceOf(partition, key);
    return sequence > this.log.flushedThrough ? sequence : 0;
  }

  revision(partition: Partition, key: ObjectKey): Sequence | undefined {
    return this.contents.revision(partition, key);
  }

  causalClock(partition: Partition): DotSet {
    return this.contents.causalClock(partition);
  }

  get vanished(): readonly Partition[] {
    return [...this.contents.written.vanished];
  }

  get lostKeys(): LostKeys {
    return this.contents.lost;
  }

  scan(
    partition: Partition,
    after: ObjectKey | undefined,
    limit: number,
    bytesMax = Infinity,
  ): readonly StoredObject[] {
    return this.scanAs(partition, after, { limit, bytesMax, withTombstones: true }, 'objects');
  }

  scanOutlines(partition: Partition, after: ObjectKey | undefined, scan: OutlineScan): readonly StoredObject[] {
    return this.scanAs(partition, after, scan, 'outlines');
  }

  private scanAs(partition: Partition, after: ObjectKey | undefined, scan: OutlineScan, form: ScanMode['form']) {
    const { contents, hasSpaceForUnlogged: addsOutlines } = this;
    const found = contents.scan(partition, after, scan, { form, addsOutlines });
    if (addsOutlines && contents.hasUnlogged) this.checkpointLater();
    return found;
  }

  get counts(): BucketCounts {
    return this.contents.buckets;
  }

  recount(partition: Partition): Recount | undefined {
    if (!this.hasSpaceForUnlogged) return undefined;
    return this.contents.buckets.recount(partition, () => this.checkpointUnlogged());
  }

  /** For what the log does not have: an idle store would never write it. */
  private checkpointUnlogged(): void {
    if (this.failure === undefined && this.closing === undefined) this.checkpointLater();
  }

  needsRecount(partition: Partition): boolean {
    return !this.counts.isExact(partition) && this.hasSpaceForUnlogged;
  }

  /** Missing outlines and counts can wait: they must not take memory or disk space that writes need. */
  private get hasSpaceForUnlogged(): boolean {
    const { contents, settings, spaceMonitor } = this;
    if (this.failure !== undefined || this.closing !== undefined || this.repair.isWaiting) return false;
    return (
      contents.bytes < settings.limits.checkpointBytes && contents.storedBytes < spaceMonitor.storedBytesMax.growing
    );
  }

  watch(partition: Partition, changed: (key: ObjectKey) => void): () => void {
    invariant(this.watched === undefined, 'one watch at a time');
    this.watched = { partition, changed };
    return () => {
      this.watched = undefined;
    };
  }

  tap(changed: (changes: readonly StoreChange[]) => void): () => void {
    const tap = { since: this.log.lastSequence, changed };
    this.taps = [...this.taps, tap];
    return () => {
      this.taps = this.taps.filter((one) => one !== tap);
    };
  }

  meta(key: string): Uint8Array | undefined {
    return this.contents.meta.get(key);
  }

  metaWithPrefix(prefix: string): readonly { readonly key: string; readonly value: Uint8Array }[] {
    const records: { readonly key: string; readonly value: Uint8Array }[] = [];
    this.visitMeta(prefix, (key, value) => {
      if (value === undefined) throw damaged(`record ${key}`);
      records.push({ key, value });
    });
    return records.sort((a, b) => compareKeys(a.key, b.key));
  }

  visitMeta(prefix: string, visit: (key: string, value: Uint8Array | undefined) => void): void {
    this.contents.meta.visit(prefix, visit);
  }

  metaAfter(prefix: string, after: string, limit: number): MetaPage {
    return this.contents.meta.after(prefix, after, limit);
  }

  apply(
    partition: Partition,
    key: ObjectKey,
    object: Uint8Array | undefined,
    dots: readonly Dot[],
    weight?: Weight,
  ): Sequence {
    checkKey(key);
    const record = { kind: 'object', partition, key, object, dots } as const;
    const sequence = this.change(record, this.contents.deltaOf(record), weight);
    if (this.watched?.partition === partition) this.watched.changed(key);
    return sequence;
  }

  applyClock(partition: Partition, dots: DotSet): Sequence {
    return this.change({ kind: 'clock', partition, dots });
  }

  replaceClock(partition: Partition, causalClock: DotSet): Sequence {
    return this.change({ kind: 'new-clock', partition, causalClock });
  }

  applyMeta(changes: readonly MetaChange[]): Sequence {
    for (const { key } of changes) checkKey(key);
    return this.change({ kind: 'meta', changes });
  }

  private change(record: StoreChange, logged: readonly StoreChange[] = [record], weight?: Weight): Sequence {
    invariant(this.closing === undefined, 'a closed store takes no changes');
    if (this.failure !== undefined) throw this.failure;
    // Memory first: a change that fails, because the state table is unreadable, must not be in the log.
    this.contents.apply(record, this.log.lastSequence + logged.length, logged, weight);
    this.log.append(logged);
    // Splices refer to a change since the last checkpoint, which a tap may have missed.
    for (const { since, changed } of this.taps) changed(this.checkpointer.completed >= since ? logged : [record]);
    this.checkpointLater();
    return this.log.lastSequence;
  }

  takeLogged(): readonly LoggedWrite[] {
    const { logged } = this;
    this.logged = [];
    return logged;
  }

  get lastSequence(): Sequence {
    return this.log.lastSequence;
  }

  get flushedSequence(): Sequence {
    return this.log.flushedThrough;
  }

  durable(sequence: Sequence, level: Durability): Promise<void> {
    invariant(sequence <= this.log.lastSequence, `change ${sequence} has not been made`);
    return this.log.durable(sequence, level);
  }

  get isBehind(): boolean {
    return this.contents.bytes > this.spaceMonitor.bytesMax;
  }

  /** Only while a checkpoint runs. If none can, as on a full disk, waiting would not help, and deletes must go on. */
  get hasBacklog(): boolean {
    const isHalfFull = this.contents.bytes >= this.settings.limits.memtableBytesMax / 2;
    return (isHalfFull && this.checkpointing !== undefined) || this.isBehind;
  }

  /** Backpressure: falls with the free space, so that writers never use it up, even if the disk writes nothing. */
  get writeRate(): number {
    const { bytesMax } = this.spaceMonitor;
    const { bytes } = this.contents;
    if (bytes < bytesMax / 2) return Number.POSITIVE_INFINITY;
    return Math.max(0, BATCHES_SHARE * bytesMax - bytes) / SPACE_LASTS_S;
  }

  hasSpaceFor(bytes: number | readonly number[], claim: SpaceClaim = 'growing'): boolean {
    if (this.repair.isWaiting) {
      // No checkpoint empties the memtable meanwhile. Its last quarter is left for changes that claim no space.
      const share = claim === 'shrinking' || claim === 'copying' ? 3 / 4 : 1 / 2;
      if (this.contents.bytes >= share * this.settings.limits.memtableBytesMax) return false;
    }
    const needed =
      typeof bytes === 'number' ? storedBytes(bytes) : bytes.reduce((sum, one) => sum + storedBytes(one), 0);
    if (this.contents.storedBytes + needed <= this.spaceMonitor.storedBytesMax[claim]) return true;
    // Moves of partitions are held back while clients still have space, so that does not show a full disk.
    if (claim !== 'moving') this.spaceMonitor.noteRejected(needed);
    return false;
  }

  get stalled(): boolean {
    return this.log.times.isStalled;
  }

  get slowWritesMs(): number {
    return this.log.times.slowMs;
  }

  get logSpace(): LogSpace {
    return this.log.space;
  }

  get compaction(): Compaction | undefined {
    return this.settings.compaction;
  }

  stats(): StoreStats {
    const { log, contents, checkpointer, spaceMonitor } = this;
    const state = this.settings.state.space();
    return {
      objects: contents.objects,
      flushes: log.flushes,
      flushMs: log.times.recentMs,
      logBytes: log.bytes,
      checkpoints: checkpointer.count,
      checkpointBytes: checkpointer.bytes,
      memtableBytes: contents.bytes,
      memtableEntries: contents.entries,
      stateBytes: state.bytes,
      stateFreeBytes: state.reusable,
      readAheadErrors: this.settings.pageCache.errors ?? 0,
      commitRetries: this.settings.commitRetries?.() ?? 0,
      diskFreeBytes: spaceMonitor.free,
      diskBytes: spaceMonitor.total,
      bytesForMoves: spaceMonitor.bytesForMoves,
    };
  }

  partitionBytes(): ReadonlyMap<Partition, number> {
    const { bytes, reusable } = this.settings.state.space();
    return this.contents.written.portions(Math.max(0, bytes - reusable));
  }

  /** Fails the store after an error of a device: nothing further becomes durable. */
  fail(cause: unknown): void {
    if (this.failure !== undefined) return;
    this.failure = storageFailure(cause);
    this.timer?.cancel();
    this.log.fail(this.failure);
    this.settings.logger.error({ err: cause }, 'storage failed');
    this.settings.failed(this.failure);
  }

  close(): Promise<void> {
    this.closing ??= this.shutDown();
    return this.closing;
  }

  private async shutDown(): Promise<void> {
    const { state, clock, release } = this.settings;
    this.timer?.cancel();
    this.spaceMonitor.stop();
    this.log.beginClose();
    const compactionEnded = Promise.resolve(this.compaction?.stop());
    try {
      await this.checkpointing;
      if (this.failure === undefined) await this.saveAll();
    } finally {
      await this.log.close();
      // After a failure the table may never close, but the process must end all the same.
      const closed = compactionEnded.then(() => state.close());
      if (this.failure === undefined) await closed;
      else await endsWithin(clock, CLOSE_AFTER_FAILURE_MS, closed);
      await release?.();
    }
    if (this.failure !== undefined) throw this.failure;
  }

  /** If the disk has no space for a checkpoint, all changes stay in the log. */
  private async saveAll(): Promise<void> {
    if (!this.contents.isFrozen) await this.checkpoint();
    if (this.failure === undefined) await this.log.durable(this.log.lastSequence, 'flush');
  }

  checkpointNow(): void {
    if (this.timer !== undefined) this.startCheckpoint();
  }

  dropSpareSegments(): void {
    this.log.dropSpares().catch((error: unknown) => this.fail(error));
  }

  checkpointLater(): void {
    if (this.checkpointing !== undefined) return;
    const { clock, limits } = this.settings;
    const { activeBytes, goneValues } = this.contents;
    const isDue = activeBytes >= limits.checkpointBytes || goneValues >= limits.goneValuesMax;
    if (isDue && !this.repair.isWaiting) this.startCheckpoint();
    else this.timer ??= clock.after(nextCheckpointDelayMs(this.settings), () => this.startCheckpoint());
  }

  /** The next checkpoint begins with the repair. It cannot begin within the read that has found the fault. */
  private repairSoon(): void {
    if (this.checkpointing !== undefined || this.failure !== undefined || this.closing !== undefined) return;
    this.timer?.cancel();
    this.timer = this.settings.clock.after(0, () => this.startCheckpoint());
  }

  private startCheckpoint(): void {
    this.timer?.cancel();
    this.timer = undefined;
    this.checkpointing = this.checkpoint().finally(() => {
      this.checkpointing = undefined;
      const { hasUnlogged, lost } = this.contents;
      const isIntact = !lost.needsRepair && !this.repair.isWaiting;
      const done = this.checkpointer.completed === this.log.lastSequence && !hasUnlogged && isIntact;
      if (!done && this.failure === undefined && this.closing === undefined) this.checkpointLater();
    });
  }

  private async checkpoint(): Promise<void> {
    const { checkpointer, contents, log, repair, spaceMonitor } = this;
    try {
      if (repair.isNeeded(contents.lost) && !(await repair.makeWritable(contents.written, contents.lost))) return;
      const through = log.lastSequence;
      const flushed = (): Promise<void> => log.durable(through, 'flush');
      if (await checkpointer.run(through, flushed, () => this.closing === undefined)) await log.recycle(through);
      void spaceMonitor.poll();
    } catch (error) {
      if (!isNoSpace(error)) this.fail(error);
    }
  }
}

export const RECORDS_LOST = 'the disk has lost or renamed records: they are restored from the other owners';

const CLOSE_AFTER_FAILURE_MS = 2000;
/** At `writeRate`, the free part of the memtable lasts this long. Other nodes replicate into it at the same time. */
const SPACE_LASTS_S = 2;
/** The rest of the memtable is left for batches that have begun, and for single writes. */
const BATCHES_SHARE = 0.75;

/** LMDB's limit is 1978 bytes, with our prefix. Callers must check: a longer key would fail a later checkpoint. */
const KEY_BYTES_MAX = 1900;

function checkKey(key: string): void {
  invariant(
    3 * key.length <= KEY_BYTES_MAX || Buffer.byteLength(key) <= KEY_BYTES_MAX,
    'a key is too long for the state file',
  );
}

function storageFailure(cause: unknown): StoreError {
  if (cause instanceof StoreError) return cause;
  const detail = `The data could not be written: ${messageOf(cause)}`;
  return new StoreError('storage-failed', detail, { outcome: 'unknown' }, { cause });
}
