import { ByteWriter } from '../../../src/core/bytes.ts';
import { decodeContainer } from '../../../src/core/causality/container.ts';
import type { Sibling } from '../../../src/core/causality/sibling-list.ts';
import { NO_TIMESTAMP } from '../../../src/core/causality/timestamp.ts';
import { decodeEntries } from '../../../src/core/crdt/entries.ts';
import { bucketOf, type Partition, partition as partitionOf } from '../../../src/core/ids.ts';
import { NO_PAGES } from '../../../src/core/pages/page.ts';
import { isPageKey } from '../../../src/core/pages/page-keys.ts';
import { visible } from '../../../src/core/reduction/reduction.ts';
import { isReceiptPage } from '../../../src/core/versions/encoded-version.ts';
import { decodeVersion, pagedHeadIn } from '../../../src/core/versions/version.ts';
import { decodeHead } from '../../../src/features/collections/tree/page-format.ts';
import type { Store } from '../../../src/platform/contracts/ports.ts';
import type { Simulation } from '../simulation.ts';

/**
 * Every node's counts of keys and bytes equal those of a scan, also in partitions that it has handed over. The scan
 * counts what a listing would show if nothing had expired, and if no receipt hid a duplicate.
 *
 * During the run, each node compares its counts with its scan after every start. `watchContents` hears of a difference.
 */
export function checkCounts(simulation: Simulation): void {
  const { machines, clusterState, plan } = simulation;
  for (const { id, index, store, node, isLost } of machines) {
    // An object that a disk loses silently is counted until the next scrub.
    const isDamaged = plan.faults.some((fault) => fault.kind === 'damage' && fault.node === index);
    if (store === undefined || node === undefined || isLost) continue;
    for (const partition of clusterState?.ownership.map((_, index) => partitionOf(index)) ?? []) {
      const scanned = store.counts.isExact(partition) ? scannedCounts(store, partition) : undefined;
      if (scanned === undefined) continue;
      simulation.tally.judged('counts');
      const kept = store.counts
        .after(partition, undefined, Infinity)
        .map(({ bucket, counts: { keys, bytes } }) => [bucket, { keys, bytes }]);
      if (JSON.stringify(kept) !== scanned)
        simulation.violatedUnless(
          isDamaged ? 'a disk lost data silently' : undefined,
          'counts',
          `${id}, partition ${partition}: ${JSON.stringify(kept)}, but a scan has ${scanned}`,
        );
    }
  }
}

/** Once all is repaired, no owner is left with stale counts. */
export function checkRecounts(simulation: Simulation): void {
  const missing = simulation.plan.isDense ? undefined : missingRecount(simulation);
  if (missing !== undefined) simulation.violated('counts', missing);
  if (!simulation.plan.isDense) checkRetained(simulation);
}

/** The total of retained keys, which a node keeps in memory, equals the number of their records. */
function checkRetained(simulation: Simulation): void {
  for (const { id, node, isLost } of simulation.machines) {
    if (node === undefined || isLost) continue;
    const { retained } = node.replicas;
    let page = retained.keysAfter(undefined, Infinity);
    let records = page.keys.length;
    while (page.resumeAfter !== undefined) {
      page = retained.keysAfter(page.resumeAfter, Infinity);
      records += page.keys.length;
    }
    if (records !== retained.keys)
      simulation.violated('counts', `${id} counts ${retained.keys} retained keys, but has ${records} records`);
  }
}

export function missingRecount({ machines }: Simulation): string | undefined {
  for (const { id, store, node, isLost } of machines) {
    if (store === undefined || node === undefined || isLost) continue;
    for (const partition of node.membership.view?.partitionsOf(id) ?? [])
      if (node.replicas.of(partition).scan.hasAllData && store.needsRecount(partition))
        return `${id} has not recounted partition ${partition}`;
  }
  return undefined;
}

/** Undefined if a record is damaged. */
function scannedCounts(store: Store, partition: Partition): string | undefined {
  const buckets = new Map<string, { keys: number; bytes: number }>();
  for (const { key, object } of store.scan(partition, undefined, Infinity)) {
    if (object === undefined) return undefined;
    const { siblings } = decodeContainer(object);
    const withoutReceipts = siblings.filter(({ version }) => !isReceiptPage(version));
    if (isPageKey(key) || visible(withoutReceipts, NO_TIMESTAMP, 0).length === 0) continue;
    const bucket = bucketOf(key);
    const { keys = 0, bytes = 0 } = buckets.get(bucket) ?? {};
    const size = siblings.reduce((sum, sibling) => sum + dataBytesOf(sibling), Buffer.byteLength(key));
    const head = siblings[0] && pagedHeadIn(siblings[0].version);
    const trees = head === undefined ? [] : decodeHead(head, NO_PAGES).trees;
    const paged = trees.reduce((sum, tree) => sum + tree.bytes + 2 * tree.size, 0);
    buckets.set(bucket, { keys: keys + 1, bytes: bytes + size + paged });
  }
  return JSON.stringify([...buckets].sort(([a], [b]) => (a < b ? -1 : 1)));
}

/** Decodes in full what the store only skims. */
function dataBytesOf(sibling: Sibling): number {
  const { isTombstone, crdtTag, contentType, meta, value } = decodeVersion(sibling.version);
  if (isTombstone || crdtTag === 'receipts') return 0;
  if (crdtTag !== undefined)
    return decodeEntries([sibling]).entries[0]?.entry.kind === 'expiry' ? 0 : sibling.version.length;
  const out = new ByteWriter().string(contentType).varint(meta.length);
  for (const [name, text] of meta) out.string(name).string(text);
  return out.length + value.length;
}
