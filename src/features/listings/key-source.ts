/** What the two ways to find an owner's keys have in common: the scan of a partition, and the index of a bucket. */

import { versionBytes } from '../../core/causality/container.ts';
import type { DotSet } from '../../core/causality/dot-set.ts';
import type { Epoch, ObjectKey, Partition } from '../../core/ids.ts';
import { hasAllHeads } from '../../core/reduction/outline.ts';
import { hasLock } from '../../core/versions/lock.ts';
import { StoreError } from '../../platform/contracts/errors.ts';
import type { StoredObject } from '../../platform/contracts/ports.ts';
import type { CoordinatorDeps } from '../../replication/coordinator/coordinator-deps.ts';
import type { PartitionReplica } from '../../replication/replica/partition/partition-replica.ts';
import { decodeStored } from '../../replication/replica/partition/record-errors.ts';
import type { Listed, ListedKey } from './list-request.ts';
import { fillForClient } from './listed-context.ts';
import { witnessDot } from './witness.ts';

/** After this many entries, which take 2 us each, the event loop serves other requests. */
export const YIELD_ENTRIES = 500;
/** The maximum size of one read from the store; one object at least. */
export const SCAN_BYTES = 64 * 1024;
/** A partition is scanned for this many times its share of a page, since keys are not spread evenly. */
export const SPREAD = 1.25;
/** This many bytes count as one entry. */
const BYTES_PER_ENTRY = 4096;
/** Larger objects are read again for the page, since not all scanned keys will be listed. */
const KEPT_BYTES = 4096;

/** Only a small object has its container yet. */
export interface ScannedKey extends ListedKey {
  readonly partition: Partition;
}

/** Finds the visible keys of some partitions in order, a few at a time. */
export interface KeySource {
  /** The partitions that it still serves. */
  readonly partitions: readonly Partition[];
  /** The boundary up to which it has looked. Undefined at the end of the range. */
  readonly next: ObjectKey | undefined;
  /** Looks for about `count` more keys. Returns the work that this took, in entries. */
  advance(count: number): number;
  /** Returns the keys that were found since the last call. */
  drain(): readonly ScannedKey[];
  /** Gives up the partitions of which it may have missed a key. Errors: conflict (as `Ownership.check`). */
  verify(): void;
}

/** The work of reading the object, in entries. */
export const workOf = ({ wholeBytes, object }: StoredObject): number =>
  1 + (wholeBytes ?? object?.length ?? 0) / BYTES_PER_ENTRY;

/** Undefined if nothing is visible, and for a damaged record. Call it in the tick in which the object was read. */
export function scannedKey(
  { replicas }: CoordinatorDeps,
  replica: PartitionReplica,
  { key, object, isOutline }: StoredObject,
  listed: Listed,
  isWitness: boolean,
): ScannedKey | undefined {
  const { partition } = replica;
  const stored = unlessDamaged(replica, key, () => decodeStored(partition, object));
  // Its transaction may have committed. A key that is listed only with a dot gets a read, which waits for the unlock.
  const locked = stored?.siblings.find(hasLock);
  if (locked !== undefined) return { partition, key, container: undefined, dot: locked.dot };
  if (stored === undefined || replicas.visible(key, stored.siblings).length === 0) return undefined;
  const dot = isWitness && !isOutline ? witnessDot(stored.siblings) : undefined;
  if (dot !== undefined) return { partition, key, container: undefined, dot };
  const isEnough = listed === 'heads' ? !isOutline || hasAllHeads(stored) : listed === 'values' && !isOutline;
  const isKept = isEnough && (isOutline || versionBytes(stored.siblings) <= KEPT_BYTES);
  // With a clock that is later than the container, writes in between would look deleted.
  return { partition, key, container: isKept ? fillForClient(stored, replica.causalClock) : undefined, dot };
}

/** False while this node resyncs the partition, or has a damaged record. */
export const isIntact = ({ replicas, servingState }: CoordinatorDeps, partition: Partition): boolean =>
  servingState.isReadable(partition) && replicas.of(partition).damaged.isIntact;

/** Errors: conflict (as `Ownership.check`). */
export function canList(deps: CoordinatorDeps, epoch: Epoch, partition: Partition): boolean {
  deps.admit('list', { epoch, partition });
  return isIntact(deps, partition);
}

/** The clock of a listable partition, if it names all writes here (rule deferred-dots). Errors: conflict. */
export function readableClock(deps: CoordinatorDeps, epoch: Epoch, partition: Partition): DotSet | undefined {
  if (!canList(deps, epoch, partition)) return undefined;
  const { deferredDots, causalClock } = deps.replicas.of(partition);
  return deferredDots.exist ? undefined : causalClock;
}

/** Undefined for a damaged record. That is noted, so this node does not list the partition until it is repaired. */
export function unlessDamaged<T>(replica: PartitionReplica, key: ObjectKey, read: () => T): T | undefined {
  try {
    return read();
  } catch (error) {
    if (!(error instanceof StoreError)) throw error;
    replica.damaged.note(key);
    return undefined;
  }
}
