/** Commits that meet the real faults of LMDB's list of free pages. They may kill a process, so another one makes them. */
import { spawnSync } from 'node:child_process';
import { cp, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { ManualClock } from '../../../test/support/manual-clock.ts';
import { checkpointed, key, NO_COMMIT_TIMEOUT, p1, TestLogger, turn } from '../../../test/support/storage.ts';
import { ASCENDING, DESCENDING } from '../../core/key-order.ts';
import { loadHashes } from '../../platform/system/hash.ts';
import { openStoreFolder } from '../store-folder.ts';
import { LmdbStateTable } from './lmdb-state-table.ts';
import { EVERYTHING } from './state-format.ts';

const { checksum32 } = await loadHashes();
let folder: string;

beforeEach(async () => {
  folder = await mkdtemp(join(tmpdir(), 'quorate-free-list-'));
});

afterEach(async () => {
  vi.restoreAllMocks();
  await rm(folder, { recursive: true });
});

async function open(path: string) {
  const clock = new ManualClock();
  const failed = (error: Error) => expect.unreachable(error.message);
  const options = { clock, checksum32, failed, logger: new TestLogger(), segmentBytes: 1 << 20 };
  return { clock, store: await openStoreFolder({ folder: path, limits: NO_COMMIT_TIMEOUT, ...options }) };
}

/** Runs the sources, as the tests do. Fault 2 depends on a thread's stack, and shows on one that is fresh. */
function run(program: string, ...args: string[]) {
  const node = ['--import', './test/support/worker-setup.mjs', '--input-type=module', '-e', program, ...args];
  const env = { ...process.env, UV_THREADPOOL_SIZE: '16' };
  return spawnSync(process.execPath, node, { env, encoding: 'utf8', timeout: 100_000 });
}

const STARTS = `
  import { TestLogger } from './test/support/storage.ts';
  import { openStoreFolder } from './src/storage/store-folder.ts';
  import { loadHashes } from './src/platform/system/hash.ts';
  import { systemClock as clock } from './src/platform/system/system-clock.ts';
  const options = { clock, ...(await loadHashes()), logger: new TestLogger(), failed() {}, segmentBytes: 1 << 20 };
  for (const folder of process.argv.slice(1)) {
    const store = await openStoreFolder({ folder, ...options });
    let changed = 0;
    store.visitMeta('k', (_, value) => void (changed += value[0] === 255));
    console.log(changed);
    await store.close();
  }`;

it('a killed store opens, although the replay of its log would meet an empty leaf of the list', async () => {
  const live = join(folder, 'live');
  const { store, clock } = await open(live);
  const put = (from: number, count: number, step: number, byte = 0) => {
    const keys = Array.from({ length: count }, (_, i) => `k${String(from + i * step).padStart(6, '0')}`);
    return store.durable(store.applyMeta(keys.map((key) => ({ key, value: Buffer.alloc(900, byte) }))), 'flush');
  };
  for (let from = 0; from < 2500; from += 500) await put(from, 500, 1);
  await checkpointed(store, clock);
  for (const [from, count] of [
    [2000, 50],
    [0, 225],
    [4, 225],
  ] as const) {
    await put(from, count, 8);
    await checkpointed(store, clock);
  }
  // Which of these logs meets the fault depends on the layout of the records.
  const counts = Array.from({ length: 13 }, (_, i) => 216 + i);
  await put(0, 215, 8, 255);
  for (const count of counts) {
    await put((count - 1) * 8, 1, 1, 255);
    await cp(live, join(folder, `${count}`), { recursive: true, filter: (path) => !/(lock|new)$/.test(path) });
  }
  await store.close();
  const { status, stdout, stderr } = run(STARTS, ...counts.map((count) => join(folder, `${count}`)));
  // LMDB prints each failed attempt.
  expect({ status, stdout, stderr }).toEqual({ status: 0, stdout: `${counts.join('\n')}\n`, stderr: '' });
});

const LAST_FREE_PAGE = `
  import { LmdbStateTable } from './src/storage/state/lmdb-state-table.ts';
  const entries = (from, count, step, more) => Array.from({ length: count }, (_, i) => (
    { key: Buffer.from('k' + String(from + i * step).padStart(6, '0')), value: Buffer.alloc(900), ...more }));
  const table = await LmdbStateTable.open(process.argv[1], true, 512);
  await table.write(entries(0, 2500, 1, { isLast: true }));
  for (const batch of [entries(0, 300, 8), entries(1, 1, 1), entries(0, 20, 8)]) await table.write(batch);
  await table.write(entries(4, 273, 8, { value: Buffer.alloc(900, 1), onMissing: () => console.log('missing') }));
  console.log(table.entries, [...table.range(Buffer.of(0), Buffer.of(255))].filter(({ value }) => value[0]).length);
  await table.close();`;

it('a commit succeeds that takes exactly the last free page in memory', () => {
  const { status, stdout, stderr } = run(LAST_FREE_PAGE, folder);
  expect({ status, stdout }, stderr).toEqual({ status: 0, stdout: '2500 273\n' });
});

/** For each commit from now on, whether a reader is older than the previous one, by LMDB's own table of readers. */
function watchReaders(): boolean[] {
  const haveOldReader: boolean[] = [];
  const { write } = LmdbStateTable.prototype;
  vi.spyOn(LmdbStateTable.prototype, 'write').mockImplementation(function (this: LmdbStateTable, batch) {
    // biome-ignore lint/complexity/useLiteralKeys: the field is private
    const database = this['database'];
    const { lastTxnId } = { lastTxnId: 0, ...database.getStats() };
    const snapshots = Array.from(database.readerList().matchAll(/ (\d+)$/gm), ([, id]) => Number(id));
    haveOldReader.push(snapshots.some((id) => id < lastTxnId));
    return write.call(this, batch);
  });
  return haveOldReader;
}

it('a cursor that spans a commit is noticed', async () => {
  const table = await LmdbStateTable.open(folder, true, 0);
  const write = () => table.write([1, 2].map((byte) => ({ key: Buffer.of(byte), value: Buffer.of(byte) })));
  await write();
  const haveOldReader = watchReaders();
  const cursor = table.range(...EVERYTHING)[Symbol.iterator]();
  cursor.next();
  await write();
  // The check is made at once, and the cursor ends before LMDB meets it.
  const next = write();
  cursor.return?.();
  await next;
  await write();
  await table.close();
  expect(haveOldReader).toEqual([false, true, false]);
});

it('no cursor spans a commit, in scans that end early, checkpoints and a compaction', async () => {
  const haveOldReader = watchReaders();
  const { store, clock } = await open(folder);
  const scan = (): void => {
    for (const order of [ASCENDING, DESCENDING]) {
      store.scan(p1, key('150'), 2);
      store.scanOutlines(p1, key('150'), { limit: 2, order });
    }
    store.metaAfter('m', 'm150', 2);
  };
  const change = (): void => {
    for (let i = 100; i < 200; i++) {
      store.apply(p1, key(`${i}`), Buffer.alloc(10_000), []);
      store.applyMeta([{ key: `m${i}`, value: Buffer.of(i) }]);
    }
  };
  for (let round = 0; round < 4; round++) {
    scan();
    change();
    scan();
    if (round === 2) void store.compaction?.run();
    await checkpointed(store, clock);
    for (; store.compaction?.isRunning; await turn()) clock.advance(1);
  }
  expect(store.compaction?.completed).toBe(1);
  await store.close();
  expect(new Set(haveOldReader)).toEqual(new Set([false]));
});

it("a store's statistics have the retries of its table", async () => {
  const write = vi.spyOn(LmdbStateTable.prototype, 'write');
  const { store } = await open(folder);
  const [table] = write.mock.contexts;
  if (!(table instanceof LmdbStateTable)) expect.unreachable();
  table.retries.count = 3;
  expect(store.stats().commitRetries).toBe(3);
  await store.close();
});
