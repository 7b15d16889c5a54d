import { expect, it } from 'vitest';
import { dot, versionOf } from '../../../../test/support/causality.ts';
import { key, openTestStore, p1 } from '../../../../test/support/storage.ts';
import { type Container, EMPTY_CONTAINER } from '../../../core/causality/container.ts';
import { dotOf } from '../../../core/causality/dot.ts';
import { EMPTY_DOTS } from '../../../core/causality/dot-set.ts';
import { NO_TIMESTAMP } from '../../../core/causality/timestamp.ts';
import type { ObjectKey } from '../../../core/ids.ts';
import { encodeVersion, NO_CONTENT } from '../../../core/versions/version.ts';
import { Pacer } from '../../../platform/scheduling/pacer.ts';
import type { Dropped } from '../partition/partition-replica.ts';
import { Expiry } from './expiry.ts';
import { ExpiryIndex } from './expiry-index.ts';

const paced = (clock: Pacer['clock']) => ({ clock, pacer: new Pacer(clock) });

const IDLE_NODE = {
  hasTouches: () => true,
  outageEnd: { poll: () => false, isAwaited: false },
  retained: { countNext: () => false, update: () => ({ bytes: 0, expiredBytes: 0 }), release: () => {} },
  confirmView: (done: (isConfirmed: boolean) => void) => done(true),
  receiptLimits: { enforce: () => undefined },
  store: { hasBacklog: false },
  hints: { hintsOf: () => [], reduce: () => {} },
};

it('looks ever more rarely at what has to stay, as deletes do while an owner is away', async () => {
  const { store, clock } = await openTestStore();
  const expiryIndex = new ExpiryIndex(store);
  const looks: number[] = [];
  const expiry = new Expiry({
    replicas: {
      expiryIndex,
      of: () => ({
        dropExpired: (_, nowMs) => {
          looks.push(nowMs);
          return { isChanged: false, blockedSinceMs: 0, hasValue: true };
        },
      }),
    },
    pacer: new Pacer(clock),
    ...{ clock, nowMs: () => clock.monotonicMs(), isStable: () => false, lwwUntil: () => NO_TIMESTAMP },
    ...IDLE_NODE,
  });
  expiryIndex.add(p1, key('k'), 0);
  expiry.start();
  clock.advance(24 * 3_600_000);
  expiry.stop();
  expect(looks.length).toBeGreaterThan(24);
  expect(looks.length).toBeLessThan(48);
});

it('looks once at a key that is due many times, as a set is whose members were added one after the other', async () => {
  const { store, clock } = await openTestStore();
  const expiryIndex = new ExpiryIndex(store);
  const looks: string[] = [];
  const expiry = new Expiry({
    replicas: {
      expiryIndex,
      of: () => ({
        dropExpired: (key) => {
          looks.push(key);
          return { isChanged: false, blockedSinceMs: undefined, hasValue: true };
        },
      }),
    },
    pacer: new Pacer(clock),
    ...{ clock, nowMs: () => clock.monotonicMs(), isStable: () => true, lwwUntil: () => NO_TIMESTAMP },
    ...IDLE_NODE,
  });
  for (let ms = 1; ms < 20; ms++) expiryIndex.add(p1, key('set'), ms);
  expiryIndex.add(p1, key('other'), 5);
  expiry.start();
  clock.advance(2000);
  expiry.stop();
  expect(looks.toSorted()).toEqual([key('other'), key('set')]);
  expect(expiryIndex.next(expiryIndex.dueCursor, 1000, 100)).toEqual([]);
});

/** How many of 10,000 due keys are looked at in 5 s of pauses, if each takes 0.2 ms. */
async function looksAtBacklog(blockedSinceMs: number | undefined): Promise<number> {
  const { store, clock } = await openTestStore();
  const expiryIndex = new ExpiryIndex(store);
  let looks = 0;
  const expiry = new Expiry({
    replicas: {
      expiryIndex,
      of: () => ({
        dropExpired: () => {
          looks++;
          return { isChanged: blockedSinceMs === undefined, blockedSinceMs, hasValue: true };
        },
      }),
    },
    ...paced({ after: (ms, run) => clock.after(ms, run), monotonicMs: () => clock.monotonicMs() + 0.2 * looks }),
    ...{ nowMs: () => 1000, isStable: () => true, lwwUntil: () => NO_TIMESTAMP },
    ...IDLE_NODE,
  });
  for (let i = 0; i < 10_000; i++) expiryIndex.add(p1, key(`k${i}`), 0);
  expiry.start();
  clock.advance(5000);
  expiry.stop();
  return looks;
}

it('spends a tenth of the time on a backlog of keys that have to stay, as values do whose delete is not agreed on yet', async () => {
  const spentMs = 0.2 * (await looksAtBacklog(0));
  expect(spentMs / (5000 + spentMs)).toBeCloseTo(0.1, 1);
});

it('is not slowed down by keys that it can drop', async () => {
  expect(await looksAtBacklog(undefined)).toBe(10_000);
});

it('drops values on time during an outage, while tombstones pile up, and those soon after it', async () => {
  const { store, clock } = await openTestStore();
  const expiryIndex = new ExpiryIndex(store);
  const values = new Map(Array.from({ length: 3000 }, (_, index) => [key(`k${index}`), 40 * index]));
  const tombstones = new Map<ObjectKey, number>();
  let [looks, lateMs, isOutage] = [0, 0, true];
  const dropExpired = (key: ObjectKey, nowMs: number): Dropped => {
    looks++;
    const dueMs = values.get(key);
    if (dueMs !== undefined) {
      values.delete(key);
      tombstones.set(key, dueMs);
      lateMs = Math.max(lateMs, nowMs - dueMs);
    }
    const isChanged = isOutage ? dueMs !== undefined : tombstones.delete(key);
    return { isChanged, blockedSinceMs: tombstones.get(key), hasValue: false };
  };
  // Each look takes 1 ms.
  const nowMs = (): number => clock.monotonicMs() + looks;
  const expiry = new Expiry({
    replicas: { expiryIndex, of: () => ({ dropExpired }) },
    ...paced({ after: (ms, run) => clock.after(ms, run), monotonicMs: nowMs }),
    nowMs,
    isStable: () => !isOutage,
    lwwUntil: () => NO_TIMESTAMP,
    ...IDLE_NODE,
  });
  for (const [key, dueMs] of values) expiryIndex.add(p1, key, dueMs);
  expiry.start();
  clock.advance(150_000);
  expect(tombstones.size).toBe(3000);
  expect(lateMs).toBeLessThan(2000);
  isOutage = false;
  clock.advance(120_000);
  expiry.stop();
  expect(tombstones.size).toBe(0);
  expect([...store.metaWithPrefix('due/'), ...store.metaWithPrefix('kept/')]).toEqual([]);
});

it('remembers one time for a value that is prolonged again and again', async () => {
  const { store } = await openTestStore();
  const expiryIndex = new ExpiryIndex(store);
  const lasting = (expiresMs: number): Container => ({
    siblings: [{ dot: dot(`1.1.${expiresMs}`), version: versionOf('v', { expiresMs }) }],
    context: EMPTY_DOTS,
  });
  expiryIndex.changed(p1, key('session'), EMPTY_CONTAINER, lasting(1));
  for (let ms = 1; ms < 20; ms++) expiryIndex.changed(p1, key('session'), lasting(ms), lasting(ms + 1));
  expect(expiryIndex.next(expiryIndex.dueCursor, 100, 100).map(({ dueMs }) => dueMs)).toEqual([20]);
  expiryIndex.changed(p1, key('session'), lasting(20), EMPTY_CONTAINER);
  expect(expiryIndex.next(expiryIndex.dueCursor, 100, 100)).toEqual([]);
});

it('keeps the entry of a tombstone that is added while an equal entry is being processed', async () => {
  const index = new ExpiryIndex((await openTestStore()).store);
  const version = encodeVersion({
    ...NO_CONTENT,
    timestamp: NO_TIMESTAMP,
    expiresMs: 5,
    isTombstone: true,
    receipts: [],
  });
  index.add(p1, key('k'), 5);
  const due = index.next(index.dueCursor, 10, 10);
  index.changed(p1, key('k'), EMPTY_CONTAINER, { siblings: [{ dot: dotOf(1, 1, 1), version }], context: EMPTY_DOTS });
  index.remove(due);
  expect(index.next(index.dueCursor, 10, 10)).toMatchObject([{ key: key('k'), dueMs: 5 }]);
});

it('keeps one entry for a key that has to stay, however often its partition is scanned', async () => {
  const { store, clock } = await openTestStore();
  const expiryIndex = new ExpiryIndex(store);
  const dropExpired = () => ({ isChanged: false, blockedSinceMs: 0, hasValue: false });
  const expiry = new Expiry({
    replicas: { expiryIndex, of: () => ({ dropExpired }) },
    ...paced(clock),
    ...{ nowMs: () => clock.monotonicMs(), isStable: () => false, lwwUntil: () => NO_TIMESTAMP },
    ...IDLE_NODE,
  });
  expiry.start();
  for (let scan = 0; scan < 100; scan++) {
    expiryIndex.add(p1, key('k'), 0);
    clock.advance(7000);
  }
  expiry.stop();
  expect([...store.metaWithPrefix('due/'), ...store.metaWithPrefix('kept/')]).toHaveLength(1);
});

it('passes many removed entries in several steps, and misses no entry behind or among them', async () => {
  const { store } = await openTestStore();
  const index = new ExpiryIndex(store);
  for (let ms = 1; ms <= 2000; ms++) index.add(p1, key('k'), ms);
  index.remove(index.next(index.dueCursor, 1999, 2000));
  const step = () => index.next(index.retryCursor, 2000, 10).map(({ dueMs }) => dueMs);
  expect(step()).toEqual([]);
  const found: number[] = [];
  for (const ms of [100, 101, 102]) {
    index.add(p1, key('late'), ms);
    found.push(...step());
  }
  expect(found).toEqual([2000]);
  expect(step()).toEqual([100, 101, 102]);
});
