/** The keys under which the records of transactions are stored (`../versions/lock.ts`). */
import { type ObjectKey, objectKey, type Partition, partition } from '../ids.ts';

/** No client can name it. A record is in no bucket of its keys, since deleting that would delete the decision. */
export const RECORDS_BUCKET = '#transactions';

const PREFIX = objectKey(RECORDS_BUCKET, '');

export const isRecordKey = (key: ObjectKey): boolean => key.startsWith(PREFIX);

/** A record lies in the partition of one of its keys, so that a transaction needs no other owners than theirs. */
export const recordIn = (at: Partition, uniqueName: string): string => `${at}/${uniqueName}`;

export const partitionOfRecord = (key: ObjectKey): Partition =>
  partition(Number.parseInt(key.slice(PREFIX.length), 10));
