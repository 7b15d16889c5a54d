import { beforeEach, describe, expect, it } from 'vitest';
import { versionOf } from '../../test/support/causality.ts';
import { MemoryStateTable } from '../../test/support/memory-devices.ts';
import {
  bytes,
  CHECKPOINT_DELAY_MS,
  checkpointed,
  checksum32,
  dot,
  key,
  openTestStore,
  p1,
  p2,
  SMALL_LIMITS,
  type TestStore,
  turn,
} from '../../test/support/storage.ts';
import { ByteWriter } from '../core/bytes.ts';
import { encodeContainer } from '../core/causality/container.ts';
import { dotSetOf, EMPTY_DOTS } from '../core/causality/dot-set.ts';
import type { ObjectKey } from '../core/ids.ts';
import { fingerprintOf } from '../core/key-fingerprint.ts';
import { DESCENDING } from '../core/key-order.ts';
import type { StateEntry } from './devices.ts';
import {
  CheckedTable,
  countKey,
  countValue,
  digestKey,
  marksKey,
  objectStateKey,
  STORE_KEY,
} from './state/state-format.ts';

/** Counts the entries that are read from it, its lookups, and its open cursors. */
class CountedTable extends MemoryStateTable {
  read = 0;
  cursors = 0;
  lookups = 0;

  override get(stateKey: Uint8Array): Uint8Array | undefined {
    this.lookups++;
    return super.get(stateKey);
  }

  override *range(start: Uint8Array, end: Uint8Array, isReverse?: boolean): Generator<StateEntry, void> {
    this.cursors++;
    try {
      for (const entry of super.range(start, end, isReverse)) {
        this.read++;
        yield entry;
      }
    } finally {
      this.cursors--;
    }
  }
}

const name = (i: number) => key(`k${String(i).padStart(4, '0')}`);

let state: CountedTable;
let test: TestStore;

it('a tombstone that an earlier release has stored among the values is read, and moves when it is written', async () => {
  const siblings = [{ dot: dot(1), version: versionOf('', { isTombstone: true }) }];
  const tombstone = Buffer.from(encodeContainer({ siblings, context: EMPTY_DOTS }));
  const earlier = await filled();
  const entry = new CheckedTable(earlier.state, checksum32).entry(objectStateKey(p1, key('a3')), tombstone);
  await earlier.state.write([entry]);
  const world = await reopened(earlier);
  expect(Buffer.from(world.store.read(p1, key('a3')) ?? [])).toEqual(tombstone);
  world.store.apply(p1, key('a3'), tombstone, []);
  await checkpointed(world.store, world.clock);
  const { store, state: table } = await reopened(world);
  expect(table.get(objectStateKey(p1, key('a3')))).toBeUndefined();
  expect(Buffer.from(store.read(p1, key('a3')) ?? [])).toEqual(tombstone);
  expect([store.scan(p1, undefined, 20).length, store.lostKeys.detected]).toEqual([10, 0]);
});

it('a scan that stops early leaves no cursor open, also among tombstones', async () => {
  const table = new CountedTable();
  const { store, clock } = await openTestStore({ state: table });
  const siblings = [{ dot: dot(1), version: versionOf('', { isTombstone: true }) }];
  const tombstone = encodeContainer({ siblings, context: EMPTY_DOTS });
  for (let i = 0; i < 6; i++) store.apply(p1, name(i), i % 2 === 0 ? bytes('value') : tombstone, []);
  await checkpointed(store, clock);
  for (let limit = 1; limit <= 6; limit++) {
    expect(store.scan(p1, undefined, limit)).toHaveLength(limit);
    expect(table.cursors).toBe(0);
  }
});

it('a large object that changes a little takes the memory of one, and so no checkpoint for every few changes', async () => {
  const { store } = await openTestStore();
  const object = Buffer.alloc(100_000);
  for (let i = 0; i < 100; i++) {
    object[i] = 1;
    store.apply(p1, key('k'), object, []);
  }
  expect(store.stats().memtableBytes).toBeLessThan(110_000);
});

describe('a step of a scan', () => {
  beforeEach(async () => {
    state = new CountedTable();
    test = await openTestStore({ state });
    for (let i = 0; i < 1000; i++) test.store.apply(p1, name(i), bytes('x'.repeat(100)), []);
    await checkpointed(test.store, test.clock);
    state.read = 0;
  });

  it('reads as many entries of the table as it finds objects', () => {
    expect(test.store.scan(p1, undefined, 10)).toHaveLength(10);
    expect(state.read).toBe(10);
  });

  it('reads as few in reverse, wherever it begins', () => {
    const found = [undefined, name(500)].map((after) =>
      test.store.scanOutlines(p1, after, { limit: 2, order: DESCENDING }),
    );
    expect(found.flat().map((object) => object.key)).toEqual([999, 998, 499, 498].map(name));
    expect(state.read).toBe(4);
  });

  it('reads no values behind the bytes that it may take', () => {
    expect(test.store.scan(p1, undefined, 500, 1100)).toHaveLength(10);
    expect(state.read).toBeLessThanOrEqual(11);
  });

  it('reads no more for what else was changed lately', () => {
    for (let i = 0; i < 1000; i += 2) test.store.apply(p1, name(i), i % 4 === 0 ? undefined : bytes('new'), []);
    expect(test.store.scan(p1, name(499), 10).map((object) => object.key)).toEqual(
      [501, 502, 503, 505, 506, 507, 509, 510, 511, 513].map(name),
    );
    expect(state.read).toBeLessThanOrEqual(14);
  });
});

describe('a key without a mark', () => {
  const siblings = [{ dot: dot(1), version: versionOf('', { isTombstone: true }) }];
  const tombstone = encodeContainer({ siblings, context: EMPTY_DOTS });
  const OBJECTS = new Map([
    [key('value'), bytes('1')],
    [key('schlüssel 🔑'), bytes('2')],
    [key('large'), bytes('x'.repeat(20_000))],
    [key('tombstone'), tombstone],
  ]);

  async function stored(table = new CountedTable()): Promise<TestStore> {
    const world = await openTestStore({ state: table });
    for (const [one, object] of OBJECTS) world.store.apply(p1, one, object, []);
    world.store.apply(p1, key('removed'), bytes('3'), []);
    await checkpointed(world.store, world.clock);
    world.store.apply(p1, key('removed'), undefined, []);
    await checkpointed(world.store, world.clock);
    return world;
  }

  function expectAllStored({ store }: TestStore): void {
    for (const [one, object] of OBJECTS) expect(Buffer.from(store.read(p1, one) ?? []).equals(object), one).toBe(true);
    expect(store.read(p1, key('removed'))).toBeUndefined();
  }

  it('is read and written without a lookup, while a stored key takes one', async () => {
    const table = new CountedTable();
    const world = await stored(table);
    table.lookups = 0;
    for (const one of [key('new'), key('removed')]) expect(world.store.read(p1, one)).toBeUndefined();
    world.store.apply(p1, key('new'), bytes('4'), []);
    expect(table.lookups).toBe(0);
    expectAllStored(world);
    expect(table.lookups).toBe(OBJECTS.size);
  });

  it('is prefetched once a load of new keys has found the table cold', async () => {
    const table = new CountedTable();
    const pageCache = { faults: () => table.lookups, touch: async () => {}, threads: 1 };
    const { store, clock } = await openTestStore({ state: table, pageCache });
    store.apply(p1, key('first'), bytes('1'), []);
    clock.advance(100);
    expect(store.isCold).toBe(true);
    clock.advance(5000);
    expect(store.prefetch(p1, key('new'))).toBeUndefined();
    for (let i = 0; i < 64; i++) store.apply(p1, name(i), bytes('1'), []);
    clock.advance(100);
    expect(store.prefetch(p1, key('new'))).toBeDefined();
  });

  it.each([
    ['are intact', [], undefined],
    ['are missing', [marksKey(p1, 0)], undefined],
    ['are damaged', [marksKey(p1, 0)], bytes('damaged')],
    ['were never written, as in a restored backup', [marksKey(p1, 0), countKey(p1), digestKey(p1)], undefined],
  ])('is none of the stored ones after a start, if the marks %s', async (_, records, value) => {
    const world = await stored();
    for (const record of records) world.state.spoil(record, value);
    expectAllStored(await reopened(world));
  });

  it('is none of the stored ones at any step of a checkpoint that turns values into tombstones and back', async () => {
    const { store, clock } = await openTestStore({ limits: SMALL_LIMITS });
    const names = Array.from({ length: 12 }, (_, i) => name(i));
    for (const object of [bytes('1'), tombstone, bytes('2')]) {
      for (const one of names) store.apply(p1, one, object, []);
      await store.durable(store.lastSequence, 'flush');
      clock.advance(CHECKPOINT_DELAY_MS);
      do {
        await turn();
        expect(names.map((one) => store.read(p1, one)?.length)).toEqual(names.map(() => object.length));
        clock.advance(100);
      } while (store.stats().memtableEntries > 0);
    }
  });

  it('is absent if damage has given it the record of another key, whose loss outlasts a write of it', async () => {
    const world = await stored();
    const { store, state } = world;
    state.spoil(objectStateKey(p1, key('valud')), state.get(objectStateKey(p1, key('value'))));
    lose(world, key('value'));
    expect(store.read(p1, key('valud'))).toBeUndefined();
    store.apply(p1, key('valud'), bytes('4'), []);
    await checkpointed(store, world.clock);
    expect(store.read(p1, key('valud'))).toHaveLength(1);
    expect(() => store.read(p1, key('value'))).toThrow('lost a record');
  });
});

describe('several objects that vanish from the disk with their marks', () => {
  it('are noticed when the store is opened, by their partition', async () => {
    const world = await filled();
    vanish(world, key('a3'), key('a7'));
    expect((await reopened(world)).store.vanished).toEqual([p1]);
  });

  it('are none when everything is there, however the process ended', async () => {
    const world = await filled();
    expect((await reopened(world)).store.vanished).toEqual([]);
    world.store.apply(p1, key('a1'), undefined, [dot(20)]);
    world.store.apply(p2, key('new'), bytes('2'), [dot(21)]);
    await world.store.durable(world.store.lastSequence, 'flush');
    const again = await reopened(world);
    expect([again.store.vanished, again.store.stats().objects]).toEqual([[], 11]);
    expect((await reopened(again)).store.vanished).toEqual([]);
  });

  it('stay known, also after further changes and starts, until the clock was replaced', async () => {
    const world = await filled();
    vanish(world, key('a3'), key('a7'));
    const second = await reopened(world);
    second.store.apply(p1, key('a3'), bytes('again'), [dot(30)]);
    await checkpointed(second.store, second.clock);
    const third = await reopened(second);
    expect(third.store.vanished).toEqual([p1]);
    await third.store.durable(third.store.replaceClock(p1, dotSetOf([dot(30)])), 'flush');
    expect(third.store.vanished).toEqual([]);
    const fourth = await reopened(third);
    expect([fourth.store.vanished, fourth.store.causalClock(p1)]).toEqual([[], dotSetOf([dot(30)])]);
    vanish(fourth, key('a4'), key('a8'));
    expect((await reopened(fourth)).store.vanished).toEqual([p1]);
  });

  it('are noticed in a folder that had no counts, also where nothing was written since', async () => {
    const world = await filled();
    await world.state.write([{ key: countKey(p1), value: undefined }]);
    const counted = await reopened(world);
    vanish(counted, key('a3'), key('a7'));
    expect((await reopened(counted)).store.vanished).toEqual([p1]);
  });

  it('are noticed where the process ended in the middle of a checkpoint, which by itself is no loss', async () => {
    const world = await filled();
    let commits = 2;
    const state = world.state.afterPowerCut(() => (commits-- > 0 ? Promise.resolve() : new Promise(() => {})));
    const second = await openTestStore({ log: world.log.afterPowerCut(() => 0), state, limits: SMALL_LIMITS });
    for (const name of ['a0', 'new 1', 'new 2', 'new 3']) second.store.apply(p1, key(name), bytes('2'), []);
    second.store.apply(p1, key('a1'), undefined, []);
    await second.store.durable(second.store.lastSequence, 'flush');
    second.clock.advance(CHECKPOINT_DELAY_MS);
    while (commits >= 0) {
      second.clock.advance(1);
      await turn();
    }
    const third = await reopened(second);
    expect([third.store.vanished, third.store.stats().objects]).toEqual([[], 13]);
    vanish(second, key('a3'), key('a7'));
    expect((await reopened(second)).store.vanished).toEqual([p1]);
  });

  it('include one that is there although it was removed', async () => {
    const world = await filled();
    const a3 = objectStateKey(p1, key('a3'));
    const value = world.state.get(a3) ?? bytes('');
    world.store.apply(p1, key('a3'), undefined, []);
    await checkpointed(world.store, world.clock);
    world.state.spoil(a3, value);
    const { store } = await reopened(world);
    expect(store.read(p1, key('a3'))).toBeUndefined();
    expect(store.scan(p1, key('a2'), 1).map((found) => found.key)).toEqual([key('a4')]);
    vanish(world);
    expect((await reopened(world)).store.vanished).toEqual([p1]);
  });
});

describe('an object that the disk loses (loss-is-noticed)', () => {
  const A3 = key('a3');
  const LOST = new Map([[p1, new Set([fingerprintOf(A3)])]]);

  it('cannot be read until it is written again, while other keys are absent as before', async () => {
    const world = await filled();
    const { store } = world;
    store.apply(p1, key('a1'), undefined, []);
    await checkpointed(store, world.clock);
    lose(world, A3);
    expect(() => store.read(p1, A3)).toThrow('lost a record');
    expect([store.read(p1, key('a1')), store.read(p1, key('never'))]).toEqual([undefined, undefined]);
    expect([store.lostKeys.byPartition, store.lostKeys.detected]).toEqual([LOST, 1]);
    await store.durable(store.apply(p1, A3, bytes('again'), []), 'flush');
    expect([store.lostKeys.byPartition.size, store.stats().objects]).toEqual([0, 10]);
    expect((await reopened(world)).store.lostKeys.byPartition.size).toBe(0);
  });

  it.each(['stays idle', 'closes'])('stays forgotten after a restart, if the store %s', async (next) => {
    const world = await filled();
    const { store, clock } = world;
    const idle = async (): Promise<void> => {
      clock.advance(CHECKPOINT_DELAY_MS);
      await turn();
    };
    lose(world, A3);
    expect(() => store.read(p1, A3)).toThrow('lost a record');
    await idle();
    expect(store.lostKeys.forget(p1, fingerprintOf(A3))).toBe(true);
    await (next === 'closes' ? store.close() : idle());
    const { store: restarted } = await reopened(world);
    expect([restarted.read(p1, A3), restarted.stats().objects]).toEqual([undefined, 10]);
  });

  it('is found without a read of it', async () => {
    const world = await filled();
    lose(world, A3);
    Array.from(world.store.lostKeys.verify(p2, 'test'));
    expect(() => Array.from(world.store.lostKeys.verify(p1, 'test'))).toThrow('lost a record');
    expect(world.store.lostKeys.byPartition).toEqual(LOST);
  });

  it('is known after each start, until it is forgotten', async () => {
    const world = await filled();
    lose(world, A3);
    const second = await reopened(world);
    second.store.apply(p1, key('new'), bytes('1'), []);
    await checkpointed(second.store, second.clock);
    const third = await reopened(second);
    expect(() => third.store.read(p1, A3)).toThrow('lost a record');
    third.clock.advance(1);
    await turn();
    expect([third.store.lostKeys.byPartition, third.store.vanished]).toEqual([LOST, []]);
    third.store.lostKeys.forget(p1, fingerprintOf(A3));
    expect(third.store.read(p1, A3)).toBeUndefined();
    third.store.apply(p2, key('new'), bytes('1'), []);
    await checkpointed(third.store, third.clock);
    expect((await reopened(third)).store.read(p1, A3)).toBeUndefined();
  });

  it('is not suspected where release 0.7.0 has changed keys without their digests', async () => {
    const world = await filled();
    const table = new CheckedTable(world.state, checksum32);
    const record = new ByteWriter().u8(1).varint(world.store.lastSequence).varint(0).copy();
    lose(world, A3);
    await world.state.write([table.entry(countKey(p1), countValue(9)), table.entry(STORE_KEY, record)]);
    const upgraded = await reopened(world);
    expect(upgraded.store.lostKeys.detected).toBe(0);
    lose(upgraded, key('a4'));
    const { store } = await reopened(upgraded);
    expect(() => store.read(p1, key('a4'))).toThrow('lost a record');
  });
});

it('the size of a partition is estimated from its part of the objects', async () => {
  const { store } = await filled();
  const sizes = store.partitionBytes();
  expect(sizes.get(p1)).toBeGreaterThan(0);
  expect((sizes.get(p1) ?? 0) / (sizes.get(p2) ?? 0)).toBeCloseTo(10, 0);
});

/** Ten objects in one partition and one in another, all in the state table. */
async function filled(): Promise<TestStore> {
  const world = await openTestStore({ limits: SMALL_LIMITS });
  for (let i = 0; i < 10; i++) world.store.apply(p1, key(`a${i}`), bytes('1'), [dot(i + 1)]);
  world.store.apply(p2, key('b'), bytes('1'), [dot(11)]);
  await checkpointed(world.store, world.clock);
  return world;
}

function vanish(world: TestStore, ...keys: readonly ObjectKey[]): void {
  lose(world, ...keys);
  world.state.spoil(marksKey(p1, 0), undefined);
}

function lose({ state }: TestStore, ...keys: readonly ObjectKey[]): void {
  for (const one of keys) state.spoil(objectStateKey(p1, one), undefined);
}

/** Opens the store again after a power cut. */
function reopened({ log, state }: TestStore): Promise<TestStore> {
  return openTestStore({ log: log.afterPowerCut(() => 0), state: state.afterPowerCut(), limits: SMALL_LIMITS });
}

it('the bytes of a large object that were read stay as they are, whatever is written later', async () => {
  const { store } = await openTestStore();
  const objectOf = (fill: number) => Buffer.alloc(100_000 + fill, fill);
  const readers = [() => store.read(p1, key('k')), () => store.scan(p1, undefined, 1)[0]?.object];
  const kept = new Map<number, Uint8Array | undefined>();
  for (let fill = 0; fill < 12; fill++) {
    expect(store.apply(p1, key('k'), objectOf(fill), [])).toBe(store.revision(p1, key('k')));
    if (fill % 3 === 2) kept.set(fill, readers[fill % 2]?.());
  }
  for (const [fill, object = Buffer.alloc(0)] of kept) expect(objectOf(fill).equals(object)).toBe(true);
});
