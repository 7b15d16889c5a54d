import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import fc from 'fast-check';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { DecodeError } from '../../../core/bytes.ts';
import type { StateEntry } from '../../devices.ts';
import { PAGE_HEADER_BYTES } from '../lmdb-file.ts';
import { LmdbStateTable, STATE_FILE } from '../lmdb-state-table.ts';
import { type Bounds, EVERYTHING } from '../state-format.ts';
import { latestTrees } from './meta-pages.ts';
import { StateFileReader } from './state-file-reader.ts';
import { TreePage } from './tree-page.ts';

const PAGE_BYTES = 4096;
const folder = mkdtempSync(join(tmpdir(), 'quorate-reader-'));
/** Long keys make a tree of three levels. */
const keyOf = (i: number) => Buffer.from(`${i}`.padEnd(300, '.'));
const digestOf = (entries: readonly StateEntry[]) => Buffer.concat(entries.flatMap(({ key, value }) => [key, value]));
let stored: readonly StateEntry[];
let intact: Buffer;

beforeAll(async () => {
  const table = await LmdbStateTable.open(folder, true, 0);
  const sized = (i: number) => Buffer.alloc(i % 20 === 0 ? 40 * i : i % 7, i);
  await table.write(Array.from({ length: 400 }, (_, i) => ({ key: keyOf(i), value: sized(i) })));
  await table.write(Array.from({ length: 50 }, (_, i) => ({ key: keyOf(3 * i + 1), value: undefined })));
  stored = [...table.range(...EVERYTHING)];
  await table.close();
  intact = readFileSync(join(folder, STATE_FILE));
});
afterAll(() => rmSync(folder, { recursive: true }));

function reading<T>(bytes: Buffer, read: (reader: StateFileReader) => T): T {
  const path = join(folder, 'copy');
  writeFileSync(path, bytes);
  const reader = StateFileReader.open(path);
  try {
    return read(reader);
  } finally {
    reader.close();
  }
}

/** Undefined if the file is rejected as damaged. */
function entriesIn(bytes: Buffer): readonly StateEntry[] | undefined {
  try {
    return reading(bytes, (reader) => [...reader.entries()]);
  } catch (error) {
    if (error instanceof DecodeError) return undefined;
    throw error;
  }
}

it('reads what LMDB reads', () => {
  expect(digestOf(entriesIn(intact) ?? []).equals(digestOf(stored))).toBe(true);
  reading(intact, (reader) => {
    for (const { key, value } of stored) expect(Buffer.from(value).equals(reader.get(key) ?? keyOf(0))).toBe(true);
    expect(reader.get(keyOf(1))).toBeUndefined();
  });
});

it('rejects a file that is cut short at any page, or within one', () => {
  for (let end = 0; end < intact.length; end += PAGE_BYTES / 2)
    expect(entriesIn(intact.subarray(0, end)), `${end} bytes`).toBeUndefined();
});

it.each([
  ['the root', (root: number) => root, 'form a cycle'],
  ['a meta page', () => 0, 'not part of the tree'],
  ['the last possible page', () => 2 ** 48 - 1, 'cut short'],
])('rejects a branch that points to %s, in a lookup and in a scan', (_, childOf, reason) => {
  const bytes = Buffer.from(intact);
  const { root = 0 } = latestTrees(bytes, bytes.subarray(PAGE_BYTES));
  const offsetsAt = root * PAGE_BYTES + PAGE_HEADER_BYTES;
  bytes.writeUIntLE(childOf(root), offsetsAt + bytes.readUInt16LE(offsetsAt), 6);
  expect(() => reading(bytes, (reader) => reader.get(keyOf(0)))).toThrow(reason);
  expect(() => reading(bytes, (reader) => [...reader.entries()])).toThrow(reason);
});

it('returns as many entries as were stored, or rejects the file, after any change of a byte in a page', () => {
  const page = fc.integer({ min: 2, max: intact.length / PAGE_BYTES - 1 });
  // The header and the offsets of the nodes are at the start.
  const offset = fc.oneof(fc.nat(60), fc.nat(PAGE_BYTES - 1));
  fc.assert(
    fc.property(page, offset, fc.nat(255), (number, at, byte) => {
      const bytes = Buffer.from(intact);
      bytes[number * PAGE_BYTES + at] = byte;
      expect([undefined, stored.length]).toContain(entriesIn(bytes)?.length);
    }),
    { numRuns: 1000 },
  );
});

function keysAround(bytes: Buffer, bounds: Bounds): { inside: string[]; neighbours: string[] } {
  const neighbours: string[] = [];
  const inside = reading(bytes, (reader) => [...reader.range(bounds, ({ key }) => neighbours.push(String(key)))]);
  return { inside: inside.map(({ key }) => String(key)), neighbours: neighbours.sort() };
}

it('reads a range with the nearest entry on each side', () => {
  const keys = stored.map(({ key }) => String(Buffer.from(key)));
  const bound = fc.oneof(fc.nat(420).map(String), fc.nat(420).map(keyOf).map(String));
  fc.assert(
    fc.property(bound, bound, (one, other) => {
      const [start = '', end = ''] = [one, other].sort();
      const [first = 0, after = 0] = [start, end].map((text) => keys.filter((key) => key < text).length);
      const expected = { inside: keys.slice(first, after), neighbours: [keys[first - 1], keys[after]].filter(Boolean) };
      expect(keysAround(intact, [Buffer.from(start), Buffer.from(end)])).toEqual(expected);
    }),
    { numRuns: 200 },
  );
});

it('rejects a branch whose damaged key would hide the start of a range', () => {
  const bytes = Buffer.from(intact);
  const { root = 0 } = latestTrees(bytes, bytes.subarray(PAGE_BYTES));
  const separator = new TreePage(bytes.subarray(root * PAGE_BYTES)).key(1);
  const hidden = stored.findLast(({ key }) => Buffer.compare(key, separator) < 0)?.key ?? [];
  separator[0] = 0;
  expect(() => keysAround(bytes, [Buffer.from(hidden), EVERYTHING[1]])).toThrow('out of order');
});
