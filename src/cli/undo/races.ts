import { isOfLinearizable } from '../../client/calls/conditions.ts';
import type { BulkRetries } from '../../client/many-keys/bulk-retries.ts';
import type { QuorateClient } from '../../client/quorate-client.ts';
import { type Dot, formatDot } from '../../core/causality/dot.ts';
import { type Timestamp, timestampMs } from '../../core/causality/timestamp.ts';
import { keyOf, type ObjectKey } from '../../core/ids.ts';
import { TIMEOUT_MS_MAX } from '../../core/timeout.ts';
import type { ClientWrites } from '../../features/backups/changes/key-writers.ts';
import type { ChangedKey } from './changed-keys.ts';
import type { KeyWrites } from './key-writes.ts';
import type { LaterWrites } from './later-writes.ts';
import { areEqual, hasMembers, hasVersion, type LiveKey, readLive, valuesOf } from './live-key.ts';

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
    const isLate = clients.deletedAt > writtenAt;
    if (isLate && !(mayHaveMissed(clients, writtenAt) && areEqual(live.values, valuesOf(before)))) return hasRaced;
    const dots = own.map(({ dot }) => dot);
    return (await this.withdraw({ key, before }, live, dots, writtenAt)) || hasRaced;
  }

  /** False if the key has nothing that only the undo has written. */
  private async withdraw(
    { key, before }: Pick<ChangedKey, 'key' | 'before'>,
    live: LiveKey,
    own: readonly Dot[],
    writtenAt: number,
  ): Promise<boolean> {
    const { writes } = this.deps;
    const name = keyOf(key);
    const [first] = before?.siblings ?? [];
    if (first === undefined || live.values.length === 0) return false;
    if (isOfLinearizable(live.context)) {
      if (!own.some((dot) => hasVersion(live, dot))) return false;
      // The addition of a member that is there already keeps the ETag.
      return (!hasMembers(first) || (await this.isUnchangedAfter(key, writtenAt))) && writes.remove(name, live);
    }
    // No context covers only some entries of a counter, set or map.
    if (first.merged !== undefined) return (await this.isUnchangedAfter(key, 0)) && writes.remove(name, live);
    let hasRemoved = false;
    for (const dot of own) {
      const sibling = await this.read(name, formatDot(dot));
      if (sibling.values.length > 0) hasRemoved = await writes.remove(name, sibling);
    }
    return hasRemoved;
  }

  /** Whether clients have only deleted the key from that timestamp up to now. */
  private async isUnchangedAfter(key: ObjectKey, timestamp: number): Promise<boolean> {
    const { later } = this.deps;
    const readMs = await later.nowMs();
    const isCovered = await later.readUntil(() => later.coveredMs >= readMs);
    return isCovered && (later.writers.clientWritesOf(key)?.lastChangedAt ?? 0) <= timestamp;
  }

  private read(key: string, dot?: string): Promise<LiveKey> {
    const { client, retries } = this.deps;
    return retries.run(key, () => readLive(client, this.bucket.name, key, dot));
  }
}

/** After a change by a client, or long after the undo's write, a delete is of that client's value, or knows of the undo's. */
const mayHaveMissed = ({ deletedAt, changedAt }: ClientWrites, writtenAt: number): boolean =>
  deletedAt < changedAt && timestampMs((deletedAt - writtenAt) as Timestamp) <= TIMEOUT_MS_MAX;
