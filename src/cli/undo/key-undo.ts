import type { BulkRetries } from '../../client/many-keys/bulk-retries.ts';
import type { QuorateClient } from '../../client/quorate-client.ts';
import { keyOf } from '../../core/ids.ts';
import type { BackedUpKey } from '../../features/backups/backed-up-keys.ts';
import type { SiblingView } from '../../replication/coordinator/api.ts';
import type { ClusterClock } from '../data/cluster-clock.ts';
import type { BegunKeys } from './begun-keys.ts';
import type { ChangedKey } from './changed-keys.ts';
import { type KeyWrites, type Way, wayBetween } from './key-writes.ts';
import type { LaterWrites } from './later-writes.ts';
import {
  areAlike,
  areEqual,
  comparePieces,
  hasMembers,
  hasVersion,
  type LiveKey,
  readLive,
  valuesOf,
} from './live-key.ts';

/** Why a key is left alone. After `raced`, the undo may have written it. */
export type Reason = 'changed' | 'raced' | 'expired' | 'gap' | 'excepted';

/** `back`: it is as it was. */
export type Verdict = 'put' | 'delete' | 'back' | Reason;

export interface KeyPlan {
  readonly verdict: Verdict;
  /** The read on which the verdict rests. */
  readonly live?: LiveKey;
  /** Resolves to false if a client has written the key since it was read. Errors: ClientError, and others. */
  readonly write?: () => Promise<boolean>;
}

/** Decides what becomes of a key. Each write has the context of the read that has found the key unchanged. */
export class KeyUndo {
  constructor(
    private readonly client: QuorateClient,
    private readonly bucket: string,
    private readonly later: LaterWrites,
    private readonly begun: BegunKeys,
    private readonly clock: ClusterClock,
    private readonly writes: KeyWrites,
    private readonly retries: BulkRetries,
  ) {}

  /** Undefined if the key has merely expired. Errors: ClientError. */
  async plan(changed: ChangedKey): Promise<KeyPlan | undefined> {
    const key = keyOf(changed.key);
    const nowMs = this.clock.nowMs();
    const [wanted, bad] = [unexpired(changed.before, nowMs), unexpired(changed.after, nowMs)];
    if (areAlike(wanted, bad)) return undefined;
    const live = await this.retries.run(key, () => readLive(this.client, this.bucket, key));
    const progress = await this.retries.run(key, () => this.progressOf(key, live, wanted));
    if (progress === 'all') return { verdict: 'back', live, write: () => this.begun.clear(key).then(() => true) };
    if (wanted === undefined && changed.before !== undefined) return { verdict: 'expired', live };
    const way = wanted && wayBetween(bad, wanted);
    const rest = way && this.begun.has(key) ? await this.restOf(key, way, live, progress) : undefined;
    const reason = rest === undefined ? this.reasonToLeave(changed, live, bad) : this.reasonToStop(changed);
    if (reason !== undefined) return { verdict: reason, live };
    if (way === undefined) return { verdict: 'delete', live, write: () => this.writes.remove(key, live) };
    return { verdict: 'put', live, write: () => this.writes.putBack(key, rest ?? way, live) };
  }

  /** What an interrupted run has yet to write. Undefined if it cannot have left the key as it is. */
  private async restOf(key: string, way: Way, live: LiveKey, progress: 'first' | 'others'): Promise<Way | undefined> {
    const rest = { ...way, deletesFirst: false };
    // Otherwise it is a client that has deleted the key.
    if (live.values.length === 0) return way.deletesFirst ? rest : undefined;
    if (way.operations.length > 0) return this.writes.restOfOperations(key, way);
    return progress === 'first' ? rest : undefined;
  }

  /** How much the key has of the wanted values. `first` is what an interrupted write can leave. */
  private async progressOf(key: string, { values }: LiveKey, wanted: BackedUpKey | undefined) {
    if (wanted?.pages !== undefined) return comparePieces(this.client, this.bucket, key, wanted);
    const all = valuesOf(wanted);
    if (areEqual(values, all)) return 'all';
    return values.every((value) => all.includes(value)) ? 'first' : 'others';
  }

  private reasonToLeave(changed: ChangedKey, live: LiveKey, bad: BackedUpKey | undefined): Reason | undefined {
    const [first] = bad?.siblings ?? [];
    const isSame =
      first?.fencingToken === undefined
        ? areEqual(live.values, valuesOf(bad))
        : hasVersion(live, first.dot) && live.expiresMs === first.expiresMs;
    if (!isSame || this.isWritten(changed, first)) return 'changed';
    return this.mayLackRemoval(changed) ? 'gap' : undefined;
  }

  /** For a key that an earlier run has begun. The rest could bring back what a client has removed meanwhile. */
  private reasonToStop(changed: ChangedKey): Reason | undefined {
    const writes = this.later.writers.clientWritesOf(changed.key);
    if (writes !== undefined && (writes.evidence === 'declared' || writes.changedAt !== Infinity)) return 'raced';
    return this.mayLackRemoval(changed) ? 'gap' : undefined;
  }

  /** A removal that has found nothing shows only in the folder. */
  mayLackRemoval({ partition, before, after }: ChangedKey): boolean {
    const [bad] = unexpired(after, this.clock.nowMs())?.siblings ?? [];
    return before !== undefined && (bad === undefined || hasMembers(bad)) && !this.later.isCompleteFor(partition);
  }

  /** Whether a client has written a key that looks as it did at `--until`. `bad`: its value, unless it is missing. */
  private isWritten({ key, after }: ChangedKey, bad: SiblingView | undefined): boolean {
    const writes = this.later.writers.clientWritesOf(key);
    const [last] = after?.siblings ?? [];
    if (writes === undefined || last?.fencingToken === undefined) return writes !== undefined;
    // Every write to a linearizable key changes its ETag, except the removal of a missing member.
    if (bad !== undefined) return writes.evidence === 'declared' && hasMembers(bad);
    // Legacy: without marks, the tombstone of an expiry looks like that of a delete.
    return writes.evidence !== 'tombstones' || this.clock.fromOwn(writes.firstMs) < (last.expiresMs ?? Infinity);
  }
}

function unexpired(found: BackedUpKey | undefined, nowMs: number): BackedUpKey | undefined {
  const siblings = found?.siblings.filter(({ expiresMs = Infinity }) => expiresMs > nowMs) ?? [];
  return found && siblings.length > 0 ? { ...found, siblings } : undefined;
}
