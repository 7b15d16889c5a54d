import { FatalError } from '../../platform/contracts/errors.ts';
import type {
  CountedTable,
  RebuildableTable,
  Salvage,
  Side,
  StateCopy,
  StateEntry,
  StateSpace,
  StateWrite,
} from '../devices.ts';
import type { Prefetcher } from '../prefetcher.ts';
import type { StoreLimits } from '../store-options.ts';
import { copySorted } from './sorted-copy.ts';
import { type Bounds, EVERYTHING, keyAfter } from './state-format.ts';

/**
 * A state table that can move to a new file without free pages, while it is read and written.
 *
 * The method is that of an online schema change: a cursor copies the entries in order, and writes behind the cursor go
 * to both files. LMDB's own compacting copy would not do. It cannot be paced or aborted, and it copies one snapshot, so
 * checkpoints would have to wait for all of it, while the memtable fills up.
 *
 * 1. Until the copy replaces it, the original has every write, and a start ignores the copy.
 * 2. Writes wait from before the rename until the new name is durable. So both files are equal and durable for as long
 *    as a crash may leave either.
 * 3. Entries are copied with their checksums, unchecked: a damaged value stays damaged, and is repaired as usual.
 */
export class CompactingTable implements RebuildableTable {
  private mirror: Mirror | undefined;
  private lastWrite: Promise<unknown> = Promise.resolve();
  private lastMove: Promise<unknown> = Promise.resolve();
  private failure: FatalError | undefined;
  /** The disk space that the replaced file still takes. */
  private replacedBytes = 0;

  constructor(
    private table: CountedTable,
    private readonly createCopy: () => Promise<StateCopy>,
    private readonly limits: BatchLimits,
    private readonly prefetcher?: Pick<Prefetcher, 'readAhead'>,
  ) {}

  get(key: Uint8Array): Uint8Array | undefined {
    return this.table.get(key);
  }

  range(start: Uint8Array, end: Uint8Array, isReverse?: boolean): Iterable<StateEntry> {
    return this.table.range(start, end, isReverse);
  }

  keys(start: Uint8Array, end: Uint8Array): Iterable<Uint8Array> {
    return this.table.keys(start, end);
  }

  count(start: Uint8Array, end: Uint8Array): number {
    return this.table.count(start, end);
  }

  misleads(key: Uint8Array, side: Side): boolean {
    return this.table.misleads(key, side);
  }

  write(batch: readonly StateWrite[]): Promise<void> {
    return this.afterWrites(async () => {
      try {
        await this.table.write(batch);
      } catch (error) {
        // The disk may be full. Abandoning the copy frees its space for the retry of this write.
        this.mirror?.fail(error);
        throw error;
      }
      await this.mirror?.repeat(batch);
    });
  }

  /** The replaced file counts as free pages until it is gone. Otherwise the disk would seem fuller than before. */
  space(): StateSpace {
    const { bytes, reusable, ahead } = this.table.space();
    return { bytes: bytes + this.replacedBytes, reusable: reusable + this.replacedBytes, ahead };
  }

  /** Call it only when no compaction is running. */
  close(): Promise<void> {
    return this.table.close();
  }

  /**
   * Moves the table to a new file, and frees the old one. One compaction at a time.
   *
   * Errors: FatalError, if it is unknown which file a start would find; all later writes fail too. After any other
   * error the table still works.
   */
  compact(pace: CompactionPace): Promise<void> {
    return this.moveTo((copy) => this.fillMirror(copy, pace), pace);
  }

  /** Ends a compaction, which cannot copy such a table. Errors: as {@link CompactingTable.compact}. */
  rebuild(salvage: Salvage): Promise<void> {
    void this.mirror?.fail(new Error('the state file is being rebuilt'));
    const fill = (copy: StateCopy): Promise<void> =>
      this.afterWrites(async () => {
        await copySorted(this.table, copy.table, salvage, this.limits);
        await this.switchTo(copy);
      });
    return this.moveTo(fill);
  }

  /** `fill` ends by switching to the copy. Moves share the name of their copy, so each waits for the one before. */
  private moveTo(fill: (copy: StateCopy) => Promise<void>, pace?: CompactionPace): Promise<void> {
    const done = this.lastMove.then(async () => {
      const copy = await this.createCopy();
      try {
        await fill(copy);
      } catch (error) {
        if (this.failure === undefined) await copy.discard();
        throw error;
      }
      await this.freeReplaced(copy, pace);
    });
    this.lastMove = done.catch(() => {});
    return done;
  }

  private async fillMirror(copy: StateCopy, pace: CompactionPace): Promise<void> {
    const mirror = new Mirror(this.table, copy.table, this.limits);
    this.mirror = mirror;
    try {
      while (!mirror.isComplete) {
        await mirror.advance(() => pace.shouldYield());
        await pace.rest();
        await this.prefetcher?.readAhead(mirror.unread, STEP.entries, STEP.bytes);
        await pace.check(copy.table.space().bytes);
      }
      await this.afterWrites(async () => {
        await mirror.finish();
        await this.switchTo(copy);
      });
    } catch (error) {
      this.mirror = undefined;
      await mirror.fail(error);
      throw error;
    }
  }

  private async switchTo(copy: StateCopy): Promise<void> {
    const { bytes } = this.table.space();
    try {
      await copy.replaceOriginal();
    } catch (error) {
      if (error instanceof FatalError) this.failure = error;
      throw error;
    }
    this.table = copy.table;
    this.mirror = undefined;
    this.replacedBytes = bytes;
  }

  private async freeReplaced(copy: StateCopy, pace: CompactionPace | undefined): Promise<void> {
    try {
      for await (const left of copy.freeReplaced()) {
        this.replacedBytes = left;
        await pace?.rest();
      }
    } finally {
      this.replacedBytes = 0;
    }
  }

  private afterWrites(write: () => Promise<void>): Promise<void> {
    const done = this.lastWrite.then(() => (this.failure === undefined ? write() : Promise.reject(this.failure)));
    this.lastWrite = done.catch(() => {});
    return done;
  }
}

export interface CompactionPace {
  /** Whether the compaction has used the event loop for long enough. */
  shouldYield(): boolean;
  rest(): Promise<void>;
  /** Throws if the compaction must be abandoned. */
  check(copiedBytes: number): Promise<void>;
}

type BatchLimits = Pick<StoreLimits, 'batchEntries' | 'batchBytes'>;

/** The entries of the copy are neighbours, so a transaction takes this many times as many as one of a checkpoint. */
const BATCHES_PER_COMMIT = 4;
/** About what one step copies. */
const STEP = { entries: 500, bytes: 1 << 20 };

/**
 * Fills a copy. Invariant: the copy with the pending writes equals the original up to the cursor, except for a write in
 * progress. That write is repeated when it has ended, so it does not matter whether the cursor has seen it.
 */
class Mirror {
  isComplete = false;
  /** The key that was read last. */
  private cursor: Uint8Array | undefined;
  private pending: StateWrite[] = [];
  private pendingBytes = 0;
  /** Never rejects. */
  private committed: Promise<void> = Promise.resolve();
  private failure: { readonly error: unknown } | undefined;

  constructor(
    private readonly original: CountedTable,
    private readonly copy: CountedTable,
    private readonly limits: BatchLimits,
  ) {}

  /** Copies the next entries, at least one. No read transaction stays open between two calls. */
  async advance(shouldYield: () => boolean): Promise<void> {
    this.isComplete = this.read(shouldYield);
    if (this.isFull || this.isComplete) await this.commit();
    if (this.failure !== undefined) throw this.failure.error;
  }

  /** Repeats a write to the original. Waits only if the copy is a whole transaction behind, and never fails. */
  async repeat(batch: readonly StateWrite[]): Promise<void> {
    for (const { key, value } of batch) {
      // The writer may reuse its buffers.
      if (this.hasPassed(key)) this.add({ key: Buffer.from(key), value: value && Buffer.from(value) });
    }
    if (this.isFull) await this.commit();
  }

  /** Resolves when the copy is durable and equals the original, which must not be written meanwhile. */
  async finish(): Promise<void> {
    await this.commit();
    if (this.failure !== undefined) throw this.failure.error;
    const [found, expected] = [this.copy.entries, this.original.entries];
    if (found !== expected) throw new Error(`the state file is damaged: found ${found} of its ${expected} entries`);
  }

  /** Ends the copy. Resolves when it is no longer written. */
  fail(error: unknown): Promise<void> {
    this.failure ??= { error };
    return this.committed;
  }

  get unread(): Bounds {
    const [first, end] = EVERYTHING;
    return [this.cursor ? keyAfter(this.cursor) : first, end];
  }

  /** Returns whether it has reached the end. */
  private read(shouldYield: () => boolean): boolean {
    for (const { key, value } of this.original.range(...this.unread)) {
      if (this.hasPassed(key)) throw new Error('the state file is damaged: its keys are out of order');
      this.cursor = key;
      this.add({ key, value, isLast: true });
      if (this.isFull || shouldYield()) return false;
    }
    return true;
  }

  private hasPassed(key: Uint8Array): boolean {
    return this.isComplete || (this.cursor !== undefined && Buffer.compare(key, this.cursor) <= 0);
  }

  private add(write: StateWrite): void {
    this.pending.push(write);
    this.pendingBytes += write.key.length + (write.value?.length ?? 0);
  }

  private get isFull(): boolean {
    const { batchEntries, batchBytes } = this.limits;
    return this.pending.length >= BATCHES_PER_COMMIT * batchEntries || this.pendingBytes >= batchBytes;
  }

  private commit(): Promise<void> {
    const batch = this.pending;
    this.pending = [];
    this.pendingBytes = 0;
    this.committed = this.committed
      .then(() => (this.failure === undefined && batch.length > 0 ? this.copy.write(batch) : undefined))
      .catch((error: unknown) => void this.fail(error));
    return this.committed;
  }
}
