import {
  chmod,
  link,
  mkdtemp,
  readdir,
  readFile,
  readlink,
  rename,
  rm,
  stat,
  symlink,
  writeFile,
} from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { ManualClock } from '../../../test/support/manual-clock.ts';
import { checkpointed, key, NO_COMMIT_TIMEOUT, p1, TestLogger, turn } from '../../../test/support/storage.ts';
import { loadHashes } from '../../platform/system/hash.ts';
import type { StorageEngine } from '../engine.ts';
import { openStoreFolder } from '../store-folder.ts';

const { checksum32 } = await loadHashes();
const KEYS = 400;
const KEPT = 20;
const STATE_FILES = ['state.mdb', 'state.mdb-lock'];
/** Together more than the piece in which a replaced file is freed. */
const valueFor = (i: number): Buffer => Buffer.alloc(i % 2 === 0 ? 200_000 : 50, `value ${i} `);

let folder: string;
let file: string;
let clock: ManualClock;
let store: StorageEngine;

function open(): Promise<StorageEngine> {
  const failed = (error: Error) => expect.unreachable(error.message);
  const limits = { ...NO_COMMIT_TIMEOUT, checkpointBytes: 1 << 30, memtableBytesMax: 1 << 30, batchBytes: 1 << 19 };
  const options = { clock, checksum32, failed, limits, logger: new TestLogger(), segmentBytes: 1 << 20 };
  return openStoreFolder({ folder, ...options });
}

async function compact(): Promise<void> {
  const running = store.compaction?.run();
  for (; store.compaction?.isRunning; await turn()) clock.advance(0);
  await running;
}

/** The copy cannot end while the clock stands still. */
async function copyBegun(): Promise<void> {
  const size = () =>
    stat(join(folder, 'state', 'compacting.mdb')).then(
      (copy) => copy.size,
      () => 0,
    );
  await expect.poll(size).toBeGreaterThan(valueFor(0).length);
}

function expectKept(from = 0): void {
  for (let i = from; i < KEPT; i++) expect(valueFor(i).equals(store.read(p1, key(`${i}`)) ?? Buffer.of())).toBe(true);
  expect([store.stats().objects, store.vanished]).toEqual([KEPT, []]);
}

/** Leaves a file in which `KEPT` of so many keys are left. */
async function fillAndDelete(keys = 2 * KEPT): Promise<void> {
  for (let i = 0; i < keys; i++) store.apply(p1, key(`${i}`), valueFor(i), []);
  await checkpointed(store, clock);
  for (let i = KEPT; i < keys; i++) store.apply(p1, key(`${i}`), undefined, []);
  await checkpointed(store, clock);
}

async function reopen(meanwhile?: () => Promise<void>): Promise<void> {
  await store.close();
  await meanwhile?.();
  store = await open();
}

beforeEach(async () => {
  folder = await mkdtemp(join(tmpdir(), 'quorate-compaction-'));
  file = join(folder, 'state', 'state.mdb');
  clock = new ManualClock();
  store = await open();
});
afterEach(async () => {
  await store.close();
  await rm(folder, { recursive: true });
});

describe('a compacted state file', () => {
  it('is small, has its permissions, and can be written and compacted again', async () => {
    await chmod(file, 0o640);
    for (const keys of [KEYS, 3 * KEPT]) {
      await fillAndDelete(keys);
      const before = await stat(file);
      const value = store.read(p1, key('0'));
      await compact();
      const after = await stat(file);
      expect(after.size).toBeLessThan(before.size / 2);
      expect([after.mode, store.stats().stateBytes]).toEqual([before.mode, after.size]);
      expect(valueFor(0).equals(value ?? Buffer.of())).toBe(true);
      expectKept();
    }
    expect((await readdir(join(folder, 'state'))).sort()).toEqual(STATE_FILES);
    await reopen();
    expectKept();
  });

  it('has no entries of an earlier copy, which a start removes too', async () => {
    await fillAndDelete();
    store.apply(p1, key('deleted'), valueFor(1), []);
    await checkpointed(store, clock);
    const [copy, earlier] = [join(folder, 'state', 'compacting.mdb'), await readFile(file)];
    store.apply(p1, key('deleted'), undefined, []);
    await reopen(() => writeFile(copy, earlier));
    expect((await readdir(join(folder, 'state'))).sort()).toEqual(STATE_FILES);
    await writeFile(copy, earlier);
    await compact();
    expect([store.compaction?.completed, store.read(p1, key('deleted'))]).toEqual([1, undefined]);
  });

  it('still reports a damaged value as damaged', async () => {
    await fillAndDelete();
    await reopen(async () => {
      const content = await readFile(file, 'latin1');
      await writeFile(file, content.replaceAll('value 0 ', 'VALUE 0 '), 'latin1');
    });
    await compact();
    expect(store.compaction?.completed).toBe(1);
    expect(() => store.read(p1, key('0'))).toThrow('damaged');
    expectKept(1);
  });
});

describe('a compaction', () => {
  it('does not truncate a hard link to the old file', async () => {
    await fillAndDelete(KEYS);
    const { size } = await stat(file);
    await link(file, join(folder, 'snapshot'));
    await compact();
    expect([store.compaction?.completed, (await stat(join(folder, 'snapshot'))).size]).toEqual([1, size]);
  });

  it('does not replace a symbolic link', async () => {
    const elsewhere = join(folder, 'elsewhere');
    await reopen(() => rename(file, elsewhere).then(() => symlink(elsewhere, file)));
    await compact();
    expect([store.compaction?.failures, await readlink(file)]).toEqual([1, elsewhere]);
  });

  it('whose copy was removed leaves the old file in use', async () => {
    await fillAndDelete();
    void store.compaction?.run();
    await copyBegun();
    await rm(join(folder, 'state', 'compacting.mdb'));
    await compact();
    expect(store.compaction?.failures).toBe(1);
    await reopen();
    expectKept();
  });

  it('is abandoned when the store closes', async () => {
    await fillAndDelete();
    const { compaction } = store;
    void compaction?.run();
    await copyBegun();
    await reopen(async () => expect((await readdir(join(folder, 'state'))).sort()).toEqual(STATE_FILES));
    expect([compaction?.completed, compaction?.failures]).toEqual([0, 0]);
    expectKept();
  });
});
