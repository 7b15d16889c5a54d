import fc from 'fast-check';
import { expect, it } from 'vitest';
import { actor } from '../../../test/support/causality.ts';
import { increment, remove, TypedCopy } from '../../../test/support/crdts.ts';
import { runs } from '../../../test/support/times.ts';
import { decodeEntries } from './entries.ts';

const LIFE_MS = 10;
const REMOVAL = { type: 'counter', steps: [remove(undefined)] } as const;
const someOwners = fc.subarray([0, 1, 2]);

/** Each of `appliers` gets an attempt of one increment. Each of `folders` folds meanwhile, with a clock of its own. */
const anyRound = fc.record({
  by: fc.integer({ min: -5, max: 9 }),
  appliers: someOwners,
  folders: fc.array(fc.record({ at: fc.nat(2), lagMs: fc.nat(2 * LIFE_MS) }), { maxLength: 3 }),
  remover: fc.nat(15),
  thenMs: fc.nat(LIFE_MS + 3),
});

function syncAll(owners: readonly TypedCopy[]): void {
  for (const one of owners) for (const other of owners) one.takeAllFrom(other);
}

it('folds change no value, whichever increments, removals and other folds they race, and free all receipts', () => {
  let folds = 0;
  fc.assert(
    fc.property(fc.array(anyRound, { minLength: 10, maxLength: 30 }), (rounds) => {
      const owners = [1, 2, 3].map((number) => new TypedCopy(actor(number)));
      let expected = 0;
      for (const [fingerprint, { by, appliers, folders, remover, thenMs }] of rounds.entries()) {
        const seen = owners[remover]?.read();
        for (const { at, lagMs } of folders) folds += Number(owners[at]?.fold(lagMs));
        for (const one of appliers.flatMap((at) => owners[at] ?? [])) {
          const receipt = { fingerprint, digest: 1, expiresMs: one.nowMs + LIFE_MS };
          one.operate({ type: 'counter', steps: [increment(by)] }, { receipt });
        }
        owners[remover]?.operate(REMOVAL, seen);
        expected = (seen === undefined ? expected : 0) + (appliers.length > 0 ? by : 0);
        syncAll(owners);
        for (const one of owners) {
          one.nowMs += thenMs;
          one.dropExpired();
          expect(one.value ?? 0).toBe(expected);
        }
      }
      for (const one of owners) {
        one.nowMs += LIFE_MS;
        one.fold(0);
        one.dropExpired();
        expect([one.value ?? 0, decodeEntries(one.siblings).receipts]).toEqual([expected, []]);
      }
    }),
    { numRuns: runs(240) },
  );
  expect(folds).toBeGreaterThan(0);
});
