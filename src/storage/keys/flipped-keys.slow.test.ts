/** A real state file, in which one bit of a key or of a length flips. */

import { mkdtemp, open as openFile, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { dot } from '../../../test/support/causality.ts';
import { ManualClock } from '../../../test/support/manual-clock.ts';
import { key, NO_COMMIT_TIMEOUT, p1, p2, TestLogger, turn } from '../../../test/support/storage.ts';
import type { ObjectKey } from '../../core/ids.ts';
import { fingerprintOf } from '../../core/key-fingerprint.ts';
import { ASCENDING, DESCENDING } from '../../core/key-order.ts';
import { tryStore } from '../../platform/contracts/errors.ts';
import { loadHashes } from '../../platform/system/hash.ts';
import type { StorageEngine } from '../engine.ts';
import { LmdbStateTable } from '../state/lmdb-state-table.ts';
import { countKey, countValue, EVERYTHING, marksKey, metaStateKey, objectStateKey } from '../state/state-format.ts';
import { openStoreFolder } from '../store-folder.ts';

const { checksum32 } = await loadHashes();
/** Enough for many leaves, and for more than one tick of a repair. */
const KEYS = 2500;
const name = (i: number) => key(`account-${String(i).padStart(4, '0')}-b`);
const value = (i: number) => Buffer.from(`value ${i}`);
const all = Array.from({ length: KEYS }, (_, i) => i);

let folder: string;
let clock: ManualClock;
let store: StorageEngine;

beforeEach(async () => {
  folder = await mkdtemp(join(tmpdir(), 'quorate-flipped-'));
  clock = new ManualClock();
  await open();
  for (const partition of [p1, p2])
    for (const i of all) store.apply(partition, name(i), value(i), [dot(`1.1.${i + 1}`)]);
  await close();
});

afterEach(async () => {
  await close();
  await rm(folder, { recursive: true });
});

async function open(): Promise<void> {
  const failed = (error: Error) => expect.unreachable(error.message);
  const options = { clock, checksum32, failed, logger: new TestLogger(), segmentBytes: 1 << 20 };
  store = await withTime(openStoreFolder({ folder, limits: NO_COMMIT_TIMEOUT, ...options }));
}

const close = (): Promise<void> => withTime(store.close());

async function withTime<T>(work: Promise<T>): Promise<T> {
  let isDone = false;
  const done = work.finally(() => {
    isDone = true;
  });
  done.catch(() => {});
  for (; !isDone; await turn()) clock.advance(1);
  return done;
}

/** Flips the bit wherever the file has the key, so also in a branch page that begins a leaf with it. */
async function flip(i: number, byte: number, bit: number): Promise<void> {
  const stateKey = objectStateKey(p1, name(i));
  const offset = (byte + stateKey.length) % stateKey.length;
  for (const at of placesOf(await readFile(statePath()), stateKey)) await flipAt(at + offset, bit);
}

/** Changes by 40 the number in a key of a branch page, and leaves the leaves intact. Returns the number that it was. */
async function flipInBranch(change: 'lower' | 'higher'): Promise<number> {
  const bytes = await readFile(statePath());
  const tens = change === 'lower' ? [4, 5, 6, 7] : [0, 1, 2, 3];
  for (const i of all.filter((one) => one > 600 && tens.includes(Math.floor(one / 10) % 10))) {
    const stateKey = objectStateKey(p1, name(i));
    // The free space of a leaf may hold an earlier copy of the record, with only the start of its value.
    const inLeaves = placesOf(bytes, Buffer.concat([stateKey, value(i).subarray(0, 1)]));
    const inBranches = placesOf(bytes, stateKey).filter((at) => !inLeaves.includes(at));
    for (const at of inBranches) await flipAt(at + stateKey.length - 4, 2);
    if (inBranches.length > 0) return i;
  }
  throw new Error('no branch page has such a key');
}

const statePath = (): string => join(folder, 'state', 'state.mdb');

function placesOf(bytes: Buffer, part: Buffer): readonly number[] {
  const places: number[] = [];
  for (let at = bytes.indexOf(part); at >= 0; at = bytes.indexOf(part, at + 1)) places.push(at);
  return places;
}

async function flipAt(at: number, bit: number): Promise<void> {
  const file = await openFile(statePath(), 'r+');
  const { buffer } = await file.read(Buffer.alloc(1), 0, 1, at);
  await file.write(Buffer.of(buffer.readUInt8() ^ (1 << bit)), 0, 1, at);
  await file.close();
}

/** The keys of the partition whose reads fail. No read may return anything but its value. */
function unreadable(partition = p1): readonly number[] {
  return all.filter((i) => {
    const found = tryStore(() => ({ object: store.read(partition, name(i)) }));
    if (found !== undefined && !value(i).equals(found.object ?? Buffer.of())) expect.unreachable(`key ${i} is wrong`);
    return found === undefined;
  });
}

/** Writes the keys again, as the repair from other owners does. Then all is as before, even after a restart. */
async function expectHealed(keys: readonly number[], partition = p1): Promise<void> {
  for (const i of keys) store.apply(partition, name(i), value(i), []);
  await close();
  await open();
  expect([unreadable(p1), unreadable(p2), store.vanished, store.lostKeys.detected]).toEqual([[], [], [], 0]);
  for (const one of [p1, p2])
    expect(store.scan(one, undefined, 2 * KEYS).map((found) => found.key)).toEqual(all.map(name));
}

describe.each([
  ['its last letter, so that it stays in order', 700, -1, 0],
  ['a digit, so that it is the next key', 700, -3, 0],
  ['a digit, so that it is a much later key', 700, -6, 1],
  ['its bucket, so that it is too low', 1234, 3, 6],
  ['its text, so that it is no UTF-8', 1234, -1, 7],
  ['its partition', 2000, 1, 7],
  ['its kind, so that it is too high', 1, 0, 3],
  ['its kind, so that it is too low', 0, 0, 2],
  ['the last key of its partition', KEYS - 1, 2, 1],
])('a bit that flips in %s (loss-is-noticed)', (_, i, byte, bit) => {
  it('while the store is closed leaves only this key unreadable after the repair', async () => {
    await flip(i, byte, bit);
    await open();
    expect(unreadable(p1)).toContain(i);
    await close();
    await open();
    expect([unreadable(p1), unreadable(p2), store.vanished]).toEqual([[i], [], []]);
    expect(store.lostKeys.byPartition).toEqual(new Map([[p1, new Set([fingerprintOf(name(i))])]]));
    await expectHealed([i]);
  });

  it('while it is open makes no key absent, not even a neighbour that it hides', async () => {
    await open();
    await flip(i, byte, bit);
    const failed = unreadable(p1);
    expect(failed).toContain(i);
    expect(() => Array.from(store.lostKeys.verify(p1, 'test'))).toThrow('lost a record');
    for (const one of unreadable(p2)) store.apply(p2, name(one), value(one), []);
    await expectHealed(failed);
  });

  it.each([ASCENDING, DESCENDING])('lets no scan with isReverse=$isReverse skip an intact key', async (order) => {
    await open();
    await flip(i, byte, bit);
    const found = tryStore(() => {
      const keys: ObjectKey[] = [];
      for (;;) {
        const [next] = store.scanOutlines(p1, keys.at(-1), { limit: 1, order });
        if (next === undefined) return keys;
        keys.push(next.key);
      }
    });
    const skipped = found === undefined ? [] : all.filter((one) => one !== i && !found.includes(name(one)));
    expect(skipped).toEqual([]);
  });

  it.each([ASCENDING, DESCENDING])('misleads no scan with isReverse=$isReverse that begins nearby', async (order) => {
    await open();
    await flip(i, byte, bit);
    const step = order.isReverse ? -1 : 1;
    for (const after of all.filter((one) => Math.abs(one - i) < 60 && one + step !== i && one + step in all)) {
      const found = tryStore(() => store.scanOutlines(p1, name(after), { limit: 1, order }));
      if (found !== undefined) expect(found.map((one) => one.key)).toEqual([name(after + step)]);
    }
  });
});

// New keys shift a binary search. So a checkpoint can meet a damaged key that the read before the write has not met.
it.each([700, 701, 702, 703, 704, 705])('a write beside the flipped key %i leaves no old value', async (i) => {
  await flip(i, -6, 1);
  await open();
  for (const one of [key(`account-0${i - 2}-c`), name(i + 1)]) store.apply(p1, one, value(-1), []);
  await close();
  const table = await LmdbStateTable.open(join(folder, 'state'), false, 0);
  const stateKey = objectStateKey(p1, name(i + 1));
  const copies = [...table.keys(...EVERYTHING)].filter((one) => stateKey.equals(one)).length;
  await table.close();
  await open();
  expect([copies, store.read(p1, name(i + 1))]).toEqual([1, value(-1)]);
});

// LMDB stores both lengths before the key, little-endian. It does not survive every flip of a higher bit.
describe.each([
  ['key', -2],
  ['value', -8],
])('a bit that flips in the length of a %s', (_, offset) => {
  const cases = ['closed', 'open'].flatMap((state) => [2, 5, 11].map((bit) => [bit, state] as const));

  it.each(cases)('damages no other record: bit %i, while the store is %s', async (bit, state) => {
    if (state === 'open') await open();
    const record = Buffer.concat([objectStateKey(p1, name(700)), value(700)]);
    for (const at of placesOf(await readFile(statePath()), record)) await flipAt(at + offset + (bit >> 3), bit % 8);
    if (state === 'closed') await open();
    expect(unreadable(p1)).toContain(700);
    await expectHealed([700]);
  });

  it('is corrected in a record that no other node could restore', async () => {
    await open();
    store.applyMeta([{ key: 'vote', value: value(1) }]);
    await close();
    const record = Buffer.concat([metaStateKey('vote'), value(1)]);
    for (const at of placesOf(await readFile(statePath()), record)) await flipAt(at + offset + 1, 3);
    await open();
    expect(() => store.metaWithPrefix('vote')).toThrow('damaged');
    await expectHealed([]);
    expect(store.metaWithPrefix('vote')).toEqual([{ key: 'vote', value: value(1) }]);
  });
});

it.each(['closed', 'open'])('a key whose length becomes 0 while the store is %s hides no other', async (state) => {
  if (state === 'open') await open();
  const stateKey = objectStateKey(p1, name(700));
  const bits = [0, 1, 2, 3, 4].filter((bit) => stateKey.length & (1 << bit));
  for (const at of placesOf(await readFile(statePath()), Buffer.concat([stateKey, value(700)])))
    for (const bit of bits) await flipAt(at - 2, bit);
  if (state === 'closed') await open();
  expect(unreadable(p1)).toContain(700);
  await expectHealed([700]);
});

describe.each(['lower', 'higher'] as const)('a bit that makes a key of a branch page %s', (change) => {
  const scans = {
    objects: (after: ObjectKey) => store.scan(p1, after, 1),
    outlines: (after: ObjectKey) => store.scanOutlines(p1, after, { limit: 1 }),
    'outlines in reverse': (after: ObjectKey) => store.scanOutlines(p1, after, { limit: 1, order: DESCENDING }),
  };

  it.each(Object.entries(scans))('fails a scan of %s that it misleads, until the rebuild', async (form, scan) => {
    const first = (await flipInBranch(change)) + (change === 'lower' ? -5 : 5);
    await open();
    expect(() => scan(name(first))).toThrow('out of order');
    await close();
    await open();
    const next = name(form === 'outlines in reverse' ? first - 1 : first + 1);
    expect(scan(name(first)).map((found) => found.key)).toEqual([next]);
    await expectHealed([]);
  });

  it('does not let the store forget an intact record that it hides', async () => {
    const hidden = (await flipInBranch(change)) + (change === 'lower' ? -5 : 5);
    await open();
    expect(() => store.read(p1, name(hidden))).toThrow('lost a record');
    expect(store.lostKeys.forget(p1, fingerprintOf(name(hidden)))).toBe(false);
    await expectHealed([]);
  });
});

it.each(['closed', 'open'])('a count whose key becomes that of an object while the store is %s goes', async (state) => {
  if (state === 'open') await open();
  const record = Buffer.concat([countKey(p1), countValue(KEYS)]);
  const places = placesOf(await readFile(statePath()), record);
  expect(places).not.toEqual([]);
  for (const at of places) await flipAt(at, 0);
  if (state === 'closed') await open();
  // The misnamed record follows the objects of the last partition.
  else expect(() => Array.from(store.lostKeys.verify(p2, 'test'))).toThrow('lost a record');
  await expectHealed([]);
});

/** Flips a bit in the second record of the partition's marks, at an offset from its key. */
async function flipInMarks(offset: number, bit: number): Promise<void> {
  const keyLength = Buffer.of(marksKey(p1, 1).length, 0);
  const places = placesOf(await readFile(statePath()), Buffer.concat([keyLength, marksKey(p1, 1)]));
  expect(places).not.toEqual([]);
  for (const at of places) await flipAt(at + keyLength.length + offset, bit);
}

it.each([
  ['kind', 0, 3],
  ['index', 6, 1],
  ['key length', -2, 5],
] as const)('a bit that flips in the %s of a record of marks loses nothing', async (_, offset, bit) => {
  await flipInMarks(offset, bit);
  await open();
  await expectHealed([]);
});

it.each([0, 1, 3, 10, 20, 40])('object %i hides no record without a mark if its key becomes too low', async (i) => {
  await open();
  store.applyMeta([{ key: 'vote', value: value(1) }]);
  await close();
  await flip(i, 0, 2);
  await open();
  expect(store.meta('vote')).toEqual(value(1));
});

it('several keys that flip while the store is closed are lost one by one', async () => {
  for (const i of [5, 900]) await flip(i, -1, 0);
  await open();
  expect([unreadable(p1), store.vanished]).toEqual([[5, 900], []]);
  await expectHealed([5, 900]);
});

it('several keys that flip along with their marks make their partition count as vanished', async () => {
  await flipInMarks(6, 4);
  for (const i of [5, 900]) await flip(i, -1, 0);
  await open();
  expect([store.vanished, store.scan(p1, undefined, KEYS).length]).toEqual([[p1], KEYS - 2]);
});
