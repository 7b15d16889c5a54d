import { StoreError, tryStore } from '../../contracts/errors.ts';
import type { Clock, Sequence } from '../../contracts/ports.ts';
import {
  type Container,
  dotsOf,
  EMPTY_CONTAINER,
  hasSibling,
  type MergedWrite,
  mergeRemote,
  replaceCovered,
} from '../../core/causality/container.ts';
import type { Actor, Dot } from '../../core/causality/dot.ts';
import { type DotSet, dotSetOf, EMPTY_DOTS, hasDot, isSubset, lastCounter } from '../../core/causality/dot-set.ts';
import { revealsLateTouch } from '../../core/causality/late-touch.ts';
import { areSame, difference, type Sibling, type Siblings } from '../../core/causality/sibling-list.ts';
import { NO_TIMESTAMP, type Timestamp } from '../../core/causality/timestamp.ts';
import { hasTouch } from '../../core/causality/touch.ts';
import { moveIndex } from '../../core/crdt/entry-index.ts';
import { tombstonesOfOrphans } from '../../core/idempotency/orphaned-receipts.ts';
import type { ObjectKey, Partition } from '../../core/ids.ts';
import { deleteOfLosers, hasLosers, rankedValuesIn } from '../../core/races/rank.ts';
import { withSharedTouches } from '../../core/races/shared-touches.ts';
import { lacksValueOf, reduce, reducedUntil, withoutExpired } from '../../core/reduction/reduction.ts';
import { isPlain, isTombstone } from '../../core/versions/encoded-version.ts';
import { type IsStable, LWW_FOREVER } from '../../core/versions/kind.ts';
import { valuesIn } from '../../core/versions/sibling-stats.ts';
import type { ExpiryIndex } from '../expiry/expiry-index.ts';
import type { LwwProof } from '../expiry/lww-proof.ts';
import type { CapacityGuard } from '../writes/capacity-guard.ts';
import { ContentHash, type SiblingHash } from './content-hash.ts';
import { DamagedKeys, type DamageTotals, decodeStored } from './damaged-records.ts';
import type { DotLog, DotLogs } from './dot-log.ts';
import type { OwnDots } from './own-dots.ts';
import type { ReplicaKeys } from './replica-keys.ts';
import { ReplicaScan } from './replica-scan.ts';
import { ReplicaSync, type ReplicaSyncDeps } from './replica-sync.ts';
import type { StoredContainers } from './stored-containers.ts';
import { StoredContexts } from './stored-contexts.ts';
import { UnsentDeletes } from './unsent-deletes.ts';

/** Lets higher layers follow what the replicas store. Each call is part of the synchronous step that it reports. */
export interface ReplicaObserver {
  /** A key is about to lose all its siblings, of which `first` is one. What this call stores reaches the log earlier. */
  beforeRemoval(partition: Partition, key: ObjectKey, first: Sibling): void;
  onChanged(partition: Partition, key: ObjectKey, before: Container, after: Container): void;
  /** A scan has read the key. Every key is scanned after a start, so state in memory can be rebuilt from this. */
  onScanned(partition: Partition, key: ObjectKey, stored: Container): void;
}

/** What all replicas of a node share. */
export interface SharedParts {
  readonly containers: StoredContainers;
  readonly expiryIndex: ExpiryIndex;
  readonly capacity: CapacityGuard;
  readonly dotLogs: DotLogs;
  readonly damaged: DamageTotals;
}

export interface PartitionReplicaDeps extends ReplicaSyncDeps {
  readonly clock: Pick<Clock, 'monotonicMs'>;
  readonly hashOf: SiblingHash;
  readonly lwwProof: Pick<LwwProof, 'until' | 'request'>;
  /** The actor, unless this process has lost one of its writes. */
  readonly safeActor: () => Actor | undefined;
  /** The actor, if this node owns the partition and may write to it. */
  readonly writingActor: (partition: Partition) => Actor | undefined;
  /** The wall clock that most nodes agree on. */
  readonly nowMs: () => number;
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
  readonly sync: ReplicaSync;
  readonly scan: ReplicaScan = new ReplicaScan(this);
  /** The last key that was removed, if the replica is being dropped. */
  private droppedThrough: ObjectKey | undefined;
  /**
   * Keys with siblings that lose, but cannot go yet: under LWW they wait for a {@link LwwProof}, or they need a
   * delete that this node may not write. The key that has waited longest since its last change comes first.
   */
  private undecided: Set<ObjectKey> | undefined;
  /** Keys from which LWW has dropped a value, until {@link PartitionReplica.apply} makes the others fetch them. */
  private unannounced: Set<ObjectKey> | undefined;

  constructor(
    readonly partition: Partition,
    private readonly deps: PartitionReplicaDeps & SharedParts,
    readonly ownDots: OwnDots,
  ) {
    this.content = new ContentHash(deps.hashOf);
    this.dotLog = deps.dotLogs.add();
    this.damaged = new DamagedKeys(partition, deps.damaged);
    this.contexts = new StoredContexts(this, deps.clock);
    this.sync = new ReplicaSync(this, deps);
  }

  get causalClock(): DotSet {
    return this.deps.store.causalClock(this.partition);
  }

  get undecidedCount(): number {
    return this.undecided?.size ?? 0;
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
    return this.damaged.track(key, () => this.deps.containers.read(this.partition, key));
  }

  /** Errors: storage-failed. */
  bytesOf(key: ObjectKey): Uint8Array | undefined {
    return this.damaged.track(key, () => this.deps.store.read(this.partition, key));
  }

  /** Drops siblings that a later one supersedes, as under LWW. Their dots must be in the clock after this change. */
  reduced(key: ObjectKey, container: Container): Container {
    if (container.siblings.length < 2) return container;
    const kept = reducedUntil(container, this.deps.lwwProof.until(key));
    if (kept === container || !lacksValueOf(container, kept)) return kept;
    this.unannounced = (this.unannounced ?? new Set<ObjectKey>()).add(key);
    this.undecided = (this.undecided ?? new Set<ObjectKey>()).add(key);
    return kept;
  }

  /** What will be left of a reduced container once its LWW losers may go. Limits judge a change by that. */
  withoutLosers(key: ObjectKey, container: Container): Container {
    const isLww = container.siblings.length > 1 && this.deps.lwwUntil(key) === LWW_FOREVER;
    return isLww ? reducedUntil(container, LWW_FOREVER) : container;
  }

  /**
   * Reduces a changed container, and deletes the values that lose by their rank (rule ranked-races), if this node may
   * write. `added` are the dots of the change, and the result has those of the delete after them. Stores nothing.
   */
  settled(key: ObjectKey, container: Container, added: readonly Dot[]): MergedWrite {
    const stored = this.reduced(key, container);
    if (stored.siblings.length < 2) return { stored, added };
    const deleted = deleteOfLosers(rankedValuesIn(stored.siblings), this.deps.lwwUntil(key), this.deps.nowMs());
    if (deleted === undefined) return { stored, added };
    return this.withOwnWrite({ stored, added }, dotSetOf(deleted.covered), deleted.tombstones);
  }

  /**
   * Keeps what a merge would lose of either side: receipts that nothing else has (rule idempotent-retries), and the
   * touch of a put's other copy (rule latest-touch-wins). Errors: not-ready, if that takes a write and this node has no
   * incarnation yet. The merge is then left to a later sync.
   */
  withRemnants(key: ObjectKey, merged: MergedWrite, mine: Siblings, theirs: Siblings): MergedWrite {
    if (!mine.some(mayLeaveRemnant) && !theirs.some(mayLeaveRemnant)) return merged;
    const { stored, added } = merged;
    const sides = [...valuesIn(mine), ...valuesIn(theirs)];
    const siblings = withSharedTouches(stored.siblings, sides, () => this.deps.lwwUntil(key) === LWW_FOREVER);
    const gone = sides.filter(({ dot }) => !hasSibling(stored, dot));
    const tombstones = tombstonesOfOrphans(gone, siblings, this.deps.nowMs());
    if (tombstones.length === 0 && siblings === stored.siblings) return merged;
    return this.withOwnWrite({ stored: { ...stored, siblings }, added }, EMPTY_DOTS, tombstones, this.requireActor());
  }

  /** For writes that a merge must not omit, even while this node catches up. Errors: not-ready. */
  private requireActor(): Actor {
    const actor = this.deps.safeActor();
    if (actor === undefined) throw new StoreError('not-ready', 'this node has just started', { retryable: true });
    return actor;
  }

  /** Adds a write of this owner, which replaces `covered` by tombstones. Changes nothing if it may not write. */
  private withOwnWrite(
    change: MergedWrite,
    covered: DotSet,
    versions: readonly Uint8Array[],
    actor = this.deps.writingActor(this.partition),
  ): MergedWrite {
    const { stored, added } = change;
    if (actor === undefined) return change;
    const counter = Math.max(this.lastOwnCounter(actor), lastCounter(dotSetOf(added), actor)) + 1;
    const tombstones = versions.map((version, i) => ({ dot: { actor, counter: counter + i }, version }));
    const dots = tombstones.length === 0 ? [{ actor, counter }] : tombstones.map(({ dot }) => dot);
    // The losers' dots are in the clock after this change, so the context need not name them.
    const { siblings } = replaceCovered(stored, this.causalClock, covered, tombstones);
    return { stored: { siblings, context: stored.context }, added: [...added, ...dots] };
  }

  /**
   * Replaces `before` by `after`, which must have been {@link PartitionReplica.reduced}. If that has dropped a value,
   * it adds a write of this owner, so that the others fetch the key. They may have stored it under other settings, and
   * would keep the value although their clocks are equal to this one (rule replicas-converge).
   */
  apply(key: ObjectKey, before: Container, after: Container, added: readonly Dot[]): Sequence {
    const dots = this.unannounced?.has(key) ? this.withOwnWrite({ stored: after, added }, EMPTY_DOTS, []).added : added;
    if (dots !== added) this.unannounced?.delete(key);
    return this.replace(key, before, this.contexts.withPinned(before, after), dots);
  }

  /** Stores the change, and updates everything that is derived from the keys. */
  private replace(key: ObjectKey, before: Container, after: Container, added: readonly Dot[]): Sequence {
    const { containers, expiryIndex, observer } = this.deps;
    const first = before.siblings[0];
    if (first !== undefined && after.siblings.length === 0) observer?.beforeRemoval(this.partition, key, first);
    const sequence = containers.replace(this.partition, key, before, after, added);
    const changed = difference(before.siblings, after.siblings);
    moveIndex(before.siblings, after.siblings, changed);
    expiryIndex.changed(this.partition, key, before, after, changed);
    this.content.changed(key, before, after, changed);
    this.sync.onChanged(key);
    if (this.damaged.size > 0) this.scan.markRepaired(key);
    this.contexts.note(key, after);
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
    const arriving = this.sync.withoutLateWrites(key, remote, mine);
    const current = this.reduced(key, mine);
    const { causalClock } = this;
    const change = mergeRemote(current, causalClock, arriving, dots);
    const merged = change ?? { stored: current, added: [] };
    const isLate = revealsLateTouch(current, arriving, merged, causalClock);
    const ended = isLate ? this.withOwnWrite(merged, EMPTY_DOTS, [], this.requireActor()) : merged;
    if (change === undefined && ended === merged) return this.deps.store.unflushed(this.partition, key);
    const kept = this.withRemnants(key, ended, current.siblings, arriving.siblings);
    const { stored, added } = this.settled(key, kept.stored, kept.added);
    if (claim !== 'unlimited') this.deps.capacity.checkDisk(mine, this.withoutLosers(key, stored), claim);
    if (added !== merged.added) {
      this.unsentDeletes.add(key, added.slice(merged.added.length));
      this.deps.onUnsentDelete?.(this.partition, key);
    }
    return this.apply(key, mine, stored, added);
  }

  /** Whether the write may be stored or replaced here. During a full comparison, keys are ahead of the clock. */
  mayHaveSeen(dot: Dot): boolean {
    return this.sync.isComparing || hasDot(this.causalClock, dot);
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
    return this.dropLosers() ? this.content.at(this.causalClock) : undefined;
  }

  /** Drops or deletes the losing siblings that could not go when they were stored. False if some must still stay. */
  dropLosers(): boolean {
    for (const key of this.undecided ?? []) if (!tryStore(() => this.resolveUndecided(key))) return false;
    return true;
  }

  /** Drops the siblings that had expired by `nowMs`, as far as the conditions allow. */
  dropExpired(key: ObjectKey, nowMs: number, conditions: DropConditions): Dropped {
    const { isStable, hasTouches, lwwUntil = this.deps.lwwUntil(key) } = conditions;
    const mine = this.container(key);
    // Without its dot in the clock, a sibling that is missing here would come back.
    if (!isSubset(dotsOf(mine), this.causalClock)) return { isChanged: false, blockedSinceMs: nowMs, hasValue: true };
    const reduced = this.reduced(key, mine).siblings;
    const { siblings, blockedSinceMs } = withoutExpired(reduced, lwwUntil, nowMs, isStable, hasTouches);
    const isChanged = !areSame(siblings, mine.siblings);
    if (isChanged) this.apply(key, mine, { ...mine, siblings }, []);
    return { isChanged, blockedSinceMs, hasValue: siblings.some(({ version }) => !isTombstone(version)) };
  }

  /** Replaces siblings by a write of this owner, which the others fetch with their next sync. False if it may not write. */
  writeAsOwner(key: ObjectKey, covered: readonly Dot[], versions: readonly Uint8Array[]): boolean {
    const before = this.container(key);
    const { stored, added } = this.withOwnWrite({ stored: before, added: [] }, dotSetOf(covered), versions);
    if (added.length > 0) this.apply(key, before, this.reduced(key, stored), added);
    return added.length > 0;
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
    const unwritten = { stored: EMPTY_CONTAINER, added: [] };
    const { added } = before?.siblings.length === 0 ? unwritten : this.withOwnWrite(unwritten, EMPTY_DOTS, []);
    this.apply(key, before ?? EMPTY_CONTAINER, EMPTY_CONTAINER, added);
    return !this.contexts.has(key);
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
    const { stored, added } = this.settled(key, before, []);
    const mayAnnounce = this.unannounced?.has(key) && this.deps.writingActor(this.partition) !== undefined;
    if (stored !== before || mayAnnounce) this.apply(key, before, stored, added);
    else this.noteUndecided(key, before);
    return this.undecided?.has(key) !== true;
  }

  private noteUndecided(key: ObjectKey, { siblings }: Container): void {
    const until = siblings.length < 2 ? NO_TIMESTAMP : this.deps.lwwUntil(key);
    const isReduced = until === NO_TIMESTAMP || reduce(siblings, until) === siblings;
    this.undecided?.delete(key);
    if (isReduced && !hasLosers(siblings) && !this.unannounced?.has(key)) return;
    this.undecided = (this.undecided ?? new Set<ObjectKey>()).add(key);
    if (!isReduced) this.deps.lwwProof.request('normal');
  }
}

const mayLeaveRemnant = ({ version }: Sibling): boolean => !isPlain(version) || hasTouch(version);
