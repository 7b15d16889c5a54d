import type { CopyEpochs } from '../../../core/cluster/bucket-deletion.ts';
import type { MemberNumber, Partition } from '../../../core/ids.ts';
import type { Sequence, Store } from '../../../platform/contracts/ports.ts';
import type { MetaChange } from '../../../platform/contracts/store-change.ts';
import { pack } from '../../../platform/encoding/message-pack.ts';
import { recordIn } from '../raft-group/command-codec.ts';

/** Exists while the data folder lacks data. */
interface CatchUpRecord {
  /** Every partition must resync, except those in `closed`. */
  readonly all: boolean;
  /** Partitions that have caught up. */
  readonly closed: readonly Partition[];
  /** Partitions that must resync in any case. */
  readonly lost: readonly Partition[];
  /** Per partition, the owners with which it has synced since. */
  readonly done: readonly (readonly [Partition, readonly MemberNumber[]])[];
  /** Owners that an operator has declared lost. */
  readonly excepted: readonly MemberNumber[];
  /** The folder may have writes that the cluster has retired as lost. */
  readonly unexamined?: boolean;
  /** Set if the unexamined folder is a backup. It may have keys of buckets that were deleted since. */
  readonly copiedIn?: CopyEpochs | undefined;
}

const NOTHING: CatchUpRecord = { all: false, closed: [], lost: [], done: [], excepted: [] };
export const CATCH_UP = 'catch-up';

/**
 * Which partitions of this data folder must catch up (resync) before they are served (rule catch-up-after-loss): all of
 * them after the folder was emptied or restored from a copy, one after its data was damaged.
 *
 * A partition has caught up when it has completed a sync with *every* other owner, begun after the loss. With w = 2 of
 * 3, a write may have been acknowledged by this node and one other owner. Until a sync with that owner, a read with r =
 * 2 of this node and the third one would miss the write.
 *
 * In the log each record follows the data that it describes, so it is never durable before them.
 */
export class CatchUp {
  private stored: CatchUpRecord = NOTHING;

  constructor(private readonly store: Store) {
    this.reload();
  }

  /** Marks all partitions for catch-up. See {@link CatchUp.isUnexamined}. */
  static ofWholeFolder({ isUnexamined }: { readonly isUnexamined: boolean }): MetaChange {
    return { key: CATCH_UP, value: pack({ ...NOTHING, all: true, unexamined: isUnexamined }) };
  }

  static ofBackup(copiedIn: CopyEpochs): MetaChange {
    return { key: CATCH_UP, value: pack({ ...NOTHING, all: true, unexamined: true, copiedIn }) };
  }

  /** No catch-up, since no other folder of the cluster has more data. The folder must still be examined. */
  static ofRestoredCluster(): MetaChange {
    return { key: CATCH_UP, value: pack({ ...NOTHING, unexamined: true }) };
  }

  reload(): void {
    this.stored = recordIn(this.store, CATCH_UP) ?? NOTHING;
  }

  isPending(partition: Partition): boolean {
    const { all, closed, lost } = this.stored;
    return (all && !closed.includes(partition)) || lost.includes(partition);
  }

  get isDone(): boolean {
    return this.stored === NOTHING;
  }

  /**
   * Whether the folder may hold writes that the cluster has retired as lost. It must be examined for them, in its first
   * incarnation, before it is synced or written to.
   */
  get isUnexamined(): boolean {
    return this.stored.unexamined === true;
  }

  get copiedIn(): CopyEpochs | undefined {
    return this.stored.copiedIn;
  }

  /** Call it when the cluster knows a later folder of this node than that of {@link CatchUp.ofRestoredCluster}. */
  markOutdated(): Sequence {
    return this.isDone || this.stored.all ? 0 : this.save({ ...NOTHING, all: true, unexamined: true });
  }

  markExamined(): Sequence {
    return this.save({ ...this.stored, unexamined: false, copiedIn: undefined });
  }

  get excepted(): readonly MemberNumber[] {
    return this.stored.excepted;
  }

  hasSynced(partition: Partition, owner: MemberNumber): boolean {
    return this.syncedWith(partition).includes(owner);
  }

  synced(partitions: readonly Partition[], owner: MemberNumber): Sequence {
    const lacking = partitions.filter((partition) => !this.hasSynced(partition, owner));
    if (lacking.length === 0) return 0;
    const more = lacking.map((partition) => [partition, [...this.syncedWith(partition), owner]] as const);
    return this.save({ ...this.stored, done: [...this.doneExcept(lacking), ...more] });
  }

  complete(partitions: readonly Partition[]): Sequence {
    const { all, closed, lost } = this.stored;
    return this.save({
      ...this.stored,
      closed: all ? [...closed, ...partitions] : [],
      lost: lost.filter((one) => !partitions.includes(one)),
      done: this.doneExcept(partitions),
    });
  }

  endIfComplete(owned: readonly Partition[]): void {
    if (!this.isDone && !owned.some((partition) => this.isPending(partition))) this.save(NOTHING);
  }

  /** Stops waiting for an owner that was declared lost. Reads may miss writes that only it and this node had. */
  except(owner: MemberNumber): Sequence {
    const { excepted } = this.stored;
    return excepted.includes(owner) ? 0 : this.save({ ...this.stored, excepted: [...excepted, owner] });
  }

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
