import { type Container, decodeContainer, versionBytes } from '../../../src/core/causality/container.ts';
import { type DotSet, EMPTY_DOTS, runCount, subtract, union } from '../../../src/core/causality/dot-set.ts';
import type { Sibling } from '../../../src/core/causality/sibling-list.ts';
import { NO_TIMESTAMP } from '../../../src/core/causality/timestamp.ts';
import {
  bucketOf,
  keyOf,
  type NodeId,
  type ObjectKey,
  type Partition,
  partition as partitionOf,
} from '../../../src/core/ids.ts';
import { isPageKey } from '../../../src/core/pages/page-keys.ts';
import { visible } from '../../../src/core/reduction/reduction.ts';
import { TIMEOUT_MS_MAX } from '../../../src/core/timeout.ts';
import { hasCrdtEntries } from '../../../src/core/versions/encoded-version.ts';
import { headOf } from '../../../src/core/versions/version.ts';
import type { Store } from '../../../src/platform/contracts/ports.ts';
import { ExpiryIndex } from '../../../src/replication/replica/expiry/expiry-index.ts';
import type { DueKey } from '../../../src/replication/replica/expiry/expiry-records.ts';
import { DELTAS, HINTS } from '../../../src/replication/replica/hints/hint-format.ts';
import { STRIPPED_BYTES_MAX } from '../../../src/replication/replica/partition/stored-contexts.ts';
import type { Simulation } from '../simulation.ts';
import { isChurned } from '../workloads/churn.ts';
import { isTyped } from '../workloads/data-types.ts';
import { storedTombstones } from './stored-data.ts';
import { whyStillStored } from './wrong-clocks.ts';

export const ALL = 1_000_000;
/** A value that has just expired may still be there. */
const GRACE_MS = 5000;
/** The longest timeout of a request, and then as long as one may stay after it is due. */
const TOMBSTONE_MS = { ahead: TIMEOUT_MS_MAX + 10_000, overdue: 30_000 };
/** What had to stay is looked at again within an hour, and may have gone by then. */
const AGAIN_MS = 3_600_000;

/**
 * Rule no-resurrection, its second half: once all owners agree, a deleted key costs zero bytes. A store holds the keys
 * that have a value, each without a context unless it is large, and nothing else; and nothing of partitions that its
 * node does not own.
 *
 * What a context covers and no clock of an owner has was lost with the power of the node that minted it, and nobody can
 * tell any more: such a residue stays. What is left over otherwise, for a person; undefined when nothing is.
 */
export function remains(simulation: Simulation): string | undefined {
  const { strippedBytesMax = STRIPPED_BYTES_MAX } = simulation.plan.shape;
  for (const partition of partitionsOf(simulation)) {
    const { owners, others } = storesOf(simulation, partition);
    const known = owners.map(({ store }) => store.causalClock(partition)).reduce(union, EMPTY_DOTS);
    for (const { id, store } of owners) {
      const left = store
        .scan(partition, undefined, ALL)
        .find(({ object }) => object !== undefined && costs(decodeContainer(object), known, strippedBytesMax));
      if (left !== undefined) return `${id} ${left.key}: a context or a key without a value is still stored`;
    }
    for (const { id, store } of others) {
      const [foreign] = store.scan(partition, undefined, 1);
      if (foreign !== undefined)
        return `${id} ${foreign.key}: stored at a node that does not own partition ${partition}`;
    }
  }
  return undefined;
}

/**
 * As {@link remains}, once nothing has to be remembered any more: each store has the keys that are alive, and the times
 * at which these end; no delete, expired value or promise. What it has beyond that, for a person; undefined when
 * nothing is.
 */
export function remembered(simulation: Simulation): string | undefined {
  for (const { id, store, node, isLost } of simulation.machines) {
    if (store === undefined || node === undefined || isLost) continue;
    const promises = node.promises.size;
    const what =
      promises > 0
        ? `${promises} promises`
        : rememberedBy(simulation, id, store, node.membership.peerClocks.nowMs() - GRACE_MS);
    if (what !== undefined) return `${id}: ${what}`;
  }
  return droppedBySome(simulation);
}

/**
 * If the time of most nodes has gone back, what one owner has dropped as expired seems alive at another, until it
 * expires again.
 */
function droppedBySome(simulation: Simulation): string | undefined {
  for (const partition of partitionsOf(simulation)) {
    const counts = storesOf(simulation, partition).owners.map(
      ({ store }) => store.scan(partition, undefined, ALL).filter(({ key }) => isChurned(key)).length,
    );
    if (new Set(counts).size > 1) return `the owners of partition ${partition} have ${counts.join(', ')} churned keys`;
  }
  return undefined;
}

function rememberedBy(simulation: Simulation, id: NodeId, store: Store, nowMs: number): string | undefined {
  const objects = objectsAt(simulation, id, store);
  const ended = objects.find(({ siblings }) => siblings.some((one) => isDeleted(one) || endOf(one) <= nowMs));
  if (ended !== undefined)
    return `${named(ended.key)} ${ended.siblings.some(isDeleted) ? 'is deleted' : 'has expired'}`;
  const counted = store.stats().objects;
  if (counted !== objects.length) return `${objects.length} objects are stored, and ${counted} counted`;
  const [stale] = hadUnreadableRecords(simulation, id) ? [] : staleDueKeys(objects, store, nowMs);
  return (
    stale && `${named(stale.key)} is due in ${Math.round(stale.dueMs - nowMs)} ms, and has no value that ends then`
  );
}

/** Counts what {@link remembered} has let pass. */
export function countStaleDueKeys(simulation: Simulation): void {
  for (const { id, store, node, isLost } of simulation.machines) {
    if (store === undefined || node === undefined || isLost || !hadUnreadableRecords(simulation, id)) continue;
    const nowMs = node.membership.peerClocks.nowMs() - GRACE_MS;
    for (const { key } of staleDueKeys(objectsAt(simulation, id, store), store, nowMs))
      simulation.violatedUnless('a damaged record hid its expiry', 'remains', `${id}: ${named(key)} is still due`);
  }
}

/** The entries of the expiry index that no stored value needs. */
function staleDueKeys(objects: ReturnType<typeof objectsAt>, store: Store, nowMs: number): readonly DueKey[] {
  const ends = new Set(objects.flatMap(({ key, siblings }) => siblings.map((one) => `${endOf(one)} ${key}`)));
  const crdts = new Set(objects.flatMap(({ key, siblings }) => (siblings.length === 0 ? key : [])));
  const isNeeded = ({ key, dueMs }: DueKey): boolean =>
    isTyped(key) || crdts.has(key) || ends.has(`${dueMs} ${key}`) || (dueMs > nowMs && dueMs < nowMs + AGAIN_MS);
  const index = new ExpiryIndex(store);
  const pages: (readonly DueKey[])[] = [];
  for (const cursor of [index.dueCursor, index.tombstoneCursor])
    while (Number.isFinite(cursor.nextMs)) pages.push(index.next(cursor, Number.POSITIVE_INFINITY, ALL));
  return pages.flat().filter((one) => !isNeeded(one));
}

/**
 * A node that drops or restores such a record cannot know when it would have expired. Its entry in the expiry index
 * stays until then.
 */
function hadUnreadableRecords(simulation: Simulation, id: NodeId): boolean {
  return simulation.plan.faults.some((fault) => {
    const isDamage = fault.kind === 'rot' || fault.kind === 'vanish' || (fault.kind === 'disk' && fault.readErrors > 0);
    return isDamage && simulation.machine(fault.node).id === id;
  });
}

/**
 * All objects of the partitions that the node owns. Of counters, sets and maps no siblings: see `arePartsForgotten`.
 */
function objectsAt(
  simulation: Simulation,
  id: NodeId,
  store: Store,
): readonly { readonly key: ObjectKey; readonly siblings: readonly Sibling[] }[] {
  return partitionsOf(simulation)
    .filter((partition) => simulation.owns(id, partition))
    .flatMap((partition) => store.scan(partition, undefined, ALL))
    .map(({ key, object }) => {
      const siblings = object === undefined ? [] : decodeContainer(object).siblings;
      return { key, siblings: hasCrdtEntries(siblings) ? [] : siblings };
    });
}

const isDeleted = ({ version }: Sibling): boolean => headOf(version).isTombstone;
const endOf = ({ version }: Sibling): number => headOf(version).expiresMs ?? Number.POSITIVE_INFINITY;
const named = (key: ObjectKey): string => `${bucketOf(key)} ${keyOf(key)}`;

/**
 * By bucket, the keys that owners have a value of. Parts of counters, sets and maps may stay for a while after they
 * have expired.
 */
export function livingKeys(simulation: Simulation, nowMs: number): ReadonlyMap<string, ReadonlySet<string>> {
  const keys = new Map<string, Set<string>>();
  for (const partition of partitionsOf(simulation)) {
    const [owner] = storesOf(simulation, partition).owners;
    for (const { key, object } of owner?.store.scan(partition, undefined, ALL) ?? []) {
      if (object === undefined || visible(decodeContainer(object).siblings, NO_TIMESTAMP, nowMs).length === 0) continue;
      // A listing promises the keys that clients have written, and a page is only a part of one.
      if (isPageKey(key)) continue;
      const ofBucket = keys.get(bucketOf(key)) ?? new Set();
      keys.set(bucketOf(key), ofBucket.add(keyOf(key)));
    }
  }
  return keys;
}

/**
 * The store's entries are then the model's: a key of which nobody wrote a value has none, and a hint that went has no
 * record.
 */
export function checkRemains(simulation: Simulation): void {
  checkTombstones(simulation);
  for (const { id, node, store } of simulation.machines) {
    const records = store?.metaWithPrefix(HINTS).length ?? 0;
    const hints = node?.hints.count ?? 0;
    if (hints === 0 && store?.metaWithPrefix(DELTAS).length)
      simulation.violated('remains', `${id}: deltas of no hint are stored`);
    if (records !== hints) simulation.violated('remains', `${id}: ${hints} hints are kept, and ${records} stored`);
  }
  for (const partition of partitionsOf(simulation)) {
    for (const { id, store } of storesOf(simulation, partition).owners) {
      for (const { key } of store.scan(partition, undefined, ALL)) {
        if (simulation.workloadOf(key) !== undefined) continue;
        simulation.tally.judged('remains');
        const isWritten = simulation.history.eventsOf(key).some((event) => event.partition === partition);
        if (!isWritten) simulation.violated('remains', `${id} ${key}: stored, and nobody wrote it`);
      }
    }
  }
}

/** Without `Idempotency-Key`s, a tombstone is needed only for the timeout of a request. */
function checkTombstones(simulation: Simulation): void {
  for (const { machine, key, sibling, expiresMs } of storedTombstones(simulation)) {
    const leftMs = expiresMs - (machine.node?.membership.peerClocks.nowMs() ?? 0);
    if (leftMs > TOMBSTONE_MS.ahead || -leftMs > TOMBSTONE_MS.overdue)
      simulation.violatedUnless(
        whyStillStored(simulation, machine, [sibling]),
        'remains',
        `${machine.id} ${key}: a tombstone is stored that is due in ${leftMs} ms`,
      );
  }
}

/** Beside its values: a context that some clock has caught up with, or an entry with neither. */
function costs({ siblings, context }: Container, known: DotSet, strippedBytesMax: number): boolean {
  if (versionBytes(siblings) > strippedBytesMax) return false;
  const lost = subtract(context, known);
  // The promise is that space comes back, so the shorter form is right. Clocks with many gaps, as after a restore from
  // too few backups, would cut the residue into more runs than it has.
  const couldShrink = lost !== context && runCount(lost) <= runCount(context);
  return couldShrink || (siblings.length === 0 && lost.length === 0);
}

export function partitionsOf({ clusterState }: Simulation): readonly Partition[] {
  return (clusterState?.ownership ?? []).map((_, index) => partitionOf(index));
}

interface NamedStore {
  readonly id: string;
  readonly store: Store;
}

export function storesOf(simulation: Simulation, partition: Partition) {
  const owners: NamedStore[] = [];
  const others: NamedStore[] = [];
  for (const { id, store, isLost } of simulation.machines) {
    if (store === undefined || isLost) continue;
    (simulation.owns(id, partition) ? owners : others).push({ id, store });
  }
  return { owners, others };
}
