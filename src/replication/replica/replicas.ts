import { type Container, fill, hasSeen } from '../../core/causality/container.ts';
import type { Actor, Dot } from '../../core/causality/dot.ts';
import { type DotSet, EMPTY_DOTS } from '../../core/causality/dot-set.ts';
import type { HintedWrites } from '../../core/causality/hinted-writes.ts';
import { checkReplaced, restoreVersions } from '../../core/causality/partial-container.ts';
import type { Sibling, Siblings } from '../../core/causality/sibling-list.ts';
import type { Timestamp } from '../../core/causality/timestamp.ts';
import { contextOfWrite, type WriteContext } from '../../core/contexts/write-context.ts';
import { keptExpiryOf } from '../../core/crdt/deleted-expiry.ts';
import { contextWithout } from '../../core/crdt/entries.ts';
import { NO_STATES, type SumState } from '../../core/crdt/sum-states.ts';
import { mayContinue } from '../../core/crdt/sums.ts';
import type { NodeId, ObjectKey, Partition } from '../../core/ids.ts';
import { invariant } from '../../core/invariant.ts';
import { PartitionMap } from '../../core/partition-map.ts';
import { isCopyOf } from '../../core/races/put-copies.ts';
import { ownDeletesOf, pendingChange } from '../../core/reduction/reconcile.ts';
import { reduce, visible } from '../../core/reduction/reduction.ts';
import { hasCrdtEntries, isTombstone } from '../../core/versions/encoded-version.ts';
import { LWW_FOREVER } from '../../core/versions/kind.ts';
import { valuesIn } from '../../core/versions/sibling-stats.ts';
import type { Sequence } from '../../platform/contracts/ports.ts';
import type { MembershipView } from '../membership/membership-view.ts';
import { ExpiryIndex } from './expiry/expiry-index.ts';
import { RetainedData } from './expiry/retained-data.ts';
import type { KeyAddress } from './messages/key-address.ts';
import { Ownership } from './ownership.ts';
import { DamageTotals } from './partition/damaged-records.ts';
import { DotLogs, restoreDotLog, storeDotLogs } from './partition/dot-log.ts';
import { OwnDots } from './partition/own-dots.ts';
import { PartitionReplica, type PartitionReplicaDeps, type SharedParts } from './partition/partition-replica.ts';
import { StoredContainers } from './partition/stored-containers.ts';
import { CapacityGuard, isGrowth, type ObjectLimits, valueCount } from './writes/capacity-guard.ts';
import type { FirstAttempt, WriteToStore } from './writes/client-write.ts';
import { ConfirmedDots } from './writes/confirmed-dots.ts';
import type { NewVersions } from './writes/new-versions.ts';
import { Quotas } from './writes/quotas.ts';
import { ReceiptTable } from './writes/receipt-table.ts';
import { RecentDeltas } from './writes/recent-deltas.ts';
import type { ReplicateRequest } from './writes/replicated-write.ts';

/**
 * One key of this replica. It may be returned once `sequence` is durable (rule reply-after-flush); 0 means that it
 * already is.
 */
export interface ReadSnapshot {
  readonly causalClock: DotSet;
  /** The stripped container, encoded; undefined if there is none. */
  readonly stored: Uint8Array | undefined;
  /** Recent writes to the key that left no sibling. */
  readonly deletions: DotSet;
  readonly sequence: Sequence;
}

/** A client's write, stored at its coordinator. It may be acknowledged once `sequence` is durable. */
export interface LocalWrite extends WriteContext {
  readonly dot: Dot;
  /** The states of CRDT counter sums that the client knows now. */
  readonly sums: readonly SumState[];
  /** The container that this node holds now. */
  readonly filled: Container;
  /** The change alone, for owners that have all earlier writes to the key. Undefined if they need `filled`. */
  readonly delta: Container | undefined;
  /** The dots that the other owners' clocks gain: those of the value, and those with which this owner has deleted losers. */
  readonly sentDots: readonly Dot[];
  /** Undefined if the write was applied before, and nothing new is stored. */
  readonly timestamp: Timestamp | undefined;
  readonly sequence: Sequence;
}

export interface ReplicasDeps extends PartitionReplicaDeps {
  readonly self: NodeId;
  readonly limits: ObjectLimits;
  readonly currentView: () => MembershipView | undefined;
  readonly isViewOutdated?: () => boolean;
  readonly versions: NewVersions;
  /** The number of recent writes whose keys the node remembers for the other owners, and whose receipts for retries. */
  readonly dotLogMax?: number | undefined;
  /** The size up to which a key is sent whole to an owner that has missed a delta. */
  readonly smallKeyBytes?: number | undefined;
  /** The size up to which a key is written again only to drop its context. */
  readonly strippedBytesMax?: number | undefined;
}

/** Serves requests about keys from this node's replicas of partitions. Each change is one synchronous step. */
export class Replicas {
  readonly ownership: Ownership;
  readonly capacity: CapacityGuard;
  readonly quotas: Quotas;
  readonly expiryIndex: ExpiryIndex;
  readonly retained: RetainedData;
  readonly damaged: DamageTotals;
  readonly deltas: RecentDeltas;
  readonly confirmed = new ConfirmedDots();
  private readonly receipts: ReceiptTable;
  private readonly partitionDeps: PartitionReplicaDeps & SharedParts;
  private readonly byPartition = new PartitionMap<PartitionReplica>();

  constructor(private readonly deps: ReplicasDeps) {
    const { store, currentView } = deps;
    this.ownership = new Ownership(deps.self, currentView, deps.clock);
    this.damaged = new DamageTotals(store.lostKeys);
    this.deltas = new RecentDeltas(deps.smallKeyBytes);
    this.retained = new RetainedData({
      ...deps,
      siblingsOf: (partition, key) => this.of(partition).container(key).siblings,
      onExpiredBytes: (partition, bucket, addedBytes) => this.quotas.onChanged(partition, bucket, -addedBytes),
    });
    this.quotas = new Quotas({ ...deps, expiredBytesOf: (...place) => this.retained.expiredBytesOf(...place) });
    this.capacity = new CapacityGuard(store, deps.limits, currentView, deps.nowMs, this.quotas);
    this.expiryIndex = new ExpiryIndex(store);
    const { expiryIndex, retained, capacity, damaged } = this;
    const containers = new StoredContainers(store);
    const dotLogs = new DotLogs(deps.dotLogMax);
    const receipts = new ReceiptTable(deps, dotLogs.slotsMax);
    this.receipts = receipts;
    this.partitionDeps = { ...deps, receipts, containers, expiryIndex, retained, capacity, damaged, dotLogs };
  }

  /** Exists whether or not this node owns the partition. Get it again after each `await`: it may have been dropped. */
  of(partition: Partition): PartitionReplica {
    return this.byPartition.get(partition) ?? this.recreate(partition);
  }

  all(): Iterable<PartitionReplica> {
    return this.byPartition.values();
  }

  read({ partition, key }: KeyAddress): ReadSnapshot {
    const replica = this.of(partition);
    return {
      causalClock: replica.causalClock,
      stored: replica.bytesOf(key),
      deletions: replica.dotLog.deletionsOf(key),
      sequence: this.deps.store.unflushed(partition, key),
    };
  }

  /** The result of a write that was applied before; undefined if the key lacks its receipt. Errors: as `storeWrite`. */
  repeat(write: WriteToStore): LocalWrite | undefined {
    if (write.idempotencyKey === undefined) return undefined;
    const { partition, key } = write;
    const replica = this.of(partition);
    const current = replica.reduced(key, replica.container(key));
    const isRetry = write.attempt === 'retry' && write.change.kind !== 'operate';
    const noted = isRetry ? this.notedAttempt(write, write.idempotencyKey) : undefined;
    const dots = this.deps.versions.dotsOfFirstAttempt(write, current.stored, noted);
    if (dots === undefined) return undefined;
    replica.deferOwedWrite(key, current);
    const sequence = this.deps.store.unflushed(partition, key);
    return repeatedWrite(write, dots, fill(current.stored, replica.causalClock), sequence, this.confirmed.of(key));
  }

  /** An attempt of a put or delete that this process has applied, even if its key has forgotten that. */
  notedAttempt({ partition, key }: KeyAddress, idempotencyKey: string): FirstAttempt | undefined {
    const receipt = this.receipts.find(key, idempotencyKey);
    if (receipt === undefined) return undefined;
    const replica = this.of(partition);
    // The replica may have been dropped since. A repetition must show the effect of the dot that it names.
    const isApplied = hasSeen(replica.container(key), replica.causalClock, receipt.dot);
    return isApplied ? { dots: [receipt.dot], digest: receipt.tag } : undefined;
  }

  /** Whether {@link notedAttempt} knows every write of the last `ms` for which this node has counted as an owner. */
  hasNotedAll(partition: Partition, ms: number): boolean {
    const sinceMs = Math.max(this.receipts.completeSinceMs, this.ownership.changedMs(partition));
    return this.deps.clock.monotonicMs() - sinceMs > ms;
  }

  /**
   * Coordinates a client's write. A retry of an applied one only gets its result. Errors: sibling-limit, wrong-type,
   * value-too-large, idempotency-mismatch, quota-exceeded, disk-full, storage-failed (the record is damaged); nothing
   * was stored.
   */
  storeWrite(write: WriteToStore, actor: Actor): LocalWrite {
    const repeated = this.repeat(write);
    if (repeated !== undefined) return repeated;
    const { partition, key } = write;
    const { versions } = this.deps;
    const replica = this.of(partition);
    const before = replica.container(key);
    const { causalClock } = replica;
    const dot = replica.nextDot(actor);
    // No client has seen the losing siblings, so its context need not cover them.
    const current = replica.reduced(key, before);
    const made = versions.make(write, dot, current.stored, causalClock, mayContinue, partition);
    const change = replica.settled(key, pendingChange(made.stored, made.dots, current.owesWrite));
    const { stored } = change;
    const ownDeletes = ownDeletesOf(change);
    if (write.change.kind !== 'delete') this.checkLimits(replica, key, before, stored);
    const installed = replica.install(key, before, change);
    this.onCoordinated(write, made.dots);
    if (write.idempotencyKey !== undefined) this.receipts.note(key, made.stored.siblings, before.siblings);
    const sequence = versions.reserveTimestamps(installed);
    if (write.change.kind === 'operate') replica.ownDots.noteOperationAsOwner(dot);
    const filled = fill(stored, replica.causalClock);
    const { covered, visibleDots: dots, sums, timestamp } = made;
    // If this owner has also deleted the losers of a race, the others need the whole container: a delta lacks that.
    const delta = ownDeletes.length === 0 ? made.delta : undefined;
    const deletes = delta === undefined ? [...ownDeletes, ...replica.unsentDeletes.take(key)] : [];
    const sentDots = deletes.length === 0 ? dots : [...dots, ...deletes];
    if (delta !== undefined && this.deltas.areKeptFor(stored)) this.deltas.add(write, delta, dots);
    const confirmed = this.confirmed.of(key);
    const { context, unconfirmed } = contextOfWrite({ covered, dots, before, causalClock, filled, confirmed });
    return { dot, context, unconfirmed, sentDots, sums, filled, delta, timestamp, sequence };
  }

  onCoordinated(write: WriteToStore, dots: readonly Dot[]): void {
    this.deps.observer?.onCoordinated(write, dots);
  }

  /**
   * A write is judged as if the values that lose to it under LWW were gone. But if many writes race, losers pile up while
   * they wait for a proof. Then they are limited like the siblings that they may turn out to be.
   */
  private checkLimits(replica: PartitionReplica, key: ObjectKey, before: Container, after: Container): void {
    const effect = replica.withoutLosers(key, after);
    this.capacity.checkWrite(key, before, effect);
    if (effect === after) return;
    const current = replica.reduced(key, before).stored;
    if (valueCount(replica.withoutLosers(key, current).siblings) === valueCount(current.siblings)) return;
    this.deps.lwwProof.request('urgent');
    this.capacity.checkSiblings(valuesIn(current.siblings), valuesIn(after.siblings));
  }

  /** Whether the write would add data to this node's replica of the key. Stores nothing. Errors: as `storeWrite`. */
  wouldGrow(write: WriteToStore, actor: Actor): boolean {
    const { versions } = this.deps;
    const { partition, key } = write;
    const replica = this.of(partition);
    const before = replica.container(key);
    const current = replica.reduced(key, before).stored;
    if (versions.dotsOfFirstAttempt(write, current) !== undefined) return false;
    const dot = replica.nextDot(actor);
    const { stored } = versions.make(write, dot, current, replica.causalClock, mayContinue, partition);
    const settled = replica.settled(key, pendingChange(stored, [dot])).stored;
    return isGrowth(before.siblings, replica.withoutLosers(key, settled).siblings);
  }

  /**
   * Merges what another replica sent. The returned sequence must be durable before this is acknowledged, even if
   * nothing changed. Errors: disk-full, storage-failed (the record is damaged), MissingVersions; nothing was stored.
   */
  merge(request: ReplicateRequest): Sequence {
    const { partition, key, dots, writeBack } = request;
    const replica = this.of(partition);
    const mine = replica.container(key);
    if (request.deltaClock !== undefined) {
      if (this.deltas.areKeptFor(mine)) this.deltas.add(request, request.container, dots);
      checkReplaced(request.container, dots, replica.causalClock);
    }
    const theirs = restoreVersions(request.container, mine, replica.causalClock);
    return replica.merge(key, mine, theirs, dots, writeBack ? 'catchUp' : 'growing');
  }

  /** What a node that lacks these writes of the partition needs of the key. Undefined if only the whole key will do. */
  deltasOf(address: KeyAddress, lacking: DotSet): HintedWrites | undefined {
    const dots = this.of(address.partition).dotLog.writesTo(address.key, lacking);
    return dots && this.deltas.merged(address, dots);
  }

  /** The siblings that a client sees: no tombstones, expired values or losers. */
  visible(key: ObjectKey, siblings: Siblings): Siblings {
    return visible(siblings, this.deps.lwwUntil(key), this.deps.nowMs());
  }

  /** The expiry that a key without visible siblings keeps for later updates. */
  keptExpiry(siblings: Siblings): number | undefined {
    return hasCrdtEntries(siblings) ? keptExpiryOf(siblings, this.deps.nowMs()) : undefined;
  }

  /**
   * What the context of a read may cover. That excludes the values that this node hides by LWW without a proof: if the
   * bucket keeps siblings by now, the client's next write would replace values that it has never seen. Without a metadata
   * leader no proof comes, and the key would soon reject all such writes. So one that is filling up is covered whole,
   * unless a request of another node has shown that the cluster state has changed.
   */
  seenByRead(key: ObjectKey, container: Container): Container {
    const { lwwUntil, lwwProof, isViewOutdated } = this.deps;
    const { siblings, context } = container;
    if (siblings.length < 2 || lwwUntil(key) !== LWW_FOREVER) return container;
    const kept = reduce(valuesIn(siblings), lwwProof.until(key));
    const winners = reduce(kept, LWW_FOREVER);
    const isSeen = (one: Sibling): boolean => winners.some((winner) => one === winner || isCopyOf(one, winner, true));
    const hidden = kept.filter((one) => !isTombstone(one.version) && !isSeen(one));
    if (hidden.length === 0 || (this.capacity.isOverHalfFull(kept) && !isViewOutdated?.())) return container;
    return {
      siblings: siblings.filter((one) => !hidden.includes(one)),
      context: contextWithout(context, siblings, hidden),
    };
  }

  /** The first step of dropping a replica: removes its clock, so that the remaining objects imply no deletes. */
  beginDrop(partition: Partition): void {
    const replica = this.of(partition);
    const actor = this.deps.ownActor();
    if (this.deps.store.causalClock(partition).length === 0) return;
    if (actor !== undefined) replica.ownDots.noteOutsideClock({ actor, counter: replica.lastOwnCounter(actor) });
    this.deps.store.replaceClock(partition, EMPTY_DOTS);
    this.recreate(partition);
  }

  get unstrippedCount(): number {
    return [...this.all()].reduce((count, { contexts }) => count + contexts.count, 0);
  }

  /** Forgets what the peer had at its last sync, because it may come back without its data folder. */
  onDisconnect(peer: NodeId): void {
    for (const { sync } of this.all()) {
      const known = sync.peers.get(peer);
      if (known !== undefined) known.latestSync = undefined;
    }
  }

  /** Call it first. Restores the last process's dot logs, from their records and the write-ahead log. */
  start(): void {
    const { dotLogs } = this.partitionDeps;
    const logged = this.deps.store.takeLogged();
    for (const { partition } of logged) this.of(partition);
    const { size } = dotLogs;
    for (const { partition, key, dots, isRemoval } of logged)
      for (const dot of dots) this.of(partition).dotLog.add(dot, key, isRemoval);
    if (dotLogs.size !== size) this.persistDotLogs();
  }

  /** Call it last, when the node stops. */
  persistDotLogs(): void {
    storeDotLogs(this.deps.store, [...this.all()]);
  }

  private recreate(partition: Partition): PartitionReplica {
    const before = this.byPartition.get(partition);
    if (before !== undefined) this.partitionDeps.dotLogs.remove(before.dotLog);
    before?.damaged.clear();
    const replica = new PartitionReplica(partition, this.partitionDeps, before?.ownDots ?? new OwnDots());
    if (before === undefined) restoreDotLog(this.deps.store, partition, replica.dotLog);
    this.byPartition.set(partition, replica);
    return replica;
  }
}

/** A retry covers only what its client has seen. `dots` are those of the first attempt. */
export function repeatedWrite(
  write: WriteToStore,
  dots: readonly Dot[],
  filled: Container,
  sequence: Sequence,
  confirmed: DotSet,
): LocalWrite {
  const [dot] = dots;
  invariant(dot !== undefined, 'a receipt names a dot');
  const { context: covered = EMPTY_DOTS, sums = NO_STATES } = write.isBlind ? {} : write;
  const { context, unconfirmed } = contextOfWrite({
    covered,
    dots,
    before: filled,
    causalClock: EMPTY_DOTS,
    filled,
    confirmed,
  });
  return { dot, context, unconfirmed, sums, sentDots: dots, filled, delta: undefined, timestamp: undefined, sequence };
}
