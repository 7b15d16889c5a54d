/** The names of the expiry index's meta records, which have no values. */

import { decodedObjectKey, type ObjectKey, type Partition, partition as partitionOf } from '../../../core/ids.ts';

export interface DueKey {
  readonly record: string;
  readonly dueMs: number;
  readonly partition: Partition;
  readonly key: ObjectKey;
}

/** `due/MS-IN-BASE-36/PARTITION/OBJECT-KEY`: ordered by time. */
export const DUE = 'due/';
/** The same for postponed keys that have only tombstones. */
export const KEPT = 'kept/';
const MS_DIGITS = 10;

export function recordOf(partition: Partition, key: ObjectKey, dueMs: number, prefix = DUE): string {
  return `${prefix}${timeOf(dueMs)}/${partition}/${key}`;
}

const PAIRS = Array.from({ length: 36 ** 2 }, (_, value) => value.toString(36).padStart(2, '0'));
const pairOf = (value: number): string => PAIRS[value % PAIRS.length] ?? '';

/** Hot path of every write that expires: V8 has no fast path for `toString(36)` of a number above 32 bits. */
export function timeOf(dueMs: number): string {
  if (!Number.isInteger(dueMs) || dueMs < 0 || dueMs >= 36 ** MS_DIGITS)
    return dueMs.toString(36).padStart(MS_DIGITS, '0');
  const high = Math.floor(dueMs / 36 ** 4);
  const low = (dueMs - high * 36 ** 4) | 0;
  return (
    pairOf((high / 36 ** 4) | 0) +
    pairOf((high / 36 ** 2) | 0) +
    pairOf(high) +
    pairOf((low / 36 ** 2) | 0) +
    pairOf(low)
  );
}

export function parseRecord(record: string): DueKey {
  const start = record.indexOf('/') + 1;
  const time = start + MS_DIGITS;
  const end = record.indexOf('/', time + 1);
  return {
    record,
    dueMs: Number.parseInt(record.slice(start, time), 36),
    partition: partitionOf(Number(record.slice(time + 1, end))),
    key: decodedObjectKey(record.slice(end + 1)),
  };
}
