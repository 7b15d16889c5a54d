import { fillForKey, repairSiblings, withoutReplaced } from '../../../core/causality/anti-entropy.ts';
import { type Container, fill, hasSibling } from '../../../core/causality/container.ts';
import type { Actor, Dot } from '../../../core/causality/dot.ts';
import { type DotSet, hasDot, lastCounter, subtract } from '../../../core/causality/dot-set.ts';
import { areSame, type Sibling } from '../../../core/causality/sibling-list.ts';
import type { Timestamp } from '../../../core/causality/timestamp.ts';
import { withoutSupersededSums } from '../../../core/crdt/sums.ts';
import type { NodeId, ObjectKey } from '../../../core/ids.ts';
import { masksOlder } from '../../../core/reduction/reduction.ts';
import type { Sequence } from '../../../platform/contracts/ports.ts';
import type { MembershipView } from '../../membership/membership-view.ts';
import { hasScanned } from './content-hash.ts';
import { PeerReplica } from './peer-replica.ts';
import type { ReplicaKeys } from './replica-keys.ts';
import { UnnamedDeletes, type UnnamedDeletesDeps } from './unnamed-deletes.ts';

export interface ReplicaSyncDeps extends UnnamedDeletesDeps {
  /** The timestamp up to which the key's bucket uses last-write-wins (LWW). */
  readonly lwwUntil: (key: ObjectKey) => Timestamp;
  readonly ownActor: () => Actor | undefined;
}

/** Anti-entropy that compares all keys with another owner. It has reached `lastKey`. */
export interface FullComparison {
  /** The other owner's clock when the comparison began. */
  readonly startClock: DotSet;
  lastKey: ObjectKey | undefined;
}

/** A fetch of missing writes from another node. */
export interface Pull {
  readonly peer: NodeId;
  readonly begunMs: number;
  readonly receivedBytes: number;
}

/** A replica's side of anti-entropy: what it knows of the other replicas, and how it merges what they send. */
export class ReplicaSync {
  private readonly known = new Map<NodeId, PeerReplica>();
  readonly peers: ReadonlyMap<NodeId, PeerReplica> = this.known;
  readonly unnamedDeletes: UnnamedDeletes;
  private currentPull: Pull | undefined;
  private comparison: FullComparison | undefined;
  /** Defined during a repair: the keys that have changed since it began to compare them. */
  private changedKeys: Set<ObjectKey> | undefined;

  constructor(
    private readonly replica: ReplicaKeys,
    private readonly deps: ReplicaSyncDeps,
  ) {
    this.unnamedDeletes = new UnnamedDeletes(replica, deps);
  }

  peer(id: NodeId): PeerReplica {
    let peer = this.known.get(id);
    if (peer === undefined) {
      peer = new PeerReplica();
      this.known.set(id, peer);
    }
    return peer;
  }

  /** Forgets nodes that no longer have a replica, and content mismatches with those that no longer own it. */
  forgetFormerPeers(view: MembershipView, self: NodeId): void {
    const { partition } = this.replica;
    for (const [id, peer] of this.known) {
      if (!view.holds(id, partition) || !view.holds(self, partition)) this.known.delete(id);
      else if (!view.owns(id, partition) || !view.owns(self, partition)) peer.mismatch = undefined;
    }
  }

  get pull(): Pull | undefined {
    return this.currentPull;
  }

  beginPull(pull: Pull): void {
    this.currentPull = pull;
  }

  endPull(): void {
    this.currentPull = undefined;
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
  mergeKey(key: ObjectKey, theirs: Container, theirClock: DotSet, dots: readonly Dot[]): Sequence {
    const { replica } = this;
    const mine = replica.container(key);
    replica.content.noteClock(theirClock);
    if (dots.length > 0) return replica.merge(key, mine, fillForKey(theirs, theirClock, mine, dots), dots);
    const isNew = theirs.siblings.some(({ dot }) => !hasDot(replica.causalClock, dot));
    const until = this.deps.lwwUntil(key);
    const isMaskGone = mine.siblings.some((one) => masksOlder(one, until) && !hasSibling(theirs, one.dot));
    const remote = isNew || isMaskGone ? fill(theirs, theirClock) : fillForKey(theirs, theirClock, mine, dots);
    const isDeleted = ({ dot }: Sibling): boolean => hasDot(remote.context, dot) && !hasSibling(theirs, dot);
    if (mine.siblings.some(isDeleted)) this.unnamedDeletes.add(theirClock);
    return replica.merge(key, mine, remote, dots);
  }

  /** Merges the clock of an owner with which every key has been compared. */
  mergeClock(causalClock: DotSet): Sequence {
    const own = this.deps.ownActor();
    if (own !== undefined) this.replica.checkOwnDot({ actor: own, counter: lastCounter(causalClock, own) });
    const missing = subtract(causalClock, this.replica.causalClock);
    return missing.length === 0 ? 0 : this.deps.store.applyClock(this.replica.partition, missing);
  }

  beginComparison(startClock: DotSet): FullComparison {
    this.replica.content.noteClock(startClock);
    this.comparison = { startClock, lastKey: undefined };
    return this.comparison;
  }

  endComparison(comparison: FullComparison): void {
    if (this.comparison === comparison) this.comparison = undefined;
  }

  get isComparing(): boolean {
    return this.comparison !== undefined;
  }

  /** Drops arriving siblings that the running comparison has already shown to be replaced ({@link withoutReplaced}). */
  withoutLateWrites(key: ObjectKey, remote: Container, mine: Container): Container {
    const { comparison } = this;
    const wasCompared = comparison !== undefined && hasScanned(comparison, key);
    return wasCompared ? withoutReplaced(remote, mine, comparison.startClock) : remote;
  }

  /** Whether a repair is running, because the contents of two owners differ although their clocks are equal. */
  get isInRepair(): boolean {
    return this.changedKeys !== undefined;
  }

  /**
   * Begins a repair, or its next attempt. The returned set collects the keys that change from now on. The repair must
   * skip them: a sibling that they lack may have been replaced since, and not lost.
   */
  beginRepair(): ReadonlySet<ObjectKey> {
    this.changedKeys = new Set();
    return this.changedKeys;
  }

  endRepair(): void {
    this.changedKeys = undefined;
  }

  onChanged(key: ObjectKey): void {
    this.changedKeys?.add(key);
  }

  /** Restores the siblings that this replica has lost ({@link repairSiblings}). False if there are none. */
  repairSiblings(key: ObjectKey, theirs: Container, shared: DotSet): boolean {
    const mine = this.replica.container(key);
    const both = repairSiblings(mine, theirs, shared);
    const kept = both === mine ? mine : { ...both, siblings: withoutSupersededSums(both.siblings) };
    const repaired = this.replica.reduced(key, kept);
    const isSame = areSame(repaired.stored.siblings, mine.siblings);
    if (isSame) this.replica.deferOwedWrite(key, repaired);
    else this.replica.commit(key, mine, repaired);
    return !isSame;
  }
}
