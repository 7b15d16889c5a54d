import { NO_TIMESTAMP, type Timestamp } from '../causality/timestamp.ts';
import { bucketOf, type ObjectKey } from '../ids.ts';
import { LWW_FOREVER } from '../kinds/kind.ts';
import type { QuorumLevel } from '../quorum/quorum-spec.ts';

/** A bucket's own settings. Those of the cluster apply to the rest. */
export interface BucketProperties {
  readonly r?: QuorumLevel;
  readonly w?: QuorumLevel;
  /**
   * Conflict resolution: concurrent writes all stay, as siblings; the last write wins (LWW); or the bucket is linearizable, and owners agree on one
   * write and refuse the others.
   */
  readonly conflict?: 'siblings' | 'lww' | 'refuse';
  /** The default TTL of values, such as `30d`. */
  readonly ttl?: string;
  /** The maximum size of a value. The node's own limit applies too. */
  readonly valueBytes?: number;
}

export interface BucketRecord extends BucketProperties {
  /**
   * When the bucket began to keep siblings again. Among versions up to then the last write still wins. Otherwise replicas that have dropped the
   * others would differ from those that have not.
   */
  readonly lastWonUntil?: Timestamp;
  /** The bucket is becoming linearizable, and accepts no requests until every member is known to hold nothing of it. */
  readonly isClosed?: true;
}

/** The properties that users see. */
export function propertiesIn({ lastWonUntil: _, isClosed: __, ...properties }: BucketRecord = {}): BucketProperties {
  return properties;
}

/** Whether the bucket refuses conflicts, because it is linearizable, or all requests, because it is becoming so (`closed`). */
export function consistencyOf(
  { buckets }: { readonly buckets: ReadonlyMap<string, BucketRecord> },
  bucket: string,
): 'none' | 'closed' | 'conflicts' {
  const record = buckets.size === 0 ? undefined : buckets.get(bucket);
  if (record?.conflict !== 'refuse') return 'none';
  return record.isClosed === undefined ? 'conflicts' : 'closed';
}

/** The stamp up to which the last write wins in the key's bucket. */
export function lwwUntil(
  { buckets }: { readonly buckets: ReadonlyMap<string, BucketRecord> },
  key: ObjectKey,
): Timestamp {
  const record = buckets.size === 0 ? undefined : buckets.get(bucketOf(key));
  return record?.conflict === 'lww' ? LWW_FOREVER : (record?.lastWonUntil ?? NO_TIMESTAMP);
}

/** The maximum size of a value in the key's bucket. Infinite if the bucket has no limit of its own. */
export function valueBytesIn(
  { buckets }: { readonly buckets: ReadonlyMap<string, BucketRecord> },
  key: ObjectKey,
): number {
  return buckets.get(bucketOf(key))?.valueBytes ?? Number.POSITIVE_INFINITY;
}

/** The progress of a bucket that is becoming linearizable. */
export type ConversionStage = 'closed' | 'opened';

/**
 * The record after a change at the time `stamp`. Undefined if there is nothing to record. `stage` comes with changes to `conflict: refuse`, which is
 * final once the bucket is open.
 */
export function nextRecord(
  before: BucketRecord | undefined,
  properties: BucketProperties,
  timestamp: Timestamp,
  stage?: ConversionStage,
): BucketRecord | undefined {
  if (before?.conflict === 'refuse' && before.isClosed === undefined) return { ...properties, conflict: 'refuse' };
  if (stage === 'opened') return { ...properties, conflict: 'refuse' };
  const hasEnded = before?.conflict === 'lww' && (stage === 'closed' || properties.conflict !== 'lww');
  const lastWonUntil = hasEnded ? timestamp : before?.lastWonUntil;
  const next: BucketRecord = stage === 'closed' ? { ...properties, conflict: 'refuse', isClosed: true } : properties;
  const record = lastWonUntil === undefined ? next : { ...next, lastWonUntil };
  return Object.keys(record).length === 0 ? undefined : record;
}

const TTL = /^([1-9][0-9]{0,8})([smhd])$/;
const UNIT_MS = { s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 } as const;
const TTL_MS_MAX = 3650 * UNIT_MS.d;
/** The allowed forms, human-readable. */
export const TTL_FORMS = 'from 1s to 3650d, in s, m, h or d';

/** Parses a TTL into ms. Undefined unless it is one of {@link TTL_FORMS}. */
export function parseTtl(text: string): number | undefined {
  const [, digits, unit] = TTL.exec(text) ?? [];
  const ms = Number(digits) * UNIT_MS[unit as keyof typeof UNIT_MS];
  return digits !== undefined && ms <= TTL_MS_MAX ? ms : undefined;
}

/** The TTL of a value that never expires, whatever its bucket's default. */
export const UNLIMITED = Number.POSITIVE_INFINITY;
