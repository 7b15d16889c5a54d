/**
 * Repairs of a state table in which a key or a length has changed on disk. A damaged page must not be edited (see
 * `TableDamage`), so the table is rebuilt before anything else is written to it.
 *
 * A *misnamed* record has a key that was never written. If it still lies between its neighbours, the table can be read, and
 * the rebuild can wait for disk space. Otherwise it misleads the searches of the B+tree, which then miss other records.
 */

import { backoffMs } from '../../core/backoff.ts';
import { DESCENDING } from '../../core/key-order.ts';
import { PartitionMap } from '../../core/partition-map.ts';
import { FatalError, messageOf, tryStore } from '../../platform/contracts/errors.ts';
import { sleep } from '../../platform/contracts/ports.ts';
import { DamagedData } from '../damaged-data.ts';
import type { StateEntry } from '../devices.ts';
import type { Prefetcher } from '../prefetcher.ts';
import { TABLE_KEY_BYTES_MAX } from '../state/lmdb-file.ts';
import {
  ALL_OBJECTS,
  type CheckedTable,
  EVERYTHING,
  isBefore,
  isEssentialKey,
  isObjectKey,
  keyPartition,
  objectBounds,
  objectFingerprint,
  objectMark,
} from '../state/state-format.ts';
import type { StoreSettings } from '../store-options.ts';
import { KeySet } from './key-set.ts';
import type { LostKeyFinder } from './lost-keys.ts';
import { WrittenKeys } from './written-keys.ts';

/** Reading this many keys takes about a millisecond. */
const KEYS_PER_TICK = 4000;
/** The pause after a copy that has failed. */
const RETRY = { firstMs: 1000, maxMs: 600_000 };

export const REBUILD_WAITS = 'the state file is damaged, and cannot be rebuilt yet: changes stay in the log';
export const READS_ALL_KEYS = 'the fingerprints of some keys are missing or outdated: this start reads all keys';

/** Whether a rebuild keeps an object. */
type Keeps = (key: Uint8Array, isIntact: boolean) => boolean;

export class TableRepair {
  /** Whether a rebuild is needed, and was not possible. The table is read-only meanwhile. */
  isWaiting = false;
  /** Notes durably that the table is damaged: a start would not see that, and would edit it. Unset during the start. */
  remember: (() => Promise<void>) | undefined;
  private failures = 0;
  private retryAtMs = 0;

  constructor(
    private readonly settings: Pick<StoreSettings, 'state' | 'disk' | 'limits' | 'clock' | 'logger' | 'pageCache'>,
    private readonly table: CheckedTable,
    private readonly prefetcher: Prefetcher,
  ) {}

  /**
   * Loads the written keys, and reads all keys only if that fails. Which damaged records are misnamed is unknown then, so
   * a partition whose digest is wrong loses all of them. Errors: storage-failed.
   */
  async atStart(): Promise<WrittenKeys> {
    const { table } = this;
    const keeps: Keeps = (_, isIntact) => isIntact;
    if (!this.isOrderedAroundObjects()) await this.rebuild(keeps);
    const written = new WrittenKeys(table);
    if (written.isComplete) return written;
    const [firstObject] = table.keys(ALL_OBJECTS, 'all keys');
    if (firstObject !== undefined) this.settings.logger.info({}, READS_ALL_KEYS);
    await this.settings.pageCache.warm?.();
    let walk = await this.readKeys();
    if (!walk.isOrdered) {
      await this.rebuild(keeps);
      walk = await this.readKeys();
    }
    const misnamed = this.damagedWhereDiffering(walk.sets, written);
    if (misnamed === undefined) await this.rebuild(keeps);
    else for (const key of misnamed) table.damage.addMisnamed(key);
    written.adopt(misnamed?.length === 0 ? walk.sets : (await this.readKeys()).sets);
    return written;
  }

  isNeeded(lost: LostKeyFinder): boolean {
    return lost.needsRepair || this.table.damage.needsRebuild;
  }

  /** Call it between checkpoints. Resolves to whether the table may be written. Errors: storage-failed. */
  async makeWritable(written: WrittenKeys, lost: LostKeyFinder): Promise<boolean> {
    const { damage } = this.table;
    // A damaged value stays, so that its key is still known.
    const isWritten = (key: Uint8Array): boolean => written.has(keyPartition(key), objectMark(key));
    if (this.isNeeded(lost)) await this.remember?.();
    if (lost.needsRepair) {
      const { detected } = lost;
      const isMisled = !(await this.findMisnamed(isWritten, lost));
      if (isMisled) await this.rebuild(isWritten);
      // A fault that was found during the walk may lie among the keys that had been visited, and hide intact ones.
      if (isMisled || lost.detected === detected) lost.onRepaired();
      else damage.needsRebuild = true;
    }
    if (damage.needsRebuild && (await this.tryRebuild(isWritten))) lost.onRepaired();
    return !damage.needsRebuild;
  }

  /**
   * For damage that is found during a checkpoint. `written` is ahead of the table then, so all intact objects stay.
   *
   * Errors: that of a full disk, if the table must not be written yet.
   */
  async duringCheckpoint(written: WrittenKeys): Promise<void> {
    const keeps: Keeps = (key, isIntact) => isIntact || written.has(keyPartition(key), objectMark(key));
    await this.remember?.();
    if (!(await this.tryRebuild(keeps))) throw Object.assign(new Error(REBUILD_WAITS), { code: 'ENOSPC' });
  }

  /** False if searches are misled. */
  private async findMisnamed(isWritten: (key: Uint8Array) => boolean, lost: LostKeyFinder): Promise<boolean> {
    const { damage } = this.table;
    const misnamed: Uint8Array[] = [];
    let hasHiddenKeys = false;
    const isOrdered = await this.visitKeys((key) => {
      if (!isObjectKey(key)) return;
      if (!isWritten(key)) misnamed.push(key);
      else if (lost.isLost(keyPartition(key), objectFingerprint(key))) hasHiddenKeys = true;
    });
    for (const key of misnamed) damage.addMisnamed(key);
    return isOrdered && !hasHiddenKeys && !lost.hasHiddenKeys;
  }

  /** Visits all keys, with pauses for the event loop. False if they are out of order. */
  private async visitKeys(
    visit: (key: Uint8Array) => void,
    pause = () => sleep(this.settings.clock, 0),
  ): Promise<boolean> {
    const [start, end] = EVERYTHING;
    for (let last: Uint8Array | undefined; ; await pause()) {
      if (last !== undefined) await this.prefetcher.readAhead([last, end], KEYS_PER_TICK);
      let count = 0;
      let hasMore = false;
      for (const key of this.table.keys([last === undefined ? start : Buffer.from(last), end], 'all keys')) {
        // A search that does not end at the last key has been misled.
        if (count++ === 0 && last !== undefined) {
          if (Buffer.compare(key, last) !== 0) return false;
          continue;
        }
        if (last !== undefined && !isBefore(last, key)) return false;
        visit(key);
        last = key;
        // A damaged key may be too long to search for.
        hasMore = count >= KEYS_PER_TICK && key.length <= TABLE_KEY_BYTES_MAX;
        if (hasMore) break;
      }
      if (!hasMore) return this.endsWith(last, start);
    }
  }

  /**
   * Checks the records that have no mark, since a lookup that misses one does not fail. If an object's key misleads a
   * search for one of them, it also misleads the search for the nearer end of the objects.
   */
  private isOrderedAroundObjects(): boolean {
    const [[first, end], [objects, afterObjects]] = [EVERYTHING, ALL_OBJECTS];
    if (ALL_OBJECTS.some((key) => this.table.misleads(key, 'all keys'))) return false;
    return this.isOrdered(first, objects) && this.isOrdered(afterObjects, end);
  }

  /** It reads two keys beyond `end`, because the first may be a damaged one from within the range. */
  private isOrdered(start: Buffer, end: Buffer): boolean {
    let last: Uint8Array | undefined;
    for (const key of this.table.keys([start, EVERYTHING[1]], 'all keys')) {
      if (last !== undefined && !isBefore(last, key)) return false;
      if (last !== undefined && !isBefore(last, end)) return true;
      last = key;
    }
    return this.endsWith(last, start);
  }

  private async readKeys(): Promise<{ readonly sets: PartitionMap<KeySet>; readonly isOrdered: boolean }> {
    const sets = new PartitionMap<KeySet>();
    const add = (key: Uint8Array): void => {
      if (!isObjectKey(key)) return;
      const partition = keyPartition(key);
      if (sets.get(partition) === undefined) sets.set(partition, new KeySet());
      sets.get(partition)?.add(objectMark(key));
    };
    return { sets, isOrdered: await this.visitKeys(add, /* pause */ async () => {}) };
  }

  /** A walk may end too early: lmdb-js takes a key whose length has become 0 for the end of the table. */
  private endsWith(key: Uint8Array | undefined, start: Buffer): boolean {
    const [last] = this.table.range(EVERYTHING, 'all keys', DESCENDING);
    return last === undefined || (key === undefined ? isBefore(last.key, start) : Buffer.compare(last.key, key) === 0);
  }

  /** Undefined if a search finds other keys than the walk over all of them: a misnamed record has misled it. */
  private damagedWhereDiffering(sets: PartitionMap<KeySet>, written: WrittenKeys) {
    const damaged: Uint8Array[] = [];
    for (const partition of sets.keys()) {
      const found = sets.get(partition);
      if (found === undefined || !written.hasOtherDigest(partition, found)) continue;
      let count = 0;
      for (const { key, value } of this.table.range(objectBounds(partition), `partition ${partition}`)) {
        count++;
        if (value === undefined) damaged.push(key);
      }
      if (count !== found.size) return undefined;
    }
    return damaged;
  }

  private salvage(found: StateEntry, keeps: Keeps): StateEntry | undefined {
    const { table } = this;
    if (table.damage.isMisnamed(found.key)) return undefined;
    const isIntact = table.isIntact(found);
    if (isObjectKey(found.key) && !keeps(found.key, isIntact)) return undefined;
    if (isIntact) return found;
    const corrected = table.damage.corrected(found);
    const entry = corrected ?? found;
    // A damaged record that cannot be restored or derived must stay, so that its use fails.
    if (isEssentialKey(entry.key) && corrected === undefined) return found;
    if (!isEssentialKey(entry.key) && !isObjectKey(entry.key)) return undefined;
    // A misnamed record may have the key of an intact record, and a corrected key may have been written again.
    return tryStore(() => table.get(entry.key, 'a record')) === undefined ? entry : undefined;
  }

  private async tryRebuild(keeps: Keeps): Promise<boolean> {
    const { state, disk, limits, clock, logger } = this.settings;
    if (clock.monotonicMs() < this.retryAtMs) return false;
    const { bytes, reusable } = state.space();
    const neededBytes = bytes - reusable + limits.batchBytes;
    // A copy that cannot succeed would take the space of the log. The space monitor reports a failed query.
    const freeBytes = (await disk?.space().catch(() => undefined))?.free ?? Infinity;
    if (freeBytes < neededBytes) {
      if (!this.isWaiting) logger.error({ reason: 'no space for a copy', freeBytes, neededBytes }, REBUILD_WAITS);
      this.isWaiting = true;
      return false;
    }
    try {
      await this.rebuild(keeps);
      return true;
    } catch (error) {
      if (error instanceof FatalError) throw error;
      logger.error({ reason: messageOf(error) }, REBUILD_WAITS);
      this.isWaiting = true;
      this.retryAtMs = clock.monotonicMs() + backoffMs(RETRY, this.failures++);
      return false;
    }
  }

  private async rebuild(keeps: Keeps): Promise<void> {
    const { state, logger } = this.settings;
    const { damage } = this.table;
    logger.error({}, 'the state file is damaged: it is being rebuilt');
    try {
      await state.rebuild((entry) => this.salvage(entry, keeps));
    } catch (error) {
      if (error instanceof FatalError) throw error;
      const reason = `the state file could not be rebuilt: ${messageOf(error)}`;
      throw new DamagedData(`Stored data is damaged: ${reason}`);
    }
    damage.onRebuilt();
    this.isWaiting = false;
    this.failures = 0;
    this.retryAtMs = 0;
    logger.warn({}, 'rebuilt the state file');
  }
}
