/**
 * Repairs of a state table in which a key has changed on disk.
 *
 * Such a *stray* record has a bad checksum, and a key that was never written. If it still lies between its neighbours, it
 * is removed. Otherwise it misleads the searches of the B+tree: they miss other records, and a write can then store a key
 * twice. No search may reach the stray itself, so the table is rebuilt without it, before anything else is written.
 */

import { messageOf, StoreError, tryStore } from '../../contracts/errors.ts';
import { sleep } from '../../contracts/ports.ts';
import { PartitionMap } from '../../core/partition-map.ts';
import type { StateEntry } from '../devices.ts';
import { isNoSpace } from '../disk.ts';
import {
  type CheckedTable,
  EVERYTHING,
  isBefore,
  isEssentialKey,
  isObjectKey,
  keyPartition,
  objectBounds,
  objectFingerprint,
  objectMark,
  ownRecordOf,
} from '../state/state-format.ts';
import type { StoreSettings } from '../store-options.ts';
import { KeySet } from './key-set.ts';
import type { LostKeyFinder } from './lost-keys.ts';
import { type FoundKeys, storedDigests, type WrittenKeys, writtenDigest } from './written-keys.ts';

/** Reading this many keys takes about a millisecond. */
const KEYS_PER_TICK = 4000;

export class TableRepair {
  constructor(
    private readonly settings: Pick<StoreSettings, 'state' | 'clock' | 'logger'>,
    private readonly table: CheckedTable,
  ) {}

  /**
   * Reads all keys at a start. Which damaged records are strays is unknown then, so a partition whose digest is wrong
   * loses all of them. Errors: storage-failed.
   */
  async atStart(): Promise<FoundKeys> {
    const { table } = this;
    const keeps = (entry: StateEntry): boolean => this.isWorthKeeping(entry);
    let walk = this.readKeys();
    if (!walk.isOrdered) {
      await this.rebuild(keeps);
      walk = this.readKeys();
    }
    const digests = ownRecordOf(table).hasDigests ? storedDigests(table) : undefined;
    const strays = digests === undefined ? [] : this.damagedWhereDiffering(walk.sets, digests);
    if (strays?.length === 0) return { sets: walk.sets, digests };
    await (strays === undefined ? this.rebuild(keeps) : this.remove(strays, keeps));
    return { sets: this.readKeys().sets, digests };
  }

  /** Call it between checkpoints. Errors: storage-failed. */
  async whileRunning(written: WrittenKeys, lost: LostKeyFinder): Promise<void> {
    const isWritten = (key: Uint8Array): boolean => written.has(keyPartition(key), objectMark(key));
    // A damaged value stays, so that its key is still known. But a stray may have the key of an intact record.
    const isShadowed = (entry: StateEntry): boolean =>
      !this.table.isIntact(entry) && tryStore(() => this.table.get(entry.key, 'an object')) !== undefined;
    const keeps = (entry: StateEntry): boolean =>
      isObjectKey(entry.key) ? isWritten(entry.key) && !isShadowed(entry) : this.isWorthKeeping(entry);
    const { detected } = lost;
    const strays: Uint8Array[] = [];
    let hasHiddenKeys = false;
    const isOrdered = await this.visitKeys((key) => {
      if (!isObjectKey(key)) return;
      if (!isWritten(key)) strays.push(key);
      else if (lost.isLost(keyPartition(key), objectFingerprint(key))) hasHiddenKeys = true;
    });
    try {
      const rebuilds = !isOrdered || hasHiddenKeys || lost.hasHiddenKeys;
      if (rebuilds) await this.rebuild(keeps);
      else if (strays.length > 0) await this.remove(strays, keeps);
      // A fault that was found meanwhile may lie among the keys that had been visited.
      if (rebuilds || lost.detected === detected) lost.onRepaired();
    } catch (error) {
      // Strays that are in order can wait, and the checkpoint may free space.
      if (!isNoSpace(error)) throw error;
    }
  }

  /** Visits all keys, some in each tick of the event loop. False if they are out of order. */
  private async visitKeys(visit: (key: Uint8Array) => void): Promise<boolean> {
    const [start, end] = EVERYTHING;
    for (let last: Uint8Array | undefined; ; await sleep(this.settings.clock, 0)) {
      let count = 0;
      for (const key of this.table.keys([last === undefined ? start : Buffer.from(last), end], 'all keys')) {
        // A search that does not end at the last key has been misled.
        if (count++ === 0 && last !== undefined) {
          if (Buffer.compare(key, last) !== 0) return false;
          continue;
        }
        if (last !== undefined && !isBefore(last, key)) return false;
        visit(key);
        last = key;
        if (count === KEYS_PER_TICK) break;
      }
      if (count < KEYS_PER_TICK) return true;
    }
  }

  private readKeys(): { readonly sets: PartitionMap<KeySet>; readonly isOrdered: boolean } {
    const sets = new PartitionMap<KeySet>();
    let last: Uint8Array | undefined;
    for (const key of this.table.keys(EVERYTHING, 'all keys')) {
      if (last !== undefined && !isBefore(last, key)) return { sets, isOrdered: false };
      last = key;
      if (!isObjectKey(key)) continue;
      const partition = keyPartition(key);
      if (sets.get(partition) === undefined) sets.set(partition, new KeySet());
      sets.get(partition)?.add(objectMark(key));
    }
    return { sets, isOrdered: true };
  }

  /** Undefined if a search finds other keys than the walk over all of them: a stray has misled it. */
  private damagedWhereDiffering(sets: FoundKeys['sets'], digests: NonNullable<FoundKeys['digests']>) {
    const damaged: Uint8Array[] = [];
    for (const partition of sets.keys()) {
      const found = sets.get(partition);
      if (found === undefined || writtenDigest(digests, partition)?.equals(found.digest)) continue;
      let count = 0;
      for (const { key, value } of this.table.range(objectBounds(partition), `partition ${partition}`)) {
        count++;
        if (value === undefined) damaged.push(key);
      }
      if (count !== found.size) return undefined;
    }
    return damaged;
  }

  /** A damaged record that cannot be restored or derived must stay, so that its use fails. */
  private isWorthKeeping(entry: StateEntry): boolean {
    return isEssentialKey(entry.key) || this.table.isIntact(entry);
  }

  private async remove(strays: readonly Uint8Array[], keeps: (entry: StateEntry) => boolean): Promise<void> {
    const { state, logger } = this.settings;
    // A key can be in order, and yet beyond the range that its parent page gives to its page.
    if (strays.some((key) => state.get(key) === undefined)) return this.rebuild(keeps);
    await state.write(strays.map((key) => ({ key, value: undefined })));
    logger.warn({ records: strays.length }, 'removed damaged records from the state file');
  }

  private async rebuild(keeps: (entry: StateEntry) => boolean): Promise<void> {
    const { state, logger } = this.settings;
    logger.error({}, 'the keys of the state file are out of order: it is being rebuilt');
    try {
      await state.rebuild(keeps);
    } catch (error) {
      const reason = `its keys are out of order, and it could not be rebuilt: ${messageOf(error)}`;
      throw new StoreError('storage-failed', `Stored data is damaged: ${reason}`);
    }
    logger.warn({}, 'rebuilt the state file');
  }
}
