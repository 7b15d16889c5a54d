/** Once the faults are over, stored bytes are within a constant factor of the live data. */

import type { ObjectKey, Partition } from '../../../src/core/ids.ts';
import { totalsOfHead } from '../../../src/core/pages/head.ts';
import { isPageKey, ownerKeyOf, pageNameIn } from '../../../src/core/pages/page-keys.ts';
import { pagedHeadIn } from '../../../src/core/versions/version.ts';
import { operationsOf } from '../planning/plan.ts';
import type { Simulation } from '../simulation.ts';
import type { Machine } from '../world/machine.ts';
import { expectSwept } from './collections.ts';
import { ALL, partitionsOf } from './remains.ts';
import { ownedContainers } from './stored-data.ts';

/** Pages that wait for a sweep, entries that edits have removed, and these edits. */
const FACTOR = 2;
/** The edits that a small tree may have in its branches. */
const TREE_BYTES = 16 * 1024;
/** Records of the node, without the metadata group's log, which has a limit of its own. */
const NODE_BYTES = 16 * 1024;
/** The clock and the counts of a partition, even an empty one. */
const PARTITION_BYTES = 64;
/** A checksum, an entry in the expiry index, or all of a tombstone: `checkRemains` judges how long those stay. */
const RECORD_BYTES = 128;
/** A receipt. It may outlast the run, since a retry "within 10 minutes is applied once" (docs/guarantees.md). */
const REQUEST_BYTES = 64;
/** The log's current segment may have the size of its largest flush. */
const SEGMENTS_MAX = 3;

/** `checkCounts` sees to it that the counts of buckets are the live data. */
export async function expectLittleOverhead(simulation: Simulation): Promise<void> {
  const { members, plan, history } = simulation;
  // The plan lacks the requests that end a run, and the history those of some workloads.
  const requests = Math.max(operationsOf(plan).length, history.requests.length);
  const allowance = NODE_BYTES + PARTITION_BYTES * partitionsOf(simulation).length + REQUEST_BYTES * requests;
  const wasteful = (): string | undefined => {
    for (const { id, store, disk } of members) {
      if (store === undefined) continue;
      const rows = partitionsOf(simulation).flatMap((one) => store.counts.after(one, undefined, ALL));
      const live = rows.reduce((sum, { counts }) => sum + counts.bytes, 0);
      const { stateBytes, objects } = store.stats();
      const raftBytes = store.metaWithPrefix('raft/').reduce((sum, { value }) => sum + RECORD_BYTES + value.length, 0);
      const stored = stateBytes - raftBytes - RECORD_BYTES * objects;
      if (stored > FACTOR * live + allowance) return `${id} stores ${stored} bytes for ${live} of live data`;
      if (disk.segments > SEGMENTS_MAX) return `the log of ${id} has ${disk.segments} segments`;
    }
    return undefined;
  };
  await expectSwept(simulation, wasteful);
}

/** `liveBytes`: of the members that a client has read. Every owner must keep the `held` pages, which do not count. */
export async function expectLittleGarbage(
  simulation: Simulation,
  key: ObjectKey,
  liveBytes: number,
  held: ReadonlySet<string> = new Set(),
): Promise<void> {
  const wasteful = (): string | undefined => {
    for (const { machine, partition } of ownedContainers(simulation, key)) {
      const pages = pagesAt(machine, partition, key);
      const others = pages.filter((one) => !held.has(pageNameIn(one.key)));
      if (pages.length - others.length < held.size) return `${machine.id} has deleted pages that a reader holds`;
      const stored = others.reduce((sum, { object }) => sum + (object?.length ?? 0), 0);
      if (stored > FACTOR * liveBytes + TREE_BYTES)
        return `${machine.id} has ${stored} bytes of pages for ${liveBytes} of members in ${JSON.stringify(key)}`;
    }
    return undefined;
  };
  await expectSwept(simulation, wasteful);
}

/** An owner that rejects writes has only the pages that its head reaches. */
export function expectNoGarbageIfFull(simulation: Simulation, key: ObjectKey): Promise<void> {
  const wasteful = (): string | undefined => {
    for (const { machine, partition, stored } of ownedContainers(simulation, key)) {
      const head = stored.siblings[0] && pagedHeadIn(stored.siblings[0].version);
      const garbage = pagesAt(machine, partition, key).length - (head === undefined ? 0 : totalsOfHead(head).pages);
      if (garbage > 0 && machine.store?.hasSpaceFor(1) === false)
        return `the full disk of ${machine.id} has ${garbage} pages that nothing reaches`;
    }
    return undefined;
  };
  return expectSwept(simulation, wasteful);
}

const pagesAt = ({ store }: Machine, partition: Partition, owner: ObjectKey) =>
  store?.scan(partition, undefined, ALL).filter(({ key }) => isPageKey(key) && ownerKeyOf(key) === owner) ?? [];
