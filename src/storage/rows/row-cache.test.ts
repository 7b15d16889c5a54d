import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { versionOf } from '../../../test/support/causality.ts';
import { MemoryStateTable } from '../../../test/support/memory-devices.ts';
import {
  bytes,
  checkpointed,
  dot,
  key,
  openTestStore,
  p1,
  SMALL_LIMITS,
  text,
  turn,
} from '../../../test/support/storage.ts';
import { encodeContainer } from '../../core/causality/container.ts';
import { EMPTY_DOTS } from '../../core/causality/dot-set.ts';
import type { ObjectKey } from '../../core/ids.ts';
import { NO_COUNTS, NO_WEIGHT, reweighed, weightOf } from '../../core/reduction/weight.ts';
import { isObjectKey, objectStateKey } from '../state/state-format.ts';
import type { StoreLimits } from '../store-options.ts';

const CACHED_MS = 30_000;
const name = (i: number): ObjectKey => key(`k${String(i).padStart(4, '0')}`);

class CountedTable extends MemoryStateTable {
  lookups = 0;

  override get(stateKey: Uint8Array): Uint8Array | undefined {
    if (isObjectKey(stateKey)) this.lookups++;
    return super.get(stateKey);
  }
}

/** A store whose table has this many objects. */
async function stored(count: number, limits: Partial<StoreLimits> = {}) {
  const state = new CountedTable();
  const { store, clock } = await openTestStore({ state, limits: { cachedMs: CACHED_MS, ...limits } });
  for (let i = 0; i < count; i++) store.apply(p1, name(i), bytes(`${i}`), []);
  await checkpointed(store, clock);
  state.lookups = 0;
  return { store, clock, state };
}

describe('an object', () => {
  it('that a checkpoint has written is read and replaced without a lookup', async () => {
    const { store, state } = await stored(2);
    expect(text(store.read(p1, name(0)))).toBe('0');
    expect([store.revision(p1, name(0)), store.unflushed(p1, name(0))]).toEqual([undefined, 0]);
    store.apply(p1, name(1), bytes('new'), []);
    expect([state.lookups, store.stats().objects]).toEqual([0, 2]);
  });

  it('is looked up once for reads and a change, with other keys in between', async () => {
    const { store, clock, state } = await stored(3);
    clock.advance(CACHED_MS);
    for (const i of [0, 1, 2, 0, 1, 2]) expect(text(store.read(p1, name(i)))).toBe(`${i}`);
    for (const i of [0, 1, 2]) store.apply(p1, name(i), bytes('new'), []);
    expect(state.lookups).toBe(3);
  });

  it('leaves the memory when changes need it, the oldest first and few at a time', async () => {
    const { store, state } = await stored(1000, { cachedBytes: 160_000 });
    for (let i = 0; i < 900; i++) store.apply(p1, key(`new ${i}`), bytes('1'), []);
    state.lookups = 0;
    for (let i = 700; i < 1000; i++) store.read(p1, name(i));
    expect(state.lookups).toBe(0);
    store.read(p1, name(0));
    expect(state.lookups).toBe(1);
  });
});

describe('damage to the record of a cached object (loss-is-noticed)', () => {
  it('shows after a while, however often the object is read', async () => {
    const { store, clock, state } = await stored(1);
    state.spoil(objectStateKey(p1, name(0)), bytes('damaged'));
    for (let step = 0; step < 3; step++) {
      expect(text(store.read(p1, name(0)))).toBe('0');
      clock.advance(CACHED_MS / 3);
    }
    expect(() => store.read(p1, name(0))).toThrow('checksum');
  });

  it('is seen by a scan, and then by reads', async () => {
    const { store, state } = await stored(1);
    state.spoil(objectStateKey(p1, name(0)), bytes('damaged'));
    expect(store.scan(p1, undefined, 1)).toEqual([{ key: name(0), object: undefined }]);
    expect(() => store.read(p1, name(0))).toThrow('checksum');
  });

  it('is seen by a check for lost keys, and then by reads', async () => {
    const { store, state } = await stored(2);
    state.spoil(objectStateKey(p1, name(0)), undefined);
    expect(() => Array.from(store.lostKeys.verify(p1, 'test'))).toThrow('lost a record');
    expect(() => store.read(p1, name(0))).toThrow('lost a record');
  });
});

it('a store with a small cache reads and counts what a map has, and never changes bytes that it has returned', async () => {
  const objectOf = (size: number, i: number): Buffer => {
    const version = size === 0 ? versionOf('', { isTombstone: true }) : versionOf(`${i}`.repeat(size));
    return Buffer.from(encodeContainer({ siblings: [{ dot: dot(i + 1), version }], context: EMPTY_DOTS }));
  };
  const anyStep = fc.record({
    kind: fc.constantFrom('put', 'put', 'read', 'read', 'remove', 'wait'),
    key: fc.nat(11).map(name),
    size: fc.constantFrom(0, 1, 5, 40, 200, 17_000),
  });
  const anyLimits = fc.record({ cachedBytes: fc.nat(8000), cachedMs: fc.constantFrom(300, CACHED_MS) });
  await fc.assert(
    fc.asyncProperty(anyLimits, fc.array(anyStep, { maxLength: 150, size: 'max' }), async (limits, steps) => {
      const { store, clock } = await openTestStore({ limits: { ...SMALL_LIMITS, ...limits } });
      const model = new Map<ObjectKey, Buffer | undefined>();
      const returned: (readonly [Uint8Array | undefined, Buffer | undefined])[] = [];
      for (const [i, { kind, key, size }] of steps.entries()) {
        if (kind === 'read') returned.push([store.read(p1, key), model.get(key)]);
        else if (kind === 'wait') await turn().then(() => clock.advance(100));
        else store.apply(p1, key, model.set(key, kind === 'put' ? objectOf(size, i) : undefined).get(key), []);
      }
      await checkpointed(store, clock);
      const objects = [...model].filter(([, object]) => object !== undefined);
      const scanned = store.scan(p1, undefined, 100);
      for (const { key, object } of scanned) returned.push([object, model.get(key)]);
      for (const [key, object] of model) returned.push([store.read(p1, key), object]);
      expect(
        returned.filter(([found, expected]) => (found && expected ? !expected.equals(found) : found !== expected)),
      ).toEqual([]);
      expect([scanned.length, store.stats().objects]).toEqual([objects.length, objects.length]);
      const weights = objects.map(([key, object]) => weightOf(key, object));
      expect(store.counts.of(p1, 'b')).toEqual(weights.reduce((sum, one) => reweighed(sum, NO_WEIGHT, one), NO_COUNTS));
    }),
    { numRuns: 60 },
  );
});
