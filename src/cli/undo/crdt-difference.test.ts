import fc from 'fast-check';
import { expect, it } from 'vitest';
import { mapSteps } from '../../core/crdt/parse-operation.ts';
import { operationsBetween } from './crdt-difference.ts';

type Field = { assign: unknown } | { increment: number } | { add: string[] };
type MapValue = { readonly update: Record<string, Field> };

/** Applies an operation as a node reads it. */
function applied({ update }: MapValue, operation: object): MapValue {
  const fields = new Map(Object.entries(structuredClone(update)));
  for (const step of mapSteps(operation, (path, reason) => new Error(`${path}: ${reason}`))) {
    const old = fields.get(step.field);
    const { add = [], increment = 0 }: { add?: string[]; increment?: number; assign?: unknown } = old ?? {};
    if (old !== undefined && step.kind !== 'remove') expect(Object.keys(old)).toEqual([step.kind]);
    if (step.kind === 'assign') fields.set(step.field, { assign: JSON.parse(step.json) });
    else if (step.kind === 'increment') fields.set(step.field, { increment: increment + step.by });
    else if (step.kind === 'add') fields.set(step.field, { add: [...add, step.member].sort() });
    else if (step.member === undefined || add.length === 1) fields.delete(step.field);
    else fields.set(step.field, { add: add.filter((member) => member !== step.member) });
  }
  return { update: Object.fromEntries(fields) };
}

const field = fc.oneof(
  fc.constantFrom(0, 1, 400_000, 700_000).map((length) => ({ assign: 'x'.repeat(length) })),
  fc.constantFrom(0, 7, Number.MAX_SAFE_INTEGER, Number.MIN_SAFE_INTEGER).map((increment) => ({ increment })),
  fc.subarray(['a', 'b', 'c'], { minLength: 1 }).map((add) => ({ add })),
);
const map = fc.dictionary(fc.constantFrom(...'pqrstu'), field, { noNullPrototype: true }).map((update) => ({ update }));
const sizeOf = (value: object): number => JSON.stringify(value).length;

it('leads from any map to any other in requests that fit, and goes on from each value on the way', () => {
  const property = fc.property(map, map, (present, wanted) => {
    const operations = operationsBetween('map', present, wanted) ?? [];
    let value: MapValue = present;
    for (const [index, operation] of operations.entries()) {
      expect(operationsBetween('map', value, wanted)).toEqual(operations.slice(index));
      expect(sizeOf(operation)).toBeLessThan(1 << 20);
      value = applied(value, operation);
      // The digits of a counter take no room in a node.
      expect(sizeOf(value)).toBeLessThan(Math.max(sizeOf(present), sizeOf(wanted)) + 100);
    }
    expect(value).toEqual(wanted);
  });
  fc.assert(property, { seed: 1, numRuns: 30 });
});

it('names only the members that differ, and removes before it adds', () => {
  const members = (name: string) => Array.from({ length: 700 }, (_, index) => `${name}${index}`.padEnd(1000));
  const [bad, good] = [members('bad'), members('good')];
  const operations = operationsBetween('set', { add: [...bad, 'kept'] }, { add: [...good, 'kept'] });
  expect(operations).toEqual([
    { remove: bad, add: good.slice(0, 286) },
    { remove: [], add: good.slice(286) },
  ]);
});

it('has no increment for counters that are too far apart', () => {
  const between = (from: number, to: number) => operationsBetween('counter', { increment: from }, { increment: to });
  expect(between(100, 10)).toEqual([{ increment: -90 }]);
  expect(between(Number.MAX_SAFE_INTEGER, -2)).toBeUndefined();
  expect(between(2 ** 54, 2 ** 53 - 1)).toBeUndefined();
});
