import { createRequire } from 'node:module';
import fc from 'fast-check';
import { immutableJSONPatch } from 'immutable-json-patch';
import { describe, expect, it } from 'vitest';
import { applyPatch } from './apply-patch.ts';
import { spanOf } from './json-nodes.ts';
import { PATCH_BYTES_MAX, type PatchFormat, readPatch, uncheckedPatch } from './patch.ts';

const require = createRequire(import.meta.url);

/** The new text, or `FIELD: reason` of an invalid patch, or `#INDEX: reason` of a failed operation. */
function patched(value: string, text: string, format: PatchFormat = 'patch'): string {
  let patch: ReturnType<typeof readPatch>;
  try {
    patch = readPatch(format, text, (field, reason) => new RangeError(`${field}: ${reason}`));
  } catch (error) {
    if (error instanceof RangeError) return `invalid ${error.message}`;
    throw error;
  }
  const result = applyPatch(patch, spanOf(value));
  return typeof result === 'string' ? result : `failed #${result.operation}: ${result.reason}`;
}

const isRefusal = (result: string): boolean => /^(invalid|failed) /.test(result);
const operations = (...list: object[]): string => JSON.stringify(list);

it('passes the public JSON Patch test suite', () => {
  const cases = ['tests', 'spec_tests'].flatMap((name) => require(`json-patch-test-suite/${name}.json`));
  const enabled = cases.filter(({ disabled, patch }) => !disabled && patch !== undefined);
  expect(enabled.length).toBeGreaterThan(80);
  for (const { doc, patch, expected, error, comment } of enabled) {
    const result = patched(JSON.stringify(doc, null, 1), JSON.stringify(patch));
    expect(isRefusal(result), comment ?? error).toBe(error !== undefined);
    if (expected !== undefined) expect(JSON.parse(result), comment).toEqual(expected);
  }
});

it.each([
  ['{"a":"b"}', '{"a":"c"}', '{"a":"c"}'],
  ['{"a":"b"}', '{"b":"c"}', '{"a":"b","b":"c"}'],
  ['{"a":"b"}', '{"a":null}', '{}'],
  ['{"a":"b","b":"c"}', '{"a":null}', '{"b":"c"}'],
  ['{"a":["b"]}', '{"a":"c"}', '{"a":"c"}'],
  ['{"a":"c"}', '{"a":["b"]}', '{"a":["b"]}'],
  ['{"a":{"b":"c"}}', '{"a":{"b":"d","c":null}}', '{"a":{"b":"d"}}'],
  ['{"a":[{"b":"c"}]}', '{"a":[1]}', '{"a":[1]}'],
  ['["a","b"]', '["c","d"]', '["c","d"]'],
  ['{"a":"b"}', '["c"]', '["c"]'],
  ['{"a":"foo"}', '"bar"', '"bar"'],
  ['{"e":null}', '{"a":1}', '{"e":null,"a":1}'],
  ['[1,2]', '{"a":"b","c":null}', '{"a":"b"}'],
  ['{}', '{"a":{"bb":{"ccc":null}}}', '{"a":{"bb":{}}}'],
])('merges the example of RFC 7396, appendix A: %s with %s', (value, patch, expected) => {
  expect(patched(value, patch, 'merge')).toBe(expected);
});

it.each([
  ['[{"op":"remove","path":"/a"}]', /^invalid .*list of operations.*json-patch/],
  [' [{"path":1,"\\u006fp":null}, {"op":"x","path":""}]', /^invalid .*list of operations/],
  [JSON.stringify(' {"a":2}'), /^invalid .*encoded twice/],
  ['[]', /^invalid .*send {} to change no field/],
  [' [\n] ', /^invalid .*send {} to change no field/],
  ['null', /^invalid .*send {} to change no field/],
  ['null\r\n', /^invalid .*send {} to change no field/],
])('refuses %s as a merge patch', (patch, error) => {
  expect(patched('{"a":1}', patch, 'merge')).toMatch(error);
});

it.each([
  '[null]',
  '[{"op":"add"}]',
  '[{"op":"add","path":""},1]',
  '"{a}"',
  '"[1]"',
  '"null"',
  '{"op":"add","path":""}',
])('takes %s as a merge patch, although it resembles a mistake', (patch) =>
  expect(patched('{}', patch, 'merge')).toBe(patch),
);

it('takes an empty list as a JSON Patch, and as a field of a merge patch', () => {
  expect(patched('{"a":1}', '[]')).toBe('{"a":1}');
  expect(patched('{"a":1}', '{"a":[]}', 'merge')).toBe('{"a":[]}');
});

it('ignores a byte order mark before a patch, and keeps one within a string', () => {
  expect(patched('{"a":1}', '\uFEFF{"a":"\uFEFF"}', 'merge')).toBe('{"a":"\uFEFF"}');
  expect(patched('{"a":1}', '\uFEFF[{"op":"remove","path":"/a"}]')).toBe('{}');
});

describe('the text that a patch does not change', () => {
  const VALUE = '{"2":1e400,"price":19.90,"\\u0061":{ "id": 12345678901234567890 },"1":[-0]}';

  it('keeps its digits, order and escapes', () => {
    expect(patched(VALUE, '{"new":5.0}', 'merge')).toBe(`${VALUE.slice(0, -1)},"new":5.0}`);
    const copy = operations({ op: 'copy', from: '/a/id', path: '/1/-' });
    expect(patched(VALUE, copy)).toBe(
      '{"2":1e400,"price":19.90,"\\u0061":{"id":12345678901234567890},"1":[-0,12345678901234567890]}',
    );
  });

  it.each(['__proto__', 'constructor', 'toJSON'])('has %s as an ordinary name', (name) => {
    expect(patched('{}', `{"${name}":{"x":1},"b":2}`, 'merge')).toBe(`{"${name}":{"x":1},"b":2}`);
    expect(patched('{}', operations({ op: 'add', path: `/${name}/x`, value: 1 }))).toMatch(/^failed #0/);
  });

  it('may have more levels than a stack', () => {
    const deep = '['.repeat(30_000) + ']'.repeat(30_000);
    const patch = operations({ op: 'add', path: '/0/0/-', value: 1 }, { op: 'test', path: '/0/0/1', value: 1 });
    expect(patched(deep, patch)).toBe(`${deep.slice(0, -3)},1]]]`);
  });
});

it.each([
  ['1', '1.0', true],
  ['100', '1E+2', true],
  ['0.010', '1e-2', true],
  ['-0', '0.0e5', true],
  ['1e999999999999', '10e999999999998', true],
  ['"a"', '"\\u0061"', true],
  ['{"a":1,"b":[2]}', '{"b":[2.0],"a":1}', true],
  ['1', '-1', false],
  ['1', '"1"', false],
  ['12345678901234567890', '12345678901234567891', false],
  ['1e99999999999999999998', '1e99999999999999999999', false],
  ['{"a":null}', '{"b":null}', false],
  ['[]', '{}', false],
])('test compares %s with %s exactly', (value, expected, isEqual) => {
  expect(isRefusal(patched(value, `[{"op":"test","path":"","value":${expected}}]`))).toBe(!isEqual);
});

it.each([
  ['{"n":30}', '"value":-30,"min":0', '{"n":0}'],
  ['{"n":29}', '"value":-30,"min":0', 'failed #0: the number would be below 0'],
  ['{"n":9}', '"value":2,"max":10', 'failed #0: the number would be above 10'],
  ['{"n":9007199254740991}', '"value":1', 'failed #0: the number would be above 9007199254740991'],
  ['{"n":1.0}', '"value":1', 'failed #0: the path holds no safe integer in plain digits'],
  ['{"n":"1"}', '"value":1', 'failed #0: the path holds no safe integer in plain digits'],
  ['{}', '"value":1', 'failed #0: the path does not exist'],
  ['{"n":1}', '"value":1e2', 'invalid 0.value: expected a safe integer in plain digits'],
  ['{"n":1}', '"value":1,"max":0.5', 'invalid 0.max: expected a safe integer in plain digits'],
  ['{"n":1}', '"value":1,"minimum":0', 'invalid 0.minimum: there is no such field: expected op, path, value, min, max'],
])('increments %s with %s', (value, fields, expected) => {
  expect(patched(value, `[{"op":"increment","path":"/n",${fields}}]`)).toBe(expected);
});

it('limits operations, levels, copies and tests', () => {
  const test = { op: 'test', path: '', value: 1 };
  expect(patched('1', operations(...Array(100).fill(test)))).toBe('1');
  expect(patched('1', operations(...Array(101).fill(test)))).toMatch(/at most 100 operations/);
  expect(patched('1', `${'['.repeat(33)}${']'.repeat(33)}`, 'merge')).toMatch(/at most 32 levels/);
  expect(patched('1', operations({ ...test, path: '/a'.repeat(33) }))).toMatch(/0.path: expected at most 32 levels/);
  const doubling = Array(22).fill({ op: 'copy', from: '', path: '/-' });
  expect(patched('["bytes"]', operations(...doubling))).toBe(
    'failed #13: the patch would copy or test over 131072 bytes',
  );
  const costly = `{${Array(13_000).fill('"":0')}}`;
  expect(patched(costly, operations(...Array(100).fill({ ...test, value: { '': 0 } })))).toMatch(/^failed #2: .* over/);
});

it('fails an unchecked patch that is invalid, and applies one that an earlier release has accepted', () => {
  const applied = (format: PatchFormat, text: string) => applyPatch(uncheckedPatch(format, text), spanOf('{}'));
  expect(applied('patch', '[{"op":"add"}]')).toMatchObject({ reason: expect.stringContaining('0.path') });
  expect(applied('merge', '"{}"')).toBe('"{}"');
});

it.each(['"copy"', '"c\\u006Fpy"'])('expects the most growth of the operation %s', (op) => {
  expect(uncheckedPatch('patch', `[{"op":${op},"from":"","path":"/a"}]`).growth).toBe(PATCH_BYTES_MAX);
});

it('can be applied again: the values in a patch are not changed by its later operations', () => {
  const text = operations({ op: 'add', path: '/a', value: [] }, { op: 'add', path: '/a/-', value: 1 });
  const [patch, value] = [readPatch('patch', text, (_, reason) => new Error(reason)), spanOf('{}')];
  expect([applyPatch(patch, value), applyPatch(patch, value)]).toEqual(['{"a":[1]}', '{"a":[1]}']);
});

describe('on values that no library rounds', () => {
  const name = fc.constantFrom('a', 'b', 'c/~', '"]');
  const { json } = fc.letrec((tie) => ({
    json: fc.oneof(
      { maxDepth: 3 },
      fc.constantFrom(null, true, 0, -1.5, '', '\\"},'),
      fc.array(tie('json'), { maxLength: 3 }),
      fc.dictionary(name, tie('json'), { maxKeys: 3, noNullPrototype: true }),
    ),
  }));

  const pathsIn = (value: unknown): string[] =>
    Object.entries(typeof value === 'object' && value !== null ? value : {}).flatMap(([key, child]) =>
      ['', ...pathsIn(child)].map((rest) => `/${key.replaceAll('~', '~0').replaceAll('/', '~1')}${rest}`),
    );

  it('operations have the result of immutable-json-patch', () => {
    const ops = fc.constantFrom('add', 'replace', 'remove', 'move', 'copy');
    const steps = fc.array(fc.tuple(ops, fc.nat(), fc.nat(), json), { maxLength: 8 });
    const property = fc.property(json, steps, (first, drawn) => {
      const start = { a: first, b: [first, 1] };
      const patch: object[] = [];
      let expected: unknown = start;
      for (const [op, at, other, value] of drawn) {
        const paths = pathsIn(expected);
        const [path, from] = [paths[at % paths.length], paths[other % paths.length]];
        // A move is drawn only between the top's fields, since its removal could shift any other target.
        const operation = op === 'move' ? { op, from, path: `/m${at % 2}` } : { op, path, from, value };
        if (path === undefined || operation.path === from) continue;
        patch.push(operation);
        expected = immutableJSONPatch(expected, [operation as never]);
      }
      patch.push({ op: 'test', path: '', value: expected });
      expect(JSON.parse(patched(JSON.stringify(start, null, 1), JSON.stringify(patch)))).toEqual(expected);
    });
    fc.assert(property, { seed: 6902, numRuns: 500 });
  });

  it('merges have the result of json-merge-patch', () => {
    const property = fc.property(json, json, (value, patch) => {
      fc.pre(!['[]', 'null'].includes(JSON.stringify(patch)));
      const expected = require('json-merge-patch').apply(structuredClone(value), structuredClone(patch));
      expect(JSON.parse(patched(JSON.stringify(value), JSON.stringify(patch, null, 1), 'merge'))).toEqual(expected);
    });
    fc.assert(property, { seed: 7396, numRuns: 500 });
  });
});
