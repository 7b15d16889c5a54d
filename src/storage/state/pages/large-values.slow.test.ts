/** A real state file that is not in memory. A major page fault is one wait for one page. */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { TestLogger } from '../../../../test/support/storage.ts';
import { LmdbStateTable } from '../lmdb-state-table.ts';
import { pageCacheOf } from '../page-cache.ts';
import { StateFiles } from '../state-files.ts';
import { EVERYTHING } from '../state-format.ts';

const COUNT = 12;
/** Long keys give the tree several levels. */
const keyOf = (i: number) => Buffer.from(String(i).padStart(1000, '0'));
const KEYS = Array.from({ length: COUNT }, (_, i) => keyOf(2 * i));
const WHOLE_RANGE = { bounds: EVERYTHING, keys: Infinity, bytes: Infinity, withValues: true };

/** Each of the keys has a value of this size, and a small neighbour. */
async function coldTable(valueBytes: number, keys = KEYS) {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-large-values-'));
  const first = await LmdbStateTable.open(folder, true, 0);
  await first.write(keys.map((key) => ({ key, value: Buffer.alloc(valueBytes, 1) })));
  await first.write(keys.map((_, i) => ({ key: keyOf(2 * i + 1), value: Buffer.of(1) })));
  await first.close();
  const table = await LmdbStateTable.open(folder, false, 0);
  onTestFinished(() => table.close().then(() => rmSync(folder, { recursive: true })));
  const evict = () => execFileSync('dd', [`if=${table.path}`, 'iflag=nocache', 'count=0', 'status=none']);
  evict();
  return { table, evict, pageCache: pageCacheOf(new StateFiles(folder, table, 0), new TestLogger()) };
}

async function faultsOf(work: () => unknown): Promise<number> {
  const before = process.resourceUsage().majorPageFault;
  await work();
  return process.resourceUsage().majorPageFault - before;
}

describe.skipIf(process.platform !== 'linux')('cold values', () => {
  it.each([100, 6000, 8168, 8169, 8192, 1_000_000])('of %i bytes are prefetched whole, in few reads', async (bytes) => {
    const { table, pageCache } = await coldTable(bytes);
    expect(await faultsOf(() => pageCache.touch(KEYS))).toBeLessThan(8 * COUNT);
    expect(await faultsOf(() => KEYS.map((key) => table.get(key)))).toBeLessThan(COUNT / 2);
    expect(pageCache.errors).toBe(0);
  });

  it.each<[string, (table: LmdbStateTable) => unknown]>([
    ['lookups', (table) => KEYS.map((key) => table.get(key))],
    ['a scan', (table) => [...table.range(keyOf(4), keyOf(20))]],
    ['a reverse scan', (table) => [...table.range(keyOf(4), keyOf(20), true)]],
  ])('take few reads in %s without a prefetch', async (_, read) => {
    const { table, pageCache } = await coldTable(1_000_000);
    table.coldReads.isCold = () => true;
    expect(await faultsOf(() => read(table))).toBeLessThan(8 * COUNT);
    expect(pageCache.errors).toBe(0);
  });

  it('are found after a commit, in a table that was empty', async () => {
    const { table, pageCache, evict } = await coldTable(0, []);
    await pageCache.touch(KEYS);
    await pageCache.readAhead?.(WHOLE_RANGE);
    await table.write([{ key: keyOf(0), value: Buffer.alloc(1_000_000) }]);
    evict();
    await pageCache.touch(KEYS);
    expect(await faultsOf(() => table.get(keyOf(0)))).toBeLessThan(8);
    expect(pageCache.errors).toBe(0);
  });

  it('behind an invalid page count as errors, and fail no prefetch', async () => {
    const { table, pageCache } = await coldTable(6000);
    writeFileSync(table.path, readFileSync(table.path).fill(0, 2 * table.pages().pageBytes), { flag: 'r+' });
    await pageCache.readAhead?.(WHOLE_RANGE);
    expect(pageCache.errors).toBe(1);
    await pageCache.touch([keyOf(0)]);
    expect(pageCache.errors).toBe(2);
  });
});
