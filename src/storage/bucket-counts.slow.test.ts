import fc from 'fast-check';
import { beforeEach, expect, it } from 'vitest';
import { versionOf } from '../../test/support/causality.ts';
import { MemoryStateTable } from '../../test/support/memory-devices.ts';
import {
  checkpointed,
  checksum32,
  dot,
  openTestStore,
  p1,
  p2,
  type TestStore,
  turn,
} from '../../test/support/storage.ts';
import { runs } from '../../test/support/times.ts';
import { ByteWriter } from '../core/bytes.ts';
import { encodeContainer } from '../core/causality/container.ts';
import { EMPTY_DOTS } from '../core/causality/dot-set.ts';
import { bucketOf, type ObjectKey, objectKey, type Partition } from '../core/ids.ts';
import { fingerprintOf } from '../core/key-fingerprint.ts';
import { pageKeyOf } from '../core/pages/page-keys.ts';
import { type Counts, NO_COUNTS, NO_WEIGHT, reweighed, weightOf } from '../core/reduction/weight.ts';
import type { Version } from '../core/versions/version.ts';
import {
  bucketRowKey,
  CheckedTable,
  marksKey,
  objectStateKey,
  STALE_COUNTS_KEY,
  STORE_KEY,
} from './state/state-format.ts';

let test: TestStore;
const [A, B, C] = [objectKey('a', 'k'), objectKey('b', 'k'), objectKey('b', 'l')] as const;
const PAGE = pageKeyOf(B, 'page');

function objectOf(bytes: number, more: Partial<Version> = {}): Uint8Array {
  const siblings = [{ dot: dot(1), version: versionOf('x'.repeat(bytes), more) }];
  return Uint8Array.from(encodeContainer({ siblings, context: EMPTY_DOTS }));
}

const put = (key: ObjectKey, object: Uint8Array | undefined) => test.store.apply(p1, key, object, []);
const checkpoint = () => checkpointed(test.store, test.clock);
const kept = (partition = p1) => test.store.counts.after(partition, undefined, 100);

function scanned(partition = p1) {
  const found = new Map<string, Counts>();
  for (const { key, object } of test.store.scan(partition, undefined, 100)) {
    const [bucket, weight] = [bucketOf(key), weightOf(key, object)];
    if (weight !== NO_WEIGHT) found.set(bucket, reweighed(found.get(bucket) ?? NO_COUNTS, NO_WEIGHT, weight));
  }
  return [...found.keys()].sort().map((bucket) => ({ bucket, counts: found.get(bucket) }));
}

/** Yields after each object. Fails if the recount takes exact counts for wrong. */
function* recountSteps(partition: Partition): Generator<void, void> {
  const { store } = test;
  const recount = store.recount(partition);
  for (let [one] = store.scan(partition, undefined, 1); one !== undefined; [one] = store.scan(partition, one.key, 1)) {
    recount?.add(one.key, one.object);
    yield;
  }
  expect(recount?.end()).not.toBe('corrected');
}

async function reopen(meanwhile: () => unknown = () => {}): Promise<void> {
  await test.store.close();
  await meanwhile();
  test = await openTestStore({ log: test.log, state: test.state });
}

beforeEach(async () => {
  test = await openTestStore();
  for (const key of [A, B, C]) put(key, objectOf(100));
  await checkpoint();
});

/** The lengths of an empty content type and of no metadata. */
const EMPTY_TYPE_AND_META = 2;

it('neither a page nor a tombstone adds anything', () => {
  const before = test.store.counts.of(p1, 'b');
  expect(before).toEqual({ keys: 2, expiring: 0, bytes: 2 * (B.length + 100 + EMPTY_TYPE_AND_META) });
  put(PAGE, objectOf(1000));
  put(A, objectOf(0, { isTombstone: true }));
  put(objectKey('c', 'k'), objectOf(1, { expiresMs: 5 }));
  expect(kept()).toMatchObject([
    { bucket: 'b', counts: before },
    { bucket: 'c', counts: { keys: 1, expiring: 1 } },
  ]);
});

it('buckets come in pages, from the table and from memory', () => {
  put(objectKey('a0', 'k'), objectOf(1));
  put(objectKey('c', 'k'), objectOf(1));
  const names = (after: string | undefined) => test.store.counts.after(p1, after, 2).map(({ bucket }) => bucket);
  expect([names(undefined), names('a0'), names('c')]).toEqual([['a', 'a0'], ['b', 'c'], []]);
});

it('a checkpoint frees the memory of the counts, and an emptied bucket leaves no row', async () => {
  for (const key of [A, B, C]) put(key, undefined);
  await checkpoint();
  expect([test.store.stats().memtableBytes, test.state.count(Buffer.of(7), Buffer.of(8))]).toEqual([0, 0]);
});

it('exact counts equal a scan, through recounts and power cuts between any two transactions', async () => {
  const objects = [undefined, objectOf(0, { isTombstone: true }), objectOf(3), objectOf(200, { expiresMs: 5 })];
  const change = fc.tuple(fc.constantFrom(p1, p2), fc.constantFrom(A, B, C, PAGE), fc.constantFrom(...objects));
  const event = fc.constantFrom('commit', 'commit', 'commit', 'recount', 'recount', 'power cut', 'lose counts');
  const limits = { batchEntries: 1, splicedBytes: 60 };
  await fc.assert(
    fc.asyncProperty(fc.array(fc.oneof(change, event), { size: 'medium', maxLength: 100 }), async (steps) => {
      let commits: (() => void)[] = [];
      let recount: Generator<void, void> | undefined;
      let isOpen = false;
      const settle = (): Promise<void> => (isOpen ? new Promise((go) => commits.push(go)) : Promise.resolve());
      test = await openTestStore({ state: new MemoryStateTable(settle), limits });
      for (const step of steps) {
        isOpen = true;
        if (step === 'commit') {
          commits.shift()?.();
          await turn();
          test.clock.advance(commits.length === 0 ? 10_000 : 0);
          await turn();
        } else if (step === 'recount') {
          recount ??= recountSteps(p1);
          if (recount.next().done) recount = undefined;
        } else if (step === 'power cut' || step === 'lose counts') {
          [commits, recount, isOpen] = [[], undefined, false];
          const state = test.state.afterPowerCut(settle);
          if (step === 'lose counts')
            for (const key of [STALE_COUNTS_KEY, bucketRowKey(p1, 'b')]) state.spoil(key, undefined);
          test = await openTestStore({ log: test.log.afterPowerCut(() => 0), state, limits });
        } else await test.store.durable(test.store.apply(...step, []), 'flush');
        for (const partition of [p1, p2])
          if (test.store.counts.isExact(partition)) expect(kept(partition)).toEqual(scanned(partition));
          else expect(steps).toContain('lose counts');
      }
    }),
    { numRuns: runs(150), seed: 1 },
  );
});

const LOSSES: Record<string, () => Promise<unknown>> = {
  'a run of release 0.5.0': () =>
    reopen(() => {
      const table = new CheckedTable(test.state, checksum32);
      const record = new ByteWriter().u8(1).varint(test.store.lastSequence + 1);
      return test.state.write([table.entry(objectStateKey(p1, A), objectOf(7)), table.entry(STORE_KEY, record.copy())]);
    }),
  'a run of release 0.6.0, which counts pages': () =>
    reopen(() => {
      const table = new CheckedTable(test.state, checksum32);
      const list = new ByteWriter().varint(0).copy();
      return test.state.write([table.entry(STALE_COUNTS_KEY, list)]);
    }),
  'a run of release 0.7.0, which counts receipts': () =>
    reopen(() => {
      const table = new CheckedTable(test.state, checksum32);
      const list = new ByteWriter().varint(2 ** 48).copy();
      return test.state.write([table.entry(STALE_COUNTS_KEY, list)]);
    }),
  'a restore, which has no counts': () =>
    reopen(() => {
      for (const key of [STALE_COUNTS_KEY, bucketRowKey(p1, 'a'), bucketRowKey(p1, 'b')])
        test.state.spoil(key, undefined);
    }),
  'objects have vanished': () =>
    reopen(() => {
      test.state.spoil(marksKey(p1, 0), undefined);
      for (const key of [A, B]) test.state.spoil(objectStateKey(p1, key), undefined);
    }),
  'a lost object was forgotten': async () => {
    await reopen(() => test.state.spoil(objectStateKey(p1, A), undefined));
    expect(() => test.store.read(p1, A)).toThrow('lost a record');
    test.clock.advance(1);
    await turn();
    test.store.lostKeys.forget(p1, fingerprintOf(A));
  },
  'a damaged object was replaced': async () => {
    test.state.spoil(objectStateKey(p1, B), Buffer.from('spoilt'));
    put(B, objectOf(5));
  },
  'a damaged row was read': async () => {
    for (const bucket of ['b', 'gone']) test.state.spoil(bucketRowKey(p1, bucket), Buffer.from('spoilt'));
    kept();
  },
};

it.each(Object.keys(LOSSES))('after %s, counts are stale until a recount, and then exact for good', async (loss) => {
  await LOSSES[loss]?.();
  put(C, undefined);
  await reopen();
  expect([test.store.counts.isExact(p1), test.store.needsRecount(p1)]).toEqual([false, true]);
  Array.from(recountSteps(p1));
  expect([kept(), test.store.counts.isExact(p1)]).toEqual([scanned(), true]);
  test.store.replaceClock(p1, EMPTY_DOTS);
  put(C, objectOf(1));
  await reopen();
  expect([kept(), test.store.counts.isExact(p1)]).toEqual([scanned(), true]);
});

it('a recount reports and corrects counts that were wrong unnoticed', () => {
  test.state.spoil(bucketRowKey(p1, 'b'), undefined);
  const recount = test.store.recount(p1);
  for (const { key, object } of test.store.scan(p1, undefined, 100)) recount?.add(key, object);
  expect(recount?.end()).toBe('corrected');
  expect(kept()).toEqual(scanned());
});

it('a recount confirms the counts of a bucket that was emptied meanwhile, and has lost its row', async () => {
  const steps = recountSteps(p1);
  steps.next();
  put(A, undefined);
  await checkpoint();
  Array.from(steps);
  expect([kept(), test.store.counts.isExact(p1)]).toEqual([scanned(), true]);
});
