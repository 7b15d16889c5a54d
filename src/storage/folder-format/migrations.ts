/**
 * The chain of migrations for the records that describe a data folder as a whole. Each record passes through it when
 * a node opens the folder, so the rest of the node sees only its latest form.
 *
 * 1. A step adds only what is missing, so no record needs to say which steps it has had.
 * 2. A step does not write: the disk may be full or damaged at a start. The identity is stored when the node claims the
 *    folder, the table's record with the next commit, and the cluster state with the next snapshot.
 * 3. A cluster state from a backup or from the metadata leader passes through it too, since it may be just as old.
 * 4. Objects are never rewritten, because peers compare hashes of their bytes. Their decoders know the earlier forms.
 */

import { UNSECURED } from '../../core/cluster/access.ts';
import type { ClusterState } from '../../core/cluster/cluster-state.ts';
import { memberNumber } from '../../core/ids.ts';
import type { Sequence } from '../../platform/contracts/ports.ts';
import { OPENING_FORMAT, type StoreIdentity } from './identity.ts';

/** The state table's record of itself. */
export interface TableRecord {
  /** Every change up to this one is in the table. */
  readonly completed: Sequence;
  /** Outlines and counts of buckets are valid only if they name this generation. Others are derived again. */
  readonly generation: number;
  /** Whether the digests of keys are valid. If not, the start reads all keys, and derives them. */
  readonly hasDigests: boolean;
}

interface Migration {
  /** The first release that needs none of these steps. */
  readonly release: string;
  readonly identity?: (found: StoreIdentity, committedState: () => ClusterState | undefined) => StoreIdentity;
  readonly clusterState?: (found: ClusterState) => ClusterState;
  readonly table?: (found: TableRecord) => TableRecord;
}

const withDefaults = <T extends object>(found: T, defaults: Partial<T>): T => ({ ...defaults, ...found });

const MIGRATIONS: readonly Migration[] = [
  {
    release: '0.2.0',
    // The cluster's id was only in the cluster state.
    identity(found, committedState) {
      const state = found.clusterId === undefined ? committedState() : undefined;
      return state === undefined ? found : { ...found, clusterId: state.clusterId, recoveries: [] };
    },
    // The members were fixed, and all ran one release.
    clusterState(found) {
      const members = found.members.map((member) => withDefaults(member, { protocol: 0 }));
      const lastNumber = memberNumber(Math.max(...members.map(({ number }) => number)));
      return withDefaults({ ...found, members }, { lastNumber, target: undefined, waiting: [], staged: [] });
    },
  },
  { release: '0.3.0', clusterState: (found) => withDefaults(found, { access: UNSECURED }) },
  // Earlier releases changed objects without their outlines and counts. Sequences never decrease, so this one is new.
  { release: '0.6.0', table: (found) => withDefaults(found, { generation: found.completed }) },
  // They also changed objects without their digests.
  { release: '0.8.0', table: (found) => withDefaults(found, { hasDigests: false }) },
  {
    release: OPENING_FORMAT.readFrom,
    // Earlier releases must reject the folder from now on. They would misread its new objects, and those before 0.5.0
    // would miss its new tombstones. A tombstone that they have stored among the values moves when its key is written.
    identity: (found) => (found.format < OPENING_FORMAT.format ? { ...found, ...OPENING_FORMAT } : found),
  },
];

/** Returns `found` itself if it has the latest form. */
export function migrateIdentity(found: StoreIdentity, committedState: () => ClusterState | undefined): StoreIdentity {
  return MIGRATIONS.reduce((record, { identity }) => identity?.(record, committedState) ?? record, found);
}

/** `found` may lack the fields that later releases have added. */
export function migrateClusterState(found: ClusterState): ClusterState {
  return MIGRATIONS.reduce((record, { clusterState }) => clusterState?.(record) ?? record, found);
}

export function migrateTable(found: Pick<TableRecord, 'completed'> & Partial<TableRecord>): TableRecord {
  return MIGRATIONS.reduce((record, { table }) => table?.(record) ?? record, found as TableRecord);
}
