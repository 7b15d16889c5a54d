import type { Dot } from '../../../core/causality/dot.ts';
import type { Sibling } from '../../../core/causality/sibling-list.ts';
import type { Timestamp } from '../../../core/causality/timestamp.ts';
import { invariant } from '../../../core/invariant.ts';
import { DELETE } from '../../../core/key-change.ts';
import { writtenTimestampOf } from '../../../core/versions/encoded-version.ts';
import { type Lock, lockOf, withLock } from '../../../core/versions/lock.ts';
import { EncodedReceipt, type Receipt } from '../../../core/versions/receipt.ts';
import { decodeVersion, encodeVersion } from '../../../core/versions/version.ts';
import type { Ballot } from './ballot.ts';
import { inheritedReceipts, receiptLogOf } from './linearizable-receipts.ts';
import { hasExpired, type PlainWrite, reproposedVersion, versionAfterWrite } from './linearizable-write.ts';
import type { Origins } from './origins.ts';

/**
 * The successive versions that the writes of one round make (rule ordered-round). Each has its own dot, and so its own
 * `ETag`.
 *
 * Only the last is stored. It has the receipts of all writes of the round, and the inherited ones.
 */
export class VersionChain {
  /** Of this round, latest first. */
  private receipts: readonly Receipt[] = [];
  private readonly before: Sibling | undefined;
  private hasCancelled = false;

  /** `first`: the dot of the first new version. The others have consecutive counters. `receiptChunk`: that of the versions which writes make. */
  constructor(
    public current: Sibling | undefined,
    private readonly ballot: Ballot,
    private readonly first: Dot,
    private readonly nowMs: number,
    public origins: Origins,
    private readonly receiptChunk?: Uint8Array,
  ) {
    this.before = current;
    if (hasExpired(current, nowMs)) this.repropose();
  }

  get length(): number {
    return this.receipts.length;
  }

  repropose(): void {
    const version = reproposedVersion(this.current, this.ballot, this.nowMs, this.origins.encode());
    this.current = { dot: this.first, version };
  }

  receiptOf(idempotencyKey: string): Receipt | undefined {
    return this.receipts.find((receipt) => receipt.idempotencyKey === idempotencyKey);
  }

  get next(): Dot {
    return { actor: this.first.actor, counter: this.first.counter + this.length };
  }

  write(write: PlainWrite, origin: Timestamp | undefined): Sibling {
    const { current, ballot, nowMs, next: dot } = this;
    const { idempotencyKey, tag, sum } = write;
    const version = versionAfterWrite(
      write,
      current,
      ballot,
      dot,
      nowMs,
      origin,
      this.origins.encode(),
      this.receiptChunk,
    );
    this.receipts = [{ idempotencyKey, tag, sum, dot, timestamp: writtenTimestampOf(version) }, ...this.receipts];
    this.current = { dot, version };
    return this.current;
  }

  /** `lifeMs`: the time until the lock is overdue. A missing key gets a tombstone to hold it. */
  lock(lock: Omit<Lock, 'id' | 'dueMs'>, lifeMs: number): Sibling {
    if (this.current === undefined) this.repropose();
    invariant(this.current !== undefined, 'the key has a version');
    const dueMs = Math.floor(this.nowMs) + lifeMs;
    this.current = withLock(this.current, { ...lock, id: this.ballot.timestamp, dueMs });
    return this.current;
  }

  /** An applied lock becomes an ordinary write, with the receipt of its transaction. */
  unlock(isApplied: boolean): Sibling {
    const lock = lockOf(this.current);
    invariant(this.current !== undefined && lock !== undefined, 'the key is locked');
    if (isApplied && lock.write !== undefined) {
      const { content, name: idempotencyKey, tag, sum, ttlMs } = lock.write;
      const change = content === undefined ? DELETE : ({ kind: 'put', ...content } as const);
      return this.write({ change, condition: undefined, idempotencyKey, tag, sum, ttlMs }, lock.stamp);
    }
    this.current = withLock(this.current, undefined);
    if (hasExpired(this.current, this.nowMs)) this.repropose();
    return this.current;
  }

  /** The value, its `ETag` and its fencing token stay as they are. */
  cancel(origin: Timestamp): void {
    this.origins = this.origins.withCancelled(origin);
    this.hasCancelled = true;
  }

  toProposal(): Sibling {
    const { current, length } = this;
    invariant(current !== undefined, 'there is a version of this ballot');
    if (length === 0 || (length === 1 && !this.hasCancelled)) return current;
    const receipts = [...this.receipts.map(EncodedReceipt.of), ...inheritedReceipts(receiptLogOf(this.before))];
    const origins = this.origins.encode();
    return {
      ...current,
      version: encodeVersion({ ...decodeVersion(current.version, 0), receipts, roundSize: length, origins }),
    };
  }
}
