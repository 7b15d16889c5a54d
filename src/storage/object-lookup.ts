import type { ObjectKey, Partition } from '../core/ids.ts';
import { type Fingerprint, fingerprintOf } from '../core/key-fingerprint.ts';
import { NO_WEIGHT, weightOf } from '../core/reduction/weight.ts';
import { StoreError } from '../platform/contracts/errors.ts';
import { markOf } from './keys/key-set.ts';
import type { LostKeyFinder } from './keys/lost-keys.ts';
import type { WrittenKeys } from './keys/written-keys.ts';
import { NO_FOOTPRINT } from './memtable.ts';
import type { Prefetcher } from './prefetcher.ts';
import type { Footprint, Region } from './rows/row.ts';
import type { RowKey } from './rows/row-key.ts';
import { type CheckedTable, objectStateKey, tombstoneStateKey } from './state/state-format.ts';

/** One in this many new keys is searched for. */
const NEW_KEYS_PER_PROBE = 64;

interface TableRead {
  readonly partition: Partition;
  readonly key: ObjectKey;
  readonly region: Region;
  readonly value: Uint8Array;
}

/** Looks up single objects in the state table. Only for keys that are in no memtable. */
export class ObjectLookup {
  /** The object that was read last. One that is too large for the cache is read just before it is changed. */
  private last: TableRead | undefined;
  private newKeys = 0;

  constructor(
    private readonly table: CheckedTable,
    private readonly written: WrittenKeys,
    private readonly lost: LostKeyFinder,
    private readonly prefetcher: Prefetcher,
    private readonly rowKey: RowKey,
  ) {}

  /** Errors: storage-failed, also if the object is lost. */
  read(partition: Partition, key: ObjectKey): TableRead | undefined {
    const { fingerprint } = this.rowKey.of(partition, key);
    const found =
      this.readAt('values', partition, key, fingerprint) ?? this.readAt('tombstones', partition, key, fingerprint);
    if (found === undefined) this.lost.confirmAbsent(partition, key, fingerprint);
    this.last = found;
    return found;
  }

  /** The footprint of an object that is about to be replaced. It may be damaged or lost. */
  footprintOf(partition: Partition, key: ObjectKey): Footprint {
    const { last } = this;
    try {
      const found = last?.partition === partition && last.key === key ? last : this.read(partition, key);
      if (found !== undefined) return { region: found.region, weight: weightOf(key, found.value), isUnreadable: false };
      // Without page faults, nothing would be prefetched for a load of new keys until its checkpoint is under way.
      if (++this.newKeys % NEW_KEYS_PER_PROBE === 0) this.get(partition, objectStateKey(partition, key));
      return NO_FOOTPRINT;
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      return { region: this.writtenRegion(partition, key), weight: NO_WEIGHT, isUnreadable: true };
    }
  }

  /** Call it with each change of an object. */
  forgetLast(): void {
    this.last = undefined;
  }

  /** A record without a mark counts as absent: see `Contents.isWritten`. */
  private readAt(
    region: Region,
    partition: Partition,
    key: ObjectKey,
    fingerprint: Fingerprint,
  ): TableRead | undefined {
    const isTombstone = region === 'tombstones';
    if (!this.written.has(partition, markOf(fingerprint, isTombstone))) return undefined;
    const value = this.get(partition, (isTombstone ? tombstoneStateKey : objectStateKey)(partition, key));
    return value && { partition, key, region, value };
  }

  private get(partition: Partition, stateKey: Buffer): Uint8Array | undefined {
    return this.prefetcher.watch(() => this.table.get(stateKey, `an object of partition ${partition}`));
  }

  private writtenRegion(partition: Partition, key: ObjectKey): Region {
    const fingerprint = fingerprintOf(key);
    if (this.written.has(partition, markOf(fingerprint, false))) return 'values';
    return this.written.has(partition, markOf(fingerprint, true)) ? 'tombstones' : 'nowhere';
  }
}
