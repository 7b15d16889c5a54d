/** The verification of one page of a scan, through a whole store. */
import { describe, expect, it } from 'vitest';
import { versionOf } from '../../../test/support/causality.ts';
import { MemoryStateTable } from '../../../test/support/memory-devices.ts';
import {
  bytes,
  CHECKPOINT_DELAY_MS,
  checkpointed,
  dot,
  HeldOperations,
  key,
  openTestStore,
  p1,
  turn,
} from '../../../test/support/storage.ts';
import { encodeContainer } from '../../core/causality/container.ts';
import { EMPTY_DOTS } from '../../core/causality/dot-set.ts';
import { objectStateKey, tombstoneStateKey } from '../state/state-format.ts';

const KEYS = 6000;
const PAGE = 60;
const name = (i: number) => key(`k${String(i).padStart(4, '0')}`);
const tombstone = encodeContainer({
  siblings: [{ dot: dot(1), version: versionOf('', { isTombstone: true }) }],
  context: EMPTY_DOTS,
});

class CountedTable extends MemoryStateTable {
  keysRead = 0;

  override *keys(start: Uint8Array, end: Uint8Array): Iterable<Uint8Array> {
    for (const one of super.keys(start, end)) {
      this.keysRead++;
      yield one;
    }
  }
}

/** Every third key is a tombstone. The first page has been verified. */
async function begun() {
  const commits = { held: new HeldOperations(), areHeld: false };
  const state = new CountedTable((operation) => (commits.areHeld ? commits.held.settle(operation) : Promise.resolve()));
  const { store, clock } = await openTestStore({ state });
  for (let i = 0; i < KEYS; i++) store.apply(p1, name(i), i % 3 === 0 ? tombstone : bytes('value'), []);
  await checkpointed(store, clock);
  store.lostKeys.verifyRange(p1, 'test', undefined, name(PAGE));
  const verifyPage = (after: number): void => store.lostKeys.verifyRange(p1, 'test', name(after), name(after + PAGE));
  const keysReadByAllPages = (): number => {
    state.keysRead = 0;
    for (let after = PAGE; after < KEYS; after += PAGE) verifyPage(after);
    return state.keysRead;
  };
  return { store, clock, state, commits, verifyPage, keysReadByAllPages };
}

describe('the verification of a page', () => {
  it.each([
    ['its first value', objectStateKey(p1, name(3001))],
    ['a value', objectStateKey(p1, name(3031))],
    ['its last tombstone', tombstoneStateKey(p1, name(3060))],
  ])('fails if %s was lost after the first page', async (_, stateKey) => {
    const { state, verifyPage } = await begun();
    state.spoil(stateKey, undefined);
    expect(() => verifyPage(3000)).toThrow('lost a record');
  });

  it('reads only keys near the page, also while a checkpoint adds, moves and removes keys', async () => {
    const { store, clock, commits, keysReadByAllPages } = await begun();
    expect(keysReadByAllPages()).toBeLessThan(6 * KEYS);
    for (let i = 0; i < KEYS; i += 100) {
      store.apply(p1, name(i), undefined, []);
      store.apply(p1, name(i + 1), tombstone, []);
      store.apply(p1, key(`k${i}-new`), bytes('value'), []);
    }
    commits.areHeld = true;
    for (clock.advance(CHECKPOINT_DELAY_MS); commits.held.waiting.length === 0; clock.advance(1)) await turn();
    expect(keysReadByAllPages()).toBeLessThan(6 * KEYS);
    commits.areHeld = false;
    await commits.held.releaseAll();
    await checkpointed(store, clock);
    expect(keysReadByAllPages()).toBeLessThan(6 * KEYS);
    expect(store.lostKeys.detected).toBe(0);
  });
});

describe('the verification of a partition', () => {
  it('reads a part of the keys in each step, while checkpoints change keys before and behind it', async () => {
    const { store, clock, state, commits } = await begun();
    let steps = 0;
    state.keysRead = 0;
    for (const _ of store.lostKeys.verify(p1, 'test')) {
      expect(state.keysRead).toBeLessThan(KEYS / 2);
      commits.areHeld = false;
      await commits.held.releaseAll();
      await checkpointed(store, clock);
      for (let i = steps++; i < KEYS; i += 100) {
        store.apply(p1, name(i), undefined, []);
        store.apply(p1, key(`k${i}-new`), bytes('value'), []);
      }
      commits.areHeld = true;
      for (clock.advance(CHECKPOINT_DELAY_MS); commits.held.waiting.length === 0; clock.advance(1)) await turn();
      state.keysRead = 0;
    }
    expect([steps, store.lostKeys.detected]).toEqual([2, 0]);
    expect(state.keysRead).toBeLessThan(KEYS / 2);
  });

  it.each([1, 3073, 5999])('finds that key %i is lost', async (i) => {
    const { store, state } = await begun();
    state.spoil(objectStateKey(p1, name(i)), undefined);
    expect(() => [...store.lostKeys.verify(p1, 'test')]).toThrow('lost a record');
  });

  it('divides a range again that has grown', async () => {
    const { store, clock, state } = await begun();
    for (let i = 0; i < KEYS; i++) store.apply(p1, key(`k3000-${i}`), bytes('value'), []);
    await checkpointed(store, clock);
    expect([...store.lostKeys.prepareRanges(p1, 'test')]).toHaveLength(2);
    state.keysRead = 0;
    store.lostKeys.verifyRange(p1, 'test', name(2990), name(3000));
    expect(state.keysRead).toBeLessThan(KEYS / 10);
  });
});
