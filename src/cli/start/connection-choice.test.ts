import fc from 'fast-check';
import { expect, it } from 'vitest';
import { type Candidate, chooseProcess } from './shared-listener.ts';

const process = (more: Partial<Candidate> = {}): Candidate => ({
  isReady: true,
  hasQuorum: true,
  isSilent: false,
  isFull: false,
  open: 0,
  waiting: 0,
  ...more,
});

it('gives a connection to a process that has the fewest', () => {
  fc.assert(
    fc.property(fc.array(fc.record({ open: fc.nat(9), waiting: fc.nat(9) }), { minLength: 1 }), (counts) => {
      const chosen = chooseProcess(counts.map(process));
      const load = ({ open, waiting }: (typeof counts)[number]): number => open + waiting;
      expect(chosen && load(chosen)).toBe(Math.min(...counts.map(load)));
    }),
  );
});

it('passes over processes that are full, cut off, not ready or silent, as long as there are others', () => {
  const worstFirst = [
    { isSilent: true },
    { isReady: false, hasQuorum: false },
    { hasQuorum: false },
    { isFull: true },
    { open: 100 },
    { isReady: false },
  ].map(process);
  for (const [index, best] of worstFirst.entries()) expect(chooseProcess(worstFirst.slice(0, index + 1))).toBe(best);
  expect(chooseProcess([])).toBeUndefined();
});
