/** The names of the buckets and keys that a plan has by kind and by number. */
import { bucketOf, type ObjectKey } from '../../../src/core/ids.ts';
import type { Plan } from './plan.ts';

/** With this one, `g` and `g0` of the default bucket lie apart even if there are only two partitions. */
const SUFFIX = '~room';
/** `g.` and `g0` enclose the keys of `g/` in the order of bytes. The last partition key is empty. */
const KEY_PREFIXES = ['g/', 'g/', 'g0/', 'g/sub/', 'g.', 'g0/', '/'];

export const bucketName = ({ shape }: Plan, kind: string): string => (shape.hasPartitionKeys ? kind + SUFFIX : kind);

/** The inverse of {@link bucketName}, for the bucket of a key. */
export const bucketKindOf = (key: ObjectKey): string => bucketOf(key).replace(SUFFIX, '');

export const keyName = ({ shape }: Plan, number: number, stem = 'k'): string =>
  `${shape.hasPartitionKeys ? KEY_PREFIXES[number % KEY_PREFIXES.length] : ''}${stem}${number}`;

export const keyNumberOf = (key: string): number => Number(key.slice(key.lastIndexOf('k') + 1));

/** The key up to and including its first `/`. Empty if it has none. */
export const firstSegmentOf = (key: string): string => key.slice(0, key.indexOf('/') + 1);
