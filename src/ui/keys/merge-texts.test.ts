import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { mergeTexts } from './merge-texts.ts';

const merged = (base: unknown, ...sides: readonly unknown[]): unknown =>
  JSON.parse(
    mergeTexts(
      sides.map((side) => JSON.stringify(side)),
      JSON.stringify(base),
    )?.text ?? '',
  );

describe('texts without a base', () => {
  it.each([
    [['milk, bread', 'milk, eggs'], 'milk, bread, eggs'],
    [['a\nb\n\nc\n\nd\n', 'a\nx\nb\n'], 'a\nx\nb\n\nc\n\nd\n'],
    [['[1,2]', '[ 2, {"a": 1} ]'], '[1,2,{"a":1}]'],
    [['[12345678901234567890]', '[12345678901234567891]'], '[12345678901234567890,12345678901234567891]'],
    [['{"a":1,"tags":["x"]}', '{"a":2,"tags":["y"],"b":null}'], '{"a":2,"tags":["x","y"],"b":null}'],
    [['[1]', '{"a":1}'], undefined],
    [['milk', 'bread'], undefined],
  ])('%j make %j', (texts, all) => {
    expect(mergeTexts(texts)?.text).toBe(all);
  });

  it('have every item of both lists, and nothing else', () => {
    const list = fc.array(fc.jsonValue({ maxDepth: 1 }), { maxLength: 6 });
    const textsOf = (items: unknown) => new Set((items as unknown[]).map((one) => JSON.stringify(one)));
    fc.assert(
      fc.property(list, list, (a, b) => void expect(textsOf(merged(undefined, a, b))).toEqual(textsOf([...a, ...b]))),
    );
  });
});

describe('texts with a base', () => {
  it.each([
    ['{"a":{"x":1,"y":1}}', '{"a":{"x":2,"y":1}}', '{"a":{"x":1}}', '{"a":{"x":2}}', []],
    ['{"a":{"x":1}}', '{"a":{"x":2}}', '{"a":{"x":3}}', '{"a":{"x":3}}', ['a.x']],
    ['{"a":1,"b":1}', '{"a":2,"b":1}', '{"b":1}', '{"a":2,"b":1}', ['a']],
    ['{"é":1}', '{"\\u00e9":2}', '{"é":1,"b":1}', '{"é":2,"b":1}', []],
    ['[1,2]', '[2]', '[1,2,2]', '[2,2]', []],
    ['[1]', '[1,2]', '[1,2,2]', '[1,2,2]', ['']],
    ['[1,2]', '[3,1,2]', '[1,2,3]', '[3,1,2,3]', ['']],
    ['[1,2,3]', '[2,3]', '[2,3,1]', '[2,3,1]', ['']],
    ['[1,1]', '[1]', '[1]', '[1]', ['']],
    ['{"a":{"n":5,"s":"x"}}', '{"a":{"n":6,"s":"y"}}', '{"a":{"n":6,"s":"y"}}', '{"a":{"n":6,"s":"y"}}', ['a.n']],
    ['[1,2]', '[3,2]', '[4,2]', '[3,4,2]', ['']],
    ['a\nb', 'b', 'a\nb\nc', 'b\nc', []],
  ])('%j, changed to %j and to %j, makes %j', (base, older, newer, text, clashes) => {
    expect(mergeTexts([older, newer], base)).toEqual({ text, clashes });
  });

  it('make the other side if one has changed nothing', () => {
    const list = fc.array(fc.nat(3), { maxLength: 6 });
    const document = fc.dictionary(fc.constantFrom('a', 'b', 'c'), fc.oneof(fc.nat(2), list), {
      noNullPrototype: true,
    });
    fc.assert(
      fc.property(document, document, (base, changed) => {
        expect([merged(base, base, changed), merged(base, changed, base)]).toEqual([changed, changed]);
      }),
    );
  });

  it('have each added item once, and no removed one', () => {
    const base = [0, 1, 2, 3, 4];
    const side = (first: number) =>
      fc
        .tuple(fc.subarray(base), fc.array(fc.nat(5), { maxLength: 3 }))
        .map(([kept, places]) => places.reduce((items, place, i) => items.toSpliced(place, 0, first + i), kept));
    fc.assert(
      fc.property(side(10), side(20), (a, b) => {
        const expected = [...a.filter((item) => item >= 10 || b.includes(item)), ...b.filter((item) => item >= 10)];
        expect((merged(base, a, b) as number[]).toSorted()).toEqual(expected.toSorted());
      }),
    );
  });
});
