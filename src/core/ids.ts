/** Branded types for identifiers that are easily confused. Only these functions and decoders create them. */
declare const brand: unique symbol;
type Branded<T, Name extends string> = T & { readonly [brand]: Name };

/** A node's name, as in cluster.yaml: `[A-Za-z0-9._-]{1,64}`. */
export type NodeId = Branded<string, 'NodeId'>;
/** Assigned by the metadata group, 1..2^20-1, never reused. */
export type MemberNumber = Branded<number, 'MemberNumber'>;
/** One of the Q equal slices of the hash space, 0..Q-1. */
export type Partition = Branded<number, 'Partition'>;
/** The version of the cluster state. 0: no cluster yet. */
export type Epoch = Branded<number, 'Epoch'>;
/** A Raft term, from 0. */
export type Term = Branded<number, 'Term'>;
/** A position in the Raft log, from 1; 0 is before the first entry. */
export type LogIndex = Branded<number, 'LogIndex'>;
/** `bucket + '\0' + key`. Buckets contain no NUL, so the first one separates the two. */
export type ObjectKey = Branded<string, 'ObjectKey'>;

/** The maximum length of a key, and of a name in a value, in bytes of UTF-8. */
export const KEY_BYTES_MAX = 1024;

export const nodeId = (id: string): NodeId => id as NodeId;
export const memberNumber = (number: number): MemberNumber => number as MemberNumber;
export const partition = (index: number): Partition => index as Partition;
export const epoch = (version: number): Epoch => version as Epoch;
export const term = (number: number): Term => number as Term;
export const logIndex = (index: number): LogIndex => index as LogIndex;
export const objectKey = (bucket: string, key: string): ObjectKey => `${bucket}\0${key}` as ObjectKey;
/** For decoders: `text` was encoded from an object key. */
export const decodedObjectKey = (text: string): ObjectKey => text as ObjectKey;

/**
 * Compares keys by their UTF-8 bytes, the order of stored keys. JavaScript's own order, by UTF-16 units, differs only
 * in where surrogates sort: here they come last. Keys must be well-formed.
 */
export function compareKeys(a: string, b: string): number {
  const length = Math.min(a.length, b.length);
  for (let at = 0; at < length; at++) {
    const x = a.charCodeAt(at);
    const y = b.charCodeAt(at);
    if (x !== y) return isSurrogate(x) === isSurrogate(y) ? x - y : Number(isSurrogate(x)) - Number(isSurrogate(y));
  }
  return a.length - b.length;
}

const isSurrogate = (unit: number): boolean => unit >= 0xd800 && unit <= 0xdfff;

let lastBucket = '';

/** A write looks up its bucket many times. V8 hashes each new string for that, so the last one is reused if it fits. */
export function bucketOf(object: ObjectKey): string {
  if (object.charCodeAt(lastBucket.length) !== 0 || !object.startsWith(lastBucket))
    lastBucket = object.slice(0, object.indexOf('\0'));
  return lastBucket;
}

export function keyOf(object: ObjectKey): string {
  return object.slice(object.indexOf('\0') + 1);
}
