import fc from 'fast-check';
import { expect, it } from 'vitest';
import { runs } from '../../../../test/support/times.ts';
import { Dictionary } from './dictionary.ts';
import { plainValue } from './json-form.ts';
import { List } from './list.ts';
import { SortedSet } from './sorted-set.ts';
import { valueIn } from './stored-value.ts';
import type { Value } from './value.ts';

const utf8 = (text: string): string => Buffer.from(text).toString('latin1');
const jsonIn = (value: Value): unknown => JSON.parse(Buffer.from(plainValue(value).value).toString());

it('stores what people can read over HTTP', () => {
  expect(plainValue({ type: 'string', text: 'a\xff' })).toEqual({ contentType: '', value: Buffer.from([0x61, 0xff]) });
  expect(
    jsonIn({
      type: 'hash',
      fields: Dictionary.of([
        [utf8('Zoë'), utf8('café')],
        ['n', '1'],
      ]),
    }),
  ).toEqual({ Zoë: 'café', n: '1' });
  const fields = Dictionary.of([['otp', '123']]);
  expect(jsonIn({ type: 'hash', fields, expiries: SortedSet.of([['otp', 5]]) })).toEqual({
    otp: '123',
    '\0expires': { fields: { otp: 5 } },
  });
  expect(jsonIn({ type: 'set', members: Dictionary.ofNames(['b', 'a']) })).toEqual(['b', 'a']);
  expect(jsonIn({ type: 'list', items: List.of(['b', 'a', 'b']) })).toEqual(['b', 'a', 'b']);
  expect(
    jsonIn({
      type: 'zset',
      scores: SortedSet.of([
        ['a', 1.5],
        ['b', -Infinity],
      ]),
    }),
  ).toEqual({ a: 1.5, b: '-Infinity' });
});

const text = fc.oneof(
  fc.string().map(utf8),
  fc.string({ unit: fc.integer({ min: 0, max: 255 }).map((byte) => String.fromCharCode(byte)) }),
  fc.constantFrom(
    '',
    '__proto__',
    '\0expires',
    '1',
    '\0base64,',
    '\0base64,\xff',
    '\ufeff'.length === 1 ? '\xef\xbb\xbf' : '',
  ),
);
const some = { minLength: 1, maxLength: 8 };
const value: fc.Arbitrary<Value> = fc.oneof(
  text.map((text): Value => ({ type: 'string', text })),
  fc.array(fc.tuple(text, text), some).map((fields): Value => ({ type: 'hash', fields: Dictionary.of(fields) })),
  fc.array(fc.tuple(text, text, fc.nat()), some).map((fields): Value => {
    const expiries = SortedSet.of(fields.map(([name, , end]) => [name, end]));
    return {
      type: 'hash',
      fields: Dictionary.of(fields.map(([name, value]) => [name, value])),
      expiries,
      keyExpiresMs: Infinity,
    };
  }),
  fc.array(text, some).map((members): Value => ({ type: 'set', members: Dictionary.ofNames(members) })),
  fc.array(text, some).map((items): Value => ({ type: 'list', items: List.of(items) })),
  fc
    .array(
      fc.tuple(
        text,
        fc.double({ noNaN: true }).map((score) => score + 0),
      ),
      some,
    )
    .map((scores): Value => ({ type: 'zset', scores: SortedSet.of(scores) })),
);

it('reads what it has stored, whatever the bytes', () => {
  fc.assert(
    fc.property(value, (before) => {
      expect(valueIn(plainValue(before))).toEqual(before);
    }),
    { numRuns: runs(3000) },
  );
});

it.each([
  ['hash', '{"a":1}'],
  ['hash', '["a"]'],
  ['hash', '{}'],
  ['hash', '{"\\u0000expires":{"fields":{}}}'],
  ['hash', '{"a":"1","\\u0000expires":{"fields":{"b":1}}}'],
  ['hash', '{"a":"1","\\u0000expires":{"fields":{"a":"1"}}}'],
  ['hash', '{"a":"1","\\u0000expires":null}'],
  ['hash', 'no JSON'],
  ['zset', '{"a":"1"}'],
  ['set', '[1]'],
  ['list', '[]'],
  ['list', 'null'],
])('takes no %s for one that an HTTP client has written as %s', (type, json) => {
  const contentType = `application/vnd.quorate.${type}+json`;
  expect(valueIn({ contentType, value: Buffer.from(json) })).toEqual({ type: 'string', text: json });
});
