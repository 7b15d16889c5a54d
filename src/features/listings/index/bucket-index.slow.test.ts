import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { beforeAll, expect, it } from 'vitest';
import type { Actor, Dot } from '../../../core/causality/dot.ts';
import { decodedObjectKey, objectKey, partition } from '../../../core/ids.ts';
import { BucketIndex } from './bucket-index.ts';

setFlagsFromString('--expose-gc');
const gc: () => void = runInNewContext('gc');

const KEYS = 40_000;
const ascending = (i: number): string => String(i).padStart(8, '0');
const scattered = (i: number): string => ascending((i * 7919) % KEYS);
const dotAt = (i: number): Dot => ({ actor: 1 as Actor, counter: i + 1 });
const PATH = 'customers/europe/orders/2027/'.repeat(3);

function heapBytes(): number {
  gc();
  gc();
  return process.memoryUsage().heapUsed;
}

// V8 drops the unused code of earlier tests only after several collections, which would pass for memory of an index.
beforeAll(() => {
  for (let i = 0; i < 12; i++) gc();
});

// The heap after a full collection does not depend on the machine's speed or load.
it.each<readonly [string, (i: number) => string]>([
  ['short keys in order', (i) => objectKey('b', ascending(i))],
  ['short keys in any order', (i) => objectKey('b', scattered(i))],
  ['long keys', (i) => objectKey('b', PATH + scattered(i))],
  ['keys with one character beyond Latin-1', (i) => objectKey('b', `${PATH}’${scattered(i)}`)],
  ['keys in Latin-1', (i) => objectKey('b', 'é'.repeat(80) + scattered(i))],
  ['keys in Chinese', (i) => objectKey('b', '键'.repeat(80) + scattered(i))],
  ['keys that were cut from a longer text', (i) => `b\0${PATH}${scattered(i)}’${PATH.repeat(4)}`.slice(0, 97)],
  ['the keys that are left after many deletes', (i) => objectKey('b', ascending(i))],
])('an index counts what the heap holds for %s', (name, keyAt) => {
  const keepsEvery = name.includes('deletes') ? 4 : 1;
  const before = heapBytes();
  const index = new BucketIndex('b', 1);
  for (let i = 0; i < KEYS; i++) index.set(decodedObjectKey(keyAt(i)), partition(0), true, dotAt(i));
  for (let i = 0; i < KEYS; i++) if (i % keepsEvery > 0) index.set(decodedObjectKey(keyAt(i)), partition(0), false);
  const share = (heapBytes() - before) / index.bytes;
  expect(share).toBeLessThan(1.15);
  expect(share).toBeGreaterThan(0.6);
});
