import { DecodeError } from '../../core/bytes.ts';
import { decodeContainer } from '../../core/causality/container.ts';
import { actorIncarnation, type Dot } from '../../core/causality/dot.ts';
import { type DotSet, EMPTY_DOTS, hasDot } from '../../core/causality/dot-set.ts';
import type { Partition } from '../../core/ids.ts';
import type { MetaChange, StoreChange } from '../../platform/contracts/store-change.ts';
import { decodeHint, HINTS } from '../../replication/replica/hints/hint-format.ts';
import type { Checksum32, StateEntry, StateTable, StateWrite } from '../../storage/devices.ts';
import {
  clockKey,
  clockValue,
  isBefore,
  keyPartition,
  metaKeyText,
  metaStateKey,
  objectStateKey,
  readClock,
  stateKeyKind,
  withChecksum,
} from '../../storage/state/state-format.ts';
import { damagedBackup, readable, type VerifiedEntry } from './backup-reader.ts';
import type { BackupTotals } from './backup-stream.ts';

const BATCH_ENTRIES = 8192;
const BATCH_BYTES = 8 << 20;

/**
 * A state table that is being written as a copy of another node's or folder's. It has no other user.
 *
 * The copy is compact: entries that arrive in key order fill their B+ tree pages, and no page is left over from earlier
 * data.
 */
export class BackupTable {
  private batch: StateWrite[] = [];
  private batchBytes = 0;
  private lastKey: Uint8Array = Buffer.alloc(0);

  constructor(
    private readonly state: StateTable,
    private readonly checksum32: Checksum32,
  ) {}

  /** Writes the records of a frame. {@link BackupTable.flush} must follow the last one. */
  async take(records: readonly StoreChange[]): Promise<void> {
    for (const record of records) {
      if (record.kind === 'meta') this.putMeta(record.changes);
      else if (record.kind === 'object') this.put(objectStateKey(record.partition, record.key), record.object);
      else if (record.kind === 'new-clock') this.put(clockKey(record.partition), clockValue(record.causalClock));
      else throw new DecodeError('a record that does not belong in a backup');
    }
    if (this.isFull) await this.flush();
  }

  /** Adds entries, except those that belong to the source folder alone, such as the position in its log. */
  async takeEntries(entries: readonly VerifiedEntry[]): Promise<void> {
    for (const { key, stored } of entries) if (stateKeyKind(key) !== 'own') this.putStored(key, stored);
    if (this.isFull) await this.flush();
  }

  /** Adds a value that has its checksum, without a copy. The caller must check {@link BackupTable.isFull}. */
  putStored(key: Uint8Array, stored: Uint8Array | undefined): void {
    const isLast = stored !== undefined && isBefore(this.lastKey, key);
    if (isLast) this.lastKey = key;
    this.batch.push({ key, value: stored, isLast });
    this.batchBytes += key.length + (stored?.length ?? 0);
  }

  get isFull(): boolean {
    return this.batch.length >= BATCH_ENTRIES || this.batchBytes >= BATCH_BYTES;
  }

  putMeta(changes: readonly MetaChange[]): void {
    for (const { key, value } of changes) this.put(metaStateKey(key), value);
  }

  /** Resolves once all entries so far are on disk. */
  async flush(): Promise<void> {
    const { batch } = this;
    this.batch = [];
    this.batchBytes = 0;
    if (batch.length > 0) await this.state.write(batch);
  }

  private put(key: Uint8Array, value: Uint8Array | undefined): void {
    this.putStored(key, value && withChecksum(key, value, this.checksum32));
  }
}

/**
 * Verifies a copy in key order: each entry must be readable, and clocks must cover the objects (rule
 * clock-matches-data).
 */
export class BackupVerifier implements BackupTotals {
  objects = 0;
  highestGrant = 0;
  private readonly clocks = new Map<Partition, DotSet>();

  /** `name`: what errors call the backup. */
  constructor(private readonly name: string) {}

  /**
   * False for an object of a partition without a clock: the node was dropping that replica, beginning with the clock,
   * because other nodes have all of it. Such leftovers must not be restored. Errors: FatalError.
   */
  take({ key, value }: StateEntry): boolean {
    return readable(this.name, () => this.verify(key, value));
  }

  clockOf(partition: Partition): DotSet {
    return this.clocks.get(partition) ?? EMPTY_DOTS;
  }

  private verify(key: Uint8Array, value: Uint8Array): boolean {
    const kind = stateKeyKind(key);
    if (kind === 'clock') {
      const causalClock = readClock(value);
      this.clocks.set(keyPartition(key), causalClock);
      this.noteIncarnations(causalClock);
    } else if (kind === 'object') {
      const causalClock = this.clockOf(keyPartition(key));
      if (causalClock.length === 0) return false;
      this.objects++;
      const { siblings, context } = decodeContainer(value);
      if (!siblings.every(({ dot }) => hasDot(causalClock, dot)))
        throw damagedBackup(this.name, `the clock of partition ${keyPartition(key)} does not cover a stored write`);
      this.noteIncarnations(context);
    } else if (kind === 'meta' && metaKeyText(key).startsWith(HINTS)) {
      const { dots, container } = decodeHint(value).writes;
      this.noteIncarnations([...dots, ...container.context, ...container.siblings.map(({ dot }) => dot)]);
    }
    return true;
  }

  private noteIncarnations(dots: readonly Pick<Dot, 'actor'>[]): void {
    for (const { actor } of dots) this.highestGrant = Math.max(this.highestGrant, actorIncarnation(actor));
  }
}
