import { ByteReader, ByteWriter, tryDecode, utf8Length } from '../../../core/bytes.ts';
import type { Siblings } from '../../../core/causality/sibling-list.ts';
import type { Timestamp } from '../../../core/causality/timestamp.ts';
import {
  bucketOf,
  compareKeys,
  decodedObjectKey,
  type ObjectKey,
  type Partition,
  partition as partitionOf,
} from '../../../core/ids.ts';
import { areLinearizable, isAbsent } from '../../../core/reduction/linearizable.ts';
import { arePermanent, dueMsOf, visible, withoutExpired } from '../../../core/reduction/reduction.ts';
import { bytesIn, weightOfSiblings } from '../../../core/reduction/weight.ts';
import { statsOf } from '../../../core/versions/sibling-stats.ts';
import { tryStore } from '../../../platform/contracts/errors.ts';
import type { Store } from '../../../platform/contracts/ports.ts';

export interface RetainedDataDeps {
  readonly store: Pick<Store, 'meta' | 'metaAfter' | 'applyMeta'>;
  /** Errors: storage-failed. */
  readonly siblingsOf: (partition: Partition, key: ObjectKey) => Siblings;
  readonly lwwUntil: (key: ObjectKey) => Timestamp;
  readonly nowMs: () => number;
  /** The result of {@link RetainedData.expiredBytesOf} has grown by this much, or shrunk. */
  readonly onExpiredBytes: (partition: Partition, bucket: string, addedBytes: number) => void;
}

export interface RetainedKey {
  readonly partition: Partition;
  readonly key: ObjectKey;
}

export interface RetainedPage {
  readonly keys: readonly RetainedKey[];
  /** Undefined on the last page. */
  readonly resumeAfter: RetainedKey | undefined;
}

/** What one key retains. */
interface Amount {
  /** All that a proof would let go. */
  readonly bytes: number;
  /** The part of the key's weight that is expired values. */
  readonly expiredBytes: number;
}

const NOTHING: Amount = { bytes: 0, expiredBytes: 0 };
/** `retained/PARTITION/OBJECT-KEY`: an {@link Amount}. */
const RETAINED = 'retained/';

/**
 * Counts the data that stays only for lack of a proof: tombstones, receipts and expired values that the sweep has had
 * to postpone. A healthy cluster has little, and pays one comparison for each write.
 *
 * An outage may leave millions of such keys, so their amounts are records in the store, and only the totals are in
 * memory. These are rebuilt after each start, by a pass that checks each record against its key: a crash, a restore or
 * an earlier release may have changed the one without the other. Nothing is dropped because of these figures.
 */
export class RetainedData {
  keys = 0;
  bytes = 0;
  /** By `PARTITION/BUCKET`. */
  private readonly expiredBytes = new Map<string, number>();
  /** The totals include the records up to this one. Undefined once they include all. */
  private countedThrough: string | undefined = RETAINED;

  constructor(private readonly deps: RetainedDataDeps) {}

  /** The bytes in the bucket's counts that belong to expired values. They count for no quota. */
  expiredBytesOf(partition: Partition, bucket: string): number {
    return this.expiredBytes.size === 0 ? 0 : (this.expiredBytes.get(`${partition}/${bucket}`) ?? 0);
  }

  /** Continues the pass after a start with up to `limit` records. Returns whether more are left. Errors: storage-failed. */
  countNext(limit: number): boolean {
    if (this.countedThrough === undefined) return false;
    const { keys: records, resumeAfter } = this.deps.store.metaAfter(RETAINED, this.countedThrough, limit);
    for (const record of records) {
      const { partition, key } = parse(record);
      this.add(partition, key, this.update(partition, key), 1);
      this.countedThrough = record;
    }
    this.countedThrough = resumeAfter;
    return this.countedThrough !== undefined;
  }

  /** The next retained keys, in the order of their records. Errors: storage-failed. */
  keysAfter(last: RetainedKey | undefined, limit: number): RetainedPage {
    const after = last === undefined ? RETAINED : recordOf(last.partition, last.key);
    const { keys, resumeAfter } = this.deps.store.metaAfter(RETAINED, after, limit);
    return { keys: keys.map(parse), resumeAfter: resumeAfter === undefined ? undefined : parse(resumeAfter) };
  }

  /** Records what the key retains now. A damaged key retains nothing. */
  update(partition: Partition, key: ObjectKey): Amount {
    const amount = ifReadable(() => this.amountOf(key, this.deps.siblingsOf(partition, key))) ?? NOTHING;
    this.replace(partition, key, this.read(partition, key), amount);
    return amount;
  }

  /** Call it if nothing of the key waits for a proof. */
  release(partition: Partition, key: ObjectKey): void {
    if (!this.isEmpty) this.replace(partition, key, this.read(partition, key), NOTHING);
  }

  /** Call it for each change of a key, with the siblings that it has removed. */
  onChanged(partition: Partition, key: ObjectKey, removed: Siblings, after: Siblings): void {
    if (this.isEmpty || (arePermanent(removed) && arePermanent(after))) return;
    const before = this.read(partition, key);
    if (before === NOTHING) return;
    // Most operations on a busy counter replace only what is current, and must not decode all its receipts.
    const nowMs = this.deps.nowMs();
    if (before?.expiredBytes === 0 && removed.every((one) => (dueMsOf(one) ?? Infinity) > nowMs)) return;
    this.replace(partition, key, before, ifReadable(() => this.amountOf(key, after)) ?? NOTHING);
  }

  private get isEmpty(): boolean {
    return this.keys === 0 && this.countedThrough === undefined;
  }

  private amountOf(key: ObjectKey, siblings: Siblings): Amount {
    if (arePermanent(siblings)) return NOTHING;
    const [lwwUntil, nowMs] = [this.deps.lwwUntil(key), this.deps.nowMs()];
    let needed = withoutExpired(siblings, lwwUntil, nowMs, () => true).siblings;
    // An expired linearizable value waits for a majority, not for stability.
    if (areLinearizable(needed) && hasExpiredValue(needed, lwwUntil, nowMs)) needed = [];
    const bytes = statsOf(siblings).bytes - statsOf(needed).bytes + (needed.length === 0 ? utf8Length(key) : 0);
    const expiredBytes = bytesIn(weightOfSiblings(key, siblings)) - bytesIn(weightOfSiblings(key, needed));
    return bytes > 0 ? { bytes, expiredBytes } : NOTHING;
  }

  /** Undefined if the record is damaged. */
  private read(partition: Partition, key: ObjectKey): Amount | undefined {
    return ifReadable(() => {
      const value = this.deps.store.meta(recordOf(partition, key));
      if (value === undefined) return NOTHING;
      const source = new ByteReader(value);
      return { bytes: source.varint(), expiredBytes: source.varint() };
    });
  }

  private replace(partition: Partition, key: ObjectKey, before: Amount | undefined, after: Amount): void {
    if (before?.bytes === after.bytes && before.expiredBytes === after.expiredBytes) return;
    const record = recordOf(partition, key);
    const value = after === NOTHING ? undefined : out.reset().varint(after.bytes).varint(after.expiredBytes).copy();
    this.deps.store.applyMeta([{ key: record, value }]);
    if (this.countedThrough !== undefined && compareKeys(record, this.countedThrough) > 0) return;
    if (before === undefined) return this.startOver();
    this.add(partition, key, before, -1);
    this.add(partition, key, after, 1);
  }

  private add(partition: Partition, key: ObjectKey, amount: Amount, sign: 1 | -1): void {
    if (amount === NOTHING) return;
    this.keys += sign;
    this.bytes += sign * amount.bytes;
    if (amount.expiredBytes === 0) return;
    const bucket = bucketOf(key);
    const total = this.expiredBytesOf(partition, bucket) + sign * amount.expiredBytes;
    if (total === 0) this.expiredBytes.delete(`${partition}/${bucket}`);
    else this.expiredBytes.set(`${partition}/${bucket}`, total);
    this.deps.onExpiredBytes(partition, bucket, sign * amount.expiredBytes);
  }

  /** Quotas learn of it with their next poll. */
  private startOver(): void {
    this.keys = 0;
    this.bytes = 0;
    this.expiredBytes.clear();
    this.countedThrough = RETAINED;
  }
}

const out = new ByteWriter();

const ifReadable = <T>(read: () => T): T | undefined => tryStore(() => tryDecode(read));

const hasExpiredValue = (siblings: Siblings, lwwUntil: Timestamp, nowMs: number): boolean =>
  !isAbsent(siblings[0]) && visible(siblings, lwwUntil, nowMs).length === 0;

const recordOf = (partition: Partition, key: ObjectKey): string => `${RETAINED}${partition}/${key}`;

function parse(record: string): RetainedKey {
  const end = record.indexOf('/', RETAINED.length);
  return {
    partition: partitionOf(Number(record.slice(RETAINED.length, end))),
    key: decodedObjectKey(record.slice(end + 1)),
  };
}
