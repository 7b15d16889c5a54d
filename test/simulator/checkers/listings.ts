import { keyOf, objectKey } from '../../../src/core/ids.ts';
import { StoreError } from '../../../src/platform/contracts/errors.ts';
import type { ListedEntry, ListKeysRequest, ListKeysResult } from '../../../src/replication/coordinator/api.ts';
import type { WriteEvent } from '../history.ts';
import type { Simulation } from '../simulation.ts';
import { type FeedReader, valuesIn } from '../workloads/feed-readers.ts';
import type { Listing } from '../workloads/listings.ts';
import { livingKeys } from './remains.ts';

/**
 * What listings show, from all their pages together.
 *
 * 1. Every page is answered, as long as the process lives that was asked.
 * 2. The keys ascend by their bytes, descend in reverse, or ascend by partition first. So none comes twice. They lie
 *    within the bounds, and no page is over its limit.
 * 3. No key is shown that nobody has written.
 * 4. A listing that came to the end without a gap has every key with a value that all owners had on disk when it began,
 *    unless that may have been overwritten or deleted by then, or a disk has silently lost its record meanwhile.
 *
 * What is shown under the keys counts as reads: see `checkReads`.
 */
export function checkListings(simulation: Simulation): void {
  for (const listing of simulation.clients.listings.all) {
    simulation.tally.judged('listings');
    for (const what of [
      ...unanswered(simulation, listing),
      ...misplaced(simulation, listing),
      ...unwritten(simulation, listing),
    ])
      report(simulation, listing, what);
    if (listing.isWhole) checkWhole(simulation, listing);
  }
}

function unanswered({ machines }: Simulation, { pages }: Listing): readonly string[] {
  const isWaiting = pages.some(({ node, life, completedMs }) => {
    const machine = machines.find(({ id }) => id === node);
    return completedMs === undefined && machine?.isRunning === true && machine.lifeNumber === life;
  });
  return isWaiting ? ['was never answered'] : [];
}

function misplaced(simulation: Simulation, { pages, bounds, limit, reverse, order }: Listing): readonly string[] {
  const { bucket } = simulation.clients.listings;
  const rankOf = (key: string): number => (order === 'key' ? 0 : simulation.partitionOf(objectKey(bucket, key)));
  const isAfter = (key: string, last: string): boolean => (rankOf(key) - rankOf(last) || compare(key, last)) > 0;
  const keys = reverse ? keysOf({ pages }).toReversed() : keysOf({ pages });
  const found = keys.filter((key, index) => index > 0 && !isAfter(key, keys[index - 1] ?? ''));
  return [
    ...found.map((key) => `has ${key} in the wrong place`),
    ...keys.filter((key) => !isWithin(key, bounds)).map((key) => `has ${key}, which was not asked for`),
    ...pages.filter((page) => (page.keys?.length ?? 0) > limit).map(() => `has a page of more than ${limit} keys`),
  ];
}

function unwritten({ history, clients }: Simulation, { pages }: Listing): readonly string[] {
  const { bucket } = clients.listings;
  return pages.flatMap(({ keys = [], completedMs = 0 }) =>
    keys
      .filter(
        (key) => !history.eventsOf(objectKey(bucket, key)).some((event) => event.version && event.atMs <= completedMs),
      )
      .map((key) => `has ${key}, which nobody has written`),
  );
}

function checkWhole(simulation: Simulation, listing: Listing): void {
  const { history, faults } = simulation;
  const listed = new Set(keysOf(listing));
  const endMs = Math.max(...listing.pages.map(({ completedMs = 0 }) => completedMs));
  const isThere = ({ key, name }: WriteEvent): boolean =>
    (history.coverableSince(key).get(name) ?? Number.POSITIVE_INFINITY) > endMs;
  for (const event of listing.held) {
    const key = keyOf(event.key);
    if (listed.has(key) || !isWithin(key, listing.bounds) || history.isLost(event) || !isThere(event)) continue;
    simulation.violatedUnless(
      faults.rotting.wasLostBetween(event.key, listing.beganMs, endMs) ? 'a disk lost data silently' : undefined,
      'listings',
      `listing #${listing.operation.id} lacks ${key}, under which all owners had #${event.operation}`,
    );
  }
}

function isWithin(key: string, { prefix = '', start = '', end }: Listing['bounds']): boolean {
  return key.startsWith(prefix) && compare(key, start) >= 0 && (end === undefined || compare(key, end) < 0);
}

const keysOf = ({ pages }: Pick<Listing, 'pages'>): readonly string[] => pages.flatMap(({ keys = [] }) => keys);
const compare = (a: string, b: string): number => Buffer.compare(Buffer.from(a), Buffer.from(b));

function report(simulation: Simulation, { operation }: Listing, what: string): void {
  simulation.violated('listings', `listing #${operation.id} ${what}`);
}

/** Readers of changes end with exactly what the cluster has. Returns the first difference. */
export async function unlikeReader(simulation: Simulation): Promise<string | undefined> {
  const { readers } = simulation.feeds;
  if (readers.length === 0) return undefined;
  const stored = await contents(simulation);
  if (stored === undefined) return 'the keys could not be listed';
  for (const [index, reader] of readers.entries()) {
    const difference = between(stored, reader);
    if (difference !== undefined) return `reader ${index}: ${difference}`;
  }
  return undefined;
}

function between(stored: ReadonlyMap<string, string>, { held, prefix = '' }: FeedReader): string | undefined {
  for (const [key, values] of stored)
    if ((held.get(key)?.values ?? '') !== (key.startsWith(prefix) ? values : ''))
      return `${key} has [${values}], it was told [${held.get(key)?.values}]`;
  for (const [key, { values }] of held)
    if (values !== '' && !stored.has(key)) return `${key} has nothing, it was told [${values}]`;
  return undefined;
}

async function contents(simulation: Simulation): Promise<ReadonlyMap<string, string> | undefined> {
  const entries = await listed(simulation, simulation.clients.listings.bucket, { values: true, r: 'all' });
  return (
    entries &&
    new Map(entries.map(({ key, found }) => [key, valuesIn(found?.siblings ?? [])] as const).filter(hasValues))
  );
}

const hasValues = ([, values]: readonly [string, string]): boolean => values !== '';

/**
 * Listings of each bucket have exactly the keys that are alive. Returns the first difference. To be called when no
 * store changes any more.
 */
export async function unlisted(simulation: Simulation): Promise<string | undefined> {
  const nowMs = simulation.members[0]?.node?.membership.peerClocks.nowMs();
  const alive = livingKeys(simulation, nowMs ?? 0);
  for (const bucket of new Set([...alive.keys(), ...simulation.churn.buckets])) {
    const entries = await listed(simulation, bucket, { values: false });
    if (entries === undefined) return `${bucket} could not be listed`;
    const keys = entries.map(({ key }) => key);
    const due = alive.get(bucket) ?? new Set();
    const strange = keys.find((key) => !due.has(key)) ?? [...due].find((key) => !keys.includes(key));
    if (strange !== undefined)
      return `${bucket} has ${due.size} keys and lists ${keys.length}; they differ by ${strange}`;
  }
  return undefined;
}

/** Every page from the first member. Undefined if it refuses one. */
async function listed(
  { members }: Simulation,
  bucket: string,
  asked: Pick<ListKeysRequest, 'values' | 'r'>,
): Promise<readonly ListedEntry[] | undefined> {
  const [machine] = members;
  if (machine?.node === undefined) return undefined;
  const found: ListedEntry[] = [];
  let page: ListKeysResult | undefined;
  try {
    do {
      const request = { ...asked, bucket, cursor: page?.cursor, limit: 1000, timeoutMs: 5000 };
      page = await machine.ask(({ api }) => api.keys.list(request));
      found.push(...page.entries);
    } while (page.cursor !== undefined);
  } catch (error) {
    if (error instanceof StoreError) return undefined;
    throw error;
  }
  return found;
}
