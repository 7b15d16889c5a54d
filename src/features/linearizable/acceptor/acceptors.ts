import type { Container } from '../../../core/causality/container.ts';
import type { Actor, Dot } from '../../../core/causality/dot.ts';
import { type DotSet, dotSetOf } from '../../../core/causality/dot-set.ts';
import type { Sibling } from '../../../core/causality/sibling-list.ts';
import type { Timestamp } from '../../../core/causality/timestamp.ts';
import { consistencyOf } from '../../../core/cluster/bucket-properties.ts';
import { bucketOf, type Epoch, type ObjectKey, type Partition } from '../../../core/ids.ts';
import { acceptedIn } from '../../../core/reduction/linearizable.ts';
import { pendingChange } from '../../../core/reduction/reconcile.ts';
import { lockOf } from '../../../core/versions/lock.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import type { Sequence, Store } from '../../../platform/contracts/ports.ts';
import type { MembershipView } from '../../../replication/membership/membership-view.ts';
import type { ServingState } from '../../../replication/membership/serving-state.ts';
import { checkNotDeleted } from '../../../replication/replica/deleted-buckets.ts';
import type { HybridClock } from '../../../replication/replica/hybrid-clock.ts';
import type { KeyAddress } from '../../../replication/replica/messages/key-address.ts';
import type { PartitionReplica } from '../../../replication/replica/partition/partition-replica.ts';
import { type Admit, checkBackpressure } from '../../../replication/replica/preconditions.ts';
import type { Replicas } from '../../../replication/replica/replicas.ts';
import {
  type AcceptorState,
  acceptNack,
  type PromiseReply,
  prepareNack,
  proposalNack,
  sameVersion,
} from '../paxos/acceptor.ts';
import { type Ballot, ballotOf, compareBallots } from '../paxos/ballot.ts';
import { dotsOfRound, isSuccessorOf } from '../paxos/linearizable-receipts.ts';
import type { KeyHistories } from './key-histories.ts';
import type { PromiseStore } from './promise-store.ts';

export type AcceptorReplica = Pick<
  PartitionReplica,
  'causalClock' | 'container' | 'lastOwnCounter' | 'mayHaveSeen' | 'commit' | 'merge'
>;

export interface AcceptorsDeps {
  readonly replicas: {
    of(partition: Partition): AcceptorReplica;
    readonly ownership: Pick<Replicas['ownership'], 'check'>;
    readonly capacity: Pick<Replicas['capacity'], 'checkDisk'>;
  };
  readonly store: Pick<Store, 'causalClock' | 'unflushed' | 'isBehind' | 'hasSpaceFor'>;
  readonly promises: PromiseStore;
  readonly histories: KeyHistories;
  readonly hlc: HybridClock;
  readonly servingState: Pick<ServingState, 'actorOf' | 'notReadyReason'>;
  readonly admit: Admit;
  readonly currentView: () => MembershipView | undefined;
}

/** An acceptor's reply. It counts, and may be sent, once `sequence` is flushed. */
export interface ReplyAfterFlush<T> {
  readonly reply: T;
  readonly sequence: Sequence;
}

/** The acceptor would accept a version under this ballot. That holds only within the same synchronous step. */
export interface OwnVote {
  readonly address: KeyAddress;
  readonly ballot: Ballot;
  readonly before: Container;
  readonly firstDot: Dot;
}

/** This node's Paxos acceptor, for keys in linearizable buckets. Each step is synchronous. */
export class Acceptors {
  constructor(private readonly deps: AcceptorsDeps) {}

  /** Returns the state without a promise. Errors, in all methods: conflict, not-ready, storage-failed (no change). */
  read(address: KeyAddress): ReplyAfterFlush<PromiseReply> {
    this.check(address);
    const { partition, key } = address;
    return { reply: this.acceptorState(address), sequence: this.deps.store.unflushed(partition, key) };
  }

  /** Phase 1: promises to accept no lower ballot. Returns the prior state or a nack. Errors: clock-skew, overloaded. */
  prepare(address: KeyAddress, ballot: Ballot): ReplyAfterFlush<PromiseReply | Ballot> {
    this.check(address);
    this.checkClockSkew(ballot);
    const { promises, store } = this.deps;
    const { partition, key } = address;
    const acceptorState = this.acceptorState(address);
    const unflushed = store.unflushed(partition, key);
    const nack = prepareNack(acceptorState, ballot);
    if (nack !== undefined) return { reply: nack, sequence: unflushed };
    checkBackpressure(store);
    return { reply: acceptorState, sequence: Math.max(unflushed, promises.add(partition, key, ballot)) };
  }

  /** Phase 2: accepts another node's proposal, or returns a nack. Errors: clock-skew, overloaded, disk-full. */
  accept(address: KeyAddress, version: Sibling): ReplyAfterFlush<Ballot | undefined> {
    this.check(address);
    const { replicas, admit, store } = this.deps;
    const { epoch, partition, key } = address;
    const ballot = ballotOf(version);
    this.checkClockSkew(ballot);
    const replica = replicas.of(partition);
    const before = replica.container(key);
    const nack = acceptNack(this.acceptorState(address, before), ballot);
    if (nack !== undefined) return { reply: nack, sequence: store.unflushed(partition, key) };
    const dots = dotsOfRound(version, replica.causalClock);
    const container = { siblings: [version], context: dotSetOf(dots) };
    admit('replicate', { epoch, partition, key, dots, container });
    if (!replica.mayHaveSeen(version.dot)) {
      const sequence = this.replace(replica, key, before, version, dots);
      return { reply: undefined, sequence: this.afterAccept(address, ballot, version, sequence) };
    }
    // The merge keeps the version with the higher ballot (`linearizableKind`), and may know this one as replaced.
    const sequence = replica.merge(key, before, container, dots, this.spaceClaimOf(before, version));
    const accepted = acceptedIn(replica.container(key).siblings);
    return {
      reply: sameVersion(accepted, version) ? undefined : ballotOf(accepted),
      sequence: this.afterAccept(address, ballot, accepted, sequence),
    };
  }

  /**
   * Phase 2 of this node's own ballot, before its proposal is built on `current`. Changes nothing, and may return a
   * nack. It also does if repair has brought a later version since the promise: that may be a chosen tombstone which the
   * other owners had purged by the time they replied (rule floor-before-forgetting).
   */
  beginOwnVote(address: KeyAddress, ballot: Ballot, current: Sibling | undefined): OwnVote | Ballot {
    this.check(address);
    const replica = this.deps.replicas.of(address.partition);
    const before = replica.container(address.key);
    if (compareBallots(ballotOf(acceptedIn(before.siblings)), ballotOf(current)) > 0) return ballot;
    const firstDot = { actor: ballot.actor, counter: replica.lastOwnCounter(ballot.actor) + 1 };
    return proposalNack(this.acceptorState(address, before), ballot) ?? { address, ballot, before, firstDot };
  }

  /** Accepts this node's proposal. The vote counts once the result is flushed. Errors: disk-full, value-too-large. */
  acceptOwn({ address, ballot, before }: OwnVote, version: Sibling): Sequence {
    const replica = this.deps.replicas.of(address.partition);
    const sequence = this.replace(replica, address.key, before, version, dotsOfRound(version, replica.causalClock));
    return this.afterAccept(address, ballot, version, sequence);
  }

  /** The author of this node's ballots and writes in the partition. Errors: not-ready. */
  actorOf({ partition }: Pick<KeyAddress, 'partition'>): Actor {
    const { servingState } = this.deps;
    const actor = servingState.actorOf(partition);
    if (actor === undefined) throw new StoreError('not-ready', servingState.notReadyReason(partition));
    return actor;
  }

  private replace(
    replica: AcceptorReplica,
    key: ObjectKey,
    before: Container,
    version: Sibling,
    dots: readonly Dot[],
  ): Sequence {
    const after = { siblings: [version], context: before.context };
    this.deps.replicas.capacity.checkDisk(before, after, this.spaceClaimOf(before, version));
    return replica.commit(key, before, pendingChange(after, dots)).sequence;
  }

  /**
   * An owner that has missed a version may have to store more than it had, even for a read or a write that shrinks the
   * value. If it rejected, a key whose last write only a minority had space for could be neither read nor shrunk.
   */
  private spaceClaimOf({ siblings }: Container, version: Sibling): 'growing' | 'catchUp' {
    if (this.deps.store.hasSpaceFor(version.version.length)) return 'growing';
    const lock = lockOf(version);
    const locksNewValue = lock?.write?.content !== undefined && lock.id === ballotOf(version).timestamp;
    return locksNewValue || isSuccessorOf(version, acceptedIn(siblings)) ? 'growing' : 'catchUp';
  }

  /** Rejects all ballots up to the floor, and returns the causal clock. Errors: conflict, not-ready, clock-skew. */
  raiseFloor(epoch: Epoch, partition: Partition, floor: Timestamp): DotSet {
    const { replicas, promises } = this.deps;
    replicas.ownership.check({ epoch, partition });
    this.actorOf({ partition });
    this.checkClockSkew({ timestamp: floor });
    promises.raiseFloor(partition, floor);
    return this.deps.store.causalClock(partition);
  }

  private afterAccept(
    { partition, key }: KeyAddress,
    ballot: Ballot,
    accepted: Sibling | undefined,
    sequence: Sequence,
  ): Sequence {
    const { promises, histories, hlc } = this.deps;
    promises.onAccepted(partition, key, ballot);
    histories.onAccepted(key, accepted);
    return hlc.reserve(sequence);
  }

  private acceptorState(
    { partition, key }: KeyAddress,
    stored = this.deps.replicas.of(partition).container(key),
  ): AcceptorState {
    const { promises } = this.deps;
    const accepted = acceptedIn(stored.siblings);
    return { promised: promises.of(partition, key), accepted, floor: promises.floorOf(partition) };
  }

  /**
   * Only an owner with all its data votes, and only on messages from the current stage of a change of owners: the
   * quorums of stages that are further apart may not intersect.
   */
  private check(address: KeyAddress): void {
    const { replicas, servingState, currentView, promises, hlc } = this.deps;
    const { partition } = address;
    replicas.ownership.check(address);
    const view = currentView();
    checkNotDeleted(view, address);
    if (view !== undefined && consistencyOf(view.state, bucketOf(address.key)) !== 'linearizable')
      throw new StoreError('conflict', 'the bucket is not linearizable, as far as this node knows');
    if (servingState.actorOf(partition) === undefined)
      throw new StoreError('not-ready', servingState.notReadyReason(partition), { retryable: true });
    // Until its clock has passed the floor, this node would nack every ballot.
    if (!hlc.advanceTo(promises.floorOf(partition)))
      throw new StoreError('not-ready', 'this node has just started, or fetched its data again', { retryable: true });
  }

  /** The HLC has observed the ballot unless it is far ahead. Such a ballot would block all others until its time. */
  private checkClockSkew({ timestamp }: Pick<Ballot, 'timestamp'>): void {
    if (timestamp > this.deps.hlc.last)
      throw new StoreError('clock-skew', 'the ballot is ahead of the clocks of most nodes');
  }
}
