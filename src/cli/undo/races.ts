import { isOfLinearizable } from '../../client/calls/conditions.ts';
import type { BulkRetries } from '../../client/many-keys/bulk-retries.ts';
import type { QuorateClient } from '../../client/quorate-client.ts';
import { type Dot, formatDot } from '../../core/causality/dot.ts';
import { keyOf } from '../../core/ids.ts';
import type { ChangedKey } from './changed-keys.ts';
import type { KeyWrites } from './key-writes.ts';
import type { LaterWrites } from './later-writes.ts';
import { areEqual, hasVersion, type LiveKey, readLive, valuesOf } from './live-key.ts';

interface RaceDeps {
  readonly client: QuorateClient;
  readonly later: LaterWrites;
  readonly writes: KeyWrites;
  readonly retries: BulkRetries;
}

/**
 * The folder is always a little behind, and a read does not show that a missing key was deleted again. So an undo learns
 * only after its write that a client's write came before it. It needs no state for that: the folder tells its own writes
 * from those of clients, also those of an earlier run.
 */
export class Races {
  constructor(
    private readonly deps: RaceDeps,
    private readonly bucket: { readonly name: string; readonly isLww: boolean },
  ) {}

  /**
   * Whether a client's write has raced with those of the undo, which the folder must cover. If it has deleted the key, this
   * deletes what the undo has put. `hasPut`: this run has put the key back. Errors: ClientError, FatalError.
   */
  async resolve({ key, before }: ChangedKey, hasPut: boolean): Promise<boolean> {
    const { writers } = this.deps.later;
    const [clients, own] = [writers.clientWritesOf(key), writers.ownWritesOf(key)];
    writers.forgetOwnWrites(key);
    if (clients === undefined) return false;
    // Without the marks of its own writes, it knows neither their order nor their versions.
    if (own.length === 0) return hasPut && clients.evidence === 'declared';
    const writtenAt = own.reduce((latest, { timestamp }) => Math.max(latest, timestamp), 0);
    if (before === undefined) return clients.changedAt < writtenAt;
    const hasRaced = Math.min(clients.deletedAt, clients.changedAt) < writtenAt;
    // There, a delete would also remove a later write that races with it.
    if (clients.deletedAt === Infinity || this.bucket.isLww) return hasRaced;
    const live = await this.read(keyOf(key));
    // A delete that began before the write may be recorded after it, and have missed it.
    if (clients.deletedAt > writtenAt && !areEqual(live.values, valuesOf(before))) return hasRaced;
    const dots = own.map(({ dot }) => dot);
    return (await this.withdraw({ key, before }, live, dots)) || hasRaced;
  }

  /** False if the key has nothing that only the undo has written. */
  private async withdraw({ key, before }: Pick<ChangedKey, 'key' | 'before'>, live: LiveKey, own: readonly Dot[]) {
    const { later, writes } = this.deps;
    const name = keyOf(key);
    if (live.values.length === 0) return false;
    if (isOfLinearizable(live.context)) return own.some((dot) => hasVersion(live, dot)) && writes.remove(name, live);
    if (before?.siblings[0]?.merged !== undefined) {
      // No context covers only some entries of a counter, set or map.
      const readMs = Date.now();
      const isCovered = await later.readUntil(() => later.coveredMs >= readMs);
      return isCovered && later.writers.clientWritesOf(key)?.changedAt === Infinity && writes.remove(name, live);
    }
    let hasRemoved = false;
    for (const dot of own) {
      const sibling = await this.read(name, formatDot(dot));
      if (sibling.values.length > 0) hasRemoved = await writes.remove(name, sibling);
    }
    return hasRemoved;
  }

  private read(key: string, dot?: string): Promise<LiveKey> {
    const { client, retries } = this.deps;
    return retries.run(key, () => readLive(client, this.bucket.name, key, dot));
  }
}
