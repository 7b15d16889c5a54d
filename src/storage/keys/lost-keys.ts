import { bufferOf } from '../../core/bytes.ts';
import type { ObjectKey, Partition } from '../../core/ids.ts';
import { type Fingerprint, fingerprintOf } from '../../core/key-fingerprint.ts';
import { ASCENDING } from '../../core/key-order.ts';
import type { LostKeys, ReadAhead } from '../../platform/contracts/ports.ts';
import { DamagedData } from '../damaged-data.ts';
import type { Side } from '../devices.ts';
import type { Prefetcher } from '../prefetcher.ts';
import {
  type Bounds,
  boundsAfter,
  type CheckedTable,
  isBefore,
  isSameObject,
  keyAfter,
  objectBounds,
  objectMark,
  objectStateKey,
  tombstoneBounds,
  tombstoneStateKey,
  valueBounds,
} from '../state/state-format.ts';
import { fingerprintIn, KeyDigest, type KeyMark, markOf } from './key-set.ts';
import { KEYS_PER_STEP, type PendingKeys, type RangeReader } from './range-digests.ts';
import type { WrittenKeys } from './written-keys.ts';

interface LossListener {
  /** A new fault was found. */
  readonly onFault: (partition: Partition) => void;
  /** A lost object counts as absent now. The log does not say so: only a checkpoint makes that last. */
  readonly onForgotten: () => void;
}

export interface LostKeysDeps {
  readonly table: CheckedTable;
  readonly written: WrittenKeys;
  readonly prefetcher: Prefetcher;
  /** The keys in the memtables. The table's objects of these no longer matter, or are just being written. */
  readonly recentKeys: (partition: Partition) => Iterable<ObjectKey>;
  /** Called before the listener, for each new fault. */
  readonly onDamaged: () => void;
  readonly onForgotten: (partition: Partition) => void;
}

/** Finds the objects that the state table has lost, by comparing it with the {@link WrittenKeys}. */
export class LostKeyFinder implements LostKeys {
  readonly byPartition = new Map<Partition, Set<Fingerprint>>();
  detected: number;
  /** Whether the table has shown a fault since it was last repaired. */
  needsRepair = false;
  /** Whether a search has missed keys that are in the table. */
  hasHiddenKeys = false;
  private listener: LossListener | undefined;

  constructor(private readonly deps: LostKeysDeps) {
    this.detected = deps.written.vanished.size;
  }

  get storedPartitions(): readonly Partition[] {
    const { written } = this.deps;
    return [...written.partitions].filter((partition) => written.countIn(partition) > 0);
  }

  /** Sets the one listener. */
  listen(listener: LossListener): void {
    this.listener = listener;
  }

  /**
   * Call it if the table has no object with this key, nor a tombstone. It reads the table only if the key has a
   * mark. Errors: storage-failed, if the object is lost.
   */
  confirmAbsent(partition: Partition, key: ObjectKey, fingerprint: Fingerprint): void {
    if (!this.hasMark(partition, fingerprint)) return;
    // The mark may be that of another key with the same fingerprint.
    if (!this.isLost(partition, fingerprint)) this.compare(partition, objectStateKey(partition, key));
    if (this.isLost(partition, fingerprint)) throw lostRecord(partition);
  }

  /** Call it if a scan meets a bad checksum. Errors: storage-failed, if the damage is in the key. */
  confirmKey(partition: Partition, key: ObjectKey): void {
    if (this.hasMark(partition, fingerprintOf(key))) return;
    this.compare(partition);
    throw lostRecord(partition);
  }

  /** Call it before a scan reads on from `stateKey`. Errors: storage-failed, if the scan would skip or repeat keys. */
  confirmSearch(partition: Partition, stateKey: Uint8Array, sides?: readonly Side[]): void {
    if (this.deps.table.misleads(stateKey, `partition ${partition}`, sides)) this.failAsUnordered(partition);
  }

  /** Call it if a scan meets a record that is out of its place. Errors: storage-failed, always. */
  failAsMisplaced(partition: Partition): never {
    this.compare(partition);
    if (this.byPartition.has(partition)) throw lostRecord(partition);
    this.failAsUnordered(partition);
  }

  private failAsUnordered(partition: Partition): never {
    if (!this.hasHiddenKeys) {
      this.hasHiddenKeys = true;
      this.detected++;
      this.reportFault(partition);
    }
    throw new DamagedData(`Stored data is damaged: keys are out of order (partition ${partition}).`);
  }

  *verify(partition: Partition, job: string): Generator<ReadAhead, void> {
    const { written } = this.deps;
    written.dropRanges(partition, job);
    if (this.byPartition.has(partition)) return this.verifyMarks(partition, job);
    yield* this.prepareRanges(partition, job);
    written.dropRanges(partition, job);
  }

  *prepareRanges(partition: Partition, job: string): Generator<ReadAhead, void> {
    const { prefetcher } = this.deps;
    for (;;) {
      if (this.byPartition.has(partition)) throw lostRecord(partition);
      const ranges = this.deps.written.rangesOf(partition, job);
      if (!ranges.divideNext(this.readerOf(partition), prefetcher.beginStep())) return this.verifyMarks(partition, job);
      const { undivided } = ranges;
      if (undivided === undefined) return;
      yield () => prefetcher.readAhead(undivided, KEYS_PER_STEP);
    }
  }

  verifyRange(partition: Partition, job: string, after: ObjectKey | undefined, last: ObjectKey | undefined): void {
    if (this.byPartition.has(partition)) throw lostRecord(partition);
    const { written } = this.deps;
    const isIntact = (all: Bounds, stateKeyOf: typeof objectStateKey): boolean => {
      const [from, end] = boundsAfter(all, after, ASCENDING);
      const to = last === undefined ? end : stateKeyOf(partition, last);
      return written.rangesOf(partition, job).verify(from, to, this.readerOf(partition));
    };
    const areAllThere =
      isIntact(valueBounds(partition), objectStateKey) &&
      (!written.hasTombstonesIn(partition) || isIntact(tombstoneBounds(partition), tombstoneStateKey));
    if (!areAllThere) this.verifyMarks(partition, job);
    if (last === undefined) written.dropRanges(partition, job);
  }

  /** A digest only shows that something is wrong. The marks of the whole partition tell what is missing. */
  private verifyMarks(partition: Partition, job: string): void {
    this.deps.written.dropRanges(partition, job);
    if (!this.compare(partition) || this.byPartition.has(partition)) throw lostRecord(partition);
  }

  private readerOf(partition: Partition): RangeReader {
    const { table, written } = this.deps;
    const where = `partition ${partition}`;
    const isWritten = (key: Uint8Array): boolean => written.has(partition, objectMark(key));
    const isStored = (key: Uint8Array): boolean => table.count([bufferOf(key), keyAfter(key)], where) > 0;
    const pending = ([start, end]: Bounds): PendingKeys => {
      const keys = written.uncommitted.filter(
        (key) => !isBefore(key, start) && isBefore(key, end) && isWritten(key) !== isStored(key),
      );
      return { added: keys.filter(isWritten), removed: keys.filter((key) => !isWritten(key)) };
    };
    return { stored: (bounds) => table.keys(bounds, where), pending, isWritten };
  }

  forget(partition: Partition, fingerprint: Fingerprint): boolean {
    if (this.needsRepair || !this.remove(partition, fingerprint)) return false;
    const { written, onForgotten } = this.deps;
    const isApart = written.has(partition, markOf(fingerprint, true));
    written.forget(partition, markOf(fingerprint, isApart));
    onForgotten(partition);
    this.listener?.onForgotten();
    return true;
  }

  /** A key that is written or removed is no longer lost. */
  onChanged(partition: Partition, key: ObjectKey): void {
    if (this.byPartition.size > 0) this.remove(partition, fingerprintOf(key));
  }

  /** Call it after a repair of the table, which may have made hidden keys visible. Errors: storage-failed. */
  onRepaired(): void {
    this.needsRepair = false;
    this.hasHiddenKeys = false;
    for (const partition of [...this.byPartition.keys()]) this.compare(partition);
  }

  isLost(partition: Partition, fingerprint: Fingerprint): boolean {
    return this.byPartition.get(partition)?.has(fingerprint) === true;
  }

  /** Whether a key with this fingerprint was written to the table, as a value or as a tombstone. */
  hasMark(partition: Partition, fingerprint: Fingerprint): boolean {
    const { written } = this.deps;
    return written.has(partition, markOf(fingerprint, false)) || written.has(partition, markOf(fingerprint, true));
  }

  private remove(partition: Partition, fingerprint: Fingerprint): boolean {
    const lost = this.byPartition.get(partition);
    if (lost?.delete(fingerprint) !== true) return false;
    if (lost.size === 0) this.byPartition.delete(partition);
    return true;
  }

  /**
   * Reads all keys of the partition, and updates its lost ones. `missed` is the state key of a lookup that has failed.
   * Returns whether the keys are in order.
   */
  private compare(partition: Partition, missed?: Uint8Array): boolean {
    const { marks, isOrdered } = this.readMarks(partition, missed);
    const { lost, hasMisnamed } = this.difference(partition, marks);
    const isNew = [...lost].some((fingerprint) => !this.isLost(partition, fingerprint));
    if (lost.size > 0) this.byPartition.set(partition, lost);
    else this.byPartition.delete(partition);
    if (isNew) this.detected++;
    if (isNew || (!this.needsRepair && (hasMisnamed || !isOrdered))) this.reportFault(partition);
    return isOrdered;
  }

  private reportFault(partition: Partition): void {
    this.needsRepair = true;
    this.deps.onDamaged();
    this.listener?.onFault(partition);
  }

  private readMarks(partition: Partition, missed: Uint8Array | undefined) {
    const marks: KeyMark[] = [];
    let isOrdered = true;
    let last: Uint8Array | undefined;
    for (const key of this.deps.table.keys(objectBounds(partition), `partition ${partition}`)) {
      isOrdered &&= last === undefined || isBefore(last, key);
      last = key;
      if (missed !== undefined && isSameObject(key, missed)) this.hasHiddenKeys = true;
      else marks.push(objectMark(key));
    }
    return { marks, isOrdered };
  }

  private difference(partition: Partition, marks: readonly KeyMark[]) {
    const written = this.deps.written.of(partition);
    const lost = new Set<Fingerprint>();
    const digest = new KeyDigest();
    for (const mark of marks) digest.add(mark);
    if (digest.equals(written.digest)) return { lost, hasMisnamed: false };
    const recent = new Set(Array.from(this.deps.recentKeys(partition), fingerprintOf));
    const surplus = new Map<KeyMark, number>();
    for (const mark of marks) surplus.set(mark, (surplus.get(mark) ?? 0) + 1);
    for (const mark of written.values()) surplus.set(mark, (surplus.get(mark) ?? 0) - 1);
    let hasMisnamed = false;
    for (const [mark, count] of surplus) {
      if (count === 0 || recent.has(fingerprintIn(mark))) continue;
      if (count > 0) hasMisnamed = true;
      else lost.add(fingerprintIn(mark));
    }
    return { lost, hasMisnamed };
  }
}

function lostRecord(partition: Partition): DamagedData {
  return new DamagedData(`Stored data is damaged: the disk has lost a record (partition ${partition}).`);
}
