import { DecodeError } from '../../core/bytes.ts';
import {
  type Epoch,
  type MemberNumber,
  type NodeId,
  type Partition,
  partition as partitionAt,
} from '../../core/ids.ts';
import { StoreError } from '../../platform/contracts/errors.ts';
import type { Clock, Durability } from '../../platform/contracts/ports.ts';
import type { MembershipView } from '../membership/membership-view.ts';
import type { KeyAddress } from './messages/key-address.ts';

/** How long requests from the previous view are served. By then all reachable nodes have the new one. */
export const GRACE_MS = 1000;

/** A `holder` has a replica, as a current, next or former owner. A `fallback` takes writes for unreachable owners. */
export type PartitionRole = 'owner' | 'holder' | 'fallback' | 'any';

interface PreviousStage {
  readonly since: Epoch;
  readonly endedMs: number;
}

/**
 * Compares the view of the cluster on which a message was sent with this node's own (rule epoch-check).
 *
 * A partition changes its owners in *stages*, each with its own quorums. Requests of one stage may meet replicas in the
 * next. Neighbouring stages have intersecting quorums, so a replica continues to serve the earlier one for
 * {@link GRACE_MS}. After that it rejects whatever is older than the current stage. The next stage begins only once
 * the owners do so (rule staged-handover).
 */
export class Ownership {
  private view: MembershipView | undefined;
  private readonly previous = new Map<Partition, PreviousStage>();
  private readonly lastChangesMs = new Map<Partition, number>();

  constructor(
    private readonly self: NodeId,
    private readonly currentView: () => MembershipView | undefined,
    private readonly clock: Pick<Clock, 'monotonicMs'>,
  ) {}

  /** False also while this node has no view yet. */
  owns(member: NodeId, partition: Partition): boolean {
    return this.currentView()?.owns(member, partition) === true;
  }

  /**
   * Errors: conflict (this node has no view yet, the sender's is outdated, or this node has another role). A former
   * owner serves the requests of the stage in which it still was one.
   */
  check(address: Omit<KeyAddress, 'key'>, role: PartitionRole = 'owner'): void {
    const view = this.checkedView(address);
    if (role === 'any') return;
    const { partition, epoch } = address;
    const isOwner = view.owns(this.self, partition);
    if (isOwner ? role !== 'fallback' : role === 'fallback') return;
    const isServed = role === 'holder' || (role === 'owner' && epoch < view.since(partition));
    if (!isServed || !view.holds(this.self, partition))
      throw new StoreError('conflict', `this node is no ${role} of partition ${partition}`);
  }

  /** Errors: conflict if the member is not an owner. */
  checkOwner(address: KeyAddress, member: MemberNumber): void {
    const owners = this.checkedView(address).allOwnersOf(address.partition);
    if (owners.some(({ number }) => number === member)) return;
    throw new StoreError('conflict', `member ${member} is not an owner of partition ${address.partition}`);
  }

  /** Whether this node rejects all views of the partition from before its stage in this epoch. */
  rejectsEarlierStages(partition: Partition, epoch: Epoch): boolean {
    const view = this.latestView();
    return view !== undefined && view.epoch >= epoch && this.previousStage(partition) === undefined;
  }

  /** When this process first saw the partition's current stage, on the monotonic clock, if it has seen an earlier one. */
  changedMs(partition: Partition): number {
    this.latestView();
    return this.lastChangesMs.get(partition) ?? Number.NEGATIVE_INFINITY;
  }

  /**
   * How durable a change must be before it is acknowledged or shown to a sender with this epoch. If the epochs differ,
   * the sender may have promised its client another setting than this node has: then only the disk is safe.
   */
  durability(epoch: Epoch): Durability {
    const view = this.currentView();
    return view?.epoch === epoch ? view.state.settings.durability : 'flush';
  }

  private checkedView({ partition, epoch }: Omit<KeyAddress, 'key'>): MembershipView {
    const view = this.latestView();
    if (view === undefined) throw new StoreError('conflict', 'the cluster state is not known yet');
    if (partition >= view.state.ownership.length) throw new DecodeError(`partition ${partition}`);
    const since = view.since(partition);
    if (epoch < since && epoch < (this.previousStage(partition)?.since ?? since)) {
      throw new StoreError('conflict', `stale view: partition ${partition} changed in epoch ${since}`);
    }
    return view;
  }

  /** Undefined after the grace period. */
  private previousStage(partition: Partition): PreviousStage | undefined {
    const previous = this.previous.get(partition);
    if (previous === undefined || this.clock.monotonicMs() - previous.endedMs < GRACE_MS) return previous;
    this.previous.delete(partition);
    return undefined;
  }

  /** A stage ends when this node first sees the next one. After a restart there is no previous stage. */
  private latestView(): MembershipView | undefined {
    const view = this.currentView();
    if (view === this.view || view === undefined) return view;
    const { ownership: earlier = [] } = this.view?.state ?? {};
    this.view = view;
    if (earlier === view.state.ownership) return view;
    const endedMs = this.clock.monotonicMs();
    for (const [index, { since }] of earlier.entries()) {
      const partition = partitionAt(index);
      if (since === view.since(partition)) continue;
      this.previous.set(partition, { since, endedMs });
      this.lastChangesMs.set(partition, endedMs);
    }
    return view;
  }
}
