import { union } from '../../../core/causality/dot-set.ts';
import { mergeHinted } from '../../../core/causality/hinted-writes.ts';
import type { Partition } from '../../../core/ids.ts';
import { isInRange, type KeyRange } from '../../../core/key-range.ts';
import { ownerKeyOf } from '../../../core/pages/page-keys.ts';
import type { MetaChange, StoreChange } from '../../../platform/contracts/store-change.ts';
import { DELTAS, decodeHint, encodeHint, parseDeltaKey } from '../../../replication/replica/hints/hint-format.ts';
import { CausalClocks } from '../../../storage/causal-clocks.ts';
import type { Checksum32, StateTable } from '../../../storage/devices.ts';
import { spliced } from '../../../storage/splices.ts';
import {
  ALL_CLOCKS,
  CHECKSUM_BYTES,
  clockKey,
  clockValue,
  keyPartition,
  metaStateKey,
  objectStateKey,
  readClock,
  withChecksum,
} from '../../../storage/state/state-format.ts';
import { BackupReader, damagedBackup } from '../backup-reader.ts';
import { BackupTable } from '../backup-table.ts';
import type { ReceivedCopy } from '../backup-transfer.ts';
import { REMOVED } from './layered-entries.ts';

/** Changes wait in memory up to this size, so that they reach the table sorted, and a busy key only once. */
const PENDING_BYTES_MAX = 32 << 20;
const ENTRY_BYTES = 150;

/** Writes what some changes make of a backup to a table. */
export class ReplayLayer {
  /** By the keys of the table, as Latin-1. */
  private readonly pending = new Map<string, Uint8Array>();
  private pendingBytes = 0;
  private readonly clocks = new CausalClocks();
  private readonly changedClocks = new Set<Partition>();

  /** `removed`: the value that stands for a removed entry. */
  private constructor(
    private readonly target: Pick<ReceivedCopy, 'state' | 'table' | 'checksum32'>,
    private readonly lower: BackupReader,
    private readonly removed: Uint8Array | undefined,
    private readonly ranges?: readonly KeyRange[],
  ) {
    for (const entry of lower.range(ALL_CLOCKS))
      this.clocks.set(keyPartition(entry.key), readClock(lower.checkedValue(entry)));
  }

  /** Writes to an empty table, for `layered`. With `ranges`, the objects of other keys stay as they are in `lower`. */
  static over(
    lower: BackupReader,
    state: StateTable,
    checksum32: Checksum32,
    ranges?: readonly KeyRange[],
  ): ReplayLayer {
    return new ReplayLayer({ state, table: new BackupTable(state, checksum32), checksum32 }, lower, REMOVED, ranges);
  }

  /** Changes the copy itself. */
  static into(copy: ReceivedCopy): ReplayLayer {
    return new ReplayLayer(copy, BackupReader.ofTable(copy.state, copy.checksum32), undefined);
  }

  /** Errors: FatalError, if the change does not fit the earlier ones. */
  take(change: StoreChange): void {
    if (change.kind === 'meta') {
      for (const one of change.changes) this.takeMeta(one);
      return;
    }
    const { partition } = change;
    this.changedClocks.add(partition);
    if (change.kind === 'new-clock') return this.clocks.set(partition, change.causalClock);
    if (change.kind === 'clock') return this.clocks.set(partition, union(this.clocks.get(partition), change.dots));
    if (change.dots.length > 0) this.clocks.add(partition, change.dots);
    if (this.ranges?.some((range) => isInRange(range, ownerKeyOf(change.key))) === false) return;
    const key = objectStateKey(partition, change.key);
    // A copy, since a view would keep its whole block in memory.
    if (change.kind === 'object') return this.put(key, change.object && Buffer.from(change.object));
    const before = this.valueOf(key);
    if (before === undefined) throw damagedBackup(this.lower.name, 'it has a change of an object that it lacks');
    this.put(key, spliced(before, change));
  }

  /** Call it between blocks. */
  async flushIfFull(): Promise<void> {
    if (this.pendingBytes >= PENDING_BYTES_MAX) await this.flush();
  }

  finish(): Promise<void> {
    for (const partition of this.changedClocks) this.put(clockKey(partition), clockValue(this.clocks.get(partition)));
    return this.flush();
  }

  /** A backup has each hint in one record. Deltas are removed only when their hint is rewritten or removed. */
  private takeMeta({ key: name, value }: MetaChange): void {
    if (!name.startsWith(DELTAS)) return this.put(metaStateKey(name), value && Buffer.from(value));
    const key = metaStateKey(parseDeltaKey(name).hint);
    const before = value && this.valueOf(key);
    if (value === undefined || before === undefined) return;
    const hint = decodeHint(before);
    this.put(key, Buffer.from(encodeHint({ ...hint, writes: mergeHinted(hint.writes, decodeHint(value).writes) })));
  }

  private put(key: Buffer, value: Uint8Array = REMOVED): void {
    const name = key.toString('latin1');
    this.pendingBytes += value.length - (this.pending.get(name)?.length ?? -(ENTRY_BYTES + name.length));
    this.pending.set(name, value);
  }

  private valueOf(key: Buffer): Uint8Array | undefined {
    const value =
      this.pending.get(key.toString('latin1')) ??
      this.target.state.get(key)?.subarray(0, -CHECKSUM_BYTES) ??
      this.lower.get(key);
    return value?.length === 0 ? undefined : value;
  }

  private async flush(): Promise<void> {
    const { pending } = this;
    const { table, checksum32 } = this.target;
    for (const name of [...pending.keys()].sort()) {
      const key = Buffer.from(name, 'latin1');
      const value = pending.get(name) === REMOVED ? this.removed : pending.get(name);
      table.putStored(key, value && withChecksum(key, value, checksum32));
      if (table.isFull) await table.flush();
    }
    await table.flush();
    pending.clear();
    this.pendingBytes = 0;
  }
}
