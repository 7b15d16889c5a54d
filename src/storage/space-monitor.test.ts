import { describe, expect, it } from 'vitest';
import { defaultReserve, type SpaceFigures, spaceBudget } from './space-monitor.ts';

const MIB = 1 << 20;
/** A disk of 10 GiB whose state takes nearly all of it. */
const figures = (change: Partial<SpaceFigures> = {}): SpaceFigures => ({
  disk: { free: 512 * MIB, total: 10_240 * MIB },
  state: { bytes: 9600 * MIB, reusable: 0, ahead: 0 },
  log: { ready: 32 * MIB, reclaimable: 0, segmentBytes: 16 * MIB },
  unwrittenBytes: 0,
  ...change,
});
const KEPT = 512 * MIB;

describe('the room for more', () => {
  it('ends where what is kept would be used', () => {
    expect(spaceBudget(figures(), KEPT)).toMatchObject({ added: 0, addedLater: 0 });
    const { free, total } = figures().disk;
    expect(spaceBudget(figures({ disk: { free: free - 1, total } }), KEPT)).toMatchObject({
      added: -1,
      addedLater: -1,
    });
  });

  it('counts free pages of the state, and what the next checkpoint gives back of the log', () => {
    const state = { bytes: 9600 * MIB, reusable: 100 * MIB, ahead: 0 };
    expect(spaceBudget(figures({ state }), KEPT).added).toBe(100 * MIB);
    const log = { ready: 32 * MIB, reclaimable: 48 * MIB, segmentBytes: 16 * MIB };
    expect(spaceBudget(figures({ log }), KEPT).added).toBe(48 * MIB);
  });

  it('counts what the state still has to take', () => {
    expect(spaceBudget(figures({ unwrittenBytes: 8 * MIB }), KEPT).added).toBe(-8 * MIB);
  });

  it('is never more than log and state have a place for, whatever is free within the state', () => {
    const disk = { free: 300 * MIB, total: 10_240 * MIB };
    const state = { bytes: 9600 * MIB, reusable: 4800 * MIB, ahead: 0 };
    const { added } = spaceBudget(figures({ disk, state }), KEPT);
    expect(added).toBe((300 + 32 - 16) * MIB * 0.5);
  });

  it('is no more than the state has a place for, though the log has more', () => {
    const disk = { free: 10 * MIB, total: 10_240 * MIB };
    const state = { bytes: 9600 * MIB, reusable: 4800 * MIB, ahead: 0 };
    expect(spaceBudget(figures({ disk, state }), KEPT).added).toBe(10 * MIB);
  });

  it('is none where others have taken the disk, free pages or not: a large value might not fit between the others', () => {
    const disk = { free: 0, total: 10_240 * MIB };
    const state = { bytes: 9600 * MIB, reusable: 1000 * MIB, ahead: 0 };
    const { added, addedLater, logged } = spaceBudget(figures({ disk, state }), KEPT);
    expect([added < 0, addedLater < 0, logged]).toEqual([true, true, 32 * MIB]);
  });

  it('returns after deletes of twice the reserve, although replaced pages have made the file take most of it', () => {
    const disk = { free: KEPT / 8, total: 1_024_000 * MIB };
    const state = { bytes: 1_023_000 * MIB, reusable: 2 * KEPT, ahead: 0 };
    expect(spaceBudget(figures({ disk, state }), KEPT).added).toBeGreaterThan(16 * MIB);
  });

  it('leaves as much on the disk as a value takes, until twice the reserve is free within the state', () => {
    const disk = { free: MIB, total: 40 * MIB };
    const budget = (reusable: number) =>
      spaceBudget(figures({ disk, state: { bytes: 32 * MIB, reusable, ahead: 0 } }), 2 * MIB);
    expect(budget(3 * MIB)).toMatchObject({ added: MIB / 2, addedLater: MIB / 2 });
    expect(budget(4 * MIB).added).toBeGreaterThan(0.9 * MIB);
  });

  it('is for removals what the log can take', () => {
    expect(spaceBudget(figures({ disk: { free: 0, total: 10_240 * MIB } }), KEPT).logged).toBe(32 * MIB);
  });
});

it('5 % of the disk are kept free, and 512 MiB at most', () => {
  expect(defaultReserve(60 * MIB)).toBe(3 * MIB);
  expect(defaultReserve(2 ** 50)).toBe(512 * MIB);
});
