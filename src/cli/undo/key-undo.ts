import { BulkRetries } from '../../client/many-keys/bulk-retries.ts';
import type { QuorateClient } from '../../client/quorate-client.ts';
import { formatDot } from '../../core/causality/dot.ts';
import { keyOf } from '../../core/ids.ts';
import type { BackedUpKey } from '../../features/backups/backed-up-keys.ts';
import type { ClusterClock } from '../data/cluster-clock.ts';
import { reportDelay } from '../data/key-errors.ts';
import type { BegunKeys } from './begun-keys.ts';
import type { ChangedKey } from './changed-keys.ts';
import { KeyWrites, type Way, wayBetween } from './key-writes.ts';
import type { LaterWrites } from './later-writes.ts';
import { areEqual, comparePieces, type LiveKey, readLive, valuesOf } from './live-key.ts';

/** Why a key is left alone. */
export type Reason = 'changed' | 'expired' | 'gap' | 'excepted';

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
  private readonly retries = new BulkRetries(reportDelay);
  private readonly writes: KeyWrites;

  constructor(
    private readonly client: QuorateClient,
    private readonly bucket: string,
    private readonly later: LaterWrites,
    private readonly begun: BegunKeys,
    private readonly clock: ClusterClock,
  ) {
    this.writes = new KeyWrites(client, bucket, begun, this.retries);
  }

  /** Undefined if the key has merely expired. Errors: ClientError. */
  async plan(changed: ChangedKey): Promise<KeyPlan | undefined> {
    const key = keyOf(changed.key);
    const nowMs = this.clock.nowMs();
    const [wanted, bad] = [unexpired(changed.before, nowMs), unexpired(changed.after, nowMs)];
    if (wanted?.pages === undefined && areEqual(valuesOf(wanted), valuesOf(bad))) return undefined;
    const live = await this.retries.run(key, () => readLive(this.client, this.bucket, key));
    const progress = await this.retries.run(key, () => this.progressOf(key, live, wanted));
    if (progress === 'all') return { verdict: 'back', live, write: () => this.begun.clear(key).then(() => true) };
    if (wanted === undefined && changed.before !== undefined) return { verdict: 'expired', live };
    const way = wanted && wayBetween(bad, wanted);
    const rest = way && this.begun.has(key) ? await this.restOf(key, way, live, progress) : undefined;
    const reason = rest === undefined ? this.reasonToLeave(changed, live, bad) : undefined;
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

  private reasonToLeave({ key, after }: ChangedKey, live: LiveKey, bad: BackedUpKey | undefined): Reason | undefined {
    const [first] = bad?.siblings ?? [];
    const writtenMs = this.later.keys.get(key);
    if (first === undefined) {
      // In a linearizable bucket, an expiry is a delete.
      const [expired] = after?.siblings.filter(({ fencingToken }) => fencingToken !== undefined) ?? [];
      const isWritten = writtenMs === 0 || this.clock.fromOwn(writtenMs ?? Infinity) < (expired?.expiresMs ?? Infinity);
      if (live.values.length > 0 || isWritten) return 'changed';
      return this.later.isComplete ? undefined : 'gap';
    }
    const isUnchanged =
      first.fencingToken === undefined
        ? writtenMs === undefined && areEqual(live.values, valuesOf(bad))
        : live.etag?.endsWith(`-${formatDot(first.dot)}"`) === true && live.expiresMs === first.expiresMs;
    return isUnchanged ? undefined : 'changed';
  }
}

function unexpired(found: BackedUpKey | undefined, nowMs: number): BackedUpKey | undefined {
  const siblings = found?.siblings.filter(({ expiresMs = Infinity }) => expiresMs > nowMs) ?? [];
  return found && siblings.length > 0 ? { ...found, siblings } : undefined;
}
