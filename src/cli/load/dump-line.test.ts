import { describe, expect, it, test } from 'vitest';
import { readDumpLine } from './dump-line.ts';

const read = (line: string | object) =>
  readDumpLine(Buffer.from(typeof line === 'string' ? line : JSON.stringify(line)));

describe('a line', () => {
  it('of a listing has all siblings, and nothing of where they came from', () => {
    const siblings = [
      { dot: '1.7.1', contentType: 'text/plain', value: 'é', lastModified: '2026-12-20T00:00:00.000Z', meta: {} },
      {
        dot: '1.7.2',
        contentType: 'image/png',
        valueBase64: 'AP8=',
        expires: '2026-12-21T00:00:00Z',
        meta: { by: 'ä' },
      },
    ];
    expect(read({ key: 'a/b', context: 'AoD', siblings })).toEqual({
      key: 'a/b',
      versions: [
        { value: 'é', contentType: 'text/plain', meta: {}, expires: 'never' },
        {
          ...{ value: Buffer.of(0, 255), contentType: 'image/png', meta: { by: 'ä' } },
          expires: '2026-12-21T00:00:00.000Z',
        },
      ],
    });
  });

  it('has the names of its metadata in lower case', () => {
    const line = read({ key: 'a', value: 'v', meta: { userId: 'Ann' } });
    expect(line).toEqual({ key: 'a', versions: [{ value: 'v', meta: { userid: 'Ann' } }] });
  });

  it('can be as simple as a key and a value', () => {
    expect(read({ key: 'a', value: '' })).toEqual({ key: 'a', versions: [{ value: '' }] });
    expect(read({ key: 'a', json: null, ttl: '1h' })).toEqual({
      key: 'a',
      versions: [{ value: { json: null }, ttl: '1h' }],
    });
  });

  it('has the operation that makes a counter, set or map, and needs nothing else of it', () => {
    const operation = { increment: 5 };
    const sibling = { dot: '1.7.1', contentType: 'application/json', value: '5', meta: {}, type: 'counter', operation };
    const merged = { type: 'counter', operation };
    expect(read({ key: 'a', context: 'AoD', siblings: [sibling] })).toEqual({ key: 'a', versions: [], merged });
    expect(read({ key: 'a', type: 'counter', operation, ttl: '1h' })).toEqual({
      key: 'a',
      versions: [],
      merged: { ...merged, ttl: '1h' },
    });
  });

  it('has a time to live, the time of its end, or neither', () => {
    const expiryOf = (expiry: object) => {
      const line = read({ key: 'a', value: 'v', ...expiry });
      return line && 'key' in line && line.versions[0];
    };
    expect(expiryOf({})).toMatchObject({ ttl: undefined, expires: undefined });
    expect(expiryOf({ expires: 'never' })).toMatchObject({ expires: 'never' });
    expect(expiryOf({ expires: '2031-05-01T14:00:00+02:00', ttl: '1h' })).toMatchObject({
      ttl: undefined,
      expires: '2031-05-01T12:00:00.000Z',
    });
  });

  it('keeps its numbers, and digits that are none', () => {
    const numbers = [Number.MAX_SAFE_INTEGER, 2 ** 70, 1e300, 12345678901234567000, 0.125];
    const json = { numbers, text: '12345678901234567890' };
    expect(read({ key: 'a', json })).toEqual({ key: 'a', versions: [{ value: { json } }] });
  });

  it('may begin with a byte order mark', () => {
    expect(read('\ufeff{"key":"a","value":""}')).toEqual({ key: 'a', versions: [{ value: '' }] });
  });

  it('at the end of a listing is no key', () => {
    expect(read({ cursor: null, complete: true })).toBeUndefined();
    expect(() => read({ cursor: null, complete: false })).toThrow('incomplete');
    expect(() => read({ cursor: 'x', complete: true })).toThrow('incomplete');
  });
});

test.each<[string | object, string]>([
  ['{"key":', 'not valid JSON'],
  ['{"key":"a","value":"v","meta":1.0}', 'expected an object'],
  ['[]', 'expected an object'],
  [{ value: 'v' }, 'expected a field "key"'],
  [{ key: 7, value: 'v' }, 'expected a field "key"'],
  [{ key: 'a' }, 'expected one of the fields "value", "valueBase64" and "json"'],
  [{ key: 'a', value: 'v', json: 1 }, 'expected one of the fields'],
  [{ key: 'a', value: { b: 1 } }, 'value: expected text; other values go into a field "json"'],
  [{ key: 'a', value: '\ud800' }, 'value: a lone surrogate'],
  [{ key: 'a', valueBase64: 'AP8' }, 'valueBase64: expected base64'],
  [{ key: 'a', value: 'v', contenttype: 'text/plain' }, 'there is no field "contenttype"'],
  [{ key: 'a', value: 'v', expires: 'soon' }, 'expires: expected a date'],
  [{ key: 'a', value: 'v', expires: '300' }, 'expires: expected a date'],
  [{ key: 'a', value: 'v', expires: '1800' }, 'expires: expected a date'],
  [{ key: 'a', value: 'v', expires: 'March 5' }, 'expires: expected a date'],
  [{ key: 'a', value: 'v', meta: { a: 1 } }, 'meta.a: expected text'],
  [{ key: 'a', value: 'v', meta: { a: '1', A: '2' } }, 'meta.A: expected names that differ in more than case'],
  [{ items: [{ key: 'a' }], cursor: null, complete: true }, 'a listing must have a line for each key'],
  [{ keys: ['a'], cursor: null, complete: true }, 'a listing must have a line for each key'],
  [{ key: 'a', type: 'list', operation: {} }, 'type: expected counter, set, map'],
  [{ key: 'a', type: 'set' }, 'operation: expected members to `add`'],
  [{ key: 'a', type: 'set', operation: { add: [1] } }, 'operation.add.0: expected text'],
  [{ key: 'a', type: 'counter', operation: { increment: '5' } }, 'operation.increment: expected a whole number'],
  [
    { key: 'a', type: 'map', operation: { update: {}, remove: ['a'] } },
    'operation: expected one that makes the whole value',
  ],
  [{ key: 'a', siblings: [{ value: 'v' }, { type: 'set' }] }, 'siblings: nothing can be stored beside a set'],
  [{ key: 'a', siblings: [] }, 'siblings: expected a list'],
  [{ key: 'a', siblings: [{ value: 'v' }], value: 'w' }, 'there is no field "value"'],
])('%j is refused', (line, reason) => {
  expect(() => read(line)).toThrow(reason);
});

test('a line in another encoding is refused', () => {
  expect(() => readDumpLine(Buffer.from('{"key":"ä"}', 'latin1'))).toThrow('not valid UTF-8');
});
