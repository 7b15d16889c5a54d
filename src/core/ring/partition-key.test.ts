import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { compareKeys, keyOf, objectKey } from '../ids.ts';
import { keyRange } from '../key-range.ts';
import { partitionKeyOf, sharedPartitionKey } from './partition-key.ts';

describe('the partition key', () => {
  it.each([
    ['m~room', 'room-7/a/b', 'room-7'],
    ['m~room', 'room-7', 'room-7'],
    ['m~room', '/a', ''],
    ['m', 'room-7/a', 'room-7/a'],
    ['m', 'a~b/c', 'a~b/c'],
  ])('in %s of %s is %j', (bucket, key, expected) => {
    expect(partitionKeyOf(objectKey(bucket, key))).toBe(objectKey(bucket, expected));
  });
});

describe('the partition key of a range', () => {
  it.each([
    [{ prefix: 'r/' }, 'r'],
    [{ prefix: 'r/2026/' }, 'r'],
    [{ prefix: '/' }, ''],
    [{ start: 'r/a', end: 'r/b' }, 'r'],
    [{ start: 'r/a', end: 'r0' }, 'r'],
    [{ prefix: 'r/', start: 'a', end: 'z' }, 'r'],
    [{}, undefined],
    [{ prefix: 'r' }, undefined],
    [{ start: 'r/a' }, undefined],
    [{ start: 'r/a', end: 'r00' }, undefined],
    [{ start: 'r', end: 'r/b' }, undefined],
  ])('%j is %j', (bounds, expected) => {
    const found = sharedPartitionKey(keyRange('m~room', bounds));
    expect(found && keyOf(found)).toBe(expected);
    expect(sharedPartitionKey(keyRange('m', bounds))).toBeUndefined();
  });

  it('is that of every key in the range', () => {
    const text = fc.string({ unit: fc.constantFrom('/', '/', '.', '0', 'r'), maxLength: 3 });
    const bounds = fc.record({ prefix: text, start: text, end: text }, { requiredKeys: [] });
    fc.assert(
      fc.property(bounds, fc.array(text, { minLength: 50 }), (given, names) => {
        const range = keyRange('m~room', given);
        const shared = sharedPartitionKey(range);
        const keys = names.map((name) => objectKey('m~room', name));
        const within = keys.filter((key) => compareKeys(range.from, key) <= 0 && compareKeys(key, range.to) < 0);
        return shared === undefined || within.every((key) => partitionKeyOf(key) === shared);
      }),
    );
  });
});
