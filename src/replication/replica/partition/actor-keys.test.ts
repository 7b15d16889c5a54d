import fc from 'fast-check';
import { expect, it } from 'vitest';
import { type ObjectKey, objectKey } from '../../../core/ids.ts';
import { ActorKeys } from './actor-keys.ts';

const KEYS = ['a', 'b', 'ab', 'schlüssel 🔑', 'x'.repeat(300)].map((name) => objectKey('b', name));
const anyStep = fc.record({
  forgets: fc.nat(5).map((n) => n === 0),
  offset: fc.nat(60),
  key: fc.constantFrom(...KEYS),
  isDeletion: fc.boolean(),
});

it('has the keys and deletions that a map by counter would have', () => {
  fc.assert(
    fc.property(fc.array(anyStep, { maxLength: 80, size: 'max' }), (steps) => {
      const known = new ActorKeys(2 ** 40);
      const model = new Map<number, { readonly key: ObjectKey; readonly isDeletion: boolean }>();
      for (const { forgets, offset, key, isDeletion } of steps) {
        const counter = known.first + offset;
        if (forgets) known.forget(Math.min(offset, known.length));
        else {
          known.set({ counter, isDeletion, bytes: Buffer.from(`..${key}.`), start: 2, length: Buffer.byteLength(key) });
          model.set(counter, { key, isDeletion: isDeletion || model.get(counter)?.isDeletion === true });
        }
        for (const old of model.keys()) if (old < known.first) model.delete(old);
      }
      const counters = Array.from({ length: 70 }, (_, i) => known.first - 2 + i);
      expect(known.length).toBe(Math.max(known.first - 1, ...model.keys()) - known.first + 1);
      expect(counters.map((one) => known.keyOf(one))).toEqual(counters.map((one) => model.get(one)?.key));
      for (const key of KEYS)
        expect(counters.filter((one) => known.hasOtherKey(one, Buffer.from(key)))).toEqual(
          counters.filter((one) => (model.get(one)?.key ?? key) !== key),
        );
      expect([...known.deletedKeys(known.length)]).toEqual(
        counters.filter((one) => model.get(one)?.isDeletion).map((one) => model.get(one)?.key),
      );
    }),
  );
});
