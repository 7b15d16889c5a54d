import { StoreError, tryStore } from '../../contracts/errors.ts';
import { endsWithin } from '../../contracts/ports.ts';
import type { KeyApi, ListedEntry, ListKeysRequest, ListKeysResult } from '../../coordinator/api.ts';
import { type CoordinatorDeps, localZone, requireView } from '../../coordinator/coordinator-deps.ts';
import type { ListExplanation } from '../../coordinator/explanation.ts';
import { missedConversion, requireClientView } from '../../coordinator/outdated-view.ts';
import type { OwnerQueries } from '../../coordinator/queries/owner-queries.ts';
import { requireQuorum } from '../../coordinator/routing/request-plan.ts';
import { contextOfRead, visibleSiblings } from '../../coordinator/visible-siblings.ts';
import { sameSiblings } from '../../core/causality/container.ts';
import { type DotSet, hasDot, isSubset } from '../../core/causality/dot-set.ts';
import { touchIn } from '../../core/causality/touch.ts';
import { consistencyOf, isSloppyBucket } from '../../core/cluster/bucket-properties.ts';
import { bucketOf, keyOf, type NodeId, type ObjectKey, type Partition, partition } from '../../core/ids.ts';
import { type KeyOrder, keyOrder } from '../../core/key-order.ts';
import { type KeyPage, mergePages } from '../../core/key-page.ts';
import { ALL_KEYS, type KeyRange, keyRange } from '../../core/key-range.ts';
import { groupedBy } from '../../core/lists.ts';
import { isWithin, type QuorumLevel } from '../../core/quorum/quorum-spec.ts';
import { sharedPartitionKey } from '../../core/ring/partition-key.ts';
import { pagedHeadIn } from '../../core/versions/version.ts';
import type { MembershipView } from '../../membership/membership-view.ts';
import { checkNotDeleting } from '../../replica/deleted-buckets.ts';
import { withoutHeads } from '../collections/pages/whole-value.ts';
import { LIST_CHANGES } from './changed-keys.ts';
import { openListCursor, sealListCursor } from './cursors.ts';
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
} from './owned-keys.ts';

export interface ListingDeps extends CoordinatorDeps {
  readonly ownerQueries: OwnerQueries;
  /** The node's size limit of one value. */
  readonly valueBytes: number;
}

/** Maximum number of concurrent reads of keys on which owners differ: their values may be large. */
const READS_MAX = 16;
/** How often a listing that could do without some owners checks whether they are still alive. */
const LIVENESS_POLL_MS = 50;
/** In this last part of its time, a listing does without optional owners, so that it can still read divergent keys. */
const RESERVED_SHARE = 0.1;

/**
 * Lists keys in byte order or its reverse, merged from `r` live owners of each partition. Keys on which they differ get
 * a quorum read: one owner may have missed the write, or the other the delete. So does a paged value that is to be
 * shown: the pages of one owner's version may be gone.
 */
export async function listKeys(
  deps: ListingDeps,
  keys: Pick<KeyApi, 'get'>,
  request: ListKeysRequest,
): Promise<ListKeysResult> {
  const { bucket, cursor, limit, values } = request;
  const view = requireClientView(deps);
  const macOf = deps.tokenMac(view);
  const order = keyOrder(request.reverse);
  const whole = keyRange(bucket, request);
  const range = cursor === undefined ? whole : order.rest(whole, openListCursor(bucket, cursor, order, macOf));
  checkNotDeleting(view.state, bucket);
  const search = new KeySearch(deps, view, request, sharedPartitionKey(whole));
  const { quorum, isEventual } = search;
  const { isComplete, isDegraded, ...page } = await search.find(range, limit);
  const needsPages = (entry: ListedKey): boolean => values === true && !isEventual && hasPagedValue(entry);
  const isRequired = quorum.kind === 'required';
  const mayRead = isComplete || !isRequired;
  const divergent = page.entries.filter((entry) => needsPages(entry) || (mayRead && search.divergent.has(entry.key)));
  const read = await readAll(keys, divergent, search, values === true ? deps.valueBytes : undefined);
  const unread = divergent.find(({ key }) => !read.has(key));
  // Keys that there was no time to read are left to the next page, unless this one would then make no progress.
  const isCut = unread !== undefined && search.isLate && unread !== page.entries[0];
  const entries = isCut ? page.entries.slice(0, page.entries.indexOf(unread)) : page.entries;
  const next = isCut ? order.before(unread.key) : page.next;
  const hasReadAll = isCut || unread === undefined;
  return {
    entries: entries.flatMap((entry) => {
      const found = read.get(entry.key);
      if (found === undefined) return needsPages(entry) ? [] : listedEntry(deps, view, entry);
      return found.siblings.length === 0 ? [] : { key: keyOf(entry.key), ...(values ? { found } : {}) };
    }),
    cursor: next && sealListCursor(bucket, next, order, macOf),
    isComplete: isComplete && (hasReadAll || !isRequired),
    ...(!isRequired && (isDegraded || !hasReadAll) && { isDegraded: true }),
    ...(request.explain === true && { explanation: search.explain(view) }),
  };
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

/** Omits the keys whose read fails. It ends at the deadline, and at the first failure unless the quorum is required. */
async function readAll(
  keys: Pick<KeyApi, 'get'>,
  entries: readonly ListedKey[],
  search: KeySearch,
  valueBytes: number | undefined,
): Promise<ReadonlyMap<ObjectKey, ListedEntry['found']>> {
  const { quorum, divergent } = search;
  const read = new Map<ObjectKey, ListedEntry['found']>();
  for (let at = 0; at < entries.length; at += READS_MAX) {
    const timeoutMs = search.leftMs;
    if (timeoutMs < 1 || (quorum.kind === 'preferred' && read.size < at)) break;
    const reads = entries.slice(at, at + READS_MAX).map(async ({ key }) => {
      const found = await readFrom(keys, key, divergent.get(key) ?? quorum.level, timeoutMs, valueBytes);
      if (found !== undefined) read.set(key, found);
    });
    await Promise.all(reads);
  }
  return read;
}

function listedFor(values: ListKeysRequest['values']): Listed {
  if (values === 'heads') return 'heads';
  return values ? 'values' : 'keys';
}

const hasPagedValue = ({ container }: ListedKey): boolean =>
  container?.siblings.some(({ version }) => pagedHeadIn(version) !== undefined) === true;

/** Undefined if too few owners respond. Without `valueBytes`, it reads no pages. */
async function readFrom(
  keys: Pick<KeyApi, 'get'>,
  key: ObjectKey,
  r: QuorumLevel,
  timeoutMs: number,
  valueBytes: number | undefined,
): Promise<ListedEntry['found']> {
  try {
    const found = await keys.get({ bucket: bucketOf(key), key: keyOf(key), timeoutMs, r, sloppy: false, paged: true });
    return await withoutHeads(found, valueBytes);
  } catch (error) {
    if (error instanceof StoreError) return undefined;
    throw error;
  }
}

export function partitionsOf({ state: { ownership } }: MembershipView, only?: number): readonly Partition[] {
  if (only === undefined) return ownership.map((_, index) => partition(index));
  if (only < ownership.length) return [partition(only)];
  throw new StoreError('bad-parameter', `partition: expected 0..${ownership.length - 1}`, { field: 'partition' });
}

export function listedEntry(deps: CoordinatorDeps, view: MembershipView, { key, container }: ListedKey): ListedEntry {
  if (container === undefined) return { key: keyOf(key) };
  const error = missedConversion(deps, view, key, container);
  if (error !== undefined) throw error;
  const siblings = visibleSiblings(deps, key, container.siblings);
  // Writes to linearizable buckets have no context.
  const hasFencingToken = siblings[0]?.fencingToken !== undefined;
  const token = hasFencingToken ? '' : contextOfRead(deps, view, key, container, siblings);
  return { key: keyOf(key), found: { context: token, siblings } };
}

interface Found extends KeyPage<ListedKey> {
  /** False if too few owners of some partitions responded: their keys may be missing. */
  readonly isComplete: boolean;
  /** Whether some partition had fewer owners than a preferred quorum asks for. */
  readonly isDegraded: boolean;
}

type WantedPage = Pick<ListRequest, 'epoch' | 'range' | 'limit'>;

/** The causal clocks of other owners, by partition. */
type Clocks = ReadonlyMap<Partition, ReadonlyMap<NodeId, DotSet>>;

/**
 * Finds keys for one request, with one message to each owner for all its partitions.
 *
 * If `r > 1` and this node is an owner, it first fetches the others' causal clocks. Where they have no write that it
 * lacks, it lists the partition alone. Not in linearizable buckets: there, a local tombstone may never be chosen.
 */
class KeySearch {
  readonly quorum: ListingQuorum;
  readonly isEventual: boolean;
  private readonly partitions: readonly Partition[];
  private readonly isSmall: boolean;
  private readonly responded = new Set<NodeId>();
  private readonly order: KeyOrder;
  private readonly startMs: number;
  /** The keys on which owners differ, with the quorum for their reads. */
  readonly divergent = new Map<ObjectKey, QuorumLevel>();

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
    this.isSmall = isSmallPage({ partitions: this.partitions, limit: request.limit });
    this.order = keyOrder(request.reverse);
    this.startMs = deps.clock.monotonicMs();
  }

  /**
   * Continues until it has `limit` entries, or half of the time is over. With values, it stops at the first page
   * that has any, since owners limit the bytes of a page. Errors: quorum-impossible or deadline-exceeded if no owner
   * of any partition replies.
   */
  async find(range: KeyRange, limit: number): Promise<Found> {
    let found = await this.findPage(range, limit);
    // A client that lists the partitions one by one would stop at an error, and miss the keys of all the others.
    const isPartOfScan = this.request.partition !== undefined || (this.partitions.length === 1 && !this.partitionKey);
    if (found === undefined && isPartOfScan)
      return { entries: [], next: undefined, isComplete: false, isDegraded: false };
    if (found === undefined) throw this.noReplyError();
    const wanted = this.request.values ? 1 : limit;
    while (found.next !== undefined && found.entries.length < wanted && this.leftMs > this.request.timeoutMs / 2) {
      const rest = await this.findPage(this.order.rest(range, found.next), limit - found.entries.length);
      // These owners have had less time. The next request gives them all of it.
      if (rest === undefined || (found.isComplete && !rest.isComplete) || (rest.isDegraded && !found.isDegraded)) break;
      found = { ...found, entries: [...found.entries, ...rest.entries], next: rest.next };
    }
    return found;
  }

  /** Undefined if no owner responds. */
  private async findPage(range: KeyRange, limit: number): Promise<Found | undefined> {
    const { plans } = this.deps;
    const view = requireView(this.deps);
    const zone = localZone(this.deps, view);
    const wanted = { epoch: view.epoch, range, limit };
    const tallies = this.partitions.map(
      (one) => new PartitionTally(one, this.quorum, plans.plan(view, one, false), zone),
    );
    const asksSeveral = tallies.some(({ missing }) => missing > 1);
    const clocks = asksSeveral && this.isEventual ? await this.locallyListable(view, tallies) : NO_CLOCKS;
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
    const pages = own === undefined ? reported : [...reported, own];
    if (pages.length === 0) return undefined;
    const page = mergePages(pages, { limit, order: this.order });
    if (tallies.some(({ count }) => count > 1)) this.recordDivergent(page.entries, tallies, reported, clocks);
    if (this.request.explain === true)
      for (const owner of tallies.flatMap(({ responded }) => [...responded])) this.responded.add(owner);
    const isComplete = tallies.every((tally) => tally.isComplete);
    return { ...page, isComplete, isDegraded: tallies.some((tally) => tally.isDegraded) };
  }

  /** This node's page counts for the owners that have sent their clocks, too. */
  private async listAlone(
    tallies: readonly PartitionTally[],
    clocks: Clocks,
    wanted: WantedPage,
  ): Promise<OwnedPage | undefined> {
    if (tallies.length === 0) return undefined;
    const { self, ownerQueries } = this.deps;
    // If this node's disk hangs, the other owners must be asked in time.
    const page = await fetchPage(ownerQueries, self, this.requestFor(tallies, wanted), this.leftMs, 'until late');
    const listed = new Set(page?.partitions);
    for (const tally of tallies)
      if (listed.has(tally.partition))
        for (const owner of [self, ...(clocks.get(tally.partition)?.keys() ?? [])]) tally.add(owner);
    return page;
  }

  /** Queries as many owners of each partition as must respond, and others in place of those that fail or are late. */
  private async queryPages(tallies: readonly PartitionTally[], wanted: WantedPage): Promise<OwnedPage[]> {
    if (tallies.every(({ missing }) => missing === 0)) return [];
    const pages: OwnedPage[] = [];
    let onComplete = (): void => {};
    const complete = new Promise<void>((resolve) => {
      onComplete = resolve;
    });
    const asking = this.deps.ownerQueries.ask(LIST_KEYS, {
      queries: tallies,
      timeoutMs: this.leftMs,
      isSmall: this.isSmall,
      requestFor: (batch) => this.requestFor(batch, wanted),
      accept(owner, batch, page) {
        const listed = new Set(page.partitions);
        const served = batch.filter(({ partition }) => listed.has(partition));
        for (const tally of batch) if (!listed.has(tally.partition)) tally.dismiss(owner);
        if (served.every(({ missing }) => missing === 0)) return;
        for (const tally of served) tally.add(owner);
        pages.push(page);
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
  private async locallyListable({ epoch, state }: MembershipView, tallies: readonly PartitionTally[]): Promise<Clocks> {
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
      timeoutMs: Math.min(CLOCKS_MS_MAX, this.leftMs / CLOCKS_TIME_DIVISOR),
      isSmall: this.isSmall,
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
      return own !== undefined && [...received.values()].every((clock) => isSubset(clock, own));
    });
    return new Map(upToDate.map(({ partition, received }) => [partition, received]));
  }

  /** `reported`: the pages of partitions that this node has not listed alone. Each reaches at least as far as `entries`. */
  private recordDivergent(
    entries: readonly ListedKey[],
    tallies: readonly PartitionTally[],
    reported: readonly OwnedPage[],
    clocks: Clocks,
  ): void {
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
      if (isDivergent) this.divergent.set(entry.key, tally.readLevel);
    }
  }

  explain({ epoch }: MembershipView): ListExplanation {
    const responded = [...this.responded].sort();
    return { kind: 'list', coordinator: this.deps.self, epoch, partitions: this.partitions.length, responded };
  }

  get leftMs(): number {
    return this.startMs + this.request.timeoutMs - this.deps.clock.monotonicMs();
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
 * plus some standard deviations. If there are more after all, the page is shorter.
 */
function shareOf(limit: number, fraction: number): number {
  return Math.min(limit, Math.ceil(limit * fraction + DEVIATIONS * Math.sqrt(limit * fraction * (1 - fraction))));
}
