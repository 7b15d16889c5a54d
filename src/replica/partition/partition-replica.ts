import { StoreError } from '../../contracts/errors.ts';
import type { Clock, Sequence, Store } from '../../contracts/ports.ts';
import { fillForKey, repairSiblings, withoutReplaced } from '../../core/causality/anti-entropy.ts';
import {
  type Container,
  dotsOf,
  EMPTY_CONTAINER,
  fill,
  hasSibling,
  type MergedWrite,
  merge,
  mergeRemote,
  replaceCovered,
  strip,
} from '../../core/causality/container.ts';
import type { Actor, Dot } from '../../core/causality/dot.ts';
import {
  type DotSet,
  dotSetOf,
  EMPTY_DOTS,
  hasDot,
  isSubset,
  lastCounter,
  subtract,
  union,
} from '../../core/causality/dot-set.ts';
import { revealsLateTouch } from '../../core/causality/late-touch.ts';
import { areSame, difference, type Sibling, type Siblings } from '../../core/causality/sibling-list.ts';
import { NO_TIMESTAMP, type Timestamp } from '../../core/causality/timestamp.ts';
import type { NodeId, ObjectKey, Partition } from '../../core/ids.ts';
import { moveIndex } from '../../core/kinds/crdt/entry-index.ts';
import { withoutSupersededSums } from '../../core/kinds/crdt/sums.ts';
import { isTombstone } from '../../core/kinds/encoded-version.ts';
import { type IsStable, LWW_FOREVER } from '../../core/kinds/kind.ts';
import { tombstonesOfOrphans } from '../../core/kinds/orphaned-receipts.ts';
import { deleteOfLosers } from '../../core/kinds/rank.ts';
import { lacksValueOf, reducedUntil } from '../../core/kinds/reduced-container.ts';
import { hasLosers, masksOlder, rankedValuesIn, reduce, withoutExpired } from '../../core/kinds/reduction.ts';
import { withSharedTouches } from '../../core/kinds/shared-touches.ts';
import { valuesIn } from '../../core/kinds/sibling-stats.ts';
import type { MembershipView } from '../../membership/membership-view.ts';
import type { ExpiryIndex } from '../expiry/expiry-index.ts';
import type { LwwProof } from '../expiry/lww-proof.ts';
import type { CapacityGuard } from '../writes/capacity-guard.ts';
import { ContentHash, hasScanned, type SiblingHash } from './content-hash.ts';
import { DamagedKeys, type DamageTotals, decodeStored } from './damaged-records.ts';
import type { DotLog, DotLogs } from './dot-log.ts';
import { salvageContainer } from './legacy-damaged-records.ts';
import { PeerReplica } from './peer-replica.ts';
import type { StoredContainers } from './stored-containers.ts';
import { UnsentDeletes } from './unsent-deletes.ts';

/** Lets higher layers follow what the replicas store. Each call is part of the synchronous step that it reports. */
export interface ReplicaObserver {
  /** A key is about to lose all its siblings, of which `first` is one. What this call stores reaches the log earlier. */
  beforeRemoval(partition: Partition, first: Sibling): void;
  onChanged(partition: Partition, key: ObjectKey, before: Container, after: Container): void;
  /** A scan has read the key. Every key is scanned after a start, so state in memory can be rebuilt from this. */
  onScanned(partition: Partition, key: ObjectKey, stored: Container): void;
}

export interface PartitionReplicaDeps {
  readonly store: Store;
  readonly clock: Pick<Clock, 'monotonicMs'>;
  readonly containers: StoredContainers;
  readonly expiryIndex: ExpiryIndex;
  readonly capacity: CapacityGuard;
  readonly dotLogs: DotLogs;
  readonly damaged: DamageTotals;
  readonly hashOf: SiblingHash;
  /** The timestamp up to which the key's bucket uses LWW. */
  readonly lwwUntil: (key: ObjectKey) => Timestamp;
  readonly lwwProof: Pick<LwwProof, 'until' | 'request'>;
  readonly ownActor: () => Actor | undefined;
  /** The actor, unless this process has lost one of its writes. */
  readonly safeActor: () => Actor | undefined;
  /** The actor, if this node owns the partition and may write to it. */
  readonly writingActor: (partition: Partition) => Actor | undefined;
  /** The wall clock that most nodes agree on. */
  readonly nowMs: () => number;
  readonly observer?: ReplicaObserver;
  /** Must be called when this process turns out to have lost a write of its own. */
  readonly onOwnWriteLost: (partition: Partition) => void;
}

/** In a full comparison, the peer requests the next chunk long before this, unless its disk is slow. */
const CONTEXT_PIN_MS = 10_000;

/** Dots that this process has issued in a partition, beyond what the causal clock shows. They outlive the replica. */
export interface OwnDots {
  lastOutsideClock: Dot | undefined;
  /** The counter of the last CRDT operation that it coordinated as an owner. */
  lastOperationAsOwner: number;
}

/** Anti-entropy that compares all keys with another owner. It has reached `lastKey`. */
export interface FullComparison {
  /** The other owner's clock when the comparison began. */
  readonly startClock: DotSet;
  lastKey: ObjectKey | undefined;
}

export interface Dropped {
  readonly isChanged: boolean;
  /** When the oldest sibling that must stay expired or was deleted. */
  readonly blockedSinceMs: number | undefined;
  /** Whether more than tombstones may be left. */
  readonly hasValue: boolean;
}

export interface Pull {
  readonly peer: NodeId;
  readonly begunMs: number;
  receivedBytes: number;
}

/**
 * This node's replica of one partition: what is stored, and all that the node knows about it. Each change is one
 * synchronous step: read, decide, store. Everything else is in memory, and is rebuilt after a start, or after a replica
 * was dropped.
 *
 * Each write touches another replica. So sets that are mostly empty do not exist until they are needed: with many
 * partitions, each would cost another cache miss.
 */
export class PartitionReplica {
  readonly content: ContentHash;
  readonly dotLog: DotLog;
  readonly damaged: DamagedKeys;
  readonly unsentDeletes = new UnsentDeletes();
  /** Whether every stored record has been read since the start. */
  scan: 'due' | 'begun' | 'done' = 'due';
  pull: Pull | undefined;
  isInRepair = false;
  /** Keys that have changed since the repair began to compare them. It must not touch them. */
  changedKeys: Set<ObjectKey> | undefined;
  /** The last key that was removed, if the replica is being dropped. */
  droppedThrough: ObjectKey | undefined;
  private readonly peers = new Map<NodeId, PeerReplica>();
  private comparison: FullComparison | undefined;
  /** Keys that are stored with a context, because the clock lacks some of it: the non-stripped keys of DottedDB. */
  private unstripped: Set<ObjectKey> | undefined;
  /** Until then contexts do not shrink: see {@link PartitionReplica.pinContexts}. */
  private pinnedUntilMs = Number.NEGATIVE_INFINITY;
  private shrunkContexts = 0;
  /**
   * Keys with siblings that lose, but cannot go yet: under LWW they wait for a {@link LwwProof}, or they need a
   * delete that this node may not write. The key that has waited longest since its last change comes first.
   */
  private undecided: Set<ObjectKey> | undefined;
  /** Keys from which LWW has dropped a value, until a write of this owner says so. */
  private unannounced: Set<ObjectKey> | undefined;

  constructor(
    readonly partition: Partition,
    private readonly deps: PartitionReplicaDeps,
    readonly ownDots: OwnDots,
  ) {
    this.content = new ContentHash(deps.hashOf);
    this.dotLog = deps.dotLogs.add();
    this.damaged = new DamagedKeys(partition, deps.damaged);
  }

  get causalClock(): DotSet {
    return this.deps.store.causalClock(this.partition);
  }

  /** Whether every record is known to be readable. */
  get hasAllData(): boolean {
    return this.scan === 'done' && this.damaged.size === 0;
  }

  get unstrippedCount(): number {
    return this.unstripped?.size ?? 0;
  }

  get undecidedCount(): number {
    return this.undecided?.size ?? 0;
  }

  peer(id: NodeId): PeerReplica {
    let peer = this.peers.get(id);
    if (peer === undefined) {
      peer = new PeerReplica();
      this.peers.set(id, peer);
    }
    return peer;
  }

  get knownPeers(): ReadonlyMap<NodeId, PeerReplica> {
    return this.peers;
  }

  /** Forgets nodes that no longer have a replica, and content mismatches with those that no longer own it. */
  forgetFormerPeers(view: MembershipView, self: NodeId): void {
    const { partition } = this;
    for (const [id, peer] of this.peers) {
      if (!view.holds(id, partition) || !view.holds(self, partition)) this.peers.delete(id);
      else if (!view.owns(id, partition) || !view.owns(self, partition)) peer.mismatch = undefined;
    }
  }

  /** The last counter that this process has issued as `actor`. The clock may lack those issued as a fallback. */
  lastOwnCounter(actor: Actor): number {
    const inClock = lastCounter(this.causalClock, actor);
    const { lastOutsideClock } = this.ownDots;
    return lastOutsideClock?.actor === actor ? Math.max(inClock, lastOutsideClock.counter) : inClock;
  }

  /** Errors: storage-failed. */
  container(key: ObjectKey): Container {
    return this.trackingDamage(key, () => this.deps.containers.read(this.partition, key));
  }

  /** Errors: storage-failed. */
  bytesOf(key: ObjectKey): Uint8Array | undefined {
    return this.trackingDamage(key, () => this.deps.store.read(this.partition, key));
  }

  /** Drops siblings that lose under LWW or to a higher ballot. Their dots must be in the clock after this change. */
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
    return this.withOwnDelete({ stored, added }, dotSetOf(deleted.covered), deleted.tombstones);
  }

  /**
   * Keeps what a merge would lose of either side: receipts that nothing else has (rule idempotent-retries), and the
   * touch of a put's other copy (rule latest-touch-wins). Errors: not-ready, if that takes a write and this node has no
   * incarnation yet. A sync brings it later.
   */
  private withRemnants(key: ObjectKey, merged: MergedWrite, mine: Siblings, theirs: Siblings): MergedWrite {
    const { stored, added } = merged;
    const sides = [...valuesIn(mine), ...valuesIn(theirs)];
    const siblings = withSharedTouches(stored.siblings, sides, () => this.deps.lwwUntil(key) === LWW_FOREVER);
    const gone = sides.filter(({ dot }) => !hasSibling(stored, dot));
    const tombstones = tombstonesOfOrphans(gone, siblings, this.deps.nowMs());
    if (tombstones.length === 0 && siblings === stored.siblings) return merged;
    const actor = this.deps.safeActor();
    if (actor === undefined) throw new StoreError('not-ready', 'this node has just started', { retryable: true });
    return this.withOwnDelete({ stored: { ...stored, siblings }, added }, EMPTY_DOTS, tombstones, actor);
  }

  /** Adds a write of this owner, which replaces `covered` by tombstones. Changes nothing if it may not write. */
  private withOwnDelete(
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
   * Call it before each chunk of a full comparison is sent. In the end the peer adopts the clock of the first chunk
   * (rule adopt-clock-last). That may have a delete, but not yet a write which the delete covers: only the key's
   * context names that. So contexts do not shrink until all chunks are sent, even if the clock catches up with them.
   *
   * Returns how many have shrunk so far. If that changes between two chunks, the comparison must start over.
   */
  pinContexts(): number {
    this.pinnedUntilMs = this.deps.clock.monotonicMs() + CONTEXT_PIN_MS;
    return this.shrunkContexts;
  }

  /**
   * Replaces `before` by `after`, which must have been {@link PartitionReplica.reduced}. If that has dropped a value,
   * it adds a write of this owner, so that the others fetch the key. They may have stored it under other settings, and
   * would keep the value although their clocks are equal to this one (rule replicas-converge).
   */
  apply(key: ObjectKey, before: Container, after: Container, added: readonly Dot[]): Sequence {
    const dots = this.unannounced?.has(key)
      ? this.withOwnDelete({ stored: after, added }, EMPTY_DOTS, []).added
      : added;
    if (dots !== added) this.unannounced?.delete(key);
    return this.replace(key, before, this.withContextOf(before, after), dots);
  }

  private replace(key: ObjectKey, before: Container, after: Container, added: readonly Dot[]): Sequence {
    const { containers, expiryIndex, observer } = this.deps;
    const first = before.siblings[0];
    if (first !== undefined && after.siblings.length === 0) observer?.beforeRemoval(this.partition, first);
    const sequence = containers.replace(this.partition, key, before, after, added);
    const changed = difference(before.siblings, after.siblings);
    moveIndex(before.siblings, after.siblings, changed);
    expiryIndex.changed(this.partition, key, before, after, changed);
    this.content.changed(key, before, after, changed);
    this.changedKeys?.add(key);
    if (this.damaged.size > 0) this.markRepaired(key);
    this.noteContext(key, after);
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
    const { comparison } = this;
    const wasCompared = comparison !== undefined && hasScanned(comparison, key);
    const arriving = wasCompared ? withoutReplaced(remote, mine, comparison.startClock) : remote;
    const current = this.reduced(key, mine);
    const { causalClock } = this;
    const change = mergeRemote(current, causalClock, arriving, dots);
    const merged = change ?? { stored: current, added: [] };
    const isLate = revealsLateTouch(current, arriving, merged, causalClock);
    const ended = isLate ? this.withOwnDelete(merged, EMPTY_DOTS, []) : merged;
    if (change === undefined && ended === merged) return this.deps.store.unflushed(this.partition, key);
    const kept = this.withRemnants(key, ended, current.siblings, arriving.siblings);
    const { stored, added } = this.settled(key, kept.stored, kept.added);
    if (claim !== 'unlimited') this.deps.capacity.checkDisk(mine, this.withoutLosers(key, stored), claim);
    if (added !== merged.added) this.unsentDeletes.add(key, added.slice(merged.added.length));
    return this.apply(key, mine, stored, added);
  }

  /**
   * Merges a key from a sync: the other owner's stored container, its clock at that time, and those dots of the clock
   * that are the key's. Errors: disk-full, storage-failed; nothing was stored.
   *
   * A full comparison names no dots. Then a new sibling comes with the whole clock of its owner. The writes that it has
   * replaced may be unknown here or still in flight, and if the comparison is interrupted, nothing else would reveal
   * that they are gone: with its dot in this clock, the sibling is not sent again. The same holds for the older writes
   * that a tombstone still guards against, when it goes.
   */
  mergeSynced(key: ObjectKey, theirs: Container, theirClock: DotSet, dots: readonly Dot[]): Sequence {
    const mine = this.container(key);
    this.content.noteClock(theirClock);
    const { causalClock } = this;
    const isNew = dots.length === 0 && theirs.siblings.some(({ dot }) => !hasDot(causalClock, dot));
    const until = this.deps.lwwUntil(key);
    const isMaskGone =
      dots.length === 0 && mine.siblings.some((one) => masksOlder(one, until) && !hasSibling(theirs, one.dot));
    const remote = isNew || isMaskGone ? fill(theirs, theirClock) : fillForKey(theirs, theirClock, mine, dots);
    return this.merge(key, mine, remote, dots);
  }

  /** Merges the clock of an owner with which every key has been compared. */
  mergeClock(causalClock: DotSet): Sequence {
    const own = this.deps.ownActor();
    if (own !== undefined) this.checkOwnDot({ actor: own, counter: lastCounter(causalClock, own) });
    const missing = subtract(causalClock, this.causalClock);
    return missing.length === 0 ? 0 : this.deps.store.applyClock(this.partition, missing);
  }

  beginComparison(startClock: DotSet): FullComparison {
    this.content.noteClock(startClock);
    this.comparison = { startClock, lastKey: undefined };
    return this.comparison;
  }

  /** Whether the write is known here, or may have been replaced: a comparison may have shown what followed it. */
  mayHaveSeen(dot: Dot): boolean {
    return this.comparison !== undefined || hasDot(this.causalClock, dot);
  }

  endComparison(comparison: FullComparison): void {
    if (this.comparison === comparison) this.comparison = undefined;
  }

  /** Strips the contexts of up to `limit` keys, round-robin, after the clock has grown. Returns how many it checked. */
  strip(limit: number): number {
    if (this.areContextsPinned) return 0;
    const { causalClock } = this;
    const checked = Math.min(limit, this.unstrippedCount);
    let left = checked;
    for (const key of this.unstripped ?? []) {
      if (left-- === 0) break;
      // The key leaves the set or moves to its end, so that it cannot block the others.
      this.unstripped?.delete(key);
      const stored = this.container(key);
      const stripped = strip(stored, causalClock);
      if (stripped.context !== stored.context) this.apply(key, stored, this.reduced(key, stripped), []);
      else this.noteContext(key, stored);
    }
    return checked;
  }

  /** Call it for each key of a scan, in order. `object` is undefined if it is damaged. Errors: storage-failed. */
  onScanned(key: ObjectKey, object: Uint8Array | undefined): void {
    const stored = this.trackingDamage(key, () => decodeStored(this.partition, object));
    this.noteContext(key, stored);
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
    for (const key of this.undecided ?? []) if (!this.resolveUndecided(key)) return false;
    return true;
  }

  /** Restores the siblings that this replica has lost ({@link repairSiblings}). False if there are none. */
  repairSiblings(key: ObjectKey, theirs: Container, shared: DotSet): boolean {
    const mine = this.container(key);
    const both = repairSiblings(mine, theirs, shared);
    const kept = both === mine ? mine : { ...both, siblings: withoutSupersededSums(both.siblings) };
    const repaired = this.reduced(key, kept);
    const isSame = areSame(repaired.siblings, mine.siblings);
    if (!isSame) this.apply(key, mine, repaired, []);
    return !isSame;
  }

  dropExpired(
    key: ObjectKey,
    nowMs: number,
    isStable: IsStable,
    hasTouches = false,
    lwwUntil = this.deps.lwwUntil(key),
  ): Dropped {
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
    const { stored, added } = this.withOwnDelete({ stored: before, added: [] }, dotSetOf(covered), versions);
    if (added.length > 0) this.apply(key, before, this.reduced(key, stored), added);
    return added.length > 0;
  }

  /** Removes a key while the replica is being dropped. */
  discard(key: ObjectKey): void {
    this.replace(key, this.readable(key) ?? EMPTY_CONTAINER, EMPTY_CONTAINER, []);
    this.droppedThrough = key;
  }

  /**
   * Removes a key of a deleted bucket, by a write of this owner if it may write. It needs no context, since no value of
   * the bucket is accepted any more (rule bucket-stays-deleted). False if a context must stay for now.
   */
  purge(key: ObjectKey): boolean {
    const before = this.readable(key);
    if (before === undefined) this.content.invalidate();
    const unwritten = { stored: EMPTY_CONTAINER, added: [] };
    const { added } = before?.siblings.length === 0 ? unwritten : this.withOwnDelete(unwritten, EMPTY_DOTS, []);
    this.apply(key, before ?? EMPTY_CONTAINER, EMPTY_CONTAINER, added);
    return this.unstripped?.has(key) !== true;
  }

  private readable(key: ObjectKey): Container | undefined {
    try {
      return this.container(key);
    } catch (error) {
      if (error instanceof StoreError) return undefined;
      throw error;
    }
  }

  /**
   * Replaces an unreadable record by all that the other nodes have of the key. It is interpreted by this replica's
   * clock: a write that the clock has and that no node has counts as overwritten or deleted. Errors: not-ready.
   */
  restore(key: ObjectKey, ...copies: readonly Container[]): void {
    const theirs = copies.reduce(merge, EMPTY_CONTAINER);
    const { causalClock } = this;
    const added = theirs.siblings.map(({ dot }) => dot).filter((dot) => !hasDot(causalClock, dot));
    let kept: MergedWrite = { stored: strip(theirs, causalClock), added };
    for (const { siblings } of copies) kept = this.withRemnants(key, kept, [], siblings);
    // The hash contains siblings of the old record, which are not known.
    this.content.invalidate();
    this.apply(key, EMPTY_CONTAINER, this.reduced(key, kept.stored), kept.added);
  }

  salvage(key: ObjectKey): Container {
    return salvageContainer(this.deps.store, this.partition, key);
  }

  /** Retries a damaged record, since a disk error may be transient. Restores dots that the clock has lost meanwhile. */
  canReadAgain(key: ObjectKey): boolean {
    try {
      const stored = this.container(key);
      const { causalClock } = this;
      const missing = stored.siblings.map(({ dot }) => dot).filter((dot) => !hasDot(causalClock, dot));
      if (missing.length > 0) this.apply(key, stored, this.reduced(key, stored), missing);
      return true;
    } catch (error) {
      if (error instanceof StoreError) return false;
      throw error;
    }
  }

  private get areContextsPinned(): boolean {
    return this.deps.clock.monotonicMs() < this.pinnedUntilMs;
  }

  /** Keeps what `after` lacks of the context of `before`, while contexts must not shrink. */
  private withContextOf({ context }: Container, after: Container): Container {
    if (context.length === 0 || isSubset(context, after.context)) return after;
    if (this.areContextsPinned) return { ...after, context: union(context, after.context) };
    this.shrunkContexts++;
    return after;
  }

  /** After the last repair, the partition is scanned again: the hash lacks what could not be read. */
  markRepaired(key: ObjectKey): void {
    if (this.damaged.markRepaired(key) && this.damaged.size === 0) this.scan = 'due';
  }

  /**
   * A dot of this process above its own counter means that it has lost a write, and would reuse the dot (rule
   * loss-is-noticed).
   */
  private checkOwnDot({ actor, counter }: Dot): void {
    if (actor !== this.deps.ownActor() || counter <= this.lastOwnCounter(actor)) return;
    this.deps.onOwnWriteLost(this.partition);
  }

  private trackingDamage<T>(key: ObjectKey, read: () => T): T {
    try {
      return read();
    } catch (error) {
      if (error instanceof StoreError) this.damaged.note(key);
      throw error;
    }
  }

  /** Drops or deletes losing siblings. False if that is not possible yet, or the record is unreadable. */
  private resolveUndecided(key: ObjectKey): boolean {
    try {
      const before = this.container(key);
      const { stored, added } = this.settled(key, before, []);
      const mayAnnounce = this.unannounced?.has(key) && this.deps.writingActor(this.partition) !== undefined;
      if (stored !== before || mayAnnounce) this.apply(key, before, stored, added);
      else this.noteUndecided(key, before);
      return this.undecided?.has(key) !== true;
    } catch (error) {
      if (error instanceof StoreError) return false;
      throw error;
    }
  }

  private noteContext(key: ObjectKey, { context }: Container): void {
    if (context.length === 0) this.unstripped?.delete(key);
    else {
      this.unstripped ??= new Set();
      this.unstripped.add(key);
    }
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
