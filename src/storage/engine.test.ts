import { describe, expect, it } from 'vitest';
import { MemoryLogDevice, MemoryStateTable } from '../../test/support/memory-devices.ts';
import {
  bytes,
  CHECKPOINT_DELAY_MS,
  checkpointed,
  dot,
  HeldOperations,
  key,
  openTestStore,
  p1,
  type TestStore,
  text,
  turn,
} from '../../test/support/storage.ts';
import { type ContractStore, storeContract } from '../../test/support/store-contract.ts';
import { StoreError } from '../platform/contracts/errors.ts';
import { metaStateKey, objectStateKey } from './state/state-format.ts';
import { STORE_LIMITS } from './store-options.ts';

function contractStore(world: TestStore): ContractStore {
  const { store, clock, log, state } = world;
  const closed = async (): Promise<void> => {
    let done = false;
    const closing = store.close().then(() => {
      done = true;
    });
    while (!done) {
      await turn();
      clock.advance(0);
    }
    await closing;
  };
  return {
    store,
    settled: () => checkpointed(store, clock),
    async reopened() {
      await closed();
      return contractStore(await openTestStore({ log, state }));
    },
    dispose: closed,
  };
}

storeContract('the engine over memory', async () => contractStore(await openTestStore()));
storeContract('the engine with its cache', async () => contractStore(await openTestStore({ limits: STORE_LIMITS })));

/** A store whose device operations wait for the test. */
async function heldStore(limits = {}): Promise<TestStore & { readonly held: HeldOperations }> {
  const held = new HeldOperations();
  const opening = openTestStore({
    log: new MemoryLogDevice(1024, held.settle),
    state: new MemoryStateTable(held.settle),
    limits,
  });
  await turn();
  await held.releaseAll();
  const world = await opening;
  await held.releaseAll();
  return { ...world, held };
}

function outcome(promise: Promise<void>): () => string {
  let state = 'pending';
  promise.then(
    () => {
      state = 'done';
    },
    (error: unknown) => {
      state = error instanceof StoreError ? error.code : 'other';
    },
  );
  return () => state;
}

describe('group commit', () => {
  it('writes the changes of one turn as one group with one flush', async () => {
    const { store, held } = await heldStore();
    for (let i = 1; i <= 5; i++) store.apply(p1, key(`k${i}`), bytes('v'), [dot(i)]);
    const all = outcome(store.durable(5, 'flush'));
    await turn();
    expect(held.waiting).toEqual(['write']);
    await held.release();
    expect(held.waiting).toEqual(['sync']);
    expect(all()).toBe('pending');
    await held.release();
    expect(all()).toBe('done');
    expect(store.stats().flushes).toBe(1);
  });

  it('puts what arrives during a flush into the next group, with at most one flush under way', async () => {
    const { store, held } = await heldStore();
    const first = outcome(store.durable(store.apply(p1, key('a'), bytes('1'), []), 'flush'));
    await turn();
    const second = outcome(store.durable(store.apply(p1, key('b'), bytes('2'), []), 'flush'));
    const third = outcome(store.durable(store.apply(p1, key('c'), bytes('3'), []), 'flush'));
    await turn();
    expect(held.waiting).toEqual(['write']);
    await held.release();
    await held.release();
    expect([first(), second(), third()]).toEqual(['done', 'pending', 'pending']);
    await held.release();
    expect(held.waiting).toEqual(['sync']);
    await held.release();
    expect([second(), third()]).toEqual(['done', 'done']);
    expect(store.stats().flushes).toBe(2);
  });

  it('waits for more after a step with several changes, but only until most of their writers are back', async () => {
    const { store, held, clock } = await heldStore({ checkpointDelayMs: 60_000 });
    const write = (name: string) => outcome(store.durable(store.apply(p1, key(name), bytes('1'), []), 'flush'));
    const names = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h'];
    for (const name of names) write(name);
    await turn();
    await held.releaseAll();
    const again = names.slice(0, 5).map(write);
    await turn();
    expect(held.waiting).toEqual([]);
    again.push(write('f'));
    await turn();
    expect(held.waiting).toEqual(['write']);
    await held.releaseAll();
    expect(again.map((state) => state())).toEqual(again.map(() => 'done'));
    const alone = write('a');
    await turn();
    expect(held.waiting).toEqual([]);
    clock.advance(1);
    await turn();
    await held.releaseAll();
    expect([alone(), store.stats().flushes]).toEqual(['done', 3]);
  });

  it('resolves level os before the flush, and flushes only within a second when nobody asks', async () => {
    const { store, held, clock } = await heldStore({ checkpointDelayMs: 60_000 });
    const sequence = store.apply(p1, key('a'), bytes('1'), []);
    const os = outcome(store.durable(sequence, 'os'));
    await turn();
    await held.release();
    expect(os()).toBe('done');
    expect(held.waiting).toEqual([]);
    expect(store.unflushed(p1, key('a'))).toBe(sequence);
    clock.advance(1000);
    await turn();
    expect(held.waiting).toEqual(['sync']);
    await held.release();
    expect(store.unflushed(p1, key('a'))).toBe(0);
  });

  it('says that the disk hangs when a step takes more than a second, until it is done', async () => {
    const { store, held, clock } = await heldStore({ checkpointDelayMs: 60_000 });
    clock.advance(5000);
    const flushed = outcome(store.durable(store.apply(p1, key('a'), bytes('1'), []), 'flush'));
    await turn();
    await held.release();
    clock.advance(1000);
    expect(store.stalled).toBe(false);
    clock.advance(1);
    expect(store.stalled).toBe(true);
    await held.release();
    expect([flushed(), store.stalled]).toEqual(['done', false]);
  });

  it('flushes what is written already for a waiter who comes later', async () => {
    const { store, held } = await heldStore();
    store.apply(p1, key('a'), bytes('1'), []);
    await turn();
    await held.release();
    const late = outcome(store.durable(1, 'flush'));
    await turn();
    expect(held.waiting).toEqual(['sync']);
    await held.release();
    expect(late()).toBe('done');
  });
});

describe('checkpoints', () => {
  it.each([
    [0, CHECKPOINT_DELAY_MS],
    [0.5, 0.8 * CHECKPOINT_DELAY_MS],
  ])('begin at a random time, never after the longest delay: a draw of %d gives %d ms', async (drawn, delayMs) => {
    const { store, clock } = await openTestStore({ random: { next: () => drawn } });
    const entriesAfter = async (ms: number): Promise<number> => {
      clock.advance(ms);
      for (let i = 0; i < 10; i++) await turn();
      return store.stats().memtableEntries;
    };
    await store.durable(store.apply(p1, key('a'), bytes('1'), []), 'flush');
    expect([await entriesAfter(delayMs - 1), await entriesAfter(1)]).toEqual([1, 0]);
  });

  it('wait for the log to be flushed before they touch the state', async () => {
    const { store, held, clock } = await heldStore();
    store.apply(p1, key('a'), bytes('1'), [dot(1)]);
    await turn();
    await held.release();
    clock.advance(CHECKPOINT_DELAY_MS);
    await turn();
    expect(held.waiting).toEqual(['sync']);
    await held.release();
    expect(held.waiting).toEqual(['commit']);
  });

  it('keep changes readable while they are being written, the newest first', async () => {
    const { store, held, clock } = await heldStore();
    store.apply(p1, key('a'), bytes('1'), [dot(1)]);
    await turn();
    clock.advance(CHECKPOINT_DELAY_MS);
    await held.release();
    await held.release();
    expect(held.waiting).toEqual(['commit']);
    expect(text(store.read(p1, key('a')))).toBe('1');
    store.apply(p1, key('a'), bytes('2'), [dot(2)]);
    await held.releaseAll();
    expect(text(store.read(p1, key('a')))).toBe('2');
    expect(store.stats().memtableEntries).toBe(1);
  });

  it('write neighbours together: each page of the state is changed by as few transactions as can be', async () => {
    const { store, held, clock, state } = await heldStore({ batchEntries: 2 });
    const names = ['d', 'b', 'c', 'a'];
    for (const name of names) store.apply(p1, key(name), bytes('1'), []);
    await turn();
    clock.advance(CHECKPOINT_DELAY_MS);
    while (held.waiting[0] !== 'commit') {
      await held.release();
      clock.advance(1);
    }
    await held.release();
    const written = names.filter((name) => state.get(objectStateKey(p1, key(name))) !== undefined);
    expect(written).toEqual(['b', 'a']);
    await held.releaseAll();
  });

  it('begin before a small memtable is at its limit', async () => {
    const { store, held } = await heldStore({ memtableBytesMax: 2000 });
    while (store.stats().memtableBytes < 1000) {
      store.apply(p1, key(`k${store.stats().memtableEntries}`), Buffer.alloc(100, 1), []);
    }
    expect(store.isBehind).toBe(false);
    await turn();
    await held.release();
    await held.release();
    expect(held.waiting).toEqual(['commit']);
  });

  it('begin at once when the memtable is large, and say so when it is too large', async () => {
    const { store, held } = await heldStore({ checkpointBytes: 500, memtableBytesMax: 2000 });
    expect(store.isBehind).toBe(false);
    for (let i = 0; i < 20; i++) store.apply(p1, key(`k${i}`), Buffer.alloc(100), []);
    expect(store.isBehind).toBe(true);
    await turn();
    await held.releaseAll();
    await turn();
    await held.releaseAll();
    expect(store.stats().checkpoints).toBeGreaterThan(0);
    expect(store.isBehind).toBe(false);
  });

  it('slow down those who write much once the memtable is half full, so that they never fill it', async () => {
    const { store } = await heldStore({ checkpointBytes: 500, memtableBytesMax: 2000 });
    const rates = [store.writeRate];
    for (let i = 0; i < 10; i++) {
      store.apply(p1, key(`k${i}`), Buffer.alloc(100), []);
      rates.push(store.writeRate);
    }
    expect(rates[4]).toBe(Number.POSITIVE_INFINITY);
    expect(rates[6]).toBeLessThan(500);
    expect(rates[7]).toBeLessThan(rates[6] ?? 0);
    expect(rates[8]).toBe(0);
    expect([rates[10], store.isBehind]).toEqual([0, true]);
  });

  it('hold back background writers from half of the memtable on, until they have ended', async () => {
    const { store, held } = await heldStore({ checkpointBytes: 500, memtableBytesMax: 2000 });
    for (let i = 0; !store.hasBacklog && i < 20; i++) store.apply(p1, key(`k${i}`), Buffer.alloc(100), []);
    expect(store.stats().memtableBytes).toBeGreaterThanOrEqual(1000);
    expect(store.writeRate).toBeGreaterThan(0);
    await turn();
    await held.releaseAll();
    await turn();
    expect(store.hasBacklog).toBe(false);
  });

  it('recycle the log: the segments stay few however much is written', async () => {
    const { store, clock, log } = await openTestStore({ limits: { spareSegments: 1 } });
    for (let i = 0; i < 50; i++) {
      store.apply(p1, key('a'), Buffer.alloc(300), []);
      await checkpointed(store, clock);
    }
    const numbers = await log.list();
    expect(numbers.length).toBeLessThanOrEqual(3);
    expect(Math.max(...numbers)).toBeGreaterThan(10);
  });

  it('find the next log segment made before it is needed', async () => {
    const { store, held } = await heldStore();
    for (const name of ['a', 'b']) {
      store.apply(p1, key(name), Buffer.alloc(700), []);
      await turn();
      while (held.waiting.some((operation) => operation !== 'create')) {
        await held.release(held.waiting.findIndex((operation) => operation !== 'create'));
      }
    }
    expect(held.waiting).toEqual(['create']);
    await store.durable(2, 'os');
  });

  it('take a change that is larger than a segment', async () => {
    const { store, log, state } = await openTestStore();
    await store.durable(store.apply(p1, key('a'), Buffer.alloc(5000, 1), []), 'flush');
    await store.durable(store.apply(p1, key('b'), bytes('after'), []), 'flush');
    const again = await openTestStore({ log: log.afterPowerCut(() => 0), state: state.afterPowerCut() });
    expect(again.store.read(p1, key('a'))).toHaveLength(5000);
    expect(text(again.store.read(p1, key('b')))).toBe('after');
  });
});

describe('failures', () => {
  for (const operation of ['write', 'sync'] as const) {
    it(`of a ${operation} are final and reported once`, async () => {
      const { store, held, failures } = await heldStore();
      const first = outcome(store.durable(store.apply(p1, key('a'), bytes('1'), []), 'flush'));
      await turn();
      const second = outcome(store.durable(store.apply(p1, key('b'), bytes('2'), []), 'flush'));
      if (operation === 'sync') await held.release();
      await held.failNext(new Error('EIO'));
      expect([first(), second()]).toEqual(['storage-failed', 'storage-failed']);
      expect(failures.map(({ code }) => code)).toEqual(['storage-failed']);
      const later = outcome(store.durable(2, 'flush'));
      await turn();
      expect(later()).toBe('storage-failed');
      expect(() => store.apply(p1, key('c'), bytes('3'), [])).toThrow(StoreError);
      expect(held.waiting).toEqual([]);
      await expect(store.close()).rejects.toThrow('EIO');
      expect(failures).toHaveLength(1);
    });
  }

  it('of a read fail that read, but not the change that replaces the object', async () => {
    const { store, state, clock } = await openTestStore();
    store.apply(p1, key('a'), bytes('0'), []);
    await checkpointed(store, clock);
    const fail = (): never => {
      throw new Error('EIO');
    };
    Object.assign(state, { get: fail });
    expect(() => store.read(p1, key('a'))).toThrow(StoreError);
    await store.durable(store.apply(p1, key('a'), bytes('1'), []), 'flush');
    expect(store.stats().objects).toBe(1);
  });

  it('of a commit are final, and what is in the log is not lost', async () => {
    const { store, held, clock, failures, log, state } = await heldStore();
    store.apply(p1, key('a'), bytes('1'), [dot(1)]);
    const written = outcome(store.durable(1, 'flush'));
    await turn();
    await held.release();
    await held.release();
    clock.advance(CHECKPOINT_DELAY_MS);
    await turn();
    await held.failNext(new Error('EIO'));
    expect(written()).toBe('done');
    expect(failures).toHaveLength(1);
    const again = await openTestStore({ log: log.afterPowerCut(() => 0), state: state.afterPowerCut() });
    expect(text(again.store.read(p1, key('a')))).toBe('1');
  });

  it('are reported once even when the log and the state fail one after the other', async () => {
    const { store, held, clock, failures } = await heldStore();
    store.apply(p1, key('a'), bytes('1'), []);
    await turn();
    clock.advance(CHECKPOINT_DELAY_MS);
    await held.release();
    await held.release();
    store.apply(p1, key('b'), bytes('2'), []);
    await turn();
    expect(held.waiting).toEqual(['commit', 'write']);
    await held.failNext(new Error('first'));
    await held.failNext(new Error('second'));
    expect(failures.map(({ message }) => message)).toEqual(['The data could not be written: first']);
  });

  it('include a commit that never ends', async () => {
    const { store, held, clock, failures } = await heldStore({ commitTimeoutMs: 30_000 });
    store.apply(p1, key('a'), bytes('1'), []);
    await turn();
    clock.advance(CHECKPOINT_DELAY_MS);
    await held.release();
    await held.release();
    expect(held.waiting).toEqual(['commit']);
    clock.advance(29_999);
    await turn();
    expect(failures).toEqual([]);
    clock.advance(1);
    await turn();
    expect(failures.map(({ message }) => message)).toEqual(['A commit of the state table took longer than 30000 ms.']);
  });

  it('include stored bytes that do not match their checksum: an error that names the partition, not an absence', async () => {
    const { store, clock, state } = await openTestStore();
    store.apply(p1, key('a'), bytes('one'), []);
    await checkpointed(store, clock);
    const stateKey = objectStateKey(p1, key('a'));
    const stored = Buffer.from(state.get(stateKey) ?? []);
    stored[0] = (stored[0] ?? 0) ^ 1;
    await state.write([{ key: stateKey, value: stored }]);
    expect(() => store.read(p1, key('a'))).toThrow(/damaged.*partition 1/);
    await state.write([{ key: stateKey, value: Buffer.of(1) }]);
    expect(() => store.read(p1, key('a'))).toThrow(StoreError);
  });

  it('hold up no other record when one of them is damaged', async () => {
    const { store, clock, state } = await openTestStore();
    store.applyMeta(['m/1', 'm/2', 'm/3'].map((name) => ({ key: name, value: bytes(name) })));
    await checkpointed(store, clock);
    state.spoil(metaStateKey('m/2'), Buffer.of(1, 2, 3, 4, 5));
    const visited: unknown[] = [];
    store.visitMeta('m/', (name, value) => visited.push([name, text(value)]));
    expect(visited).toEqual([
      ['m/1', 'm/1'],
      ['m/2', undefined],
      ['m/3', 'm/3'],
    ]);
    expect(() => store.metaWithPrefix('m/')).toThrow(/damaged.*m\/2/);
    expect(() => store.meta('m/2')).toThrow(StoreError);
  });

  it('do not include a key that the state could not take: it is refused before it is logged', async () => {
    const { store } = await openTestStore();
    expect(() => store.apply(p1, key('k'.repeat(1900)), bytes('1'), [])).toThrow(/key/);
    expect(() => store.applyMeta([{ key: 'é'.repeat(951), value: bytes('1') }])).toThrow(/key/);
    expect(store.applyMeta([{ key: 'é'.repeat(950), value: bytes('1') }])).toBe(1);
  });

  it('include a whole value that belongs to another key', async () => {
    const { store, clock, state } = await openTestStore();
    store.apply(p1, key('a'), bytes('one'), []);
    store.apply(p1, key('b'), bytes('two'), []);
    await checkpointed(store, clock);
    await state.write([{ key: objectStateKey(p1, key('a')), value: state.get(objectStateKey(p1, key('b'))) }]);
    expect(() => store.read(p1, key('a'))).toThrow(StoreError);
  });
});
