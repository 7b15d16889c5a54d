import fc from 'fast-check';
import { expect, it } from 'vitest';
import { parseExact } from '../../core/text/exact-json.ts';
import { fileName, indented, inOneLine, partsOf, requiresJson, textOfField, valueOfField } from './value-text.ts';

it('changes nothing but blanks', () => {
  fc.assert(
    fc.property(fc.json(), (text) => {
      expect(indented(text)).toBe(JSON.stringify(JSON.parse(text), undefined, 2));
    }),
  );
});

it('keeps digits that a number would lose, and fields that come twice', () => {
  expect(indented('{"id":12345678901234567890,"a":1.50,"a":[ ]}')).toBe(
    '{\n  "id": 12345678901234567890,\n  "a": 1.50,\n  "a": []\n}',
  );
});

it('leaves other text alone', () => {
  for (const text of ['', 'milk', '{"a":1', "{'a':1}"]) expect(indented(text)).toBeUndefined();
});

const compact = (value: unknown): string => JSON.stringify(value);
const withBlanks = (value: unknown): string =>
  compact(value)
    .replaceAll('":', '": ')
    .replace(/,(?=")/g, ', ');

it('puts JSON back into the line that it was, whatever was typed beside it', () => {
  for (const [before, typed, after] of [
    ['{"a":1,"b":[1,2]}', '{\n  "a": 2,\n  "b": [\n    1,\n    2\n  ]\n}', '{"a":2,"b":[1,2]}'],
    ['{"a": 1, "b": {}}\n', '{\n  "a": 12345678901234567890,\n  "c": {}\n}', '{"a": 12345678901234567890, "c": {}}\n'],
    ['{ "a": 1 }', '{\n  "a": 1,\n  "b": []\n}', '{ "a": 1,"b": [] }'],
    [
      '{"a":1, "b":["x","y"]}',
      '{\n  "a": 2,\n  "b": [\n    "w",\n    "x",\n    "y"\n  ]\n}',
      '{"a":2, "b":["w", "x","y"]}',
    ],
    ['[1]', '[\n  1', '[\n  1'],
  ] as const)
    expect(inOneLine(typed, before)).toBe(after);
});

it('changes no blank of JSON that was only looked at', () => {
  fc.assert(
    fc.property(fc.dictionary(fc.string(), fc.jsonValue()), fc.boolean(), (value, isWide) => {
      const before = isWide ? withBlanks(value) : compact(value);
      fc.pre(JSON.stringify(JSON.parse(before)) === compact(value));
      expect(inOneLine(indented(before) ?? '', before)).toBe(before);
    }),
  );
});

it('takes objects and lists apart as they are written', () => {
  expect(partsOf('{"a": [1, {"b": 2}], "c": 1.50}')).toEqual([
    { name: '"a"', text: '[1,{"b":2}]' },
    { name: '"c"', text: '1.50' },
  ]);
  expect(partsOf('[ [], "x,]" ]')?.map(({ text }) => text)).toEqual(['[]', '"x,]"']);
  expect([partsOf('{}'), partsOf('1'), partsOf('[1')]).toEqual([[], undefined, undefined]);
});

it('knows which types have to be JSON', () => {
  const types = [
    'application/json',
    'application/problem+json; charset=utf-8',
    'text/json',
    'application/x-ndjson',
    'text/plain',
  ];
  expect(types.map(requiresJson)).toEqual([true, true, true, false, false]);
});

it('gives every value back that it has shown', () => {
  fc.assert(
    fc.property(fc.jsonValue(), (value) => {
      const plain = JSON.parse(JSON.stringify(value));
      expect(valueOfField(textOfField(plain))).toEqual(plain);
    }),
  );
});

it('rounds no number', () => {
  const id = '12345678901234567890';
  expect(valueOfField(id)).toBe(id);
  expect(textOfField(valueOfField(id, parseExact(`${id}1`)))).toBe(id);
  for (const text of ['19.90', '[\n  98765432109876.5432\n]']) expect(textOfField(valueOfField(text))).toBe(text);
  expect(textOfField(id)).toBe(`"${id}"`);
});

it.each([
  ['carts/42', 'application/json', '42.json'],
  ['notes/today.md', 'text/plain', 'today.md'],
  ['a/b', 'text/plain; charset=utf-8', 'b.txt'],
  ['logo', 'image/svg+xml', 'logo.svg'],
  ['../..', 'image/png', 'value.png'],
  ['a\n"b"/', 'application/octet-stream', 'a__b_'],
])('%j of type %s is saved as %s', (key, type, name) => {
  expect(fileName(key, type)).toBe(name);
});
