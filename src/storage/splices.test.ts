import { createHash } from 'node:crypto';
import fc from 'fast-check';
import { expect, it } from 'vitest';
import { dot, key, openTestStore, p1 } from '../../test/support/storage.ts';
import { runs } from '../../test/support/times.ts';
import { dotSetOf } from '../core/causality/dot-set.ts';
import { spliced, splicesBetween } from './splices.ts';

const few = fc.uint8Array({ min: 0, max: 1, maxLength: 12 });
const members = (count: number): string[] => Array.from({ length: count }, (_, i) => `member ${i};`);
const setOf = (all: readonly string[]): Buffer => Buffer.from(`${all.length}:${all.join('')}`);
/** The same name gives the same bytes, and other names have nothing in common with them. */
const noise = (name: string, bytes: number): Buffer =>
  createHash('shake256', { outputLength: bytes }).update(name).digest();
const insertedBytes = (before: Buffer, after: Buffer): number =>
  splicesBetween(before, after).reduce((sum, { inserted }) => sum + inserted.length, 0);

it('a small change is one splice, and none is shorter', () => {
  fc.assert(
    fc.property(few, few, few, few, (head, before, after, tail) => {
      const [from, to] = [Buffer.concat([head, before, tail]), Buffer.concat([head, after, tail])];
      const splices = splicesBetween(from, to);
      expect(splices.reduce(spliced, from)).toEqual(to);
      expect(splices).toHaveLength(1);
      expect(splices[0]?.inserted.length).toBeLessThanOrEqual(after.length);
      expect(splices[0]?.removed).toBeLessThanOrEqual(before.length);
    }),
    { numRuns: runs(500), seed: 1 },
  );
});

it('splices turn one object into the other, however its parts repeat or move', () => {
  const parts = [Buffer.alloc(700), Buffer.from('x'), setOf(members(40)), setOf(members(200).reverse())];
  const objects = fc.array(fc.constantFrom(...parts), { maxLength: 40, size: 'max' }).map((all) => Buffer.concat(all));
  fc.assert(
    fc.property(objects, objects, (before, after) => {
      const splices = splicesBetween(before, after);
      expect(after.equals(splices.reduce(spliced, before))).toBe(true);
      expect(splices.length).toBeLessThanOrEqual(8);
    }),
    { numRuns: runs(300), seed: 1 },
  );
});

it('splices are short wherever the second of three changes lies', () => {
  const all = members(600);
  for (let at = 0; at < all.length; at++) {
    expect(insertedBytes(setOf(all), setOf([...all.toSpliced(at, 1), 'one;', 'two;']))).toBeLessThan(1100);
  }
});

it.each([3, 5])('splices are short if %i writers have the same pages, and a value moves between them', (writers) => {
  const value = noise('value', 2000);
  for (let count = 6; count <= 16; count++) {
    const pages = Array.from({ length: count }, (_, page) => noise(`page ${page}`, 1800));
    const objectWithValueAt = (holder: number): Buffer =>
      Buffer.concat(
        Array.from({ length: writers }, (_, writer) => [
          ...pages.flatMap((page, at) => [noise(`dot ${writer} ${at}`, 20), page]),
          writer === holder ? value : noise(`tombstone ${writer} ${holder}`, 80),
        ]).flat(),
      );
    const objects = Array.from({ length: writers }, (_, holder) => objectWithValueAt(holder));
    for (const before of objects)
      for (const after of objects) expect(insertedBytes(before, after)).toBeLessThan(value.length + 100 * writers);
  }
});

it('the log gets only the changes of a large set, and a power cut leaves all or none of each', async () => {
  const { store, log, state } = await openTestStore();
  const all = members(5000);
  const versions = [setOf(all), setOf([...all.slice(0, 1000), ...all.slice(1001), 'one;', 'two;'])];
  await store.durable(store.apply(p1, key('k'), versions[0], [dot(1)]), 'flush');
  const { logBytes } = store.stats();
  await store.durable(store.apply(p1, key('k'), versions[1], [dot(2)]), 'os');
  const added = store.stats().logBytes - logBytes;
  expect(added).toBeLessThan(200);
  for (let kept = 0; kept <= added; kept++) {
    const reopened = await openTestStore({ log: log.afterPowerCut(() => kept), state: state.afterPowerCut() });
    const found = reopened.store.read(p1, key('k')) ?? Buffer.alloc(0);
    const count = versions.findIndex((version) => version.equals(found)) + 1;
    expect(count).toBeGreaterThan(kept === added ? 1 : 0);
    expect(reopened.store.causalClock(p1)).toEqual(dotSetOf([dot(1), dot(2)].slice(0, count)));
  }
});
