import { StoreError, tryStore } from '../../contracts/errors.ts';
import { endsWithin } from '../../contracts/ports.ts';
import type { ListKeysRequest } from '../../coordinator/api.ts';
import { type CoordinatorDeps, localZone, requireView } from '../../coordinator/coordinator-deps.ts';
import type { ListExplanation } from '../../coordinator/explanation.ts';
import type { OwnerQueries } from '../../coordinator/queries/owner-queries.ts';
import { requireQuorum } from '../../coordinator/routing/request-plan.ts';
import { sameSiblings } from '../../core/causality/container.ts';
import { type DotSet, hasDot, isSubset } from '../../core/causality/dot-set.ts';
import { touchIn } from '../../core/causality/touch.ts';
import { consistencyOf, isSloppyBucket } from '../../core/cluster/bucket-properties.ts';
import { type NodeId, type ObjectKey, type Partition, partition } from '../../core/ids.ts';
import { type KeyOrder, keyOrder } from '../../core/key-order.ts';
import { type KeyPage, mergePages } from '../../core/key-page.ts';
import { ALL_KEYS, type KeyRange } from '../../core/key-range.ts';
import { groupedBy } from '../../core/lists.ts';
import { isWithin, type QuorumLevel } from '../../core/quorum/quorum-spec.ts';
import type { MembershipView } from '../../membership/membership-view.ts';
import { LIST_CHANGES } from './changed-keys.ts';
import { type ListingQuorum, PartitionTally } from './listing-quorum.ts';
import {
  fetchPage,
  isSmallPage,
  LIST_KEYS,
  type Listed,
  type ListedKey,
  type ListRequest,
  type OwnedPage,
  readableClock,
  scanOwned,
  whenDurable,
} from './owned-keys.ts';
import { ReportedClocks } from './reported-clocks.ts';

export interface ListingDeps extends CoordinatorDeps {
  readonly ownerQueries: OwnerQueries;
  /** The node's size limit of one value. */
  readonly valueBytes: number;
}

/** How often a listing that could do without some owners checks whether they are still alive. */
const LIVENESS_POLL_MS = 50;
/** In this last part of its time, a listing does without optional owners, so that it can still read divergent keys. */
const RESERVED_SHARE = 0.1;

export interface Found extends KeyPage<ListedKey> {
  /** False if too few owners of some partitions responded: their keys may be missing. */
  readonly isComplete: boolean;
  /** Whether some partition had fewer owners than a preferred quorum asks for. */
  readonly isDegraded: boolean;
  /** The keys on which owners differ, with the quorum for their reads. */
  readonly divergent: ReadonlyMap<ObjectKey, QuorumLevel>;
}

interface ReportedPage extends OwnedPage {
  readonly owner: NodeId;
}

interface WantedPage extends Pick<ListRequest, 'epoch' | 'range' | 'limit'> {
  readonly isSmall: boolean;
}

/** The causal clocks of other owners, by partition. */
type Clocks = ReadonlyMap<Partition, ReadonlyMap<NodeId, DotSet>>;

/**
 * Finds keys for one request, with one message to each owner for all its partitions.
 *
 * If `r > 1` and this node is an owner, it first fetches the others' causal clocks. Where they have no write that it
 * lacks, it lists the partition alone. Not in linearizable buckets: there, a local tombstone may never be chosen.
 */
export class KeySearch {
  readonly quorum: ListingQuorum;
  readonly isEventual: boolean;
  private readonly partitions: readonly Partition[];
  private readonly responded = new Set<NodeId>();
  readonly order: KeyOrder;
  private readonly startMs: number;
  private readonly reportedClocks = new ReportedClocks();
  /** The partitions whose owners differed in the last round. */
  private readonly differing = new Set<PartitionTally>();

  constructor(
    private readonly deps: ListingDeps,
    view: MembershipView,
    private readonly request: ListKeysRequest,
    /** Set if all keys that can be found have it. */
    private readonly partitionKey: ObjectKey | undefined,
  ) {
    this.isEventual = consistencyOf(view.state, request.bucket) === 'eventual';
    this.quorum = quorumOf(view, request);
    this.partitions = partitionsOf(view, request.partition ?? (partitionKey && deps.partitionOf(partitionKey)));
    this.order = keyOrder(request.reverse);
    this.startMs = deps.clock.monotonicMs();
  }

  /** Errors: quorum-impossible or deadline-exceeded if no owner of any partition replies. */
  async firstPage(range: KeyRange, limit: number): Promise<Found> {
    const found = await this.findPage(range, limit);
    if (found !== undefined) return found;
    // A client that lists the partitions one by one would stop at an error, and miss the keys of all the others.
    const isPartOfScan = this.request.partition !== undefined || (this.partitions.length === 1 && !this.partitionKey);
    if (!isPartOfScan) throw this.noReplyError();
    return {
      entries: [],
      next: undefined,
      isComplete: false,
      isDegraded: false,
      divergent: new Map(),
    };
  }

  /** Undefined if no owner responds. */
  async findPage(range: KeyRange, limit: number): Promise<Found | undefined> {
    const { plans } = this.deps;
    if (this.isEventual && this.differing.size > 0) await this.fetchDifferingClocks();
    this.differing.clear();
    const view = requireView(this.deps);
    const zone = localZone(this.deps, view);
    const isSmall = isSmallPage({ partitions: this.partitions, limit });
    const wanted = { epoch: view.epoch, range, limit, isSmall };
    const tallies = this.partitions.map(
      (one) => new PartitionTally(one, this.quorum, plans.plan(view, one, false), zone),
    );
    const asksSeveral = tallies.some(({ missing }) => missing > 1);
    const clocks = asksSeveral && this.isEventual ? await this.locallyListable(view, tallies, isSmall) : NO_CLOCKS;
    const local = tallies.filter(({ partition }) => clocks.has(partition));
    const shared = tallies.filter(({ partition }) => !clocks.has(partition));
    const listingAlone = this.listAlone(local, clocks, wanted);
    const [own, ...queried] = await Promise.all([
      listingAlone,
      this.queryPages(shared, wanted),
      // This node may be late, or some partitions may have become unreadable here.
      listingAlone.then(() => this.queryPages(local, wanted)),
    ]);
    const reported = queried.flat();
    const pages = [...this.withoutOutdated(reported, shared), ...(own === undefined ? [] : [own])];
    if (pages.length === 0) return undefined;
    const page = mergePages(pages, { limit, order: this.order });
    const divergent = this.divergentKeys(page.entries, tallies, reported, clocks);
    if (this.request.explain === true)
      for (const owner of tallies.flatMap(({ responded }) => [...responded])) this.responded.add(owner);
    const isComplete = tallies.every((tally) => tally.isComplete);
    return { ...page, divergent, isComplete, isDegraded: tallies.some((tally) => tally.isDegraded) };
  }

  /** This node's page counts for the owners that have sent their clocks, too. */
  private async listAlone(
    tallies: readonly PartitionTally[],
    clocks: Clocks,
    wanted: WantedPage,
  ): Promise<OwnedPage | undefined> {
    if (tallies.length === 0) return undefined;
    const { self, ownerQueries } = this.deps;
    const request = this.requestFor(tallies, wanted);
    // If this node's disk hangs, the other owners must be asked in time. A long scan would take them just as long.
    const scan = scanOwned(this.deps, request, this.leftMs);
    await Promise.allSettled([scan]);
    const method = { ...LIST_KEYS, handle: () => whenDurable(this.deps, request, scan) };
    const page = await fetchPage(ownerQueries, self, request, this.leftMs, 'until late', method);
    const listed = new Set(page?.partitions);
    for (const tally of tallies)
      if (listed.has(tally.partition))
        for (const owner of [self, ...(clocks.get(tally.partition)?.keys() ?? [])]) tally.add(owner);
    return page;
  }

  /** Queries as many owners of each partition as must respond, and others in place of those that fail or are late. */
  private async queryPages(tallies: readonly PartitionTally[], wanted: WantedPage): Promise<ReportedPage[]> {
    if (tallies.every(({ missing }) => missing === 0)) return [];
    const pages: ReportedPage[] = [];
    let onComplete = (): void => {};
    const complete = new Promise<void>((resolve) => {
      onComplete = resolve;
    });
    const asking = this.deps.ownerQueries.ask(LIST_KEYS, {
      queries: tallies,
      timeoutMs: this.leftMs,
      isSmall: wanted.isSmall,
      requestFor: (batch) => this.requestFor(batch, wanted),
      accept(owner, batch, page) {
        const listed = new Set(page.partitions);
        const served = batch.filter(({ partition }) => listed.has(partition));
        for (const tally of batch) if (!listed.has(tally.partition)) tally.dismiss(owner);
        if (served.every(({ missing }) => missing === 0)) return;
        for (const tally of served) tally.add(owner);
        pages.push({ ...page, owner });
        if (tallies.every(({ isComplete, owners }) => isComplete || owners.length === 0)) onComplete();
      },
    });
    await Promise.race([asking, complete]);
    if (this.quorum.kind === 'required') await asking;
    else await this.waitForLiveOwners(tallies, asking);
    // No further owner is asked, and later replies are ignored.
    for (const tally of tallies) tally.missing = 0;
    return pages;
  }

  /**
   * Live owners get nearly all of the listing's time: they, and this node, are busiest just after it has returned. A
   * suspect gets one poll interval, because its heartbeats may only be waiting for this node to read them.
   */
  private async waitForLiveOwners(tallies: readonly PartitionTally[], asking: Promise<void>): Promise<void> {
    const awaitsLive = (): boolean => tallies.some(({ awaited }) => awaited.some((owner) => this.isLive(owner)));
    for (;;) {
      const hasAwaitedLive = awaitsLive();
      if (await endsWithin(this.deps.clock, Math.min(LIVENESS_POLL_MS, this.leftMs / 2), asking)) return;
      if (this.isLate || !(hasAwaitedLive || awaitsLive())) return;
    }
  }

  private isLive(owner: NodeId): boolean {
    const { self, clock, detector } = this.deps;
    return owner === self || detector.isUp(owner, clock.monotonicMs());
  }

  private requestFor(pending: readonly PartitionTally[], { epoch, range, limit }: WantedPage): ListRequest {
    const share = shareOf(limit, pending.length / this.partitions.length);
    const partitions = pending.map(({ partition }) => partition);
    return { epoch, partitions, range, limit: share, order: this.order, listed: listedFor(this.request.values) };
  }

  /** Returns the partitions that this node can list alone, with the clocks of the other owners that count. */
  private async locallyListable(
    { epoch, state }: MembershipView,
    tallies: readonly PartitionTally[],
    isSmall: boolean,
  ): Promise<Clocks> {
    const { self, ownerQueries } = this.deps;
    const live = new Set(state.members.map(({ id }) => id).filter((id) => this.isLive(id)));
    const queries = tallies
      .map(({ partition, awaited, missing }) => ({ partition, missing, owners: awaited.filter((id) => live.has(id)) }))
      .filter(({ owners, missing }) => owners[0] === self && owners.length >= missing)
      .map(({ partition, owners, missing }) => ({
        partition,
        clock: undefined,
        missing: missing - 1,
        owners: owners.slice(1),
        received: new Map<NodeId, DotSet>(),
      }));
    await ownerQueries.ask(LIST_CHANGES, {
      queries,
      timeoutMs: this.clocksMs,
      isSmall,
      // Without a clock of this node, they only send theirs, and no keys.
      requestFor: (positions) => ({ epoch, range: ALL_KEYS, positions }),
      accept(owner, batch, changes) {
        const clocks = new Map(changes.map(({ partition, clock }) => [partition, clock]));
        for (const query of batch) {
          const clock = clocks.get(query.partition);
          if (clock === undefined || query.missing === 0) continue;
          query.missing--;
          query.received.set(owner, clock);
        }
      },
    });
    const upToDate = queries.filter(({ partition, missing, received }) => {
      const own = missing === 0 ? tryStore(() => readableClock(this.deps, epoch, partition)) : undefined;
      if (own === undefined) return false;
      if ([...received.values()].every((clock) => isSubset(clock, own))) return true;
      for (const [owner, clock] of [...received, [self, own] as const])
        this.reportedClocks.note(partition, owner, clock);
      return false;
    });
    return new Map(upToDate.map(({ partition, received }) => [partition, received]));
  }

  /** An owner may have missed thousands of deletes. The clocks show that, where a read of each key would take seconds. */
  private async fetchDifferingClocks(): Promise<void> {
    const { epoch } = requireView(this.deps);
    const queries = [...this.differing].flatMap(({ partition, owners, responded }) =>
      owners.map((id) => ({ partition, clock: undefined, owners: [id], missing: 1, isOptional: !responded.has(id) })),
    );
    await this.deps.ownerQueries.ask(LIST_CHANGES, {
      queries,
      timeoutMs: this.clocksMs,
      requestFor: (positions) => ({ epoch, range: ALL_KEYS, positions }),
      accept: (owner, _batch, changes) => {
        for (const { partition, clock } of changes) this.reportedClocks.note(partition, owner, clock);
      },
      isOptional: ({ isOptional }) => isOptional,
    });
  }

  /** Where one owner has the writes of all that have responded, keys that only the others have are deleted. */
  private withoutOutdated(pages: readonly ReportedPage[], tallies: readonly PartitionTally[]): readonly OwnedPage[] {
    const best = new Map(tallies.map((tally) => [tally.partition, this.reportedClocks.upToDate(tally)]));
    return pages.flatMap(({ owner, ...page }) => {
      const counts = (one: Partition): boolean => (best.get(one) ?? owner) === owner;
      if (page.partitions.every(counts)) return page;
      if (!page.partitions.some(counts)) return [];
      return { ...page, entries: page.entries.filter(({ key }) => counts(this.deps.partitionOf(key))) };
    });
  }

  /** `reported`: the pages of partitions that this node has not listed alone. A key beyond the end of one counts as divergent. */
  private divergentKeys(
    entries: readonly ListedKey[],
    tallies: readonly PartitionTally[],
    reported: readonly ReportedPage[],
    clocks: Clocks,
  ): Found['divergent'] {
    const divergent = new Map<ObjectKey, QuorumLevel>();
    if (tallies.every(({ count }) => count < 2)) return divergent;
    const byPartition = new Map(tallies.map((tally) => [tally.partition, tally]));
    const allCopies = reported.flatMap((page) => page.entries);
    const byKey = groupedBy(allCopies, ({ key }) => key);
    for (const entry of entries) {
      const copies = byKey.get(entry.key);
      if (copies === undefined && entry.container === undefined) continue;
      const tally = byPartition.get(this.deps.partitionOf(entry.key));
      if (tally === undefined) continue;
      const isDivergent =
        copies === undefined
          ? isRecent(entry, [...(clocks.get(tally.partition)?.values() ?? [])])
          : copies.length < tally.count || copies.some((copy) => differ(copy, entry));
      if (!isDivergent) continue;
      this.differing.add(tally);
      divergent.set(entry.key, tally.readLevel);
    }
    return divergent;
  }

  explain({ epoch }: MembershipView): ListExplanation {
    const responded = [...this.responded].sort();
    return { kind: 'list', coordinator: this.deps.self, epoch, partitions: this.partitions.length, responded };
  }

  get leftMs(): number {
    return this.startMs + this.request.timeoutMs - this.deps.clock.monotonicMs();
  }

  private get clocksMs(): number {
    return Math.min(CLOCKS_MS_MAX, this.leftMs / CLOCKS_TIME_DIVISOR);
  }

  get isLate(): boolean {
    return this.leftMs <= RESERVED_SHARE * this.request.timeoutMs;
  }

  private noReplyError(): StoreError {
    const code = this.leftMs > 0 ? 'quorum-impossible' : 'deadline-exceeded';
    const of = this.partitionKey === undefined ? 'any partition' : 'the partition key';
    return new StoreError(code, `no owner of ${of} has responded`, { retryable: true });
  }
}

const NO_CLOCKS: Clocks = new Map();
/** Owners get this fraction of the remaining time to send their clocks, up to the maximum. */
const CLOCKS_TIME_DIVISOR = 4;
const CLOCKS_MS_MAX = 1000;

const differ = ({ container: one }: ListedKey, { container: other }: ListedKey): boolean =>
  one !== undefined && other !== undefined && !sameSiblings(one, other);

/** Whether another owner does not have a value yet. Its quorum read sends it there. */
function isRecent({ container }: ListedKey, clocks: readonly DotSet[]): boolean {
  const writes = container?.siblings.map(({ dot, version }) => touchIn(version)?.dot ?? dot) ?? [];
  return writes.some((dot) => clocks.some((clock) => !hasDot(clock, dot)));
}

const DEVIATIONS = 4;

/**
 * A likely upper bound for how many of the first `limit` keys are in this fraction of the partitions: the binomial mean
 * plus some standard deviations. If there are more after all, another round finds them.
 */
function shareOf(limit: number, fraction: number): number {
  return Math.min(limit, Math.ceil(limit * fraction + DEVIATIONS * Math.sqrt(limit * fraction * (1 - fraction))));
}

/** The request's `r`, or else the bucket's, which a strict bucket requires (rule strict-buckets). Errors: bad-parameter. */
function quorumOf(view: MembershipView, { bucket, r }: ListKeysRequest): ListingQuorum {
  const { state } = view;
  if (r === undefined && consistencyOf(state, bucket) === 'eventual') {
    const kind = isSloppyBucket(state, bucket) ? 'preferred' : 'required';
    return { kind, level: requireQuorum(view, 'r', bucket, undefined).total };
  }
  const level = r ?? 'quorum';
  if (!isWithin(level, state.n)) throw new StoreError('bad-parameter', `r: expected 1..${state.n}`, { field: 'r' });
  return { kind: 'required', level };
}

function listedFor(values: ListKeysRequest['values']): Listed {
  if (values === 'heads') return 'heads';
  return values ? 'values' : 'keys';
}

export function partitionsOf({ state: { ownership } }: MembershipView, only?: number): readonly Partition[] {
  if (only === undefined) return ownership.map((_, index) => partition(index));
  if (only < ownership.length) return [partition(only)];
  throw new StoreError('bad-parameter', `partition: expected 0..${ownership.length - 1}`, { field: 'partition' });
}
