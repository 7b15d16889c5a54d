/** Finds an owner for each partition that can tell what has changed. */
import { ByteWriter } from '../core/bytes.ts';
import type { DotSet } from '../core/causality/dot-set.ts';
import type { NodeId, Partition } from '../core/ids.ts';
import type { KeyRange } from '../core/key-range.ts';
import { StoreError } from '../errors.ts';
import type { MembershipView } from '../membership/membership-view.ts';
import { endsWithin } from '../ports.ts';
import { METHOD } from '../protocol.ts';
import { WATCH_MS } from '../replica/change-signal.ts';
import {
  type ChangesRequest,
  changedKeys,
  type PartitionChanges,
  type PartitionPosition,
  readChanges,
  writeChangesRequest,
} from '../replica/changed-keys.ts';
import type { ListedKey } from '../replica/key-listing.ts';
import type { Calls } from '../rpc/calls.ts';
import type { CoordinatorDeps } from './coordinator-deps.ts';
import { callOwner, type PartitionQuery, queryOwners } from './query-owners.ts';

/** An owner that has everything that the reader has seen, and its clock. */
export interface UpToDateOwner {
  readonly owner: NodeId;
  readonly clock: DotSet;
}

export interface PartitionChangesResult {
  /** From the first owner that remembers all writes that the reader lacks. */
  readonly changes?: UpToDateOwner & { readonly entries: readonly ListedKey[] };
  /** The first owner that has everything that the reader has seen, but has forgotten the changes since. */
  readonly forgotten?: UpToDateOwner;
  readonly forgottenCount: number;
  /** True only if every owner has forgotten them: an unreachable one keeps it false. */
  readonly allForgot: boolean;
  /** Whether any owner has responded, even if it cannot tell. */
  readonly hasReply: boolean;
}

/** Owners reply within a second, even under load. One that hangs is soon considered down, and skipped. */
const CALL_MS = 3000;
const HEDGE_MS = 500;

interface ChangeQuery extends PartitionQuery {
  readonly position: PartitionPosition;
  /** Includes unreachable owners. */
  readonly ownerCount: number;
  result: Omit<PartitionChangesResult, 'allForgot'>;
}

export class ChangeQueries {
  /** When each other node was last subscribed to, by node and bucket. */
  private readonly watched = new Map<string, number>();

  constructor(private readonly deps: CoordinatorDeps) {}

  /** Queries one owner of each partition, preferably this node, and the next if it cannot tell or is slow. */
  async query(
    bucket: string,
    view: MembershipView,
    range: KeyRange,
    positions: readonly PartitionPosition[],
  ): Promise<ReadonlyMap<Partition, PartitionChangesResult>> {
    const queries = positions.map((position) => this.queryOf(view, position));
    const replies: Promise<void>[] = [];
    await queryOwners(queries, (owner, batch) => {
      const request = { epoch: view.epoch, range, positions: batch.map(({ position }) => position) };
      const reply = this.fetchFrom(bucket, owner, request).then((result) => applyReply(owner, batch, result));
      replies.push(reply);
      return endsWithin(this.deps.clock, HEDGE_MS, reply);
    });
    if (queries.some(({ missing }) => missing > 0)) await Promise.all(replies);
    return new Map(
      queries.map(({ position, ownerCount, result }) => [
        position.partition,
        { ...result, allForgot: result.forgottenCount === ownerCount },
      ]),
    );
  }

  private queryOf(view: MembershipView, position: PartitionPosition): ChangeQuery {
    const reachable = this.deps.plans
      .plan(view, position.partition, false)
      .contacts.filter(({ status }) => status !== 'suspect');
    const owners = reachable.map(({ node }) => node.id);
    return {
      position,
      owners,
      queried: 0,
      missing: 1,
      ownerCount: view.readersOf(position.partition).length,
      result: { forgottenCount: 0, hasReply: false },
    };
  }

  /** Undefined if the owner does not respond, or rejects the request. */
  private async fetchFrom(
    bucket: string,
    owner: NodeId,
    request: ChangesRequest,
  ): Promise<readonly PartitionChanges[] | undefined> {
    const { self, calls } = this.deps;
    try {
      if (owner === self) return await changedKeys(this.deps, request);
    } catch (error) {
      if (error instanceof StoreError) return undefined;
      throw error;
    }
    this.watch(bucket, owner);
    return fetchChanges(calls, owner, request, CALL_MS);
  }

  /** Subscribes to the owner's change notifications for a while. */
  private watch(bucket: string, owner: NodeId): void {
    const { calls, clock } = this.deps;
    const nowMs = clock.monotonicMs();
    const name = `${owner}/${bucket}`;
    if (nowMs - (this.watched.get(name) ?? Number.NEGATIVE_INFINITY) < WATCH_MS / 3) return;
    for (const [other, atMs] of this.watched) if (nowMs - atMs > WATCH_MS) this.watched.delete(other);
    this.watched.set(name, nowMs);
    calls.notify(owner, METHOD.watch, new ByteWriter().string(bucket).view());
  }
}

/** Queries another node. Undefined if it does not respond in time, or rejects the request. */
export function fetchChanges(
  calls: Calls,
  owner: NodeId,
  request: ChangesRequest,
  withinMs: number,
): Promise<readonly PartitionChanges[] | undefined> {
  const message = new ByteWriter();
  writeChangesRequest(message, request);
  return callOwner(calls, owner, METHOD.changes, message.view(), withinMs, readChanges);
}

/** An owner omits partitions that it cannot read, or of which the reader has seen more. */
function applyReply(
  owner: NodeId,
  queries: readonly ChangeQuery[],
  reply: readonly PartitionChanges[] | undefined,
): void {
  if (reply === undefined) return;
  const byPartition = new Map(reply.map((one) => [one.partition, one]));
  for (const query of queries) {
    const { result } = query;
    const { clock, entries } = byPartition.get(query.position.partition) ?? {};
    if (clock === undefined) query.result = { ...result, hasReply: true };
    else if (entries === undefined)
      query.result = {
        ...result,
        hasReply: true,
        forgottenCount: result.forgottenCount + 1,
        forgotten: result.forgotten ?? { owner, clock },
      };
    else {
      query.result = { ...result, hasReply: true, changes: result.changes ?? { owner, clock, entries } };
      query.missing = 0;
    }
  }
}
