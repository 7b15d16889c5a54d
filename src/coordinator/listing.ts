import { sameSiblings } from '../core/causality/container.ts';
import { type DotSet, hasDot, isSubset } from '../core/causality/dot-set.ts';
import { touchIn } from '../core/causality/touch.ts';
import { consistencyOf } from '../core/cluster/bucket-properties.ts';
import { bucketOf, type Epoch, keyOf, type ObjectKey, type Partition, partition } from '../core/ids.ts';
import { type KeyOrder, keyOrder } from '../core/key-order.ts';
import { type KeyPage, mergePages } from '../core/key-page.ts';
import { ALL_KEYS, type KeyRange, keyRange } from '../core/key-range.ts';
import type { TokenMac } from '../core/kinds/context-token.ts';
import { pagedHeadIn } from '../core/kinds/version.ts';
import { resolveLevel } from '../core/quorum/quorum-spec.ts';
import { StoreError } from '../errors.ts';
import type { MembershipView } from '../membership/membership-view.ts';
import { readableClock } from '../replica/changed-keys.ts';
import { checkNotDeleting } from '../replica/deleted-buckets.ts';
import {
  hasContainers,
  type Listed,
  type ListedKey,
  type ListRequest,
  type OwnedPage,
} from '../replica/key-listing.ts';
import type { KeyApi, ListedEntry, ListKeysRequest, ListKeysResult } from './api.ts';
import { type ClusterDeps, type CoordinatorDeps, requireView, type StorageDeps } from './coordinator-deps.ts';
import { openListCursor, sealListCursor } from './cursors.ts';
import { CHANGES, LIST, type OwnerQueries } from './owner-queries.ts';
import { withoutHeads } from './pages/whole-value.ts';
import type { PartitionQuery } from './query-machine.ts';
import { contextOfRead, visibleSiblings } from './visible-siblings.ts';

export interface ListingDeps extends CoordinatorDeps {
  readonly ownerQueries: OwnerQueries;
  /** The node's size limit of one value. */
  readonly valueBytes: number;
}

/** Maximum number of concurrent reads of keys on which owners differ: their values may be large. */
const READS_MAX = 16;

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
  const { bucket, cursor, limit, values, timeoutMs } = request;
  const view = requireView(deps);
  const macOf = deps.tokenMac(view);
  const order = keyOrder(request.reverse);
  const whole = keyRange(bucket, request);
  const range = cursor === undefined ? whole : order.rest(whole, boundaryIn(bucket, cursor, order, macOf));
  checkNotDeleting(view.state, bucket);
  const isEventual = consistencyOf(view.state, bucket) === 'eventual';
  const r = resolveLevel(request.r ?? (isEventual ? 1 : 'quorum'), view.state.n);
  if (r === undefined) throw new StoreError('bad-parameter', `r: expected 1..${view.state.n}`, { field: 'r' });
  const partitions = partitionsOf(view, request.partition);
  const search = new KeySearch(deps, listedFor(values), timeoutMs, r, partitions, order, isEventual);
  const { entries, next, isComplete } = await search.find(range, limit);
  const needsPages = (entry: ListedKey): boolean => values === true && !isEventual && hasPagedValue(entry);
  const divergent = entries.filter((entry) => needsPages(entry) || (isComplete && search.isDivergent(entry)));
  const valueBytes = values === true ? deps.valueBytes : undefined;
  const read = new Map<ObjectKey, ListedEntry['found']>();
  for (let at = 0; at < divergent.length; at += READS_MAX) {
    const some = divergent.slice(at, at + READS_MAX);
    await Promise.all(
      some.map(async ({ key }) => read.set(key, await readFrom(keys, key, r, search.leftMs, valueBytes))),
    );
  }
  return {
    entries: entries.flatMap((entry) => {
      const found = read.get(entry.key);
      if (found === undefined) return needsPages(entry) ? [] : listedEntry(deps, view, entry);
      return found.siblings.length === 0 ? [] : { key: keyOf(entry.key), ...(values ? { found } : {}) };
    }),
    cursor: next && sealListCursor(bucket, next, order, macOf),
    isComplete: isComplete && divergent.every(({ key }) => read.get(key) !== undefined),
  };
}

/** Errors: bad-parameter. */
function boundaryIn(bucket: string, cursor: string, order: KeyOrder, macOf: TokenMac): ObjectKey {
  const boundary = openListCursor(bucket, cursor, order, macOf);
  if (boundary !== undefined) return boundary;
  const isOfOtherOrder = openListCursor(bucket, cursor, keyOrder(!order.isReverse), macOf) !== undefined;
  const detail = isOfOtherOrder
    ? `the cursor continues a listing with reverse=${!order.isReverse}: expected the same direction on every page`
    : 'the cursor is not from this bucket';
  throw new StoreError('bad-parameter', detail, { field: 'cursor' });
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
  r: number,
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

export function partitionsOf({ state: { ownership } }: MembershipView, only: number | undefined): readonly Partition[] {
  if (only === undefined) return ownership.map((_, index) => partition(index));
  if (only < ownership.length) return [partition(only)];
  throw new StoreError('bad-parameter', `partition: expected 0..${ownership.length - 1}`, { field: 'partition' });
}

export function listedEntry(deps: CoordinatorDeps, view: MembershipView, { key, container }: ListedKey): ListedEntry {
  if (container === undefined) return { key: keyOf(key) };
  const siblings = visibleSiblings(deps, key, container.siblings);
  // Writes to linearizable buckets have no context.
  const hasFencingToken = siblings[0]?.fencingToken !== undefined;
  const token = hasFencingToken ? '' : contextOfRead(deps, view, key, container, siblings);
  return { key: keyOf(key), found: { context: token, siblings } };
}

interface Found extends KeyPage<ListedKey> {
  /** False if too few owners of some partitions responded: their keys may be missing. */
  readonly isComplete: boolean;
}

interface PendingPartition extends PartitionQuery {
  readonly partition: Partition;
}

/**
 * Finds keys for one request, with one message to each owner for all its partitions.
 *
 * If `r > 1` and this node is an owner, it first fetches the others' causal clocks. Where they have no write that it
 * lacks, it lists the partition alone. Not in linearizable buckets: there, a local tombstone may never be chosen.
 */
export class KeySearch {
  private readonly startMs: number;
  /** The entries that owners have sent for each key. Only kept if several owners must respond. */
  private readonly reported = new Map<ObjectKey, ListedKey[]>();
  /** Keys with values that this node has listed alone, and another owner does not have yet. */
  private readonly recent = new Set<ObjectKey>();

  constructor(
    private readonly deps: ListingDeps,
    private readonly listed: Listed,
    private readonly timeoutMs: number,
    /** How many owners of each partition must respond. */
    private readonly required: number,
    private readonly partitions: readonly Partition[],
    private readonly order: KeyOrder,
    private readonly mayListLocally = true,
  ) {
    this.startMs = deps.clock.monotonicMs();
  }

  /**
   * Continues until it has `limit` entries, or half of the time is over. Values come in one small page. Errors:
   * quorum-impossible or deadline-exceeded if no owner of any partition replies.
   */
  async find(range: KeyRange, limit: number): Promise<Found> {
    let found = await this.findPage(range, limit);
    // A client that lists all partitions must get the others.
    if (found === undefined && this.partitions.length === 1) return { entries: [], next: undefined, isComplete: false };
    if (found === undefined) throw this.noReplyError();
    while (
      found.next !== undefined &&
      found.entries.length < this.entriesWanted(limit) &&
      this.leftMs > this.timeoutMs / 2
    ) {
      const rest = await this.findPage(this.order.rest(range, found.next), limit - found.entries.length);
      if (rest === undefined) break;
      const isComplete: boolean = found.isComplete && rest.isComplete;
      found = { entries: [...found.entries, ...rest.entries], next: rest.next, isComplete };
    }
    return found;
  }

  private entriesWanted(limit: number): number {
    return hasContainers(this.listed) ? 1 : limit;
  }

  isDivergent({ key, container }: ListedKey): boolean {
    const reported = this.reported.get(key);
    if (reported === undefined) return this.recent.has(key);
    if (reported.length < this.required) return true;
    return container !== undefined && reported.some((one) => one.container && !sameSiblings(one.container, container));
  }

  /** Undefined if no owner responds. */
  private async findPage(range: KeyRange, limit: number): Promise<Found | undefined> {
    const view = requireView(this.deps);
    const pending = this.partitions.map((partition): PendingPartition => {
      const owners = this.deps.plans.plan(view, partition, false).contacts.map(({ node }) => node.id);
      return { partition, owners, missing: this.required };
    });
    const clocks = this.required === 1 || !this.mayListLocally ? NO_CLOCKS : await this.locallyListable(view, pending);
    const pages: OwnedPage[] = [];
    const local = pending.filter(({ partition }) => clocks.has(partition));
    const alone = local.map(({ partition }) => ({ partition, owners: [this.deps.self], missing: 1 }));
    const [reported, [own]] = await Promise.all([
      this.queryPages(view, without(pending, local), range, limit),
      this.queryPages(view, alone, range, limit),
    ]);
    pages.push(...reported);
    if (own !== undefined) {
      pages.push(own);
      for (const one of local) if (own.partitions.includes(one.partition)) one.missing = 0;
    }
    // Some partitions may have become unreadable on this node.
    const left = local.filter(({ missing }) => missing > 0);
    if (left.length > 0) pages.push(...(await this.queryPages(view, left, range, limit)));
    if (pages.length === 0) return undefined;
    const page = mergePages(pages, { limit, order: this.order });
    if (this.required > 1) for (const one of pages) if (one !== own) this.recordReported(one.entries, page.next);
    if (own !== undefined) this.recordRecent(own, clocks);
    return { ...page, isComplete: pending.every(({ missing }) => missing === 0) };
  }

  /** Queries as many owners of each partition as must respond, and others in place of those that fail or are late. */
  private async queryPages(
    view: MembershipView,
    pending: readonly PendingPartition[],
    range: KeyRange,
    limit: number,
  ): Promise<readonly OwnedPage[]> {
    const pages: OwnedPage[] = [];
    await this.deps.ownerQueries.ask(LIST, {
      queries: pending,
      timeoutMs: this.leftMs,
      requestFor: (batch) => this.requestFor(view, batch, range, limit),
      accept(_owner, batch, page) {
        const served = new Set(page.partitions);
        const settled = batch.filter(({ partition, missing }) => missing > 0 && served.has(partition));
        for (const one of settled) one.missing--;
        if (settled.length > 0) pages.push(page);
      },
    });
    return pages;
  }

  private requestFor(
    view: MembershipView,
    pending: readonly PendingPartition[],
    range: KeyRange,
    limit: number,
  ): ListRequest {
    const share = shareOf(limit, pending.length / this.partitions.length);
    const partitions = pending.map(({ partition }) => partition);
    return { epoch: view.epoch, partitions, range, limit: share, order: this.order, listed: this.listed };
  }

  /** Returns the partitions that this node can list alone, with the clocks of the other owners that count. */
  private async locallyListable(
    { epoch }: MembershipView,
    pending: readonly PendingPartition[],
  ): Promise<ReadonlyMap<Partition, readonly DotSet[]>> {
    const { self, ownerQueries } = this.deps;
    const queries = pending
      .filter(({ owners }) => owners[0] === self && owners.length >= this.required)
      .map(({ partition, owners }) => ({
        partition,
        clock: undefined,
        missing: this.required - 1,
        owners: owners.slice(1),
      }));
    const known = new Map<Partition, DotSet[]>();
    await ownerQueries.ask(CHANGES, {
      queries,
      timeoutMs: this.leftMs / CLOCKS_TIME_DIVISOR,
      // Without a clock of this node, they only send theirs, and no keys.
      requestFor: (positions) => ({ epoch, range: ALL_KEYS, positions }),
      accept(_owner, batch, changes) {
        const clocks = new Map(changes.map(({ partition, clock }) => [partition, clock]));
        for (const query of batch) {
          const clock = clocks.get(query.partition);
          if (clock === undefined || query.missing === 0) continue;
          query.missing--;
          known.set(query.partition, [...(known.get(query.partition) ?? []), clock]);
        }
      },
    });
    for (const [partition, clocks] of known) {
      const own = localClock(this.deps, epoch, partition);
      const isBehind = own === undefined || clocks.some((clock) => !isSubset(clock, own));
      if (isBehind || clocks.length < this.required - 1) known.delete(partition);
    }
    return known;
  }

  /** Records keys that another owner does not have yet. Their quorum read sends them there. */
  private recordRecent({ entries }: OwnedPage, clocks: ReadonlyMap<Partition, readonly DotSet[]>): void {
    for (const { key, container } of entries) {
      if (container === undefined) continue;
      const others = clocks.get(this.deps.partitionOf(key)) ?? [];
      const writes = container.siblings.map(({ dot, version }) => touchIn(version)?.dot ?? dot);
      if (writes.some((dot) => others.some((clock) => !hasDot(clock, dot)))) this.recent.add(key);
    }
  }

  /** Records the entries of the page. Owners will send later entries again. */
  private recordReported(entries: readonly ListedKey[], next: ObjectKey | undefined): void {
    for (const entry of entries) {
      if (next !== undefined && !this.order.isBefore(entry.key, next)) return;
      const reported = this.reported.get(entry.key);
      if (reported === undefined) this.reported.set(entry.key, [entry]);
      else reported.push(entry);
    }
  }

  get leftMs(): number {
    return this.startMs + this.timeoutMs - this.deps.clock.monotonicMs();
  }

  private noReplyError(): StoreError {
    const code = this.leftMs > 0 ? 'quorum-impossible' : 'deadline-exceeded';
    return new StoreError(code, 'no owner of any partition has responded', { retryable: true });
  }
}

const NO_CLOCKS: ReadonlyMap<Partition, readonly DotSet[]> = new Map();
/** Owners get this fraction of the remaining time to send their clocks. */
const CLOCKS_TIME_DIVISOR = 4;

function localClock(deps: ClusterDeps & StorageDeps, epoch: Epoch, partition: Partition): DotSet | undefined {
  try {
    return readableClock(deps, epoch, partition);
  } catch (error) {
    if (error instanceof StoreError) return undefined;
    throw error;
  }
}

const without = (
  pending: readonly PendingPartition[],
  others: readonly PendingPartition[],
): readonly PendingPartition[] => (others.length === 0 ? pending : pending.filter((one) => !others.includes(one)));

const DEVIATIONS = 4;

/**
 * A likely upper bound for how many of the first `limit` keys are in this fraction of the partitions: the binomial mean
 * plus some standard deviations. If there are more after all, the page is shorter.
 */
function shareOf(limit: number, fraction: number): number {
  return Math.min(limit, Math.ceil(limit * fraction + DEVIATIONS * Math.sqrt(limit * fraction * (1 - fraction))));
}
