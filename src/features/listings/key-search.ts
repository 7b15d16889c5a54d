import { consistencyOf, isSloppyBucket } from '../../core/cluster/bucket-properties.ts';
import type { NodeId, ObjectKey, Partition } from '../../core/ids.ts';
import { isWithin, type QuorumLevel } from '../../core/quorum/quorum-spec.ts';
import { StoreError } from '../../platform/contracts/errors.ts';
import { endsWithin } from '../../platform/contracts/ports.ts';
import type { ListKeysRequest } from '../../replication/coordinator/api.ts';
import { type CoordinatorDeps, localZone, requireView } from '../../replication/coordinator/coordinator-deps.ts';
import type { ListExplanation } from '../../replication/coordinator/explanation.ts';
import type { OwnerQueries } from '../../replication/coordinator/queries/owner-queries.ts';
import { requireQuorum } from '../../replication/coordinator/routing/request-plan.ts';
import type { MembershipView } from '../../replication/membership/membership-view.ts';
import { ClockExchange, type LocalPartitions, type ReportedPage } from './clock-exchange.ts';
import { findDivergent } from './divergent-keys.ts';
import type { KeyIndexes } from './index/key-indexes.ts';
import { isSmallPage, type ListRequest, listedFor, type OwnedPage, type Position } from './list-request.ts';
import { GroupTally, type ListingQuorum } from './listing-quorum.ts';
import { chooseWay, type ListingWay } from './listing-way.ts';
import { fetchPage, type ListMethod, scanOwned, whenDurable } from './owned-keys.ts';
import { byService, firstOf, type Group, groupsOf, partitionsIn } from './partition-groups.ts';
import type { MergedPage, Round, Traversal } from './traversal/traversal.ts';

export interface ListingDeps extends CoordinatorDeps {
  readonly ownerQueries: OwnerQueries;
  /** The node's size limit of one value. */
  readonly valueBytes: number;
  readonly indexes: KeyIndexes;
  readonly listMethod: ListMethod;
}

/** How often a listing that could do without some owners checks whether they are still alive. */
const LIVENESS_POLL_MS = 50;
/** In this last part of its time, a listing does without optional owners, so that it can still read divergent keys. */
const RESERVED_SHARE = 0.1;

export interface Found extends MergedPage {
  /** False if too few owners of some partitions responded: their keys may be missing. */
  readonly isComplete: boolean;
  /** Whether some partition had fewer owners than a preferred quorum asks for. */
  readonly isDegraded: boolean;
  /** The keys on which owners differ, with the quorum for their reads. */
  readonly divergent: ReadonlyMap<ObjectKey, QuorumLevel>;
}

interface WantedPage extends Pick<ListRequest, 'epoch'> {
  readonly round: Round;
  readonly isSmall: boolean;
}

/**
 * Finds keys for one request, with one message to each owner for all its partitions.
 *
 * If `r > 1` and this node is an owner, it may first fetch the others' causal clocks ({@link chooseWay}). Where they
 * have no write that it lacks, it lists the partition alone.
 */
export class KeySearch {
  readonly quorum: ListingQuorum;
  readonly isEventual: boolean;
  private readonly responded = new Set<NodeId>();
  private readonly startMs: number;
  private readonly clocks: ClockExchange;
  /** The partitions whose owners differed in the last round. */
  private readonly differing = new Map<Partition, GroupTally>();
  private hasDiffered = false;
  private mayAskWitnesses: boolean;

  constructor(
    private readonly deps: ListingDeps,
    view: MembershipView,
    private readonly request: ListKeysRequest,
    readonly traversal: Traversal,
    /** Set if all keys that can be found have it. */
    private readonly partitionKey: ObjectKey | undefined,
  ) {
    this.isEventual = consistencyOf(view.state, request.bucket) === 'eventual';
    this.quorum = quorumOf(view, request);
    this.clocks = new ClockExchange(deps);
    this.mayAskWitnesses = request.values !== false;
    this.startMs = deps.clock.monotonicMs();
  }

  /** Errors: quorum-impossible or deadline-exceeded if no owner of any partition replies. */
  async firstPage(start: Position, limit: number): Promise<Found> {
    const found = await this.findPage(start, limit);
    if (found !== undefined) return found;
    const round = this.traversal.roundFrom(start, limit);
    if (!this.maySkip(round)) throw this.noReplyError();
    return { ...round.merge([]), isComplete: false, isDegraded: false, divergent: new Map() };
  }

  /**
   * A client that lists the partitions in turn would stop at an error, and miss the keys of all the others. But if this
   * node is among the silent owners of several, the next ones would fare no better.
   */
  private maySkip({ partitions }: Round): boolean {
    const { deps, request } = this;
    const isNamed = request.partition !== undefined;
    if (!isNamed && this.partitionKey !== undefined) return false;
    const view = requireView(deps);
    if (view.state.ownership.length === 1 || (isNamed && partitions?.length === 1)) return true;
    const own = new Set(view.partitionsOf(deps.self));
    return partitions !== undefined && !partitions.some((partition) => own.has(partition));
  }

  /** Undefined if no owner responds. */
  async findPage(start: Position, limit: number): Promise<Found | undefined> {
    if (this.isEventual && this.differing.size > 0) {
      this.hasDiffered = true;
      await this.clocks.fetch(this.differing, this.clocksMs);
    }
    this.differing.clear();
    const round = this.traversal.roundFrom(start, limit);
    const way = this.wayFor(round, limit);
    const found = await this.askOwners(round, limit, way);
    if (found === undefined) return undefined;
    if (!found.isComplete && this.mayAskWitnesses && hasDots(found)) {
      // Only a witness is left of some partition, so a read of its keys would miss the quorum too.
      this.mayAskWitnesses = false;
      return (await this.findPage(start, limit)) ?? found;
    }
    if (found.divergent.size <= way.divergentMax || this.isLate) return found;
    const second = await this.findPage(start, limit);
    return second?.isComplete === true && !second.isDegraded ? second : found;
  }

  private wayFor({ partitions }: Round, limit: number): ListingWay {
    const { isEventual, hasDiffered, request } = this;
    const partitionCount = partitions?.length ?? this.traversal.partitionCount;
    const index = this.deps.indexes.ifReady(request.bucket);
    return chooseWay({ isEventual, partitionCount, listed: listedFor(request.values), limit, index, hasDiffered });
  }

  private async askOwners(round: Round, limit: number, way: ListingWay): Promise<Found | undefined> {
    const { deps } = this;
    const only = round.partitions;
    const view = requireView(deps);
    const zone = localZone(deps, view);
    const isSmall = only !== undefined && isSmallPage({ partitions: only, limit });
    const wanted = { epoch: view.epoch, round, isSmall };
    const all = groupsOf(view, only).map(
      (group) => new GroupTally(group, this.quorum, deps.plans.plan(view, firstOf(group), false), zone),
    );
    const comparesClocks = way.isClocksFirst && all.some(({ missing }) => missing > 1);
    const asking = { timeoutMs: this.clocksMs, isSmall, isLive: (owner: NodeId) => this.isLive(owner) };
    const local = comparesClocks
      ? await this.clocks.takeLocal(view.epoch, all, asking)
      : { tallies: [], clocks: new Map() };
    const shared = all.filter(({ partitions }) => partitions.length > 0);
    const listingAlone = this.listAlone(local, wanted);
    const [own, ...queried] = await Promise.all([
      listingAlone,
      this.queryPages(shared, wanted),
      // This node may be late, or some partitions may have become unreadable here.
      listingAlone.then(() => this.queryPages(local.tallies, wanted)),
    ]);
    const [reported, tallies] = [queried.flat(), [...shared, ...local.tallies]];
    const pages = [...this.clocks.withoutOutdated(reported, shared), ...(own === undefined ? [] : [own])];
    if (pages.length === 0) return undefined;
    const page = round.merge(pages);
    const compared = findDivergent(page.entries, { tallies, reported, clocks: local.clocks }, deps.partitionOf);
    for (const { partition, tally } of compared.divergent) this.differing.set(partition, tally);
    const divergent = new Map(compared.divergent.map(({ key, tally }) => [key, tally.readLevel]));
    if (this.request.explain === true)
      for (const owner of tallies.flatMap(({ responded }) => [...responded])) this.responded.add(owner);
    const isComplete = tallies.every((tally) => tally.isComplete);
    const isDegraded = tallies.some((tally) => tally.isDegraded);
    return { entries: compared.entries, next: page.next, divergent, isComplete, isDegraded };
  }

  /** This node's page counts for the owners that have sent their clocks, too. `tallies` gains the parts of split groups. */
  private async listAlone({ tallies, clocks }: LocalPartitions, wanted: WantedPage): Promise<OwnedPage | undefined> {
    if (tallies.length === 0) return undefined;
    const { self, ownerQueries, indexes, listMethod } = this.deps;
    const request = this.requestFor(tallies, wanted);
    // If this node's disk hangs, the other owners must be asked in time. A long scan would take them just as long.
    const scan = scanOwned(this.deps, request, this.leftMs, indexes);
    await Promise.allSettled([scan]);
    const method = { ...listMethod, handle: () => whenDurable(this.deps, request, scan) };
    const page = await fetchPage(ownerQueries, self, request, this.leftMs, 'until late', method);
    const { served } = byService([...tallies], page?.partitions ?? [], (_, part) => tallies.push(part));
    for (const tally of served)
      for (const owner of [self, ...(clocks.get(firstOf(tally.partitions))?.keys() ?? [])]) tally.add(owner);
    return page;
  }

  /**
   * Queries as many owners of each group as must respond, and others in place of those that fail or are late. `tallies`
   * gains the parts of split groups.
   */
  private async queryPages(tallies: GroupTally[], wanted: WantedPage): Promise<ReportedPage[]> {
    if (tallies.every(({ missing }) => missing === 0)) return [];
    const pages: ReportedPage[] = [];
    let onComplete = (): void => {};
    const complete = new Promise<void>((resolve) => {
      onComplete = resolve;
    });
    const asking = this.deps.ownerQueries.ask(this.deps.listMethod, {
      queries: tallies,
      timeoutMs: this.leftMs,
      isSmall: wanted.isSmall,
      requestFor: (batch, seconding) => this.requestFor(batch, wanted, this.witnessedOf(seconding)),
      accept(owner, batch, page, onSplit) {
        const { served, omitted } = byService(batch, page.partitions, (tally, part) => {
          tallies.push(part);
          onSplit(tally, part);
        });
        for (const tally of omitted) tally.dismiss(owner);
        if (served.every(({ missing }) => missing === 0)) return;
        for (const tally of served) tally.add(owner);
        pages.push({ ...page, owner });
        if (tallies.every(({ isComplete, owners }) => isComplete || owners.length === 0)) onComplete();
      },
    });
    if (this.quorum.kind === 'required') await this.waitForQuorum(pages, asking);
    else {
      await Promise.race([asking, complete]);
      await this.waitForLiveOwners(tallies, asking);
    }
    // No further owner is asked, and later replies are ignored.
    for (const tally of tallies) tally.missing = 0;
    return pages;
  }

  /** If witnesses have replied but others hang, the last part of the time is left to ask the witnesses for values. */
  private async waitForQuorum(pages: readonly OwnedPage[], asking: Promise<void>): Promise<void> {
    const untilLateMs = this.leftMs - RESERVED_SHARE * this.request.timeoutMs;
    const isLate = this.mayAskWitnesses && untilLateMs > 0 && !(await endsWithin(this.deps.clock, untilLateMs, asking));
    if (!isLate || !pages.some(hasDots)) await asking;
  }

  /**
   * Live owners get nearly all of the listing's time: they, and this node, are busiest just after it has returned. A
   * suspect gets one poll interval, because its heartbeats may only be waiting for this node to read them.
   */
  private async waitForLiveOwners(tallies: readonly GroupTally[], asking: Promise<void>): Promise<void> {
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

  /**
   * The best owner sends values, and so does each that replaces another. There are no witnesses once the clocks may
   * discard a page: if that one had the values, each key would take a read.
   */
  private witnessedOf(seconding: readonly GroupTally[]): Group {
    if (!this.mayAskWitnesses || this.clocks.mayDiscard) return [];
    return partitionsIn(seconding.filter(({ allowsWitnesses }) => allowsWitnesses));
  }

  private requestFor(pending: readonly GroupTally[], { epoch, round }: WantedPage, witnessed: Group = []): ListRequest {
    const { partitions, range, limit, order, start } = round.scopeOf(partitionsIn(pending));
    return { epoch, partitions, range, limit, order, listed: listedFor(this.request.values), start, witnessed };
  }

  explain({ epoch }: MembershipView): ListExplanation {
    const responded = [...this.responded].sort();
    return { kind: 'list', coordinator: this.deps.self, epoch, partitions: this.traversal.partitionCount, responded };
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

const hasDots = ({ entries }: Pick<OwnedPage, 'entries'>): boolean => entries.some(({ dot }) => dot !== undefined);

/** Owners get this fraction of the remaining time to send their clocks, up to the maximum. */
const CLOCKS_TIME_DIVISOR = 4;
const CLOCKS_MS_MAX = 1000;

/** The request's `r`, or else the bucket's, which a sloppy bucket only prefers (rule strict-buckets). Errors: bad-parameter. */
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
