import { type Container, dotsOf, EMPTY_CONTAINER, hasSibling } from '../../../core/causality/container.ts';
import type { Actor, Dot } from '../../../core/causality/dot.ts';
import { type DotSet, hasDot, isSubset } from '../../../core/causality/dot-set.ts';
import {
  areSame,
  difference,
  dotsOfSiblings,
  type Sibling,
  type Siblings,
} from '../../../core/causality/sibling-list.ts';
import { NO_TIMESTAMP, type Timestamp, timestampMs } from '../../../core/causality/timestamp.ts';
import { deletionOfExpiry } from '../../../core/crdt/deleted-expiry.ts';
import { moveIndex } from '../../../core/crdt/entry-index.ts';
import { orphanedExpiries } from '../../../core/crdt/expiry-entry.ts';
import { deletionOfHidden } from '../../../core/crdt/hidden-entries.ts';
import type { ObjectKey, Partition } from '../../../core/ids.ts';
import { hasLosers } from '../../../core/races/rank.ts';
import {
  addOwnWrite,
  allDots,
  dropLwwLosers,
  type OwnerFacts,
  ownDeletesOf,
  type PendingChange,
  pendingChange,
  reconcile,
  settle,
} from '../../../core/reduction/reconcile.ts';
import { lastTimestamp, reduce, reducedUntil, withoutExpired } from '../../../core/reduction/reduction.ts';
import { isTombstone } from '../../../core/versions/encoded-version.ts';
import { type IsStable, LWW_FOREVER } from '../../../core/versions/kind.ts';
import { tryStore } from '../../../platform/contracts/errors.ts';
import type { Sequence } from '../../../platform/contracts/ports.ts';
import type { ExpiryIndex } from '../expiry/expiry-index.ts';
import type { RetainedData } from '../expiry/retained-data.ts';
import type { CapacityGuard } from '../writes/capacity-guard.ts';
import type { WriteToStore } from '../writes/client-write.ts';
import type { ReceiptTable } from '../writes/receipt-table.ts';
import { ContentHash, type SiblingHash } from './content-hash.ts';
import { DamagedKeys, type DamageTotals } from './damaged-records.ts';
import { DeferredDots } from './deferred-dots.ts';
import type { DotLog, DotLogs } from './dot-log.ts';
import { KeyFacts, type KeyFactsDeps, noActorYet } from './key-facts.ts';
import type { OwnDots } from './own-dots.ts';
import { decodeStored } from './record-errors.ts';
import type { Committed, ReplicaKeys } from './replica-keys.ts';
import { ReplicaScan } from './replica-scan.ts';
import { ReplicaSync, type ReplicaSyncDeps } from './replica-sync.ts';
import type { StoredContainers } from './stored-containers.ts';
import { StoredContexts } from './stored-contexts.ts';
import { UndecidedKeys } from './undecided-keys.ts';
import { UnsentDeletes } from './unsent-deletes.ts';

/** Lets higher layers follow what the replicas store. Each call is part of the synchronous step that it reports. */
export interface ReplicaObserver {
  /** A key is about to lose all its siblings, of which `first` is one. What this call stores reaches the log earlier. */
  beforeRemoval(partition: Partition, key: ObjectKey, first: Sibling): void;
  onChanged(partition: Partition, key: ObjectKey, before: Container, after: Container): void;
  /** Follows `onChanged`, unless the key goes with its replica. */
  onInstalled(partition: Partition, key: ObjectKey, before: Container, change: PendingChange): void;
  /** This node has given these dots to a client's write to an eventual bucket, as an owner or as a fallback. */
  onCoordinated(write: WriteToStore, dots: readonly Dot[]): void;
  /** A scan has read the key. Every key is scanned after a start, so state in memory can be rebuilt from this. */
  onScanned(partition: Partition, key: ObjectKey, stored: Container): void;
}

/** What all replicas of a node share. */
export interface SharedParts {
  readonly containers: StoredContainers;
  readonly expiryIndex: ExpiryIndex;
  readonly retained: RetainedData;
  readonly capacity: CapacityGuard;
  readonly dotLogs: DotLogs;
  readonly damaged: DamageTotals;
  readonly receipts: ReceiptTable;
}

export interface PartitionReplicaDeps extends ReplicaSyncDeps, KeyFactsDeps {
  readonly hashOf: SiblingHash;
  /** See {@link StoredContexts}. */
  readonly strippedBytesMax?: number | undefined;
  readonly observer?: ReplicaObserver;
  readonly onUnsentDelete?: (partition: Partition, key: ObjectKey) => void;
  /** Must be called when this process turns out to have lost a write of its own. */
  readonly onOwnWriteLost: (partition: Partition) => void;
}

/** What decides whether the expired siblings of a key may go. */
export interface DropConditions {
  readonly isStable: IsStable;
  /** Whether clients may have changed expiry times in the key's bucket (rule latest-touch-wins). */
  readonly hasTouches?: boolean;
  /** Default: as this node's view says. */
  readonly lwwUntil?: Timestamp;
}

export interface Dropped {
  readonly isChanged: boolean;
  /** When the oldest sibling that must stay expired or was deleted. */
  readonly blockedSinceMs: number | undefined;
  /** Whether more than tombstones may be left. */
  readonly hasValue: boolean;
}

/**
 * This node's replica of one partition: reads, merges and stores its keys. Each change is one synchronous step: read,
 * decide, store. Only keys and causal clock are durable. The rest is rebuilt by a scan after each start.
 *
 * Consecutive writes mostly go to different partitions, so each object that a write visits costs a cache miss. That is
 * why sets that are usually empty, here and in the parts, are created only when they are needed.
 */
export class PartitionReplica implements ReplicaKeys {
  readonly content: ContentHash;
  readonly dotLog: DotLog;
  readonly damaged: DamagedKeys;
  readonly unsentDeletes = new UnsentDeletes();
  readonly contexts: StoredContexts;
  readonly deferredDots: DeferredDots;
  readonly sync: ReplicaSync;
  readonly scan: ReplicaScan = new ReplicaScan(this);
  /** The last key that was removed, if the replica is being dropped. */
  private droppedThrough: ObjectKey | undefined;
  private readonly undecided = new UndecidedKeys();

  constructor(
    readonly partition: Partition,
    private readonly deps: PartitionReplicaDeps & SharedParts,
    readonly ownDots: OwnDots,
  ) {
    this.content = new ContentHash(deps.hashOf);
    this.dotLog = deps.dotLogs.add();
    this.damaged = new DamagedKeys(partition, deps.damaged);
    this.contexts = new StoredContexts(this, deps);
    this.deferredDots = new DeferredDots(partition, deps);
    this.sync = new ReplicaSync(this, deps);
  }

  /** The clock that requests use. Excludes deferred dots, which only the store's clock has (rule deferred-dots). */
  get causalClock(): DotSet {
    return this.deferredDots.causalClock;
  }

  get undecidedCount(): number {
    return this.undecided.size;
  }

  /** The last counter that this process has issued as `actor`. */
  lastOwnCounter(actor: Actor): number {
    return this.ownDots.lastCounter(this.causalClock, actor);
  }

  nextDot(actor: Actor): Dot {
    return { actor, counter: this.lastOwnCounter(actor) + 1 };
  }

  /** Errors: storage-failed. */
  container(key: ObjectKey): Container {
    try {
      return this.deps.containers.read(this.partition, key);
    } catch (error) {
      throw this.damaged.noted(key, error);
    }
  }

  /** Errors: storage-failed. */
  bytesOf(key: ObjectKey): Uint8Array | undefined {
    return this.damaged.track(key, () => this.deps.store.read(this.partition, key));
  }

  factsOf(key: ObjectKey): OwnerFacts {
    return new KeyFacts(this, key, this.deps);
  }

  /** The change that drops the siblings which a later one supersedes, as under LWW. */
  reduced(key: ObjectKey, container: Container): PendingChange {
    const change = pendingChange(container);
    return container.siblings.length < 2 ? change : dropLwwLosers(change, this.factsOf(key));
  }

  /** The change after the last steps of every change: its losers have gone. Stores nothing. */
  settled(key: ObjectKey, change: PendingChange): PendingChange {
    return settle(this.undecided.owesWrite(key) ? { ...change, owesWrite: true } : change, this.factsOf(key));
  }

  /** Leaves the write that a change owes to the key's next commit. Call it if you act on a change without committing it. */
  deferOwedWrite(key: ObjectKey, { owesWrite }: PendingChange): void {
    if (owesWrite) this.undecided.markOwing(key);
  }

  /** What will be left of a reduced container once its LWW losers may go. Limits judge a change by that. */
  withoutLosers(key: ObjectKey, container: Container): Container {
    const isLww = container.siblings.length > 1 && this.deps.lwwUntil(key) === LWW_FOREVER;
    return isLww ? reducedUntil(container, LWW_FOREVER) : container;
  }

  /** Adds a write of this owner, which replaces `covered` by `versions`. Changes nothing if it may not write. */
  private withUpkeep(
    key: ObjectKey,
    change: PendingChange,
    covered: readonly Dot[] = [],
    versions: readonly Uint8Array[] = [],
  ): PendingChange {
    const actor = this.deps.writingActor(this.partition);
    if (actor === undefined) return change;
    return addOwnWrite(change, { reason: 'upkeep', actor, covered, versions }, this.factsOf(key));
  }

  /** Settles the change, and installs it in place of `before`. */
  commit(key: ObjectKey, before: Container, pending: PendingChange): Committed {
    const change = this.settled(key, pending);
    return { stored: change.stored, sequence: this.install(key, before, change) };
  }

  /**
   * The one way in which an owner changes a key, whatever the cause: a write, a merge, a repair, an expiry, a purge or
   * a vote. The change must be {@link PartitionReplica.settled}. A caller can judge it in between, and still reject it.
   */
  install(key: ObjectKey, before: Container, change: PendingChange): Sequence {
    if (change.owesWrite) this.undecided.markOwing(key);
    else this.undecided.markWritten(key);
    const dots = allDots(change);
    const after = this.contexts.withPinned(before, this.deferredDots.prepare(change.stored, dots));
    const sequence = this.replace(key, before, after, dots);
    this.deps.observer?.onInstalled(this.partition, key, before, change);
    return sequence;
  }

  /** Stores the change, and updates everything that is derived from the keys. */
  private replace(key: ObjectKey, before: Container, after: Container, added: readonly Dot[]): Sequence {
    const { containers, expiryIndex, retained, observer } = this.deps;
    const first = before.siblings[0];
    if (first !== undefined && after.siblings.length === 0) observer?.beforeRemoval(this.partition, key, first);
    const sequence = containers.replace(this.partition, key, before, after, added);
    this.deferredDots.onStored(added);
    this.sync.onChanged(key);
    const changed = difference(before.siblings, after.siblings);
    moveIndex(before.siblings, after.siblings, changed);
    expiryIndex.changed(this.partition, key, before, after, changed);
    retained.onChanged(this.partition, key, changed.removed, after.siblings);
    this.content.changed(key, before, after, changed);
    if (this.damaged.size > 0) this.scan.markRepaired(key);
    if (before.context.length + after.context.length > 0) this.contexts.note(key, after);
    this.noteUndecided(key, after);
    for (const dot of added) this.dotLog.add(dot, key, !hasSibling(after, dot));
    observer?.onChanged(this.partition, key, before, after);
    return sequence;
  }

  /**
   * Merges another replica's container and dots into `mine`, which is the stored one. Returns what must be durable
   * before the acknowledgement, even if nothing has changed. Errors: not-ready; disk-full, unless `claim` is
   * `unlimited`. Nothing was stored.
   */
  merge(
    key: ObjectKey,
    mine: Container,
    remote: Container,
    dots: readonly Dot[],
    claim: 'growing' | 'catchUp' | 'unlimited' = 'growing',
  ): Sequence {
    for (const dot of dots) this.checkOwnDot(dot);
    for (const { dot } of remote.siblings) this.checkOwnDot(dot);
    const container = this.sync.withoutLateWrites(key, remote, mine);
    const { kind, change } = reconcile(mine, { container, dots }, this.factsOf(key));
    if (kind !== 'changed') this.deferOwedWrite(key, change);
    if (kind === 'needs-actor') throw noActorYet();
    this.deps.receipts.note(key, remote.siblings, mine.siblings);
    if (kind === 'unchanged') return this.deps.store.unflushed(this.partition, key);
    const settled = this.settled(key, change);
    if (claim !== 'unlimited') this.deps.capacity.checkDisk(mine, this.withoutLosers(key, settled.stored), claim);
    const sequence = this.install(key, mine, settled);
    const ownDeletes = ownDeletesOf(settled);
    if (ownDeletes.length > 0) {
      this.unsentDeletes.add(key, ownDeletes);
      this.deps.onUnsentDelete?.(this.partition, key);
    }
    return sequence;
  }

  /** Whether the write may be stored or replaced here. While it catches up, keys are ahead of the clock. */
  mayHaveSeen(dot: Dot): boolean {
    return this.sync.isComparing || this.deferredDots.exist || hasDot(this.causalClock, dot);
  }

  /** Call it for each key of a scan, in order. `object` is undefined if it is damaged. Errors: storage-failed. */
  onScanned(key: ObjectKey, object: Uint8Array | undefined): void {
    const stored = this.damaged.track(key, () => decodeStored(this.partition, object));
    this.contexts.note(key, stored);
    this.noteUndecided(key, stored);
    this.deps.expiryIndex.onScanned(this.partition, key, stored);
    this.deps.observer?.onScanned(this.partition, key, stored);
    this.content.addScanned(key, stored);
  }

  /** The hash of all siblings. Undefined while it is not comparable with that of another owner whose clock is equal. */
  contentHash(): number | undefined {
    // A damaged or lost record stays in the hash, even if the others have deleted it, until its own repair has ended.
    return this.damaged.isIntact && this.undecided.size === 0 ? this.content.at(this.causalClock) : undefined;
  }

  /** Drops or deletes the losing siblings that could not go when they were stored. False if some must still stay. */
  dropLosers(): boolean {
    for (const key of this.undecided.list())
      if (this.deps.store.hasBacklog || !tryStore(() => this.resolveUndecided(key))) return false;
    return true;
  }

  /** Drops the siblings that had expired by `nowMs`, as far as the conditions allow. */
  dropExpired(key: ObjectKey, nowMs: number, conditions: DropConditions): Dropped {
    const { isStable, hasTouches, lwwUntil = this.deps.lwwUntil(key) } = conditions;
    let mine = this.container(key);
    // Without its dot in the clock, a sibling that is missing here would come back.
    if (!isSubset(dotsOf(mine), this.causalClock)) return { isChanged: false, blockedSinceMs: nowMs, hasValue: true };
    const deletion = deletionOfHidden(mine.siblings, nowMs, isStable) ?? deletionOfExpiry(mine.siblings, isStable);
    if (deletion !== undefined && this.writeAsOwner(key, deletion.covered, deletion.versions))
      mine = this.container(key);
    const { stored, owesWrite } = this.reduced(key, mine);
    const { siblings: live, blockedSinceMs } = withoutExpired(stored.siblings, lwwUntil, nowMs, isStable, hasTouches);
    const isChanged = !areSame(live, mine.siblings);
    const change = pendingChange({ ...mine, siblings: live }, [], owesWrite);
    const { siblings } = isChanged ? this.commit(key, mine, change).stored : mine;
    const hasValue = siblings.some(({ version }) => !isTombstone(version));
    return { isChanged, blockedSinceMs: blockedSinceMs ?? this.deleteOrphans(key, siblings, isStable), hasValue };
  }

  /** Deletes what removals have left of a set or map. If that must wait, returns since when. */
  private deleteOrphans(key: ObjectKey, siblings: Siblings, isStable: IsStable): number | undefined {
    const orphans = orphanedExpiries(siblings);
    if (orphans.length === 0) return undefined;
    const timestamp = lastTimestamp(orphans);
    return isStable(timestamp) && this.writeAsOwner(key, dotsOfSiblings(orphans), [])
      ? undefined
      : timestampMs(timestamp);
  }

  /** Replaces siblings by a write of this owner, which the others fetch with their next sync. False if it may not write. */
  writeAsOwner(key: ObjectKey, covered: readonly Dot[], versions: readonly Uint8Array[]): boolean {
    const before = this.container(key);
    const change = this.withUpkeep(key, pendingChange(before), covered, versions);
    if (change.ownWrites.length === 0) return false;
    this.commit(key, before, change);
    return true;
  }

  /** Removes up to `limit` more keys of a replica that is being dropped. False if none was left. */
  discardNext(limit: number): boolean {
    // Continues after the last removed key: until the next checkpoint, a scan would skip every removed key again.
    const found = this.deps.store.scan(this.partition, this.droppedThrough, limit);
    for (const { key } of found) {
      this.replace(key, tryStore(() => this.container(key)) ?? EMPTY_CONTAINER, EMPTY_CONTAINER, []);
      this.droppedThrough = key;
    }
    return found.length > 0;
  }

  /**
   * Removes a key of a deleted bucket, by a write of this owner if it may write. It needs no context, since no value of
   * the bucket is accepted any more (rule bucket-stays-deleted). False if a context must stay for now.
   */
  purge(key: ObjectKey): boolean {
    const before = tryStore(() => this.container(key));
    if (before === undefined) this.content.invalidate();
    const removal = pendingChange(EMPTY_CONTAINER);
    this.commit(
      key,
      before ?? EMPTY_CONTAINER,
      before?.siblings.length === 0 ? removal : this.withUpkeep(key, removal),
    );
    return this.bytesOf(key) === undefined;
  }

  /**
   * A dot of this process above its own counter means that it has lost a write, and would reuse the dot (rule
   * loss-is-noticed).
   */
  checkOwnDot({ actor, counter }: Dot): void {
    if (actor !== this.deps.ownActor() || counter <= this.lastOwnCounter(actor)) return;
    this.deps.onOwnWriteLost(this.partition);
  }

  /** Drops or deletes losing siblings. False if that is not possible yet. Errors: storage-failed. */
  private resolveUndecided(key: ObjectKey): boolean {
    const before = this.container(key);
    const unchanged = pendingChange(before);
    const { ownWrites, stored } = this.settled(key, unchanged);
    if (ownWrites.length > 0 || !areSame(stored.siblings, before.siblings)) this.commit(key, before, unchanged);
    else this.noteUndecided(key, before);
    return !this.undecided.has(key);
  }

  private noteUndecided(key: ObjectKey, { siblings }: Container): void {
    const until = siblings.length < 2 ? NO_TIMESTAMP : this.deps.lwwUntil(key);
    const isReduced = until === NO_TIMESTAMP || reduce(siblings, until) === siblings;
    this.undecided.update(key, !isReduced || hasLosers(siblings));
    if (!isReduced) this.deps.lwwProof.request('normal');
  }
}
