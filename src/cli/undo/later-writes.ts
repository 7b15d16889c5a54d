import type { ObjectKey } from '../../core/ids.ts';
import { isInRange, type KeyRange } from '../../core/key-range.ts';
import { isTombstoneRecord } from '../../core/versions/tombstone.ts';
import type { BackedUpKeys } from '../../features/backups/backed-up-keys.ts';
import { blocksOf } from '../../features/backups/folders/chain-files.ts';
import type { Moments } from '../../features/backups/folders/moments.ts';
import type { Checksum32 } from '../../storage/devices.ts';

/** Clients count as still writing to a key for this long. */
export const QUIET_MS = 10_000;

export interface LaterWrites {
  /** False if the folder has a gap since the moment, so that `keys` may lack some. */
  readonly isComplete: boolean;
  /** With the time of the first write, if all have left tombstones; otherwise with 0. */
  readonly keys: ReadonlyMap<ObjectKey, number>;
  /** The keys that were written within {@link QUIET_MS}, before the moment too. */
  readonly recent: ReadonlySet<ObjectKey>;
  readonly isRecentComplete: boolean;
}

/**
 * The keys of a range that were written after a moment. A key that is missing does not show that it was deleted again,
 * but the changes do. Dots decide, not times: an owner that was down stores an early write much later.
 */
export async function laterWrites(
  moments: Moments,
  { atMs, keys: moment }: { readonly atMs: number; readonly keys: BackedUpKeys },
  range: KeyRange,
  checksum32: Checksum32,
): Promise<LaterWrites> {
  const [keys, recent] = [new Map<ObjectKey, number>(), new Set<ObjectKey>()];
  const recentMs = moments.readMs - QUIET_MS;
  const fromMs = Math.min(atMs, recentMs);
  const stretches = moments.after(fromMs);
  for (const [chain, { end }] of new Map(stretches.map((stretch) => [stretch.chain, stretch]))) {
    for await (const { entry, read } of blocksOf(chain, checksum32)) {
      for (const { ms, change } of entry.toMs >= fromMs ? await read() : []) {
        if (!('key' in change) || !isInRange(range, change.key)) continue;
        if (change.kind === 'delete-request' && entry.startMs + ms > atMs) keys.set(change.key, 0);
        if (change.kind === 'delete-request' || change.dots.length === 0) continue;
        if (entry.toMs >= recentMs) recent.add(change.key);
        if (change.dots.every((dot) => moment.hasSeen(change.partition, dot))) continue;
        const isDelete = change.kind === 'object' && (change.object === undefined || isTombstoneRecord(change.object));
        keys.set(change.key, Math.min(keys.get(change.key) ?? Infinity, isDelete ? entry.startMs + ms : 0));
      }
      if (entry.timelineEnd >= end.timelineEnd) break;
    }
  }
  const isRecentComplete = moments.isCurrentSince(Math.max(atMs, recentMs));
  return { isRecentComplete, isComplete: moments.isCurrentSince(atMs), keys, recent };
}
