/** An owner's part of a listing. */

import type { NodeId, Partition } from '../../core/ids.ts';
import { cutPage, inKeyOrder, laggingSources } from '../../core/key-page.ts';
import { bucketOfRange } from '../../core/key-range.ts';
import { sum } from '../../core/lists.ts';
import { StoreError } from '../../platform/contracts/errors.ts';
import { defineMethod } from '../../platform/rpc/method.ts';
import type { CoordinatorDeps } from '../../replication/coordinator/coordinator-deps.ts';
import type { OwnerMethod, OwnerQueries } from '../../replication/coordinator/queries/owner-queries.ts';
import { IndexScan } from './index/index-scan.ts';
import type { KeyIndexes } from './index/key-indexes.ts';
import { type KeySource, SCAN_BYTES, type ScannedKey, YIELD_ENTRIES } from './key-source.ts';
import {
  isSmallPage,
  type ListRequest,
  type OwnedPage,
  readReply,
  readRequest,
  SMALL_PAGE_KEYS,
  witnessedIn,
  writeReply,
  writeRequest,
} from './list-request.ts';
import { PageValues } from './page-values.ts';
import { partitionsIn } from './partition-groups.ts';
import { PartitionScan } from './partition-scan.ts';

export type ListMethod = OwnerMethod<ListRequest, OwnedPage>;

/** Asks an owner for one page of the keys in some of its partitions. Without `indexes`, this node scans them. */
export const listMethod = (indexes?: KeyIndexes): ListMethod => ({
  ...defineMethod('list', 30, { hasEpoch: true, isLong: true }),
  handle: (deps, request, withinMs) => whenDurable(deps, request, scanOwned(deps, request, withinMs, indexes)),
  writeRequest,
  readRequest,
  writeReply,
  readReply,
  workOf: ({ listed, partitions, witnessed }) =>
    `${witnessed?.length === partitions.length ? 'dots' : listed} of ${partitions.length === 1 ? 'one' : 'many'}`,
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

/** A partition is scanned for this many times its share of a page, since keys are not spread evenly. */
const SPREAD = 1.25;
/** After these rounds, each reads twice as much as the last: one partition key may have all keys of the page. */
const EVEN_ROUNDS = 3;

/**
 * Lists this node's keys in some of its partitions. Errors: conflict (as `Ownership.check`), storage-failed,
 * overloaded.
 *
 * A k-way merge of sources whose keys are in order: the bucket's index, and a scan of each partition that this lacks.
 * From each source it reads as many keys as it will probably need, and more where these were too few: 1.3 are read for
 * each listed key, as long as the page has several keys of each source.
 */
export async function scanOwned(
  deps: CoordinatorDeps,
  request: ListRequest,
  withinMs: number,
  indexes: KeyIndexes | undefined,
): Promise<OwnedPage> {
  const { clock, tickBudget } = deps;
  const { limit, order, listed } = request;
  const deadlineMs = clock.monotonicMs() + withinMs;
  const isLong = !isSmallPage(request) && !isShortIndexedPage(request, indexes);
  if (isLong) await tickBudget.firstStep();
  if (isLong && clock.monotonicMs() > deadlineMs)
    throw new StoreError('overloaded', 'the scan could not begin in time');
  const endMs = (clock.monotonicMs() + deadlineMs) / 2;
  const { index, all } = sourcesOf(deps, request, indexes);
  let sources = all;
  const sharePerPartition = (SPREAD * limit) / sum(sources.map(({ partitions }) => partitions.length));
  let found = inKeyOrder(
    sources.map((source) => source.drain()),
    order,
  );
  let work = 0;
  for (let round = 1; ; round++) {
    const lagging = laggingSources(sources, found, request);
    if (lagging.length === 0 || (round > 1 && clock.monotonicMs() >= endMs)) break;
    for (const source of lagging) {
      const share = Math.ceil(sharePerPartition * source.partitions.length) * 2 ** Math.max(0, round - EVEN_ROUNDS);
      // With a single source, the page needs exactly as many keys as are left.
      work += source.advance(all.length === 1 ? limit - found.length : Math.min(limit, share));
      if (work < YIELD_ENTRIES && !(isLong && tickBudget.isSpent)) continue;
      work = 0;
      await tickBudget.nextStep();
      // The page makes progress only once every source has.
      if (round > 1 && clock.monotonicMs() >= endMs) break;
    }
    found = inKeyOrder([found, ...lagging.map((source) => source.drain())], order);
    // The last round is verified below.
    if (laggingSources(sources, found, request).length > 0) sources = verified(sources);
  }
  const page = cutPage(found, sources, request);
  const values = new PageValues(deps, listed, endMs);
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

/** Whether the page takes only one read for each of a few small values. */
function isShortIndexedPage({ limit, range, listed }: ListRequest, indexes: KeyIndexes | undefined): boolean {
  const bucket = limit <= SMALL_PAGE_KEYS && listed !== 'buckets' ? bucketOfRange(range) : undefined;
  const index = bucket === undefined ? undefined : indexes?.ifReady(bucket);
  return index !== undefined && limit * index.listedBytes <= SCAN_BYTES;
}

function sourcesOf(deps: CoordinatorDeps, request: ListRequest, indexes: KeyIndexes | undefined) {
  const isWitnessed = witnessedIn(request);
  const scansOf = (partitions: readonly Partition[]): readonly KeySource[] =>
    verified(partitions.map((partition) => new PartitionScan(deps, partition, request, isWitnessed(partition))));
  const bucket =
    request.partitions.length > 1 && request.listed !== 'buckets' ? bucketOfRange(request.range) : undefined;
  const index = bucket === undefined ? undefined : indexes?.forListing(bucket);
  if (index === undefined) return { index, all: scansOf(request.partitions) };
  const indexScan = new IndexScan(deps, index, request);
  if (indexScan.incomplete.length > 0) indexes?.complete(index);
  return { index, all: [...(indexScan.partitions.length > 0 ? [indexScan] : []), ...scansOf(indexScan.incomplete)] };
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
