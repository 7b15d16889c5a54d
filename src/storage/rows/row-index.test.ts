import fc from 'fast-check';
import { expect, it } from 'vitest';
import { NO_ADDRESS, RowIndex } from './row-index.ts';

/** Few hashes, many of which begin their search in the last slots, so that they collide and wrap around. */
const HASHES = [-1, -2, -3, -4, -6, 0, 1, 2, 4, 30, 62, 2 ** 31 - 1, -(2 ** 31)];
const anyStep = fc.record({
  kind: fc.constantFrom('add', 'add', 'replace', 'delete'),
  hash: fc.constantFrom(...HASHES),
  which: fc.nat(),
});

function addressesOf(index: RowIndex, hash: number): Set<number> {
  const found = new Set<number>();
  while (index.find(hash, found.size) !== NO_ADDRESS) found.add(index.find(hash, found.size));
  return found;
}

it('has the addresses that a map would have, however their hashes collide', () => {
  fc.assert(
    fc.property(fc.array(anyStep, { maxLength: 120, size: 'max' }), (steps) => {
      const index = new RowIndex();
      const model = new Map(HASHES.map((hash) => [hash, new Set<number>()]));
      for (const [i, { kind, hash, which }] of steps.entries()) {
        const addresses = model.get(hash) ?? new Set();
        const before = [...addresses][which % addresses.size];
        const address = i % 2 === 0 ? i + 1 : 2 ** 32 - i;
        if (kind === 'add') index.add(hash, address);
        else if (before === undefined) continue;
        else if (kind === 'replace') index.replace(hash, before, address);
        else index.delete(hash, before);
        if (kind !== 'add') addresses.delete(before ?? 0);
        if (kind !== 'delete') addresses.add(address);
      }
      expect(new Map(HASHES.map((hash) => [hash, addressesOf(index, hash)]))).toEqual(model);
    }),
  );
});
