import { execFile, execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { closeSync, mkdirSync, openSync, readdirSync, rmSync, statfsSync, writeFileSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { type DeviceOperation, MemoryLogDevice, MemoryStateTable } from '../../test/support/memory-devices.ts';
import {
  BTRFS_MIB,
  canMountBtrfs,
  mountSmallDisk,
  type SmallDisk,
  WHY_NO_SMALL_DISK,
} from '../../test/support/small-disk.ts';
import {
  bytes,
  checkpointed,
  dot,
  key,
  openTestStore,
  p1,
  SMALL_LIMITS,
  TestLogger,
  text,
  turn,
} from '../../test/support/storage.ts';
import { loadHashes } from '../platform/system/hash.ts';
import { systemClock } from '../platform/system/system-clock.ts';
import type { StorageEngine } from './engine.ts';
import { objectStateKey } from './state/state-format.ts';
import { openStoreFolder } from './store-folder.ts';

const { checksum32 } = await loadHashes();

describe('a store whose disk is full', () => {
  let isFull: boolean;
  const settle = async (operation: DeviceOperation): Promise<void> => {
    if (isFull && (operation === 'create' || operation === 'commit'))
      throw Object.assign(new Error('no space left on device'), { code: 'ENOSPC' });
  };
  const openFull = async () => {
    isFull = false;
    const opened = await openTestStore({
      log: new MemoryLogDevice(1024, settle),
      state: new MemoryStateTable(settle),
      limits: SMALL_LIMITS,
    });
    await turn();
    isFull = true;
    return opened;
  };

  it('keeps what it has taken, and puts it where it belongs once there is room', async () => {
    const { store, clock, failures } = await openFull();
    const last = store.apply(p1, key('a'), bytes('x'), [dot(1)]);
    await store.durable(last, 'flush');
    clock.advance(20_000);
    await turn();
    expect([store.stats().checkpoints, text(store.read(p1, key('a')))]).toEqual([0, 'x']);
    isFull = false;
    await checkpointed(store, clock);
    expect([store.stats().checkpoints, failures]).toEqual([1, []]);
    await store.close();
  });

  it('goes on with the log when a segment can be made again', async () => {
    const { store, clock, failures } = await openFull();
    let isDurable = false;
    for (let i = 0; i < 5; i++) store.apply(p1, key(`k${i}`), Buffer.alloc(700), []);
    const all = store.durable(store.lastSequence, 'flush').then(() => {
      isDurable = true;
    });
    for (let i = 0; i < 5; i++) await turn();
    expect(isDurable).toBe(false);
    isFull = false;
    clock.advance(500);
    await all;
    expect(failures).toEqual([]);
    await checkpointed(store, clock);
    await store.close();
  });

  it('waits for room where the log cannot be written in place, and gives its spares for it', async () => {
    const log = new MemoryLogDevice(1024, async (operation) => {
      if (isFull && operation === 'write')
        throw Object.assign(new Error('no space left on device'), { code: 'ENOSPC' });
    });
    isFull = false;
    const space = async () => ({ free: 1e9, total: 1e9 });
    const disk = { name: 'data', space, keptBytes: 0, copiesOnWrite: true };
    const { store, clock, failures } = await openTestStore({ log, limits: SMALL_LIMITS, disk });
    await turn();
    const segments = (await log.list()).length;
    isFull = true;
    const done = store.durable(store.apply(p1, key('a'), undefined, [dot(1)]), 'flush');
    await turn();
    clock.advance(500);
    await turn();
    expect(await log.list()).toHaveLength(segments - 1);
    isFull = false;
    clock.advance(500);
    await done;
    expect(failures).toEqual([]);
    await store.close();
  });

  it('has room for the parts of a transaction that is too large for it', async () => {
    const state = new MemoryStateTable();
    const write = state.write.bind(state);
    const sizes: number[] = [];
    state.write = async (batch) => {
      sizes.push(batch.length);
      if (batch.length > 7) throw Object.assign(new Error('no space left on device'), { code: 'ENOSPC' });
      await write(batch);
    };
    const { store, log, clock, failures } = await openTestStore({
      state,
      limits: { ...SMALL_LIMITS, batchEntries: 4 },
    });
    // The memtable fills again while the first checkpoint has only begun.
    for (let i = 0; i < 40; i++) store.apply(p1, key(`${i}`), bytes('x'), [dot(i + 1)]);
    await checkpointed(store, clock);
    expect([Math.max(...sizes) > 7, store.stats().objects, failures]).toEqual([true, 40, []]);
    await store.close();
    const next = await openTestStore({ log, state });
    expect([next.store.stats().objects, next.store.vanished]).toEqual([40, []]);
    await next.store.close();
  });

  it('does not offer the space that a checkpoint has taken, while the next check of the disk is pending', async () => {
    const state = new MemoryStateTable();
    state.space = () => ({ bytes: state.get(objectStateKey(p1, key('a'))) ? 70_000 : 8192, reusable: 0, ahead: 0 });
    let checks = 0;
    const space = async () => (checks++ < 1 ? { free: 1_100_000, total: 1e9 } : new Promise<never>(() => {}));
    const { store, clock } = await openTestStore({ state, disk: { name: 'data', space, keptBytes: 1_000_000 } });
    expect(store.hasSpaceFor(60_000)).toBe(true);
    store.apply(p1, key('a'), Buffer.alloc(60_000), []);
    await checkpointed(store, clock);
    expect([store.hasSpaceFor(20_000), store.hasSpaceFor(60_000)]).toEqual([true, false]);
    await store.close();
  });

  it('gives up spare segments once removals have freed space only within the state', async () => {
    const [log, state] = [new MemoryLogDevice(1024), new MemoryStateTable()];
    let [free, reusable] = [1e6, 0];
    state.space = () => ({ bytes: 1e6, reusable, ahead: 0 });
    const disk = { name: 'data', space: async () => ({ free, total: 2e6 }), keptBytes: 0 };
    const { store, clock } = await openTestStore({ log, state, disk });
    const segmentsAfterRemoving = async (name: string): Promise<number> => {
      store.apply(p1, key(name), undefined, []);
      await checkpointed(store, clock);
      await turn();
      expect(store.hasSpaceFor(700)).toBe(false);
      clock.advance(1000);
      await turn();
      return (await log.list()).length;
    };
    for (let i = 0; i < 6; i++) await store.durable(store.apply(p1, key(`${i}`), Buffer.alloc(700), []), 'flush');
    free = 100;
    expect(await segmentsAfterRemoving('0')).toBe(5);
    reusable = 500_000;
    expect(await segmentsAfterRemoving('1')).toBe(2);
    await store.close();
  });

  it('closes, and finds all of it at the next start', async () => {
    const { store, log, state, clock } = await openFull();
    store.apply(p1, key('a'), bytes('x'), [dot(1)]);
    const closed = store.close();
    for (let i = 0; i < 5; i++) {
      await turn();
      clock.advance(500);
    }
    await closed;
    isFull = false;
    const next = await openTestStore({ log: log.afterProcessCrash(), state: state.afterPowerCut() });
    expect(text(next.store.read(p1, key('a')))).toBe('x');
    await next.store.close();
  });
});

const why = WHY_NO_SMALL_DISK === undefined ? '' : ` (${WHY_NO_SMALL_DISK})`;
describe.skipIf(WHY_NO_SMALL_DISK !== undefined)(`a small disk${why}`, () => {
  const VALUE_BYTES = 500_000;
  const WAIT = { timeout: 20_000, interval: 20 };
  let disk: SmallDisk;
  let store: StorageEngine;
  let names: string[];
  const failures: Error[] = [];
  let logger: TestLogger;
  function open(): Promise<StorageEngine> {
    logger = new TestLogger();
    const failed = (error: Error): void => void failures.push(error);
    return openStoreFolder({ folder: join(disk.folder, 'data'), clock: systemClock, logger, checksum32, failed });
  }
  const isReportedFull = () => logger.lines.at(-1)?.message.startsWith('no space left');
  beforeEach(async () => {
    disk = mountSmallDisk(40);
    store = await open();
    names = [];
  });
  afterEach(async () => {
    await store.close();
    disk.unmount();
    expect(failures).toEqual([]);
  });

  /** Resolves when everything is in the state. */
  function emptied(): Promise<void> {
    return vi.waitFor(() => {
      store.checkpointNow();
      expect(store.stats().memtableEntries).toBe(0);
    }, WAIT);
  }

  /**
   * Writes until there is no space any more, even after everything is in the state. Returns how many writes were
   * accepted.
   */
  async function fill(): Promise<number> {
    const before = names.length;
    for (;;) {
      if (store.hasSpaceFor(VALUE_BYTES) && !store.isBehind) {
        const name = randomBytes(8).toString('hex');
        await store.durable(store.apply(p1, key(name), Buffer.alloc(VALUE_BYTES, name), []), 'flush');
        names.push(name);
        continue;
      }
      await emptied();
      // The log returns its space only after the checkpoint.
      await vi.waitFor(() => expect(store.hasSpaceFor(VALUE_BYTES) || isReportedFull()).toBe(true), WAIT);
      if (!store.hasSpaceFor(VALUE_BYTES)) return names.length - before;
    }
  }

  async function removeHalf(): Promise<void> {
    for (const name of names.splice(0, names.length / 2)) store.apply(p1, key(name), undefined, []);
    await store.durable(store.lastSequence, 'flush');
  }

  function expectAll(): void {
    for (const name of names)
      expect(Buffer.compare(store.read(p1, key(name)) ?? bytes(''), Buffer.alloc(VALUE_BYTES, name))).toBe(0);
    expect(store.stats().objects).toBe(names.length);
  }

  it('takes values up to what is kept free, and more after some were removed, also by the next process', async () => {
    expect(await fill()).toBeGreaterThan(40);
    for (let round = 0; round < 3; round++) {
      const removed = Math.floor(names.length / 2);
      await removeHalf();
      await vi.waitFor(() => expect(store.hasSpaceFor(VALUE_BYTES)).toBe(true), WAIT);
      // The log's spare segments may take up to a fifth of such a small disk.
      expect(await fill()).toBeGreaterThan(removed * 0.3);
      expectAll();
      await store.close();
      store = await open();
      expectAll();
    }
  }, 60_000);

  it('that others fill up takes removals to the end, and values once they make room', async () => {
    for (let i = 0; i < 20; i++)
      await store.durable(store.apply(p1, key(`${i}`), Buffer.alloc(VALUE_BYTES), []), 'flush');
    await emptied();
    const other = join(disk.folder, 'other');
    takeAll(other);
    await vi.waitFor(() => expect(store.hasSpaceFor(1)).toBe(false), WAIT);
    for (let i = 0; i < 20; i++) await store.durable(store.apply(p1, key(`${i}`), undefined, []), 'flush');
    await emptied();
    expect(store.stats().objects).toBe(0);
    rmSync(other);
    await vi.waitFor(() => expect(store.hasSpaceFor(VALUE_BYTES)).toBe(true), WAIT);
  }, 60_000);

  it('without any room refuses a start with the reason, unless what was half created makes some', async () => {
    await store.close();
    const folder = join(disk.folder, 'data');
    const left = readdirSync(folder, { recursive: true }).length;
    const half = join(folder, 'log', '0000000000000099.log.new');
    writeFileSync(half, 'part');
    takeAll(join(disk.folder, 'other'));
    await (await open()).close();
    expect(readdirSync(folder, { recursive: true })).toHaveLength(left);
    takeAll(join(disk.folder, 'another'));
    const rejection = await open().catch((error: unknown) => error);
    expect(rejection).toMatchObject({ message: `no space left on ${folder}`, exitCode: 1 });
    expect(readdirSync(folder, { recursive: true })).toHaveLength(left);
    rmSync(join(disk.folder, 'other'));
    store = await open();
  });
});

describe.skipIf(!canMountBtrfs())('a small disk that is never written in place', () => {
  it.each(['', 'nodatacow'])(
    'and that others fill up takes removals to the end, and ends no process (%s)',
    async (attribute) => {
      const disk = mountSmallDisk(BTRFS_MIB, 'btrfs');
      onTestFinished(() => disk.unmount());
      const { bavail, bsize } = statfsSync(disk.folder);
      execFileSync('fallocate', ['-l', `${bavail * bsize - (150 << 20)}`, join(disk.folder, 'most')]);
      const folder = join(disk.folder, 'data');
      mkdirSync(folder);
      if (attribute !== '') execFileSync('chattr', ['+C', folder]);
      const failures: Error[] = [];
      const logger = new TestLogger();
      const failed = (error: Error): void => void failures.push(error);
      const store = await openStoreFolder({ folder, clock: systemClock, logger, checksum32, failed });
      expect(logger.lines.map(({ message }) => message)).toEqual(
        attribute === '' ? [expect.stringContaining('without nodatacow')] : [],
      );
      const emptied = (): Promise<void> =>
        vi.waitFor(
          async () => {
            // Removed data is free once btrfs has committed, which it does every 30 s by itself.
            await promisify(execFile)('sync', ['-f', folder]);
            store.checkpointNow();
            expect([store.stats().memtableEntries, failures]).toEqual([0, []]);
          },
          { timeout: 30_000, interval: 200 },
        );
      for (let i = 0; i < 20; i++)
        await store.durable(store.apply(p1, key(`${i}`), Buffer.alloc(500_000, `${i}`), []), 'flush');
      await emptied();
      takeAll(join(disk.folder, 'other'));
      for (let i = 0; i < 20; i++) await store.durable(store.apply(p1, key(`${i}`), undefined, []), 'flush');
      await emptied();
      expect([store.stats().objects, failures]).toEqual([0, []]);
      rmSync(join(disk.folder, 'other'));
      await store.close();
    },
    90_000,
  );
});

function takeAll(path: string): void {
  const file = openSync(path, 'w');
  for (const size of [1 << 16, 1 << 12]) {
    try {
      while (writeSync(file, Buffer.alloc(size)) === size);
    } catch {
      // The disk is full: that was the aim.
    }
  }
  closeSync(file);
}
