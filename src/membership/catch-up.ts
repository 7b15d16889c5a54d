import { pack, unpack } from 'msgpackr';
import type { MemberNumber, Partition } from '../core/ids.ts';
import type { MetaChange, Sequence, Store } from '../ports.ts';

/** Exists while the data folder lacks data. */
interface CatchUpRecord {
  /** All partitions must resync, except those in `closed`. */
  readonly all: boolean;
  readonly closed: readonly Partition[];
  /** Partitions that must resync in any case. */
  readonly lost: readonly Partition[];
  /** For each partition, the owners with which it has completed an exchange since. */
  readonly done: readonly (readonly [Partition, readonly MemberNumber[]])[];
  /** Owners that an operator has declared lost. */
  readonly excepted: readonly MemberNumber[];
  /** The folder may have writes that the cluster has retired as lost. */
  readonly unexamined?: boolean;
}

const NOTHING: CatchUpRecord = { all: false, closed: [], lost: [], done: [], excepted: [] };
const CATCH_UP = 'catch-up';

/**
 * Which partitions of this data folder must catch up (resync) before they are served (rule C8): all of them after the folder was emptied or restored
 * from a copy, one after its data was damaged.
 *
 * A partition has caught up when it has completed an exchange with *every* other owner, begun after the loss. With w = 2 of 3, a write may
 * have been acknowledged by this node and one other owner. Until an exchange with that owner, a read with r = 2 of this node and the third
 * one would miss the write.
 *
 * In the log each record follows the data that it describes, so it is never durable before them.
 */
export class CatchUp {
  private stored: CatchUpRecord = NOTHING;

  constructor(private readonly store: Store) {
    this.reload();
  }

  /** Makes all partitions catch up. `unexamined`: see {@link CatchUp.isUnexamined}. */
  static ofWholeFolder(unexamined: boolean): MetaChange {
    return { key: CATCH_UP, value: pack({ ...NOTHING, all: true, unexamined }) };
  }

  /** Nothing to catch up with, since no other folder of the cluster has more data. It must still be examined. */
  static ofRestoredCluster(): MetaChange {
    return { key: CATCH_UP, value: pack({ ...NOTHING, unexamined: true }) };
  }

  /** Reloads the record. Call it when others have written it. */
  reload(): void {
    const bytes = this.store.meta(CATCH_UP);
    this.stored = bytes === undefined ? NOTHING : unpack(bytes);
  }

  /** Whether the partition has to catch up. */
  isPending(partition: Partition): boolean {
    const { all, closed, lost } = this.stored;
    return (all && !closed.includes(partition)) || lost.includes(partition);
  }

  get isDone(): boolean {
    return this.stored === NOTHING;
  }

  /** Whether the folder must be examined, under its first grant, before its data is compared with other owners' or written to. */
  get isUnexamined(): boolean {
    return this.stored.unexamined === true;
  }

  /** Call it when the cluster knows a later folder of this node than the one that {@link CatchUp.ofRestoredCluster} was written for. */
  markOutdated(): Sequence {
    return this.isDone || this.stored.all ? 0 : this.save({ ...NOTHING, all: true, unexamined: true });
  }

  markExamined(): Sequence {
    return this.save({ ...this.stored, unexamined: false });
  }

  /** Owners that an operator has declared lost. */
  get excepted(): readonly MemberNumber[] {
    return this.stored.excepted;
  }

  hasSynced(partition: Partition, owner: MemberNumber): boolean {
    return this.syncedWith(partition).includes(owner);
  }

  /** Notes that the partitions have received everything from the owner. */
  synced(partitions: readonly Partition[], owner: MemberNumber): Sequence {
    const lacking = partitions.filter((partition) => !this.hasSynced(partition, owner));
    if (lacking.length === 0) return 0;
    const more = lacking.map((partition) => [partition, [...this.syncedWith(partition), owner]] as const);
    return this.save({ ...this.stored, done: [...this.doneExcept(lacking), ...more] });
  }

  /** Notes that the partitions have caught up. */
  complete(partitions: readonly Partition[]): Sequence {
    const { all, closed, lost } = this.stored;
    return this.save({
      ...this.stored,
      closed: all ? [...closed, ...partitions] : [],
      lost: lost.filter((one) => !partitions.includes(one)),
      done: this.doneExcept(partitions),
    });
  }

  /** Ends the catch-up if all partitions that this node owns have caught up. */
  endIfComplete(owned: readonly Partition[]): void {
    if (!this.isDone && !owned.some((partition) => this.isPending(partition))) this.save(NOTHING);
  }

  /** An operator declares the owner lost: reads may miss writes that only it has beside this node. */
  except(owner: MemberNumber): Sequence {
    const { excepted } = this.stored;
    return excepted.includes(owner) ? 0 : this.save({ ...this.stored, excepted: [...excepted, owner] });
  }

  /** Notes that the partition has lost data, and must catch up. */
  markLost(partition: Partition): Sequence {
    const { closed, lost } = this.stored;
    return this.save({
      ...this.stored,
      closed: closed.filter((one) => one !== partition),
      lost: lost.includes(partition) ? lost : [...lost, partition],
      done: this.doneExcept([partition]),
    });
  }

  private syncedWith(partition: Partition): readonly MemberNumber[] {
    return this.stored.done.find(([one]) => one === partition)?.[1] ?? [];
  }

  private doneExcept(partitions: readonly Partition[]): CatchUpRecord['done'] {
    return this.stored.done.filter(([one]) => !partitions.includes(one));
  }

  private save(stored: CatchUpRecord): Sequence {
    this.stored = stored;
    const value = stored === NOTHING ? undefined : pack(stored);
    return this.store.applyMeta([{ key: CATCH_UP, value }]);
  }
}
