import fc from 'fast-check';
import { beforeEach, expect, it } from 'vitest';
import { versionOf } from '../../../test/support/causality.ts';
import { countReadBytes } from '../../../test/support/read-bytes.ts';
import {
  checkpointed,
  checksum32,
  dot,
  key,
  openTestStore,
  p1,
  type TestStore,
} from '../../../test/support/storage.ts';
import { runs } from '../../../test/support/times.ts';
import { ByteWriter } from '../../core/bytes.ts';
import { encodeContainer } from '../../core/causality/container.ts';
import { EMPTY_DOTS } from '../../core/causality/dot-set.ts';
import { keyOf } from '../../core/ids.ts';
import { outlineOf } from '../../core/reduction/outline.ts';
import { CheckedTable, objectStateKey, outlineStateKey, STORE_KEY } from './state-format.ts';

const LARGE = 10_000;
let test: TestStore;
let counter = 0;

function objectOf(bytes: number, isTombstone = false): Uint8Array {
  const version = versionOf('x'.repeat(bytes), { isTombstone });
  return Uint8Array.from(encodeContainer({ siblings: [{ dot: dot(++counter), version }], context: EMPTY_DOTS }));
}

const put = (name: string, object: Uint8Array | undefined) => test.store.apply(p1, key(name), object, []);
const checkpoint = () => checkpointed(test.store, test.clock);
const scanned = () => test.store.scanOutlines(p1, undefined, { limit: 100 });
const names = () => scanned().map((one) => keyOf(one.key));
const storedOutlines = () => test.state.count(Buffer.of(6), Buffer.of(7));

function bytesOfScan(): number {
  const read = countReadBytes(test.state);
  scanned();
  return read.bytes;
}

/** The outlines must be those of the objects as they are now. */
function expectCurrent(): void {
  const expected = test.store
    .scan(p1, undefined, 100)
    .map(({ key, object = Buffer.alloc(0) }) => [key, Buffer.from(outlineOf(object) ?? object)] as const);
  expect(scanned().map(({ key, object = [] }) => [key, Buffer.from(object)])).toEqual(expected);
  for (const [key, bytes] of expected)
    expect(Buffer.from(test.store.readOutline(p1, key)?.object ?? [])).toEqual(bytes);
}

beforeEach(async () => {
  test = await openTestStore();
  for (const name of ['a', 'b', 'c']) put(name, objectOf(LARGE));
  await checkpoint();
});

it('a scan of outlines reads no large value, also after a restart', async () => {
  expect(bytesOfScan()).toBeLessThan(200);
  await test.store.close();
  test = await openTestStore({ log: test.log, state: test.state });
  expect(bytesOfScan()).toBeLessThan(200);
  expect(names()).toEqual(['a', 'b', 'c']);
});

it('outlines follow their objects through changes, checkpoints and power cuts', async () => {
  const change = fc.tuple(fc.constantFrom('a', 'b', 'c', 'd'), fc.constantFrom(LARGE, LARGE, 0, undefined));
  const steps = fc.array(fc.oneof({ weight: 3, arbitrary: change }, fc.constantFrom('checkpoint', 'power cut')));
  const limits = { batchEntries: 1 };
  await fc.assert(
    fc.asyncProperty(steps, async (all) => {
      test = await openTestStore({ limits });
      for (const step of all) {
        if (step === 'checkpoint') await checkpoint();
        else if (step === 'power cut')
          test = await openTestStore({
            log: test.log.afterPowerCut(() => 0),
            state: test.state.afterPowerCut(),
            limits,
          });
        else await test.store.durable(put(step[0], step[1] === undefined ? undefined : objectOf(step[1])), 'flush');
        expectCurrent();
      }
      await checkpoint();
      expect(storedOutlines()).toBe(scanned().filter(({ isOutline }) => isOutline).length);
    }),
    { numRuns: runs(40), seed: 1 },
  );
});

it('an outline is removed when a tombstone replaces its object', async () => {
  put('b', objectOf(0, true));
  await checkpoint();
  expect([names(), storedOutlines()]).toEqual([['a', 'c'], 2]);
  expect(test.store.scanOutlines(p1, undefined, { limit: 9, withTombstones: true })).toHaveLength(3);
});

it('a damaged outline is not used, and is written again', async () => {
  test.state.spoil(outlineStateKey(0, p1, key('b')), Buffer.from('spoilt'));
  expectCurrent();
  await checkpoint();
  expect(bytesOfScan()).toBeLessThan(200);
});

it('a missing outline does not overwrite that of a later change', async () => {
  for (const name of ['a', 'b']) test.state.spoil(outlineStateKey(0, p1, key(name)), undefined);
  scanned();
  put('a', objectOf(LARGE));
  put('b', objectOf(0));
  await checkpoint();
  expectCurrent();
  expect(storedOutlines()).toBe(2);
});

it('a key whose value is damaged is still listed, and reading it is an error', () => {
  test.state.spoil(objectStateKey(p1, key('b')), Buffer.from('spoilt'));
  expect(names()).toEqual(['a', 'b', 'c']);
  expect(() => test.store.read(p1, key('b'))).toThrow('damaged');
});

it('an object whose key is damaged is reported as damaged, and its outline is not used', () => {
  test.state.spoil(objectStateKey(p1, key('bb')), test.state.get(objectStateKey(p1, key('b'))));
  test.state.spoil(objectStateKey(p1, key('b')), undefined);
  expect(names).toThrow('lost a record');
  expect(() => test.store.readOutline(p1, key('b'))).toThrow('lost a record');
});

it('outlines from before a run of release 0.5.0 are not used, and a scan replaces them', async () => {
  await test.store.close();
  const table = new CheckedTable(test.state, checksum32);
  const legacyRecord = new ByteWriter().u8(1).varint(test.store.lastSequence + 2);
  await test.state.write([
    table.entry(objectStateKey(p1, key('a')), objectOf(LARGE)),
    table.entry(objectStateKey(p1, key('b')), objectOf(0)),
    table.entry(STORE_KEY, legacyRecord.copy()),
  ]);
  test = await openTestStore({ log: test.log, state: test.state });
  test.store.scan(p1, undefined, 100);
  await checkpoint();
  expect(bytesOfScan()).toBeLessThan(200);
  expectCurrent();
  expect(storedOutlines()).toBe(2);
});
