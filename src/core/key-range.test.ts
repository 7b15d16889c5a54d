import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { compareKeys, objectKey } from './ids.ts';
import { ALL_KEYS, type KeyBounds, keyAfter, keyAfterPrefix, keyRange } from './key-range.ts';

/** Edge cases of UTF-8: the least and the greatest character of each length, and the edges of the surrogates. */
const character = fc.constantFrom(
  '\0',
  '\x01',
  'a',
  'b',
  '\x7f',
  '\u07ff',
  '\ud7ff',
  '\ue000',
  '\uffff',
  '😀',
  '\u{10ffff}',
);
const text = fc.string({ unit: character, maxLength: 4 });
const bounds = fc.record({ prefix: text, start: text, end: text }, { requiredKeys: [] });

const isListed = (bucket: string, key: string, range: KeyBounds): boolean => {
  const { from, to } = keyRange(bucket, range);
  const object = objectKey(bucket, key);
  return compareKeys(object, from) >= 0 && compareKeys(object, to) < 0;
};

describe('the range of a bucket', () => {
  it('has exactly the keys that begin with the prefix and lie within the bounds, by their bytes', () => {
    fc.assert(
      fc.property(text, bounds, (key, range) => {
        const { prefix = '', start = '', end } = range;
        const bytes = Buffer.from(key);
        const expected =
          key.startsWith(prefix) &&
          bytes.compare(Buffer.from(start)) >= 0 &&
          (end === undefined || bytes.compare(Buffer.from(end)) < 0);
        expect(isListed('b', key, range)).toBe(expected);
      }),
    );
  });

  it('has no key of another bucket', () => {
    fc.assert(
      fc.property(fc.constantFrom('a', 'b-', 'b.', 'b0', 'bb', 'c'), text, (other, key) => {
        const { from, to } = keyRange('b', {});
        const object = objectKey(other, key);
        expect(compareKeys(object, from) >= 0 && compareKeys(object, to) < 0).toBe(false);
      }),
    );
  });

  it('lies within all keys', () => {
    const { from, to } = keyRange('z'.repeat(64), {});
    expect([compareKeys(ALL_KEYS.from, from), compareKeys(to, ALL_KEYS.to)].every((order) => order < 0)).toBe(true);
  });
});

describe('the next key', () => {
  it('has nothing in front of it but the key and what is before that', () => {
    fc.assert(
      fc.property(text, text, (key, other) => {
        const [object, another] = [objectKey('b', key), objectKey('b', other)];
        expect(compareKeys(another, keyAfter(object)) < 0).toBe(compareKeys(another, object) <= 0);
      }),
    );
  });

  it('behind a prefix is the first that does not begin with it', () => {
    fc.assert(
      fc.property(text, text, (prefix, rest) => {
        const named = objectKey('b', prefix);
        expect(compareKeys(objectKey('b', prefix + rest), keyAfterPrefix(named))).toBeLessThan(0);
      }),
    );
  });
});
