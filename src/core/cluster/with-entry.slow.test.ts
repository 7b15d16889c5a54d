import fc from 'fast-check';
import { expect, it } from 'vitest';
import { withEntry } from './with-entry.ts';

const change = fc.tuple(fc.integer({ min: 0, max: 300 }), fc.option(fc.integer(), { nil: undefined }));

it('a map with an entry changed equals a changed copy, in its order too, and leaves the one before as it was', () => {
  fc.assert(
    fc.property(fc.array(change, { minLength: 200, maxLength: 800 }), (changes) => {
      const copy = new Map<number, number>();
      let map: ReadonlyMap<number, number> = new Map();
      for (const [key, value] of changes) {
        const [before, entries] = [map, [...map]];
        map = withEntry(map, key, value);
        if (value === undefined) copy.delete(key);
        else copy.set(key, value);
        expect([...before]).toEqual(entries);
        expect([map.get(key), map.has(key), map.size]).toEqual([value, value !== undefined, copy.size]);
      }
      expect([...map]).toEqual([...copy]);
      expect([[...map.keys()], [...map.values()]]).toEqual([[...copy.keys()], [...copy.values()]]);
      const visited: [number, number][] = [];
      map.forEach((value, key) => void visited.push([key, value]));
      expect(visited).toEqual([...copy]);
    }),
    { numRuns: 20 },
  );
});
