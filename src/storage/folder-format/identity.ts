/** The record that says whose a data folder is, and which releases can read it. */

import type { NodeId } from '../../core/ids.ts';
import { FatalError } from '../../platform/contracts/errors.ts';
import type { Store } from '../../platform/contracts/ports.ts';
import type { MetaChange } from '../../platform/contracts/store-change.ts';
import { pack, unpack } from '../../platform/encoding/message-pack.ts';

export interface FolderFormat {
  readonly format: number;
  /** The first release that can read the folder. Missing in formats 1 and 2. */
  readonly readFrom?: string;
}

/** The format of a new or migrated folder. The previous release reads it, so a node can still be downgraded. */
export const OPENING_FORMAT = { format: 10, readFrom: '0.15.0' } as const;
/** The format of a folder once all members have started with this release. */
export const LATEST_FORMAT = { format: 11, readFrom: '0.16.0' } as const;

/** The owner of a data folder. Written before the node sends anything, and again when it has joined its cluster. */
export interface StoreIdentity extends FolderFormat {
  readonly cluster: string;
  readonly node: NodeId;
  /** Missing until the node has found its cluster, unless it is configured. */
  readonly partitions?: number;
  /** The folder's id, drawn at its first use. The metadata group knows each member's folder by it. */
  readonly store: string;
  /** See `ClusterIdentity`. Missing until the folder has joined a cluster. */
  readonly clusterId?: string;
  readonly recoveries?: readonly number[];
}

export const IDENTITY = 'identity';
/** Marks a backup, and describes it. A node that starts on one gives the folder another id. */
export const BACKUP = 'backup';

/** Undefined in a new folder. Errors: FatalError (2) if a later release has written it. */
export function storedIdentity(store: Pick<Store, 'meta'>): StoreIdentity | undefined {
  const record = store.meta(IDENTITY);
  const found: StoreIdentity | undefined = record && unpack(record);
  if (found === undefined || found.format <= LATEST_FORMAT.format) return found;
  const needed = found.readFrom === undefined ? 'a later one' : `release ${found.readFrom} or a later one`;
  throw new FatalError(
    `this release cannot read the data folder, which has format ${found.format}: install ${needed}`,
    2,
  );
}

export function identityRecord(identity: StoreIdentity): MetaChange {
  return { key: IDENTITY, value: pack(identity) };
}

export const formatOf = ({ format, readFrom }: FolderFormat): FolderFormat =>
  readFrom === undefined ? { format } : { format, readFrom };
