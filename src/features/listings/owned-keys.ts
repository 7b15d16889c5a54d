/** An owner's part of a listing. */

import type { NodeId, Partition } from '../../core/ids.ts';
import { ASCENDING } from '../../core/key-order.ts';
import { cutPage, inKeyOrder, laggingSources } from '../../core/key-page.ts';
import { bucketOfRange } from '../../core/key-range.ts';
import { sum } from '../../core/lists.ts';
import { defineMethod } from '../../platform/rpc/method.ts';
import type { CoordinatorDeps } from '../../replication/coordinator/coordinator-deps.ts';
import type { OwnerMethod, OwnerQueries } from '../../replication/coordinator/queries/owner-queries.ts';
import { IndexScan } from './index/index-scan.ts';
import type { KeyIndexes } from './index/key-indexes.ts';
import { type KeySource, SCAN_BYTES, type ScannedKey, SPREAD } from './key-source.ts';
import {
  hasContainers,
  isSmallPage,
  type ListRequest,
  type OwnedPage,
  type Position,
  readReply,
  readRequest,
  SMALL_PAGE_KEYS,
  witnessedIn,
  writeReply,
  writeRequest,
} from './list-request.ts';
import { PagePace } from './page-pace.ts';
import { PageValues } from './page-values.ts';
import { partitionsIn } from './partition-groups.ts';
import { PartitionScan } from './partition-scan.ts';
import { PartitionWalk } from './partition-walk.ts';

interface ScannedPage extends OwnedPage {
  readonly entries: readonly ScannedKey[];
}

export type ListMethod = OwnerMethod<ListRequest, OwnedPage>;

/** Asks an owner for one page of the keys in some of its partitions. Without `indexes`, this node scans them. */
export const listMethod = (indexes?: KeyIndexes): ListMethod => ({
  ...defineMethod('list', 30, { hasEpoch: true, isLong: true }),
  handle: (deps, request, withinMs) => whenDurable(deps, request, scanOwned(deps, request, withinMs, indexes)),
  writeRequest,
  readRequest,
  writeReply,
  readReply,
  workOf: ({ listed, partitions, witnessed, start }) => {
    const sent = witnessed?.length === partitions.length ? 'dots' : listed;
    return `${sent} of ${partitions.length === 1 ? 'one' : 'many'}${start === undefined ? '' : ' in turn'}`;
  },
});

/** Asks one owner. Undefined if it can read none of the partitions, or does not reply while the caller `waits`. */
export async function fetchPage(
  ownerQueries: OwnerQueries,
  owner: NodeId,
  request: ListRequest,
  timeoutMs: number,
  waits: 'until late' | 'until timeout',
  method = listMethod(),
): Promise<OwnedPage | undefined> {
  let page: OwnedPage | undefined;
  await ownerQueries.ask(method, {
    queries: [{ owners: [owner], missing: 1 }],
    timeoutMs,
    isSmall: isSmallPage(request),
    requestFor: () => request,
    accept(_owner, _batch, reply) {
      if (reply.partitions.length > 0) page = reply;
    },
    isOptional: () => waits === 'until late',
  });
  return page;
}

/** After these rounds, each reads twice as much as the last: one partition key may have all keys of the page. */
const EVEN_ROUNDS = 3;
/** A walk of at most so many partitions is short work, if its page is small. */
const FEW_PARTITIONS_MAX = 8;
/** To pass so many keys of an index costs less than to begin and end the scan of one partition. */
const PASSED_KEYS_PER_SCAN = 256;

/** Lists this node's keys in some of its partitions. Errors: conflict (as `Ownership.check`), storage-failed, overloaded. */
export async function scanOwned(
  deps: CoordinatorDeps,
  request: ListRequest,
  withinMs: number,
  indexes: KeyIndexes | undefined,
): Promise<OwnedPage> {
  const deadlineMs = deps.clock.monotonicMs() + withinMs;
  const isLong = !isShortPage(request, indexes);
  if (isLong) await deps.tickBudget.firstStep();
  const pace = new PagePace(deps, isLong, deadlineMs);
  const { start } = request;
  return start === undefined ? mergeSources(deps, request, pace, indexes) : inTurn(deps, request, start, pace, indexes);
}

/** Lists one partition after another. Where they have few keys, the index finds those without a scan of each. */
async function inTurn(
  deps: CoordinatorDeps,
  request: ListRequest,
  start: Position,
  pace: PagePace,
  indexes: KeyIndexes | undefined,
): Promise<OwnedPage> {
  const { partitions, range, limit, listed } = request;
  const bucket = indexedBucketOf(request);
  const index = bucket === undefined || start.boundary !== range.from ? undefined : indexes?.ifReady(bucket);
  const isPassed = index !== undefined && isCheaperToPass(index.size, request);
  if (isPassed || index?.fitsIntoPage(range, limit, listed)) {
    // The partitions are chosen to have somewhat more keys than the page.
    const all = await mergeSources(deps, isPassed ? { ...request, limit: 2 * limit } : request, pace, indexes);
    if (all.next === undefined) return firstInTurn(all, limit);
  }
  const page = await new PartitionWalk(deps, request, pace).pageFrom(start);
  if (indexes === undefined || bucket === undefined || partitions.length <= FEW_PARTITIONS_MAX) return page;
  // A walk counts towards an index only if that would have served it.
  const isSparse = page.next === undefined && 2 * page.entries.length < limit;
  if (isSparse || isCheaperToPass(indexes.estimatedKeys(bucket), request)) indexes.forListing(bucket);
  return page;
}

/** Whether to pass a whole index of so many keys. Not for values: those beyond the page would be read in vain. */
const isCheaperToPass = (keys: number, { partitions, listed }: ListRequest): boolean =>
  !hasContainers(listed) && keys <= PASSED_KEYS_PER_SCAN * partitions.length;

/** `all` has all keys of its partitions, in the order of keys. */
function firstInTurn(all: ScannedPage, limit: number): OwnedPage {
  const entries = all.entries.toSorted((a, b) => a.partition - b.partition);
  const [unfitting] = entries.splice(limit);
  return { ...all, entries, next: unfitting && ASCENDING.before(unfitting.key), nextPartition: unfitting?.partition };
}

/** Undefined if no index would help. */
const indexedBucketOf = ({ partitions, listed, range }: ListRequest): string | undefined =>
  partitions.length > 1 && listed !== 'buckets' ? bucketOfRange(range) : undefined;

/** Whether the page takes only about one read for each of a few keys. */
function isShortPage(request: ListRequest, indexes: KeyIndexes | undefined): boolean {
  const { partitions, limit, start } = request;
  if (limit > SMALL_PAGE_KEYS) return false;
  if (partitions.length === 1) return true;
  if (start !== undefined) return partitions.length <= FEW_PARTITIONS_MAX;
  const bucket = indexedBucketOf(request);
  const index = bucket === undefined ? undefined : indexes?.ifReady(bucket);
  return index !== undefined && limit * index.listedBytes <= SCAN_BYTES;
}

/**
 * A k-way merge of sources whose keys are in order: the bucket's index, and a scan of each partition that this lacks.
 * From each source it reads as many keys as it will probably need, and more where these were too few: 1.3 are read for
 * each listed key, as long as the page has several keys of each source.
 */
async function mergeSources(
  deps: CoordinatorDeps,
  request: ListRequest,
  pace: PagePace,
  indexes: KeyIndexes | undefined,
): Promise<ScannedPage> {
  const { limit, order, listed } = request;
  const { index, all } = sourcesOf(deps, request, indexes);
  let sources = all;
  const sharePerPartition = (SPREAD * limit) / sum(sources.map(({ partitions }) => partitions.length));
  let found = inKeyOrder(
    sources.map((source) => source.drain()),
    order,
  );
  for (let round = 1; ; round++) {
    const lagging = laggingSources(sources, found, request);
    if (lagging.length === 0 || (round > 1 && pace.isOver)) break;
    for (const source of lagging) {
      const share = Math.ceil(sharePerPartition * source.partitions.length) * 2 ** Math.max(0, round - EVEN_ROUNDS);
      // With a single source, the page needs exactly as many keys as are left.
      const work = source.advance(all.length === 1 ? limit - found.length : Math.min(limit, share));
      if (!pace.mustYieldAfter(work)) continue;
      await deps.tickBudget.nextStep();
      // The page makes progress only once every source has.
      if (round > 1 && pace.isOver) break;
    }
    found = inKeyOrder([found, ...lagging.map((source) => source.drain())], order);
    // The last round is verified below.
    if (laggingSources(sources, found, request).length > 0) sources = verified(sources);
  }
  const page = cutPage(found, sources, request);
  const values = new PageValues(deps, listed, pace.endMs);
  const unfitting = await values.add(page.entries);
  index?.notePage(values.bytes, values.count);
  const { entries } = values;
  // The scan reads only the outline of a large value, so damage within one has not shown until now.
  const partitions = partitionsIn(verified(sources));
  return {
    entries: partitions.length === request.partitions.length ? entries : keysOf(partitions, entries),
    next: unfitting === undefined ? page.next : order.before(unfitting),
    partitions,
  };
}

function sourcesOf(deps: CoordinatorDeps, request: ListRequest, indexes: KeyIndexes | undefined) {
  const isWitnessed = witnessedIn(request);
  const scansOf = (partitions: readonly Partition[]): readonly KeySource[] =>
    verified(partitions.map((partition) => new PartitionScan(deps, partition, request, isWitnessed(partition))));
  const bucket = indexedBucketOf(request);
  const index = bucket === undefined ? undefined : indexes?.forListing(bucket);
  if (index === undefined) return { index, all: scansOf(request.partitions) };
  const scan = new IndexScan(deps, index, request);
  if (scan.incomplete.length > 0) indexes?.complete(index);
  return { index, all: [...(scan.partitions.length > 0 ? [scan] : []), ...scansOf(scan.incomplete)] };
}

/** Without the sources that no longer serve any partition. */
function verified(sources: readonly KeySource[]): readonly KeySource[] {
  for (const source of sources) source.verify();
  return sources.filter(({ partitions }) => partitions.length > 0);
}

function keysOf(partitions: readonly Partition[], keys: readonly ScannedKey[]): readonly ScannedKey[] {
  const served = new Set(partitions);
  return keys.filter(({ partition }) => served.has(partition));
}

/** Returns the page once its keys are durable (rule reply-after-flush). */
export async function whenDurable(
  { store, replicas }: CoordinatorDeps,
  { epoch }: ListRequest,
  scan: Promise<OwnedPage>,
): Promise<OwnedPage> {
  const page = await scan;
  await store.durable(store.lastSequence, replicas.ownership.durability(epoch));
  return page;
}
