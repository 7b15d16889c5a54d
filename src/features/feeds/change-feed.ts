/**
 * The change feed of a bucket (change data capture), for clients of this node.
 *
 * The cursor is a causal clock per partition: whatever an owner has beyond it is new to the reader. So no node keeps
 * state for a reader, and a slow reader only falls behind.
 *
 * 1. A partition is read from one owner that has all that the reader has seen. Another could show an earlier state.
 * 2. If no such owner remembers all missing writes, the reader gets a snapshot of the partition, then the changes
 *    since. Snapshots follow one another, and a step has as many as fill a page.
 * 3. Readers at the same position share the work: each step is computed once.
 * 4. A feed within one partition key queries only that partition. Its clocks of the others never advance, so its cursor
 *    claims no write that a feed with another prefix would have to send.
 */

import { addDots, type DotSet, EMPTY_DOTS, equalDotSets } from '../../core/causality/dot-set.ts';
import { consistencyOf } from '../../core/cluster/bucket-properties.ts';
import { keyOf, type ObjectKey, type Partition, partition as partitionAt } from '../../core/ids.ts';
import { keyRange } from '../../core/key-range.ts';
import { groupedBy } from '../../core/lists.ts';
import { acceptedIn } from '../../core/reduction/linearizable.ts';
import { sharedPartitionKey } from '../../core/ring/partition-key.ts';
import { StoreError } from '../../platform/contracts/errors.ts';
import { sleep } from '../../platform/contracts/ports.ts';
import type { ListedEntry } from '../../replication/coordinator/api.ts';
import { requireView } from '../../replication/coordinator/coordinator-deps.ts';
import { requireClientView } from '../../replication/coordinator/outdated-view.ts';
import type { OwnerQueries } from '../../replication/coordinator/queries/owner-queries.ts';
import type { MembershipView } from '../../replication/membership/membership-view.ts';
import { withoutHeads } from '../collections/pages/whole-value.ts';
import { type LinearizableDeps, readLinearizable } from '../linearizable/requests/requests.ts';
import type { ListedKey } from '../listings/list-request.ts';
import { listedEntry } from '../listings/listing.ts';
import { partitionsOf } from '../listings/partition-groups.ts';
import {
  ChangeQueries,
  type DueSnapshot,
  type FeedScope,
  type LateReplies,
  type MajorityClocks,
  type PartitionChangesResult,
  type QueriedPosition,
  type SnapshotSource,
} from './change-queries.ts';
import { type ChangeSignal, nameOfPartitionKey } from './change-signal.ts';
import { openFeedCursor, sealFeedCursor } from './feed-cursors.ts';

/** `since` is `now`, `beginning` or a cursor. */
export interface FeedRequest {
  readonly bucket: string;
  readonly prefix: string | undefined;
  readonly since: string;
  /** If false, the values in events may be empty. Default: true. */
  readonly values?: boolean;
}

export type FeedEvent =
  | { readonly kind: 'change'; readonly partition: Partition; readonly entry: ListedEntry }
  /** Starts a snapshot: all current keys of the partition follow. */
  | { readonly kind: 'reset'; readonly partition: Partition }
  /** Ends a snapshot. */
  | { readonly kind: 'complete'; readonly partition: Partition };

type FeedPosition = { readonly kind: 'now' } | AtClock | InSnapshot;

interface AtClock {
  readonly kind: 'at';
  readonly clock: DotSet;
  /** Since when no reachable owner can tell what has changed. */
  readonly waitsSinceMs?: number;
  readonly late?: LateReplies;
}

/** A snapshot in progress. */
interface InSnapshot {
  readonly kind: 'snapshot';
  readonly from?: SnapshotSource | undefined;
}

const NEW_SNAPSHOT: InSnapshot = { kind: 'snapshot' };
/** The position in a partition that cannot have any of the reader's keys. */
const NOT_FOLLOWED: AtClock = { kind: 'at', clock: EMPTY_DOTS };

/** A batch of events, and the reader's position after it. */
export interface FeedStep {
  readonly events: readonly FeedEvent[];
  readonly positions: readonly FeedPosition[];
  readonly cursor: string;
}

/** A reader that was woken waits this long, so that one step carries a whole burst of changes. */
const BATCH_MS = 10;
/** Heartbeat interval: a step without events follows after this time. */
const IDLE_MS = 5000;
const RETRY_MS = 100;
/** How long to wait for owners that lack what the reader has seen. They sync within this time, or not soon. */
const LAG_WAIT_MS = 2000;
const READ_MS = 5000;
const READS_MAX = 16;
/** Number of steps that are cached for readers that follow shortly after. */
const STEPS_MAX = 8;

/** Computes the steps of all readers at this node. */
export class ChangeFeeds {
  private readonly steps = new Map<string, Promise<FeedStep>>();
  private readonly queries: ChangeQueries;

  constructor(
    private readonly deps: LinearizableDeps,
    ownerQueries: OwnerQueries,
    private readonly signal: ChangeSignal,
  ) {
    this.queries = new ChangeQueries(deps, ownerQueries);
  }

  /** Errors: not-ready; bad-parameter if the cursor does not belong to this bucket. */
  begin(request: FeedRequest): FeedStep {
    const { bucket, since } = request;
    const view = requireClientView(this.deps);
    const partitionCount = view.state.ownership.length;
    const all = (position: FeedPosition): readonly FeedPosition[] =>
      Array.from({ length: partitionCount }, () => position);
    if (since === 'now') {
      const { only } = this.scopeOf(request);
      const now = { kind: 'now' } as const;
      return this.stepOf(bucket, [], only === undefined ? all(now) : all(NOT_FOLLOWED).with(only, now));
    }
    if (since === 'beginning') return this.stepOf(bucket, [], all(NEW_SNAPSHOT));
    const clocks = openFeedCursor(bucket, since, this.deps.tokenMac(view));
    if (clocks?.length !== partitionCount) {
      const detail =
        'since: expected `now`, `beginning`, or a cursor from a feed of this bucket. If it is of an old release, start from `beginning`';
      throw new StoreError('bad-parameter', detail, { field: 'since' });
    }
    const positions = clocks.map((clock): FeedPosition => (clock === undefined ? NEW_SNAPSHOT : { kind: 'at', clock }));
    return this.stepOf(bucket, [], positions);
  }

  /** The writes that a reader must have to count as loaded. Undefined if too few owners respond. Errors: not-ready. */
  async loadGoal(request: FeedRequest): Promise<MajorityClocks | undefined> {
    return this.queries.majorityClocks(this.scopeOf(request), requireView(this.deps));
  }

  /**
   * Waits for changes, or returns an empty step after `waitMs`, or when a heartbeat is due. Errors: StoreError; the
   * reader may retry from the same step.
   */
  next(request: FeedRequest, after: FeedStep, waitMs = IDLE_MS): Promise<FeedStep> {
    const idleMs = Math.min(waitMs, IDLE_MS);
    // Readers in a snapshot are at different keys, so they cannot share steps.
    if (after.positions.some((position) => position.kind === 'snapshot' || position.kind === 'now'))
      return this.run(request, after, idleMs);
    const name = `${idleMs} ${request.values !== false} ${request.bucket}/${request.prefix ?? ''}\0${after.cursor}`;
    const shared = this.steps.get(name);
    if (shared !== undefined) return shared;
    const step = this.run(request, after, idleMs);
    this.steps.set(name, step);
    const forget = (): void => {
      if (this.steps.get(name) === step) this.steps.delete(name);
    };
    // A step without changes keeps the cursor. It must leave the cache at once, or its readers would get it again.
    step.then(({ cursor }) => (cursor === after.cursor ? forget() : this.deps.clock.after(RETRY_MS, forget)), forget);
    for (const oldest of this.steps.keys()) {
      if (this.steps.size <= STEPS_MAX) break;
      this.steps.delete(oldest);
    }
    return step;
  }

  private async run(request: FeedRequest, after: FeedStep, idleMs: number): Promise<FeedStep> {
    const { clock } = this.deps;
    const endMs = clock.monotonicMs() + idleMs;
    let { positions } = after;
    const isFirst = positions.some(({ kind }) => kind === 'now');
    for (;;) {
      let woken = false;
      let wake = (): void => {
        woken = true;
      };
      const view = requireView(this.deps);
      const scope = this.scopeOf(request);
      const cancel = this.signal.next(scope.signalName, () => wake());
      try {
        const polled = await this.poll(scope, view, positions);
        ({ positions } = polled);
        const leftMs = endMs - clock.monotonicMs();
        const hasStarted = !positions.some(({ kind }) => kind === 'now');
        if (hasStarted && (polled.events.length > 0 || leftMs <= 0 || isFirst))
          return this.stepAfter(after, request.bucket, polled);
        if (leftMs <= 0) throw new StoreError('quorum-impossible', 'some keys currently have no readable owner');
        if (polled.hasMore) continue;
        if (!woken)
          await new Promise<void>((resolve) => {
            const timer = clock.after(polled.isBehind ? Math.min(RETRY_MS, leftMs) : leftMs, resolve);
            wake = () => {
              woken = true;
              timer.cancel();
              resolve();
            };
          });
        // A heartbeat needs no query, since the next step begins with one.
        if (!woken && !polled.isBehind) return this.stepAfter(after, request.bucket, polled);
        await sleep(clock, BATCH_MS);
      } finally {
        cancel();
      }
    }
  }

  /** Encodes no cursor for an idle reader. */
  private stepAfter(last: FeedStep, bucket: string, { events, positions }: PollResult): FeedStep {
    const isIdle = positions.every((position, index) => isSamePosition(position, last.positions[index]));
    return isIdle ? { events, positions, cursor: last.cursor } : this.stepOf(bucket, events, positions);
  }

  private stepOf(bucket: string, events: readonly FeedEvent[], positions: readonly FeedPosition[]): FeedStep {
    const view = requireView(this.deps);
    const clocks = positions.map((position) => (position.kind === 'at' ? position.clock : undefined));
    return { events, positions, cursor: sealFeedCursor(bucket, clocks, this.deps.tokenMac(view)) };
  }

  private scopeOf({ bucket, prefix, values = true }: FeedRequest): FeedScope {
    const range = keyRange(bucket, { prefix });
    const partitionKey = sharedPartitionKey(range);
    return {
      bucket,
      range,
      listed: values ? 'values' : 'heads',
      only: partitionKey && this.deps.partitionOf(partitionKey),
      signalName: partitionKey === undefined ? bucket : nameOfPartitionKey(partitionKey),
    };
  }

  private async poll(scope: FeedScope, view: MembershipView, positions: readonly FeedPosition[]): Promise<PollResult> {
    const next = [...positions];
    const events: FeedEvent[] = [];
    let hasMore = false;
    let isBehind = false;
    const known = partitionsOf(view, scope.only).flatMap((partition): QueriedPosition[] => {
      const position = positions[partition];
      if (position?.kind === 'at') return [{ partition, clock: position.clock, late: position.late }];
      return position?.kind === 'now' ? [{ partition, clock: undefined }] : [];
    });
    const results = await this.queries.query(scope, view, known);
    const due: DueSnapshot[] = [];
    for (const [index, position] of positions.entries()) {
      const partition = partitionAt(index);
      const result = results.get(partition);
      if (position.kind === 'snapshot' && (scope.only ?? partition) !== partition) {
        // Programs wait until every partition is complete.
        events.push({ kind: 'reset', partition }, { kind: 'complete', partition });
        next[index] = NOT_FOLLOWED;
      } else if (position.kind === 'snapshot') due.push({ partition, from: position.from });
      if (result === undefined) continue;
      const { changes } = result;
      const changed = changes && (await this.changeEvents(scope, view, changes.entries));
      if (changes !== undefined && changed !== undefined) {
        next[index] = { kind: 'at', clock: changes.clock };
        events.push(...changed);
        hasMore ||= changed.length > 0 || result.isOld;
        continue;
      }
      const waiting = changes === undefined && position.kind === 'at' ? this.waiting(position, result) : position;
      if (waiting === undefined) due.push({ partition, from: result.forgotten });
      else {
        next[index] = waiting;
        isBehind = true;
      }
    }
    if (due.length === 0) return { events, positions: next, hasMore, isBehind };
    // One page at a time. The other partitions keep their positions: an owner with their changes may return.
    const sent = await this.firstSnapshotPage(scope, view, due);
    for (const [partition, position] of sent.positions) next[partition] = position;
    const isSent = sent.positions.size > 0;
    return {
      events: events.concat(sent.events),
      positions: next,
      hasMore: hasMore || isSent,
      isBehind: isBehind || !isSent,
    };
  }

  /**
   * The position while no owner can tell what has changed. An unreachable or lagging owner may still know, so it gets
   * some time; after that the result is undefined. If no owner replies at all, the reader keeps its clock.
   */
  private waiting(position: AtClock, result: PartitionChangesResult): AtClock | undefined {
    if (!result.hasReply) return position;
    const nowMs = this.deps.clock.monotonicMs();
    const { waitsSinceMs = nowMs } = position;
    if (result.allForgot || nowMs - waitsSinceMs >= LAG_WAIT_MS) return undefined;
    return { ...position, waitsSinceMs, late: result.late };
  }

  /** Tries the snapshots of one owner together, and then each alone, until some keys can be sent. */
  private async firstSnapshotPage(
    scope: FeedScope,
    view: MembershipView,
    due: readonly DueSnapshot[],
  ): Promise<SentPage> {
    // A reader gets one snapshot at a time.
    const unfinished = due.filter(isUnfinished);
    const together = unfinished.length > 0 ? [] : this.queries.ofFirstOwner(view, due);
    const alone = [...unfinished, ...due.filter((one) => !isUnfinished(one))].map((one) => [one]);
    for (const some of together.length > 1 ? [together, ...alone] : alone) {
      const sent = await this.snapshotPage(scope, view, some);
      if (sent !== undefined) return sent;
    }
    return { events: [], positions: new Map() };
  }

  /** Undefined if no owner can send the keys at present. */
  private async snapshotPage(
    scope: FeedScope,
    view: MembershipView,
    due: readonly DueSnapshot[],
  ): Promise<SentPage | undefined> {
    const unfinished = due.find(isUnfinished);
    const page = await this.queries.snapshotPage(scope, view, due);
    // Restarts the snapshot, perhaps with another owner.
    if (page === undefined)
      return unfinished && { events: [], positions: new Map([[unfinished.partition, NEW_SNAPSHOT]]) };
    const { snapshots, entries, end } = page;
    const changed = await this.changeEvents(scope, view, entries);
    if (changed === undefined) return undefined;
    const changesOf = groupedBy(changed, ({ partition }) => partition);
    // The page may have values that are newer than a snapshot's clock. Their dots join it, so that an owner that lacks
    // them cannot continue the feed, and show older values after them.
    const isEventual = consistencyOf(view.state, scope.bucket) === 'eventual';
    const shownOf = groupedBy(isEventual ? entries : [], ({ key }) => this.deps.partitionOf(key));
    const events: FeedEvent[] = [];
    const positions = new Map<Partition, FeedPosition>();
    for (const { partition, from } of snapshots) {
      const shown = shownOf.get(partition)?.flatMap(({ container }) => container?.siblings ?? []) ?? [];
      const dots = shown.map(({ dot }) => dot);
      const clock = addDots(from.clock, dots);
      const next = partition === end?.partition ? end.boundary : undefined;
      if (unfinished === undefined) events.push({ kind: 'reset', partition });
      events.push(...(changesOf.get(partition) ?? []));
      if (next === undefined) events.push({ kind: 'complete', partition });
      positions.set(
        partition,
        next === undefined ? { kind: 'at', clock } : { kind: 'snapshot', from: { ...from, clock, next } },
      );
    }
    return { events, positions };
  }

  /** Undefined if the owners of a linearizable bucket cannot agree at present. */
  private async changeEvents(
    { bucket, listed }: FeedScope,
    view: MembershipView,
    entries: readonly ListedKey[],
  ): Promise<readonly FeedEvent[] | undefined> {
    const toEvent = (key: ObjectKey, entry: ListedEntry): FeedEvent => ({
      kind: 'change',
      partition: this.deps.partitionOf(key),
      entry,
    });
    if (consistencyOf(view.state, bucket) === 'eventual')
      return entries.map((entry) => toEvent(entry.key, listedEntry(this.deps, view, entry)));
    // One owner's version may not be chosen yet, but be chosen later under the same dot. Until then, the reader must
    // not count as having seen it.
    const events: FeedEvent[] = [];
    const valueBytes = listed === 'values' ? this.deps.valueBytes : undefined;
    for (let at = 0; at < entries.length; at += READS_MAX) {
      const reads = entries.slice(at, at + READS_MAX).map(async ({ key: stored, container }) => {
        const request = { bucket, key: keyOf(stored), timeoutMs: READ_MS, r: 'quorum', paged: true } as const;
        const found = await readLinearizable(this.deps, request, container && acceptedIn(container.siblings));
        return toEvent(stored, { key: request.key, found: await withoutHeads(found, valueBytes) });
      });
      try {
        events.push(...(await Promise.all(reads)));
      } catch (error) {
        if (error instanceof StoreError) return undefined;
        throw error;
      }
    }
    return events;
  }
}

const isUnfinished = ({ from }: DueSnapshot): boolean => from?.next !== undefined;

const isSamePosition = (one: FeedPosition, other: FeedPosition | undefined): boolean =>
  one === other || (one.kind === 'at' && other?.kind === 'at' && equalDotSets(one.clock, other.clock));

/** A page of snapshots, and the reader's new positions in their partitions. */
interface SentPage {
  readonly events: readonly FeedEvent[];
  readonly positions: ReadonlyMap<Partition, FeedPosition>;
}

interface PollResult extends Pick<FeedStep, 'events' | 'positions'> {
  /** More events may be available immediately. */
  readonly hasMore: boolean;
  /** Some partition currently has no owner that can serve the reader. */
  readonly isBehind: boolean;
}
