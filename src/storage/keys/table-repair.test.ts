import { describe, expect, it } from 'vitest';
import { MemoryStateTable } from '../../../test/support/memory-devices.ts';
import {
  bytes,
  CHECKPOINT_DELAY_MS,
  checkpointed,
  checksum32,
  key,
  openTestStore,
  p1,
  type TestStore,
  text,
  turn,
} from '../../../test/support/storage.ts';
import { fingerprintOf } from '../../core/key-fingerprint.ts';
import { CheckedTable, EVERYTHING, metaStateKey, objectStateKey, outlineStateKey } from '../state/state-format.ts';
import { REBUILD_WAITS } from './table-repair.ts';

const MISNAMED = objectStateKey(p1, key('bb'));
const limits = { memtableBytesMax: 4000, batchBytes: 1e6 };

describe.each(['closed', 'open'] as const)('without space for a copy, a store that is damaged while %s', (when) => {
  async function damagedStore(written = 'b') {
    const space = { free: limits.batchBytes, total: 2e6 };
    const disk = { name: 'data', keptBytes: 0, space: async () => space };
    const state = new MemoryStateTable();
    const restart = ({ log }: TestStore, kept = (_: number) => 0) =>
      openTestStore({ log: log.afterPowerCut(kept), state, disk, limits });
    let world = await openTestStore({ state, disk, limits });
    for (const name of ['a', 'b', 'c']) await put(world, name);
    await checkpointed(world.store, world.clock);
    state.misname(objectStateKey(p1, key('b')), MISNAMED);
    const records = [...state.range(...EVERYTHING)];
    if (when === 'closed') world = await restart(world);
    expect(() => world.store.read(p1, key('b'))).toThrow('lost a record');
    await pass(world);
    await put(world, written);
    return { world, space, restart, expectUnchanged: () => expect([...state.range(...EVERYTHING)]).toEqual(records) };
  }

  it('serves from its log, also after a restart, and is rebuilt once there is space', async () => {
    const { world, space, restart, expectUnchanged } = await damagedStore();
    await pass(world);
    expect(valuesIn(world)).toEqual(['a', 'b', 'c']);
    expect(world.logger.lines.filter(({ message }) => message === REBUILD_WAITS)).toHaveLength(1);
    world.store.apply(p1, key('a'), undefined, []);
    await world.store.close();
    const next = await restart(world);
    Array.from(next.store.lostKeys.verify(p1, 'test'));
    expectUnchanged();
    space.free = space.total;
    await checkpointed(next.store, next.clock);
    expect([...next.state.keys(...EVERYTHING)]).not.toContainEqual(MISNAMED);
    const last = await restart(next);
    expect([valuesIn(last), last.store.lostKeys.detected]).toEqual([['b', 'c'], 0]);
  });

  it('does not edit its table after a restart, although no change in its log is about the damaged key', async () => {
    const { world, restart, expectUnchanged } = await damagedStore('c');
    await pass(await restart(await restart(world)));
    expectUnchanged();
  });

  it('reports a full disk before its memtable is full', async () => {
    const { world, space, expectUnchanged } = await damagedStore();
    for (let i = 0; world.store.hasSpaceFor(1); i++) await put(world, `key ${i}`);
    expect([world.store.hasSpaceFor(1, 'copying'), world.store.hasSpaceFor(1, 'shrinking')]).toEqual([true, true]);
    for (let i = 0; world.store.hasSpaceFor(1, 'shrinking'); i++) await put(world, `smaller ${i}`);
    await pass(world);
    expect(world.store.isBehind).toBe(false);
    expectUnchanged();
    space.free = space.total;
    await checkpointed(world.store, world.clock);
    expect(world.store.hasSpaceFor(1)).toBe(true);
  });

  it('forgets no key that was lost during a walk of the table, until the next walk', async () => {
    const { world } = await damagedStore();
    const lose = (name: string): void => {
      world.state.spoil(objectStateKey(p1, key(name)), undefined);
      expect(() => world.store.read(p1, key(name))).toThrow('lost a record');
    };
    const forget = () => world.store.lostKeys.forget(p1, fingerprintOf(key('a')));
    lose('c');
    const keys = world.state.keys.bind(world.state);
    world.state.keys = function* (start, end) {
      yield* keys(start, end);
      world.state.keys = keys;
      lose('a');
    };
    await pass(world);
    expect(forget()).toBe(false);
    await pass(world);
    expect(forget()).toBe(true);
  });

  it('takes no further log segment for each restart', async () => {
    let { world, restart } = await damagedStore();
    const { segmentCount } = world.log;
    for (const name of 'defgh') {
      world = await restart(world);
      await put(world, name);
    }
    expect(world.log.segmentCount).toBe(segmentCount);
    world = await restart(world);
    const large = 'i'.repeat(world.log.segmentBytes / 2);
    await put(world, large);
    expect(valuesIn(await restart(world))).toEqual([...'abcdefgh', large]);
  });

  it('does not take a torn end of its log for later changes (torn-tail-only)', async () => {
    const { world, restart, expectUnchanged } = await damagedStore();
    for (const name of ['torn', 'whole'])
      await world.store.durable(world.store.apply(p1, key(name), bytes(name), []), 'os');
    let writes = 0;
    const next = await restart(world, (length) => (writes++ === 0 ? length - 4 : length));
    // As long as the torn change, so that it does not overwrite the whole one.
    await put(next, 'next');
    expect(valuesIn(await restart(next))).toEqual(['a', 'b', 'c', 'next']);
    expectUnchanged();
  });
});

it('a rebuild drops a record with an overlong key that has been written again', async () => {
  const { store, state, clock } = await openTestStore();
  const vote = async (value: string): Promise<void> => {
    store.applyMeta([{ key: 'vote', value: bytes(value) }]);
    await checkpointed(store, clock);
  };
  await vote('old');
  const stateKey = metaStateKey('vote');
  const page = Buffer.concat([stateKey, state.get(stateKey) ?? bytes(''), Buffer.alloc(2)]);
  state.spoil(stateKey, page.subarray(stateKey.length + 2));
  state.misname(stateKey, page.subarray(0, stateKey.length + 2));
  await vote('new');
  expect(() => store.metaWithPrefix('vote')).toThrow('damaged');
  await store.close();
  expect(store.metaWithPrefix('vote').map(({ value }) => text(value))).toEqual(['new']);
});

it.each(['space', 'a stop'])('a checkpoint that finds an overlong record waits for %s', async (end) => {
  const space = { free: limits.batchBytes, total: 2e6 };
  const world = await openTestStore({ limits, disk: { name: 'data', keptBytes: 0, space: async () => space } });
  const { store, state, clock } = world;
  const outline = new CheckedTable(state, checksum32).entry(outlineStateKey(0, p1, key('a')), bytes('outline'));
  state.spoil(outline.key, Buffer.concat([outline.value ?? bytes(''), Buffer.alloc(32)]));
  const records = [...state.range(...EVERYTHING)];
  await put(world, 'a');
  await pass(world);
  if (end === 'a stop') await Promise.all([store.close(), pass(world)]);
  expect([...state.range(...EVERYTHING)]).toEqual(records);
  space.free = space.total;
  if (end === 'space') await checkpointed(store, clock);
  const next = await openTestStore(world);
  expect([valuesIn(next), state.get(outline.key), world.failures]).toEqual([['a'], undefined, []]);
});

const put = ({ store }: TestStore, name: string) => store.durable(store.apply(p1, key(name), bytes(name), []), 'flush');
const valuesIn = ({ store }: TestStore) => store.scan(p1, undefined, 10).map(({ object }) => text(object));

async function pass({ clock }: TestStore): Promise<void> {
  clock.advance(CHECKPOINT_DELAY_MS);
  await turn();
}
