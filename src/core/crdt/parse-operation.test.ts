import { describe, expect, it } from 'vitest';
import { add, assign, increment, remove } from '../../../test/support/crdts.ts';
import { parseExact } from '../text/exact-json.ts';
import type { CrdtType } from '../versions/version.ts';
import { CRDT_RULES } from './crdt-rules.ts';
import { decodeOperation, encodeOperation } from './operation.ts';

const read = (type: CrdtType, input: unknown) =>
  CRDT_RULES[type].read(input, (path, reason) => new Error(`${path}: ${reason}`));

describe('an operation', () => {
  it('is read into steps, removals first', () => {
    expect(read('counter', { increment: -5 })).toEqual([increment(-5)]);
    expect(read('set', { add: ['a', 'b', 'a'], remove: ['a'] })).toEqual([remove('a'), add('a'), add('b')]);
    const update = {
      ...{ name: 'Ada', list: [1], none: null, visits: { increment: 1 }, address: { assign: { city: 'X' } } },
      tags: { add: ['x'], remove: ['y'] },
    };
    const steps = read('map', { update, remove: ['old'] });
    expect(steps).toEqual([
      ...[remove(undefined, 'old'), remove('y', 'tags'), assign('name', 'Ada'), assign('list', [1])],
      ...[assign('none', null), increment(1, 'visits'), assign('address', { city: 'X' }), add('x', 'tags')],
    ]);
    expect(decodeOperation(encodeOperation({ type: 'map', steps }))).toEqual({ type: 'map', steps });
  });

  it('may be about a field with any name', () => {
    expect(read('map', JSON.parse('{"update":{"__proto__":1}}'))).toEqual([assign('__proto__', 1)]);
  });

  it.each([
    ['counter', { increment: 1.5 }, 'increment: expected a whole number'],
    ['counter', { increment: 2 ** 53 }, 'increment: expected a whole number'],
    ['counter', { increment: '1' }, 'increment: expected a whole number'],
    ['counter', { incrment: 1 }, 'increment: expected a whole number'],
    ['counter', { increment: 1, by: 2 }, 'by: '],
    ['set', {}, 'expected members'],
    ['set', { add: 'a' }, 'add: expected a list of texts'],
    ['set', { add: [1] }, 'add.0: expected text'],
    ['set', { add: ['\ud800'] }, 'add.0: a lone surrogate'],
    ['set', { add: ['a'.repeat(1025)] }, 'add.0: expected at most 1024 bytes'],
    ['map', {}, 'expected fields'],
    ['map', { update: { badges: {} } }, 'update.badges: expected a text, number'],
    ['map', { update: { visits: { incremnt: 1 } } }, 'update.visits: expected a text, number'],
    ['map', { update: { visits: { increment: 1, by: 1 } } }, 'update.visits.by: there is no such field'],
    ['map', { update: { visits: { increment: 'x' } } }, 'update.visits.increment: expected a whole number'],
    ['map', { update: { address: { city: 'X' } } }, 'update.address: expected a text, number'],
    ['map', { update: { ['a'.repeat(1025)]: 1 } }, 'the name: expected at most 1024 bytes'],
    ['map', { update: { '\ud800': 1 } }, 'the name: a lone surrogate'],
    ['map', { update: { bytes: [Buffer.from('x')] } }, 'update.bytes: expected JSON'],
    ['map', { update: { number: { assign: Number.POSITIVE_INFINITY } } }, 'update.number.assign: expected JSON'],
    ['map', { update: { deep: JSON.parse(`${'['.repeat(101)}${']'.repeat(101)}`) } }, 'update.deep: expected JSON'],
    ['map', { update: [1] }, 'update: expected an object'],
    ['map', 'x', ': '],
  ] as const)('names what is wrong with %s %j', (type, body, reason) => {
    expect(() => read(type, body)).toThrow(reason);
  });
});

it('refuses an increment that only rounding would make whole', () => {
  const read = (by: string) =>
    CRDT_RULES.counter.read(parseExact(`{"increment":${by}}`), (_, reason) => new Error(reason));
  expect(read('5.0')).toMatchObject([{ by: 5 }]);
  expect(() => read('4503599627370497.5')).toThrow('expected a whole number');
});
