import fc from 'fast-check';
import { expect, it } from 'vitest';
import { ExactNumber, parseExact, stringifyExact, withExactNumbers } from './exact-json.ts';

it('writes every number as it was read, between any other JSON', () => {
  const numbers = fc.stringMatching(/^-?(0|[1-9]\d{0,25})(\.\d{1,25})?([eE][-+]?\d{1,3})?$/);
  fc.assert(
    fc.property(numbers, fc.json(), (number, other) => {
      const json = `[${other},${number},{"a":"${number}","b":${number}},${other}]`;
      expect(stringifyExact(parseExact(json))).toBe(json);
      expect(JSON.stringify(parseExact(json))).toBe(JSON.stringify(JSON.parse(json)));
    }),
  );
});

it.each(['1.0', '{"__proto__":1.0}', '{"__proto__":{"toJSON":1.0}}', '["\\\\",1.0,"\\"1.0",{"text":"1"}]'])(
  'keeps %s',
  (json) => expect(stringifyExact(parseExact(json))).toBe(json),
);

it('keeps the last of duplicate names', () => {
  expect(stringifyExact(parseExact('{"a":1.0,"a":"x","b":[],"b":2.0}'))).toBe('{"a":"x","b":2.0}');
});

it.each(['01', '{1.0:1}', '[1.]', '"1.0'])('refuses %s', (json) => {
  expect(() => parseExact(json)).toThrow(SyntaxError);
});

it('parses any depth', () => {
  expect(() => parseExact(`${'['.repeat(50_000)}1.0${']'.repeat(50_000)}`)).not.toThrow();
});

it('parses only once if no number would change', () => {
  const parsed = [1, 2.5, '1.0'];
  expect(withExactNumbers(parsed, JSON.stringify(parsed))).toBe(parsed);
});

it('writes values that are not JSON like JSON.stringify', () => {
  const document = { a: undefined, b: [undefined], c: new Date(0), d: new ExactNumber('1') };
  expect(stringifyExact(document)).toBe(JSON.stringify(document));
});
