import { randomUUID } from 'node:crypto';
import { hasCode } from '../../client/client-error.ts';
import { BULK_TIMEOUT_MS, BulkRetries } from '../../client/many-keys/bulk-retries.ts';
import type { QuorateClient } from '../../client/quorate-client.ts';
import { formatDot } from '../../core/causality/dot.ts';
import { keyOf } from '../../core/ids.ts';
import type { BackedUpKey } from '../../features/backups/backed-up-keys.ts';
import type { ClusterClock } from '../data/cluster-clock.ts';
import { entryOf, piecesOf } from '../data/dump-from-backup.ts';
import { KeyCreator } from '../data/key-creator.ts';
import { reportDelay } from '../data/key-errors.ts';
import { PieceWrites } from '../data/piece-writes.ts';
import { type DumpedKey, dumpedKeyIn } from '../load/dump-line.ts';
import type { BegunKeys } from './begun-keys.ts';
import type { ChangedKey } from './changed-keys.ts';
import { differenceOf } from './crdt-difference.ts';
import type { LaterWrites } from './later-writes.ts';
import { areEqual, comparePieces, type LiveKey, readLive, valuesOf } from './live-key.ts';

/** Why a key is left alone. */
export type Reason = 'changed' | 'expired' | 'unknown' | 'excepted';

/** `back`: it is as it was. */
export type Verdict = 'put' | 'delete' | 'back' | Reason;

export interface KeyPlan {
  readonly verdict: Verdict;
  /** Resolves to false if a client has written the key since it was read. Errors: ClientError, and others. */
  readonly write?: () => Promise<boolean>;
}

const WRITES = { w: 'quorum', timeoutMs: BULK_TIMEOUT_MS } as const;

/** Decides what becomes of a key. Each write has the context of the read that has found the key unchanged. */
export class KeyUndo {
  private readonly retries = new BulkRetries(reportDelay);
  private readonly creator: KeyCreator;

  constructor(
    private readonly client: QuorateClient,
    private readonly bucket: string,
    private readonly later: LaterWrites,
    private readonly begun: BegunKeys,
    private readonly clock: ClusterClock,
  ) {
    this.creator = new KeyCreator(client, bucket, WRITES, 'quorum', this.retries);
  }

  /** Undefined if the key has merely expired. Errors: ClientError. */
  async plan(changed: ChangedKey): Promise<KeyPlan | undefined> {
    const key = keyOf(changed.key);
    const nowMs = this.clock.nowMs();
    const [wanted, bad] = [unexpired(changed.before, nowMs), unexpired(changed.after, nowMs)];
    if (wanted?.pages === undefined && areEqual(valuesOf(wanted), valuesOf(bad))) return undefined;
    const live = await this.retries.run(key, () => readLive(this.client, this.bucket, key));
    const progress = await this.retries.run(key, () => this.progressOf(key, live, wanted));
    if (progress === 'all') return { verdict: 'back', write: () => this.begun.clear(key).then(() => true) };
    if (wanted === undefined && changed.before !== undefined) return { verdict: 'expired' };
    // Otherwise it is a client that has deleted the key.
    const mayBePartial = progress === 'first' && (live.values.length > 0 || changesType(wanted, changed.after));
    const isBegun = mayBePartial && this.begun.has(key);
    const reason = isBegun ? undefined : this.reasonToLeave(changed, live, bad);
    if (reason !== undefined) return { verdict: reason };
    if (wanted === undefined) return { verdict: 'delete', write: () => this.remove(key, live) };
    return { verdict: 'put', write: () => this.putBack(key, wanted, live, isBegun ? undefined : bad) };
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
      return this.later.isComplete ? undefined : 'unknown';
    }
    const isUnchanged =
      first.fencingToken === undefined
        ? writtenMs === undefined && areEqual(live.values, valuesOf(bad))
        : live.etag?.endsWith(`-${formatDot(first.dot)}"`) === true && live.expiresMs === first.expiresMs;
    return isUnchanged ? undefined : 'changed';
  }

  /** `present`: what the key has, unless that is a part of `wanted`. */
  private async putBack(key: string, wanted: BackedUpKey, live: LiveKey, present: BackedUpKey | undefined) {
    if (wanted.pages !== undefined) return this.begun.during(key, () => this.putPieces(key, wanted, live));
    const line = { ...dumped(wanted), name: key };
    const write = (one = line) => this.creator.write(one, live.context, this.begun.idOf(key));
    const { merged } = line;
    if (changesType(wanted, present))
      return this.begun.during(key, async () => (await this.remove(key, live)) && write());
    const current = present && merged && dumped(present).merged;
    if (merged && current) return write({ ...line, merged: differenceOf(merged, current) });
    return line.versions.length > 1 || this.begun.has(key) ? this.begun.during(key, write) : write();
  }

  private async putPieces(key: string, wanted: BackedUpKey, { etag }: LiveKey): Promise<boolean> {
    const writes = new PieceWrites(this.client, this.bucket, WRITES, true);
    if (etag !== undefined) writes.expect(key, etag);
    const pieces = piecesOf(wanted);
    for (let [piece, number] = [pieces.next().value, 1]; piece !== undefined; number++) {
      const next = pieces.next().value;
      const place = { number, isLast: next === undefined };
      const write = writes.writeOf(key, { ...piece, ...place, ttl: undefined, expires: piece.expires ?? 'never' });
      if (write === undefined || !(await this.retries.run(key, write))) return false;
      piece = next;
    }
    return true;
  }

  private async remove(key: string, { context }: LiveKey): Promise<boolean> {
    const options = { ...WRITES, context, idempotencyKey: randomUUID() };
    try {
      await this.retries.run(key, () => this.client.delete(this.bucket, key, options));
      return true;
    } catch (error) {
      if (hasCode(error, 'precondition-failed')) return false;
      throw error;
    }
  }
}

/** A plain value cannot replace a counter, set or map, nor vice versa. So the key is deleted first. */
const changesType = (wanted: BackedUpKey | undefined, present: BackedUpKey | undefined): boolean =>
  present?.siblings.some(({ merged }) => merged?.type !== wanted?.siblings[0]?.merged?.type) === true;

function unexpired(found: BackedUpKey | undefined, nowMs: number): BackedUpKey | undefined {
  const siblings = found?.siblings.filter(({ expiresMs = Infinity }) => expiresMs > nowMs) ?? [];
  return found && siblings.length > 0 ? { ...found, siblings } : undefined;
}

/** Errors: an Error, for a counter, set or map beside other values. */
const dumped = (found: BackedUpKey): DumpedKey => dumpedKeyIn({ ...entryOf(found) });
