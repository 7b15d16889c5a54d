/** A real state file. Its layout is LMDB's, so this fails if a new version of LMDB changes it. */
import { mkdtemp, open, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { PAGE_HEADER_BYTES } from '../lmdb-file.ts';
import { LmdbStateTable } from '../lmdb-state-table.ts';
import { loadTrees } from './page-loader.ts';
import { readAhead } from './read-ahead.ts';

const KEYS = 2000;
const keyOf = (i: number) => Buffer.from(`key-${String(i).padStart(60, '0')}`);
const endOf = (i: number) => `end of ${i}.`;
const between = (from: number, to: number) => Array.from({ length: to - from }, (_, i) => from + i);

/** Returns the numbers of the values whose last bytes were read. */
async function valuesRead(valueBytes: number, limits: object, end = KEYS): Promise<readonly number[]> {
  const folder = await mkdtemp(join(tmpdir(), 'quorate-read-ahead-'));
  onTestFinished(() => rm(folder, { recursive: true }));
  const table = await LmdbStateTable.open(folder, true, 0);
  const entryOf = (i: number) => ({ key: keyOf(i), value: Buffer.from(endOf(i).padStart(valueBytes)) });
  for (const half of [between(1000, KEYS), between(0, 1000)]) await table.write(half.map(entryOf));
  await table.close();
  const [content, file] = [await readFile(table.path), await open(table.path)];
  await file.close();
  const read = vi.spyOn(Object.getPrototypeOf(file), 'read');
  onTestFinished(() => read.mockRestore());
  const range = { bounds: [keyOf(500), keyOf(end)], keys: KEYS, bytes: Infinity, withValues: true } as const;
  await readAhead(table.path, { ...range, ...limits }, 4);
  const calls = read.mock.calls as [Buffer, number, number, number][];
  const text = calls.map(([, , length, at]) => content.toString('latin1', at, at + length)).join();
  return between(0, KEYS).filter((i) => text.includes(endOf(i)));
}

it('reads the leaves of a range, and few others', async () => {
  const found = await valuesRead(1000, { keys: 300 });
  expect(found).toEqual(expect.arrayContaining(between(500, 800)));
  expect(found.length).toBeLessThan(330);
});

it.each([
  ['its keys', { keys: 99 }, KEYS],
  ['its bytes', { bytes: 99 * 8192 }, KEYS],
  ['its end', {}, 600],
])('reads large values up to %s', async (_, limits, end) => {
  expect(await valuesRead(8192, limits, end)).toEqual(between(500, 600));
});

it('reads no large value for a scan of keys', async () => {
  expect(await valuesRead(8192, { withValues: false })).toEqual([]);
});

it('rejects for a damaged branch, and leaves no read of its children behind', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'quorate-read-ahead-'));
  onTestFinished(() => rm(folder, { recursive: true }));
  const table = await LmdbStateTable.open(folder, true, 0);
  await table.write(between(0, 100).map((i) => ({ key: keyOf(i), value: Buffer.alloc(200) })));
  await table.close();
  const [content, file] = [await readFile(table.path), await open(table.path)];
  const { root = 0, pageBytes } = await loadTrees(file);
  await file.close();
  // The offset of the root's fourth node, which the search for the bounds does not visit.
  content.writeUInt16LE(60_000, root * pageBytes + PAGE_HEADER_BYTES + 2 * 3);
  await writeFile(table.path, content);
  const read = vi.spyOn(Object.getPrototypeOf(file), 'read');
  onTestFinished(() => read.mockRestore());
  const range = { bounds: [keyOf(0), keyOf(100)], keys: KEYS, bytes: Infinity, withValues: true } as const;
  await expect(readAhead(table.path, range, 4)).rejects.toThrow(RangeError);
  // Nobody would handle the rejection of a read that followed those of the meta pages and the root.
  expect(read).toHaveBeenCalledTimes(3);
});
