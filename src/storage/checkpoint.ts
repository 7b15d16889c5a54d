import type { DotSet } from '../core/causality/dot-set.ts';
import { decodedObjectKey, type ObjectKey, type Partition } from '../core/ids.ts';
import { StoreError } from '../platform/contracts/errors.ts';
import { type Clock, endsWithin, type Sequence, sleep } from '../platform/contracts/ports.ts';
import type { Contents } from './contents.ts';
import type { StateWrite } from './devices.ts';
import { isNoSpace, NO_SPACE_MS } from './disk.ts';
import type { TableRepair } from './keys/table-repair.ts';
import type { Memtable } from './memtable.ts';
import type { Region, Row } from './rows/row.ts';
import { storedBytes } from './state/lmdb-file.ts';
import {
  type CheckedTable,
  clockKey,
  clockValue,
  isMarksKey,
  keyPartition,
  objectStateKey,
  STORE_KEY,
  storeRecord,
  tombstoneStateKey,
} from './state/state-format.ts';
import type { StoreLimits, StoreSettings } from './store-options.ts';

/**
 * Checkpoints the memtable into the state table, so that the log's segments can be reused. A key that changed often is
 * written once.
 *
 * A checkpoint takes several transactions, each of bounded size; the clocks and the completed sequence are in the last
 * one. A crash between two of them leaves objects that are newer than the clocks beside them. That is harmless: the
 * table still names the earlier completed sequence, so the next start reads every change after it from the log again,
 * in order, and the first of each object carries it whole. Therefore the log must be on disk before the first
 * transaction begins, and stay there until the last one has ended. Each transaction has the digests of the keys and the
 * counts of buckets, so that they are true whenever the process ends.
 */
export class Checkpointer {
  count = 0;
  bytes = 0;
  /** Called in the step in which a checkpoint releases its memtable. */
  onReleased = (): void => {};
  private moved = 0;
  private wasMisled = false;

  /** `freeSpace` is called when the disk is full. It frees the disk space that the log can do without. */
  constructor(
    /** The state table holds every change up to here. */
    public completed: Sequence,
    private readonly settings: StoreSettings,
    private readonly contents: Contents,
    private readonly table: CheckedTable,
    private readonly repair: TableRepair,
    private readonly freeSpace: () => Promise<void>,
  ) {}

  get unwrittenBytes(): number {
    return Math.max(0, this.contents.storedBytes - this.moved);
  }

  /**
   * Writes the content of the memtable, whose last change is `through`. Only one checkpoint runs at a time. While it
   * may rest, it yields to requests, and waits if the disk is full. Resolves to false if there was nothing to write.
   *
   * Without `through` it only frees memory, while the log is replayed. If the replay is interrupted, the next start
   * must read the log from the same position, because a splice in it needs the changes before.
   *
   * Errors: {@link isNoSpace}, if it may not wait. All changes are still in the log then.
   */
  async run(
    through: Sequence | undefined,
    flushed: () => Promise<void>,
    mayRest = (): boolean => false,
  ): Promise<boolean> {
    const { contents } = this;
    const { clock, limits } = this.settings;
    if (through === this.completed && !contents.hasUnlogged) return false;
    const frozen = contents.freeze();
    // Changes from here on belong to the next checkpoint.
    const partitions = new Set([...frozen.objects.keys(), ...frozen.clocks.keys()]);
    const clocks = Array.from(partitions, (partition) => [partition, contents.causalClock(partition)] as const);
    const vanished = new Set(contents.written.vanished);
    await flushed();
    const pace = new CheckpointPace(clock, limits, contents, frozen);
    let chunks: StateWrite[][] = [];
    let chunksBytes = 0;
    let batch: StateWrite[] = [];
    let batchBytes = 0;
    for (const writes of this.writes(frozen)) {
      const bytesBefore = batchBytes;
      for (const write of writes) {
        batch.push(write);
        batchBytes += bytesOf(write);
      }
      if (pace.shouldYield(batchBytes - bytesBefore)) await pace.yieldDuring(sleep(clock, 0));
      if (batch.length + contents.buckets.pending < limits.batchEntries && batchBytes < limits.batchBytes) continue;
      chunks.push([...batch, ...contents.written.writes([], vanished), ...contents.buckets.writes()]);
      chunksBytes += batchBytes;
      batch = [];
      batchBytes = 0;
      if (chunks.length < pace.chunks && chunksBytes < limits.batchBytes) continue;
      await pace.yieldDuring(this.commit(chunks, mayRest));
      contents.written.onCommitted();
      chunks = [];
      chunksBytes = 0;
      if (mayRest()) await pace.rest();
    }
    const last = [...contents.written.writes(partitions, vanished), ...this.lastWrites(clocks, through)];
    await this.commit([...chunks, [...batch, ...contents.buckets.lastWrites(), ...last]], mayRest);
    contents.written.onCommitted();
    contents.release();
    this.moved = 0;
    this.completed = through ?? this.completed;
    this.count++;
    this.onReleased();
    await this.rewriteMarks();
    return true;
  }

  /**
   * Rewrites stored marks that need it, in one transaction: about what a checkpoint appends. False if there are none,
   * or if that could take the space that removals need.
   */
  async rewriteMarks(): Promise<boolean> {
    const { clock, disk, state, limits } = this.settings;
    const { written, lost } = this.contents;
    const { partitions, bytes } = written.dueRewrites(limits.batchBytes / 4);
    if (partitions.length === 0) return false;
    const freeBytes = (await disk?.space().catch(() => undefined))?.free ?? Infinity;
    // Pages may be half full.
    if (freeBytes + state.space().reusable < 2 * (bytes + limits.batchBytes) || this.repair.isNeeded(lost))
      return false;
    const pause = (): Promise<void> => sleep(clock, 0);
    return written.rewrite(partitions, pause, (batch) => this.tryWrite(batch));
  }

  /**
   * Yields changes in the order of the state table, so that a transaction changes neighbours. In the order of their
   * arrival, nearly every transaction would touch nearly every page of a partition: with 100,000 keys that wrote 1.4x
   * as many bytes for each change. It matters even more for the expiry index, from which each replaced value removes an
   * entry at a random place.
   *
   * The writes of one change must be in one transaction: each has the digests of the keys. An object that was created
   * and removed since the last checkpoint needs none.
   */
  private *writes(frozen: Memtable): Generator<readonly StateWrite[]> {
    const { outlines, buckets } = this.contents;
    for (const partition of frozen.objects.keys())
      for (const row of frozen.objects.get(partition)?.after(undefined) ?? []) yield this.objectWrites(partition, row);
    yield* buckets.corrections();
    for (const row of frozen.meta.after(undefined))
      yield [{ key: row.stateKey, value: row.checkedValue(this.table.checksum32) }];
    for (const [partition, missing] of frozen.outlines)
      for (const [key, outline] of missing) yield outlines.writes(partition, key, outline);
    for (const removal of outlines.outdated()) yield [removal];
  }

  /** Hot path: replacing a small object by one of the same size does not even decode its key. */
  private objectWrites(partition: Partition, row: Row): readonly StateWrite[] {
    const { outlines, buckets, written } = this.contents;
    const { region, weight, stored } = row;
    const oldRegion = stored.region;
    if (stored.weight !== weight) buckets.advance(partition, keyIn(row), stored.weight, weight);
    const after = region === 'nowhere' ? undefined : row.stateKey;
    const before = oldRegion === region ? after : stateKeyAt(oldRegion, partition, row);
    written.replace(partition, before, after);
    const onMissing = oldRegion === region && !stored.isUnreadable ? this.onMisled : undefined;
    const writes: StateWrite[] =
      after === undefined ? [] : [{ key: after, value: row.checkedValue(this.table.checksum32), onMissing }];
    if (before !== undefined && oldRegion !== region) writes.unshift(this.table.entry(before, undefined));
    if (outlines.mayConcern(partition, row.valueLength))
      writes.push(...outlines.writes(partition, keyIn(row), region === 'values' ? outlines.of(row.peek()) : undefined));
    return writes;
  }

  /**
   * A damaged key has hidden a record from the write that replaces it, so the table has both. A read of the old one
   * would make the new one look deleted (rule loss-is-noticed).
   */
  private readonly onMisled = (): void => {
    this.wasMisled = true;
    this.table.damage.needsRebuild = true;
  };

  private lastWrites(clocks: readonly (readonly [Partition, DotSet])[], through: Sequence | undefined): StateWrite[] {
    const { generation } = this.contents.outlines;
    return [
      ...clocks.map(([partition, causalClock]) => this.table.entry(clockKey(partition), clockValue(causalClock))),
      ...(through === undefined ? [] : [this.table.entry(STORE_KEY, storeRecord(through, generation))]),
    ];
  }

  /** Writes the chunks in one transaction or, if the disk has no space for that, one at a time, in order. */
  private async commit(chunks: readonly (readonly StateWrite[])[], mayWait: () => boolean): Promise<void> {
    const batch = chunks.reduce((all, chunk) => all.concat(chunk));
    for (;;) {
      try {
        if (this.table.damage.needsRebuild) await this.repair.duringCheckpoint(this.contents.written);
        this.wasMisled = false;
        await (chunks.length === 1 ? this.writeOrOmitMarks(batch) : this.write(batch));
        // The table has all chunks now, so they must not be repeated one at a time.
        if (this.wasMisled) return this.commit([batch], mayWait);
        for (const write of batch) if (!isMarksKey(write.key)) this.moved += storedBytes(bytesOf(write));
        return;
      } catch (error) {
        if (!isNoSpace(error) || (chunks.length === 1 && !mayWait())) throw error;
      }
      if (chunks.length > 1) {
        for (const chunk of chunks) await this.commit([chunk], mayWait);
        return;
      }
      await this.freeSpace();
      await sleep(this.settings.clock, NO_SPACE_MS);
    }
  }

  /** Even a removal appends to the stored marks. They can be derived, so they must not block it on a full disk. */
  private async writeOrOmitMarks(batch: readonly StateWrite[]): Promise<void> {
    if (await this.tryWrite(batch)) return;
    await this.write(batch.filter(({ key }) => !isMarksKey(key)));
    for (const { key } of batch) if (isMarksKey(key)) this.contents.written.storedOf(keyPartition(key)).isStale = true;
  }

  /** False if the disk is full. */
  private tryWrite(batch: readonly StateWrite[]): Promise<boolean> {
    return this.write(batch).then(
      () => true,
      (error: unknown) => (isNoSpace(error) ? false : Promise.reject(error)),
    );
  }

  private async write(batch: readonly StateWrite[]): Promise<void> {
    const { clock, limits, state } = this.settings;
    if (!(await endsWithin(clock, limits.commitTimeoutMs, state.write(batch))))
      throw new StoreError(
        'storage-failed',
        `A commit of the state table took longer than ${limits.commitTimeoutMs} ms.`,
      );
    for (const write of batch) this.bytes += bytesOf(write);
  }
}

const keyIn = (row: Row): ObjectKey => decodedObjectKey(row.text);

function stateKeyAt(region: Region, partition: Partition, row: Row): Buffer | undefined {
  if (region === 'nowhere') return undefined;
  return region === 'tombstones' ? tombstoneStateKey(partition, keyIn(row)) : objectStateKey(partition, keyIn(row));
}

function bytesOf({ key, value }: StateWrite): number {
  return key.length + (value?.length ?? 0);
}

/**
 * Divides the event loop between a checkpoint and requests, by time. Under load one tick takes 20 ms and more: a
 * checkpoint with a fixed number of entries per tick would fall behind the writers, until all of them are rejected.
 *
 * A checkpoint is on schedule if the frozen memtable empties faster than the active one fills. Then it rests most of
 * the time. If it is late, it does not rest, and the later it is, the longer its slices may be, and the larger its
 * transactions are: LMDB writes fewer pages for each entry.
 */
export class CheckpointPace {
  private encoded = 0;
  private sliceFromMs: number;
  private sliceMs = SLICE_MS_MIN;
  private restedMs: number;

  constructor(
    private readonly clock: Clock,
    private readonly limits: Pick<StoreLimits, 'checkpointBytes'>,
    private readonly contents: Pick<Contents, 'activeBytes'>,
    private readonly frozen: Pick<Memtable, 'entries' | 'bytes'>,
  ) {
    this.sliceFromMs = clock.monotonicMs();
    this.restedMs = this.sliceFromMs;
  }

  /** Call it after each entry, with its size. */
  shouldYield(bytes = 0): boolean {
    const isDue = ++this.encoded % ENTRIES_PER_CHECK === 0 || bytes >= LARGE_ENTRY_BYTES;
    return isDue && this.clock.monotonicMs() - this.sliceFromMs >= this.sliceMs;
  }

  /** How many batches go into one transaction. */
  get chunks(): number {
    return Math.max(1, Math.ceil(this.lateness * CHUNKS_MAX));
  }

  /** Yields to requests until `work` is done. The next slice is in proportion to that time. */
  async yieldDuring(work: Promise<void>): Promise<void> {
    const leftMs = this.clock.monotonicMs();
    await work;
    this.sliceFromMs = this.clock.monotonicMs();
    const sliceMsMax = SLICE_MS_MAX * this.chunks;
    this.sliceMs = Math.min(sliceMsMax, Math.max(SLICE_MS_MIN, (this.sliceFromMs - leftMs) * SHARE));
  }

  async rest(): Promise<void> {
    const workedMs = this.clock.monotonicMs() - this.restedMs;
    if (this.lateness === 0)
      await this.yieldDuring(sleep(this.clock, Math.min(RESTS_FOR_WORK * workedMs, REST_MS_MAX)));
    this.restedMs = this.clock.monotonicMs();
  }

  /** 0: on schedule. 1: half of the next checkpoint is there, and this one has only begun. */
  private get lateness(): number {
    const { checkpointBytes } = this.limits;
    // An oversized frozen memtable, as after a crash, throttles the writers. The active one then stays small although
    // the checkpoint is late, so the excess counts as backlog too.
    const backlogBytes = this.contents.activeBytes + Math.max(0, this.frozen.bytes - checkpointBytes);
    const filled = Math.min(1, (2 * backlogBytes) / checkpointBytes);
    return Math.max(0, filled - this.encoded / Math.max(1, this.frozen.entries));
  }
}

/** Encoding this many entries takes 0.05 ms. */
const ENTRIES_PER_CHECK = 32;
const LARGE_ENTRY_BYTES = 32 * 1024;
const SLICE_MS_MIN = 1;
/** The longest slice of a checkpoint that is on schedule. It grows with `CheckpointPace.chunks`. */
const SLICE_MS_MAX = 5;
/** A slice's length relative to the requests' time before it. That keeps up: an entry costs a tenth of its request. */
const SHARE = 0.25;
const CHUNKS_MAX = 16;
/** A rest is this many times as long as the work before it ... */
const RESTS_FOR_WORK = 3;
/** ... up to this. */
const REST_MS_MAX = 50;
