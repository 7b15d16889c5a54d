import { ByteWriter } from '../../core/bytes.ts';
import { type DotSet, EMPTY_DOTS, union } from '../../core/causality/dot-set.ts';
import type { NodeId, ObjectKey, Partition } from '../../core/ids.ts';
import { invariant } from '../../core/invariant.ts';
import type { KeyRange } from '../../core/key-range.ts';
import type { CoordinatorDeps } from '../../replication/coordinator/coordinator-deps.ts';
import type { OwnerQueries } from '../../replication/coordinator/queries/owner-queries.ts';
import type { PartitionQuery } from '../../replication/coordinator/queries/query-machine.ts';
import type { MembershipView } from '../../replication/membership/membership-view.ts';
import { LIST_CHANGES, type PartitionChanges, type PartitionPosition } from '../listings/changed-keys.ts';
import {
  endOfPage,
  inPartitionOrder,
  type Listed,
  type ListedKey,
  type PositionInPartition,
} from '../listings/list-request.ts';
import { fetchPage } from '../listings/owned-keys.ts';
import { partitionsOf } from '../listings/partition-groups.ts';
import { WINDOW_MAX } from '../listings/traversal/partition-window.ts';
import { WATCH_CHANGES, WATCH_MS } from './change-signal.ts';

/** An owner that has everything that the reader has seen, and its clock. */
export interface UpToDateOwner {
  readonly owner: NodeId;
  readonly clock: DotSet;
}

/** Every write that a majority of the owners had at some moment, by partition. */
export type MajorityClocks = ReadonlyMap<Partition, DotSet>;

/** What owners have told about one position of a reader. */
interface Findings {
  /** From the first owner that remembers all writes that the reader lacks. */
  changes?: (UpToDateOwner & { readonly entries: readonly ListedKey[] }) | undefined;
  /** The first owner that has everything that the reader has seen, but has forgotten the changes since. */
  forgotten?: UpToDateOwner | undefined;
}

/**
 * Collects the replies that come after their query has ended. A reader that keeps its position passes it to its next
 * query, so a partition that only a slow owner can serve advances, and does not delay the others.
 */
export type LateReplies = Findings;

export interface PartitionChangesResult extends Readonly<Findings> {
  /** True only if every owner has forgotten them: an unreachable one keeps it false. */
  readonly allForgot: boolean;
  /** Whether any owner has responded, even if it cannot tell. */
  readonly hasReply: boolean;
  /** The changes are from an earlier query, so there may be more by now. */
  readonly isOld: boolean;
  readonly late: LateReplies;
}

export interface QueriedPosition extends PartitionPosition {
  readonly late?: LateReplies | undefined;
}

/** A snapshot's owner, the clock from which changes will follow, and its next key unless it has yet to begin. */
export interface SnapshotSource extends UpToDateOwner {
  readonly next?: ObjectKey;
}

/** A partition that needs a snapshot, or the rest of one. */
export interface DueSnapshot {
  readonly partition: Partition;
  readonly from?: SnapshotSource | undefined;
}

interface SourcedSnapshot extends DueSnapshot {
  readonly from: SnapshotSource;
}

/** One owner's keys for these snapshots. */
export interface SnapshotPage {
  readonly snapshots: readonly SourcedSnapshot[];
  readonly entries: readonly ListedKey[];
  /** A snapshot of this partition is unfinished. All others are complete. */
  readonly end: PositionInPartition | undefined;
}

/** The keys that a reader follows, and what it needs of them. */
export interface FeedScope {
  readonly bucket: string;
  readonly range: KeyRange;
  readonly listed: Listed;
  /** Set if all of the keys are in this partition. */
  readonly only: Partition | undefined;
  /** The name under which owners report changes of the keys. */
  readonly signalName: string;
}

/** Owners reply within a second, even under load. */
const CHANGES_MS = 3000;
const PAGE_MS = 5000;
const PAGE_KEYS = 500;

interface ChangeQuery extends PartitionQuery {
  readonly position: PartitionPosition;
  readonly found: Findings;
  readonly late: LateReplies;
  forgottenCount: number;
  hasReply: boolean;
}

/** Finds an owner for each partition that can tell what has changed, or send a snapshot. */
export class ChangeQueries {
  /** When each other node was last subscribed to, by node and name, oldest first. */
  private readonly watched = new Map<string, number>();

  constructor(
    private readonly deps: CoordinatorDeps,
    private readonly ownerQueries: OwnerQueries,
  ) {}

  /** Queries one owner of each partition, preferably this node, and the next if it cannot tell or is slow. */
  async query(
    { signalName, range, listed }: FeedScope,
    view: MembershipView,
    positions: readonly QueriedPosition[],
  ): Promise<ReadonlyMap<Partition, PartitionChangesResult>> {
    const { self } = this.deps;
    const queries = positions.map((position) => this.queryOf(view, position));
    // Subscribes to all owners: the one that is asked may hang before the next change, and would never report it.
    for (const owner of new Set(queries.flatMap(({ owners }) => (owners[0] === self ? [] : owners))))
      this.watch(signalName, owner);
    await this.ownerQueries.ask(LIST_CHANGES, {
      queries,
      timeoutMs: CHANGES_MS,
      requestFor: (batch) => ({
        epoch: view.epoch,
        range,
        onlyHeads: listed === 'heads',
        positions: batch.map(({ position }) => position),
      }),
      accept: (owner, batch, reply) => {
        this.watch(signalName, owner);
        applyReply(owner, batch, reply);
      },
      acceptLate: keepLateReply,
      isOptional: ({ position, hasReply }) => hasReply && position.clock !== undefined,
    });
    return new Map(queries.map((query) => [query.position.partition, resultOf(view, query)]));
  }

  /** Undefined if too few owners of some partition respond. */
  async majorityClocks({ range, only }: FeedScope, view: MembershipView): Promise<MajorityClocks | undefined> {
    const clocks = new Map<Partition, DotSet>();
    const queries = partitionsOf(view, only).map((partition) => ({
      position: { partition, clock: undefined },
      owners: this.reachableOwners(view, partition),
      missing: Math.floor(view.servingOwnersOf(partition).length / 2) + 1,
    }));
    await this.ownerQueries.ask(LIST_CHANGES, {
      queries,
      timeoutMs: CHANGES_MS,
      requestFor: (batch) => ({ epoch: view.epoch, range, positions: batch.map(({ position }) => position) }),
      accept: (_owner, batch, reply) => {
        for (const { partition, clock } of reply)
          clocks.set(partition, union(clocks.get(partition) ?? EMPTY_DOTS, clock));
        const readable = new Set(reply.map(({ partition }) => partition));
        for (const query of batch) if (readable.has(query.position.partition)) query.missing--;
      },
    });
    return queries.every(({ missing }) => missing <= 0) ? clocks : undefined;
  }

  /** The snapshots that the owner of the first one would send. */
  ofFirstOwner(view: MembershipView, due: readonly DueSnapshot[]): readonly DueSnapshot[] {
    const owners = due.map(({ partition, from }) => from?.owner ?? this.reachableOwners(view, partition)[0]);
    return due.filter((_, at) => owners[at] === owners[0]).slice(0, WINDOW_MAX);
  }

  /**
   * Fetches the next keys of one snapshot, or as many new ones as fill a page, from one owner. If that fails or is late,
   * any other one that has all writes of their clocks continues. Undefined if none can at present.
   */
  async snapshotPage(
    scope: FeedScope,
    view: MembershipView,
    due: readonly DueSnapshot[],
  ): Promise<SnapshotPage | undefined> {
    const first = due.every(hasSource) ? due : await this.findSources(scope, view, due);
    if (first.length === 0) return undefined;
    const page = await this.pageOfFirstOwner(scope, view, first, 'until late');
    if (page !== undefined) return page;
    const second = await this.findSources(scope, view, due);
    return this.pageOfFirstOwner(scope, view, second.length > 0 ? second : first, 'until timeout');
  }

  /** Omits the snapshots that no owner can send. One that has a clock keeps it. */
  private async findSources(
    scope: FeedScope,
    view: MembershipView,
    due: readonly DueSnapshot[],
  ): Promise<readonly SourcedSnapshot[]> {
    const noKeys = { ...scope, range: { from: scope.range.from, to: scope.range.from } };
    const positions = due.map(({ partition, from }) => ({ partition, clock: from?.clock }));
    const results = await this.query(noKeys, view, positions);
    return due.flatMap(({ partition, from }) => {
      const result = results.get(partition);
      const found = result?.changes ?? result?.forgotten;
      return found === undefined ? [] : { partition, from: { clock: found.clock, ...from, owner: found.owner } };
    });
  }

  private async pageOfFirstOwner(
    { range, listed }: FeedScope,
    view: MembershipView,
    sourced: readonly SourcedSnapshot[],
    waits: 'until late' | 'until timeout',
  ): Promise<SnapshotPage | undefined> {
    invariant(sourced[0] !== undefined, 'a page is of some snapshot');
    const { partition: first, from } = sourced[0];
    const { owner, next: boundary = range.from } = from;
    const asked = sourced.filter((one) => one.from.owner === owner).map(({ partition }) => partition);
    const scope = inPartitionOrder(asked, range, { partition: first, boundary }, PAGE_KEYS);
    const page = await fetchPage(this.ownerQueries, owner, { ...scope, epoch: view.epoch, listed }, PAGE_MS, waits);
    if (page === undefined) return undefined;
    const end = endOfPage(page);
    const begun = new Set(page.partitions.filter((partition) => end === undefined || partition <= end.partition));
    // A page that ends before the first key of a later snapshot does not begin that one.
    const isEndListed = page.entries.slice(-1).some(({ key }) => this.deps.partitionOf(key) === end?.partition);
    if (end !== undefined && begun.size > 1 && !isEndListed) begun.delete(end.partition);
    const snapshots = sourced.filter(({ partition }) => begun.has(partition));
    return snapshots.length === 0 ? undefined : { snapshots, entries: page.entries, end };
  }

  private queryOf(view: MembershipView, position: QueriedPosition): ChangeQuery {
    const owners = this.reachableOwners(view, position.partition);
    return { position, owners, missing: 1, found: {}, late: position.late ?? {}, forgottenCount: 0, hasReply: false };
  }

  private reachableOwners(view: MembershipView, partition: Partition): readonly NodeId[] {
    const { contacts } = this.deps.plans.plan(view, partition, false);
    return contacts.filter(({ status }) => status !== 'suspect').map(({ node }) => node.id);
  }

  /** Subscribes to another node's change notifications for a while. */
  private watch(signalName: string, owner: NodeId): void {
    const { self, calls, clock } = this.deps;
    const nowMs = clock.monotonicMs();
    const name = `${owner}/${signalName}`;
    if (owner === self || nowMs - (this.watched.get(name) ?? Number.NEGATIVE_INFINITY) < WATCH_MS / 3) return;
    for (const [other, atMs] of this.watched) {
      if (nowMs - atMs <= WATCH_MS) break;
      this.watched.delete(other);
    }
    this.watched.delete(name);
    this.watched.set(name, nowMs);
    calls.notify(owner, WATCH_CHANGES, new ByteWriter().string(signalName).view());
  }
}

const hasSource = (due: DueSnapshot): due is SourcedSnapshot => due.from !== undefined;

/** An owner omits partitions that it cannot read, or of which the reader has seen more. */
function applyReply(owner: NodeId, queries: readonly ChangeQuery[], reply: readonly PartitionChanges[]): void {
  const byPartition = new Map(reply.map((one) => [one.partition, one]));
  for (const query of queries) {
    const changes = byPartition.get(query.position.partition);
    query.hasReply = true;
    if (changes === undefined) continue;
    record(query.found, owner, changes);
    if (changes.entries === undefined) query.forgottenCount++;
    else query.missing = 0;
  }
}

function keepLateReply(owner: NodeId, queries: readonly ChangeQuery[], reply: readonly PartitionChanges[]): void {
  const byPartition = new Map(reply.map((one) => [one.partition, one]));
  for (const { position, missing, late } of queries) {
    const changes = byPartition.get(position.partition);
    if (changes !== undefined && missing > 0) record(late, owner, changes);
  }
}

function record(findings: Findings, owner: NodeId, { clock, entries }: PartitionChanges): void {
  if (entries === undefined) findings.forgotten ??= { owner, clock };
  else findings.changes ??= { owner, clock, entries };
}

/** A late reply is used once: if its changes cannot be sent, they must be fetched again. */
function resultOf(view: MembershipView, query: ChangeQuery): PartitionChangesResult {
  const { position, found, late, forgottenCount, hasReply } = query;
  const { changes = late.changes, forgotten = late.forgotten } = found;
  late.changes = undefined;
  late.forgotten = undefined;
  const allForgot = forgottenCount === view.servingOwnersOf(position.partition).length;
  return { changes, forgotten, allForgot, hasReply, isOld: changes !== found.changes, late };
}
