/** A real state file, in which one bit of one key flips. */
import { mkdtemp, open as openFile, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { dot } from '../../../test/support/causality.ts';
import { ManualClock } from '../../../test/support/manual-clock.ts';
import { key, p1, p2, TestLogger, turn } from '../../../test/support/storage.ts';
import { tryStore } from '../../contracts/errors.ts';
import { fingerprintOf } from '../../core/key-fingerprint.ts';
import { loadHashes } from '../../system/hash.ts';
import type { StorageEngine } from '../engine.ts';
import { objectStateKey } from '../state/state-format.ts';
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
  store = await withTime(openStoreFolder({ folder, ...options }));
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
  const path = join(folder, 'state', 'state.mdb');
  const [bytes, file] = [await readFile(path), await openFile(path, 'r+')];
  const stateKey = objectStateKey(p1, name(i));
  const offset = (byte + stateKey.length) % stateKey.length;
  for (let at = bytes.indexOf(stateKey); at >= 0; at = bytes.indexOf(stateKey, at + 1))
    await file.write(Buffer.of((stateKey[offset] ?? 0) ^ (1 << bit)), 0, 1, at + offset);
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
  it('while the store is closed makes this key unreadable, and no other', async () => {
    await flip(i, byte, bit);
    await open();
    expect(store.lostKeys.byPartition).toEqual(new Map([[p1, new Set([fingerprintOf(name(i))])]]));
    expect([unreadable(p1), unreadable(p2), store.vanished]).toEqual([[i], [], []]);
    await expectHealed([i]);
  });

  it('while it is open makes no key absent, not even a neighbour that it hides', async () => {
    await open();
    await flip(i, byte, bit);
    const failed = unreadable(p1);
    expect(failed).toContain(i);
    expect(() => store.lostKeys.verify(p1)).toThrow('lost a record');
    for (const one of unreadable(p2)) store.apply(p2, name(one), value(one), []);
    await expectHealed(failed);
  });
});

it('several keys that flip while the store is closed make their partition count as vanished', async () => {
  for (const i of [5, 900]) await flip(i, -1, 0);
  await open();
  expect([store.vanished, store.scan(p1, undefined, KEYS).length]).toEqual([[p1], KEYS - 2]);
});
