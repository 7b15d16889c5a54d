/** Queries about many partitions, for listings, counts and change feeds. */

import { ByteReader, type ByteWriter } from '../../core/bytes.ts';
import { HedgeDelay, type HedgePolicy } from '../../core/hedging/hedge-delay.ts';
import type { NodeId } from '../../core/ids.ts';
import {
  COUNT_KEYS,
  type CountsRequest,
  countOwned,
  type PartitionCounts,
  readCounts,
  writeCountsRequest,
} from '../../features/buckets/owned-counts.ts';
import {
  type ChangesRequest,
  changedKeys,
  LIST_CHANGES,
  type PartitionChanges,
  readChanges,
  writeChangesRequest,
} from '../../features/feeds/changed-keys.ts';
import {
  LIST_KEYS,
  type Listed,
  type ListRequest,
  listOwned,
  type OwnedPage,
  readOwnedPage,
  writeListRequest,
} from '../../features/listings/key-listing.ts';
import type { Method } from '../../rpc/method.ts';
import type { CoordinatorDeps } from '../coordinator-deps.ts';
import type { Channel } from '../driver/channel.ts';
import { drive } from '../driver/driver.ts';
import { type PartitionQuery, type QueryCall, QueryMachine, type Question } from './query-machine.ts';

/** A hedge repeats much work, so it waits longer than a full page takes at a healthy node. */
const QUERIES: HedgePolicy = { initialMs: 20, minMs: 20, maxMs: 500 };
/** Takes the times of overtaken replies. One slow node may send half of all, and would raise the delay above its own. */
const OVERTAKEN = new HedgeDelay(QUERIES);
/** How long an owner that a hedge has overtaken is asked last. The ranking of peers does not see these calls. */
const DEMOTED_MS = 1000;

/** Calls that take about the same time share a hedge delay. */
type CallSize = 'changes' | `counts ${CountsRequest['selection']}` | `${Listed} of ${'one' | 'many'}`;

interface OwnerMethod<Request, Reply> {
  readonly id: Method;
  local(deps: CoordinatorDeps, request: Request, withinMs: number): Promise<Reply>;
  write(out: ByteWriter, request: Request): void;
  read(source: ByteReader): Reply;
  sizeOf(request: Request): CallSize;
}

export const LIST: OwnerMethod<ListRequest, OwnedPage> = {
  id: LIST_KEYS,
  local: listOwned,
  write: writeListRequest,
  read: readOwnedPage,
  sizeOf: ({ listed, partitions }) => `${listed} of ${partitions.length === 1 ? 'one' : 'many'}`,
};

export const CHANGES: OwnerMethod<ChangesRequest, readonly PartitionChanges[]> = {
  id: LIST_CHANGES,
  local: changedKeys,
  write: writeChangesRequest,
  read: readChanges,
  sizeOf: () => 'changes',
};

export const COUNTS: OwnerMethod<CountsRequest, readonly PartitionCounts[]> = {
  id: COUNT_KEYS,
  local: countOwned,
  write: writeCountsRequest,
  read: readCounts,
  sizeOf: ({ selection }) => `counts ${selection}`,
};

interface OwnerQuestion<Query extends PartitionQuery, Request, Reply> extends Question<Query, Reply> {
  requestFor(batch: readonly Query[]): Request;
}

/** Runs {@link QueryMachine}s, and remembers how long their calls take and which owners were late. */
export class OwnerQueries {
  private readonly hedgeDelays = new Map<CallSize, HedgeDelay>();
  private readonly demotedUntilMs = new Map<NodeId, number>();

  constructor(private readonly deps: CoordinatorDeps) {}

  /** Resolves when the queries are settled, or nothing more can be expected in time. */
  async ask<Query extends PartitionQuery, Request, Reply>(
    method: OwnerMethod<Request, Reply>,
    question: OwnerQuestion<Query, Request, Reply>,
  ): Promise<void> {
    const { self, clock } = this.deps;
    const { timeoutMs } = question;
    if (timeoutMs < 1) return;
    let hasEnded = false;
    const late = await new Promise<readonly NodeId[]>((done, failed) =>
      drive<QueryCall<Query>, Reply, readonly NodeId[]>(this.deps, {
        machine: new QueryMachine(self, question, this.currentOrder()),
        channels: ({ batch }) => this.channelOf(method, question.requestFor(batch), () => hasEnded),
        timeoutMs,
        done,
        failed,
      }),
    );
    hasEnded = true;
    for (const owner of late) this.demotedUntilMs.set(owner, clock.monotonicMs() + DEMOTED_MS);
  }

  /** Demoted owners go behind the other preferred ones. The order stays the same for a whole question. */
  private currentOrder(): (query: PartitionQuery) => readonly NodeId[] {
    const { self, clock, detector } = this.deps;
    const nowMs = clock.monotonicMs();
    for (const [owner, untilMs] of this.demotedUntilMs) if (untilMs <= nowMs) this.demotedUntilMs.delete(owner);
    if (this.demotedUntilMs.size === 0) return ({ owners }) => owners;
    const demoted = new Set(this.demotedUntilMs.keys());
    const ranks = new Map<NodeId, number>();
    const rankOf = (owner: NodeId): number => {
      const rank = ranks.get(owner) ?? (owner === self || detector.isPreferred(owner, nowMs) ? +demoted.has(owner) : 2);
      ranks.set(owner, rank);
      return rank;
    };
    return ({ owners }) => owners.toSorted((one, other) => rankOf(one) - rankOf(other));
  }

  private channelOf<Request, Reply>(
    method: OwnerMethod<Request, Reply>,
    request: Request,
    hasEnded: () => boolean,
  ): Channel<unknown, Reply> {
    const { deps } = this;
    const size = method.sizeOf(request);
    const hedge = this.hedgeDelays.get(size) ?? new HedgeDelay(QUERIES);
    this.hedgeDelays.set(size, hedge);
    return {
      get hedge() {
        return hasEnded() ? OVERTAKEN : hedge;
      },
      local(_message, timeoutMs, listener) {
        method.local(deps, request, timeoutMs).then(
          (reply) => listener.done(reply),
          (error: unknown) => listener.failed(error),
        );
      },
      encode: (out) => method.write(out, request),
      call: (to, body, timeoutMs, done) => deps.calls.call(to, method.id, body, timeoutMs, done),
      // The message's buffer is reused, and replies have views into theirs.
      decode: (body) => method.read(new ByteReader(Uint8Array.from(body.rest()))),
    };
  }
}
