/** The keys under which the records of transactions are stored (`../versions/lock.ts`). */
import { type ObjectKey, objectKey, type Partition, partition } from '../ids.ts';

/** No client can name it. A record is in no bucket of its keys, since deleting that would delete the decision. */
export const RECORDS_BUCKET = '#transactions';

const PREFIX = objectKey(RECORDS_BUCKET, '');
/** No ring has more partitions. It must never change. */
const POSITIONS = 65_536;

export const isRecordKey = (key: ObjectKey): boolean => key.startsWith(PREFIX);

/**
 * A record lies in the partition of one of its keys, so that a transaction needs no other owners than theirs. Its key
 * names the position at which that begins on the ring, since a restore may split the partitions.
 */
export function recordIn(at: Partition, partitions: number, uniqueName: string): string {
  return `${at * (POSITIONS / partitions)}/${uniqueName}`;
}

export function partitionOfRecord(key: ObjectKey, partitions: number): Partition {
  return partition(Math.floor(Number.parseInt(key.slice(PREFIX.length), 10) / (POSITIONS / partitions)));
}
