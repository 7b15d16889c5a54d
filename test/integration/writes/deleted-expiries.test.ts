/** An operation with a `ttl` is stored at one owner, and reaches the others only after they have deleted the key. */

import { describe, expect, it } from 'vitest';
import type { WriteRequest } from '../../../src/replication/coordinator/api.ts';
import { HOUR_MS, operation, RECEIPTS_GONE_MS, start } from '../../support/abandoned-attempts.ts';
import { add, assign, increment, remove as removal } from '../../support/crdts.ts';
import { errorOf, put, remove } from '../../support/requests.ts';

type Started = Awaited<ReturnType<typeof start>>;

const TTL_MS = 20_000;
/** After this time, the tombstone of a delete without an `Idempotency-Key` has gone. */
const TOMBSTONE_GONE_MS = 120_000;

describe.each([
  ['counter', increment(1), increment(10), '10', '10', '11'],
  ['set', add('tea'), add('milk'), '["milk"]', '["milk","tea"]', '["milk","tea"]'],
  [
    'map',
    increment(1, 'visits'),
    assign('name', 'Ada'),
    '{"name":"Ada"}',
    '{"name":"Ada"}',
    '{"name":"Ada","visits":1}',
  ],
] as const)('the ttl of a first attempt on a deleted %s', (type, old, next, expected, withoutTwins, withAttempt) => {
  const expiring = operation(type, old, { ttlMs: TTL_MS });
  const neutral = operation(type, type === 'counter' ? increment(0) : removal('absent'), { ttlMs: TTL_MS });
  const begin = ({ call }: Started) => call(operation(type, next));

  async function retryAndDelete({ retryElsewhere, call }: Started, request = expiring) {
    await retryElsewhere(request);
    await call(remove('k'));
  }

  async function abandonAndDelete({ abandon, cutOff, write, other }: Started, more: Partial<WriteRequest> = {}) {
    await abandon(expiring);
    cutOff();
    await write(other, remove('k', more));
  }

  /** Each ends the first value and begins the next. */
  const stories: Record<string, (started: Started) => Promise<unknown>> = {
    'arrives before that begins': async (started) => {
      await retryAndDelete(started);
      await started.heal();
      await begin(started);
    },
    'arrives after that has begun': async (started) => {
      await retryAndDelete(started);
      await begin(started);
    },
    'is at the owner where that begins, which lacks the retry and the delete': async (started) => {
      await retryAndDelete(started);
      await started.write(started.stalled, operation(type, next, { w: 1, r: 1 }));
    },
    'has a retry that was followed by a removal': async (started) => {
      await started.retryElsewhere(expiring);
      await started.call(operation(type, type === 'counter' ? increment(-1) : removal('absent')));
      await started.call(remove('k'));
      await begin(started);
    },
    'is missed by a delete with a context and no Idempotency-Key': async (started) => {
      const { cluster, other, write, readAt, retryElsewhere } = started;
      await retryElsewhere(expiring);
      await write(other, remove('k', { context: (await readAt(other, 2)).context }));
      await begin(started);
      await cluster.pass(TOMBSTONE_GONE_MS);
    },
  };
  /** Where no twin can be hidden, the removed member returns. */
  const storiesWithoutTwins: typeof stories = {
    'has a retry that read no majority': async (started) => {
      const retry = await started.abandon(expiring);
      started.cutOff();
      await started.write(started.other, { ...retry, w: 1 });
      await started.call(remove('k'));
      await begin(started);
    },
    'is later than its retry': async (started) => {
      const { cluster, stalled, other, write } = started;
      const first = started.firstAttempt(expiring);
      started.cutOff();
      await write(other, { ...first, ageMs: 500 });
      await cluster.pass(3000);
      await write(stalled, { ...first, w: 1 });
      await started.call(remove('k'));
      await begin(started);
    },
    'is followed by another operation with a ttl that the delete misses': async (started) => {
      await started.retryElsewhere(expiring);
      await started.write(started.stalled, { ...neutral, w: 1, r: 1 });
      await started.cluster.pass(10);
      await started.write(started.other, { ...started.firstAttempt(remove('k')), w: 1 });
      await begin(started);
    },
  };
  /** Without the receipt of a retry, the attempt itself takes effect. */
  const storiesWithoutRetry: typeof stories = {
    'has no retry, so that the delete finds nothing': async (started) => {
      await abandonAndDelete(started);
      await begin(started);
    },
    'has no retry, and the delete has w=1': async (started) => {
      await abandonAndDelete(started, { w: 1 });
      await begin(started);
      await started.cluster.pass(TOMBSTONE_GONE_MS);
    },
    'has no Idempotency-Key': async (started) => {
      const { stalled, other, write, withholdWrites, cutOff } = started;
      withholdWrites();
      await errorOf(write(stalled, { ...expiring, timeoutMs: 50, sloppy: false }));
      cutOff();
      await write(other, remove('k'));
      await begin(started);
    },
    'has no retry, and a plain value is put and deleted in between': async (started) => {
      await abandonAndDelete(started);
      for (const request of [put('k', 'plain'), remove('k')]) await started.write(started.other, request);
      await begin(started);
    },
  };

  it.each([
    ...Object.entries(stories).map(([name, story]) => [name, story, expected] as const),
    ...Object.entries(storiesWithoutTwins).map(([name, story]) => [name, story, withoutTwins] as const),
    ...Object.entries(storiesWithoutRetry).map(([name, story]) => [name, story, withAttempt] as const),
  ])('does not expire the next value if it %s', async (_, story, value) => {
    const started = await start();
    const { cluster, heal, read } = started;
    await story(started);
    await heal();
    await cluster.pass(TTL_MS);
    expect(await read()).toEqual([value]);
  });

  it('stays ended after an outage that outlasts the receipts, and once the tombstone has gone', async () => {
    const started = await start();
    const { cluster, heal, read, siblingsAt, hasTombstone } = started;
    await retryAndDelete(started);
    await begin(started);
    await cluster.pass(RECEIPTS_GONE_MS);
    await heal();
    await cluster.until(() => !hasTombstone(), 'the tombstone to go', RECEIPTS_GONE_MS);
    await cluster.pass(TTL_MS);
    expect(await read()).toEqual([expected]);
    for (const id of cluster.ids) expect(siblingsAt(id)).toEqual(siblingsAt('n1'));
  });

  it('does not expire a value that begins long after the attempt has returned', async () => {
    const started = await start();
    const { cluster, other, write, abandon, cutOff, heal, readAt } = started;
    await abandon({ ...expiring, ttlMs: HOUR_MS });
    cutOff();
    await write(other, remove('k'));
    await heal();
    await cluster.pass(TOMBSTONE_GONE_MS);
    const expiries = async () => (await readAt(other, 'all')).siblings.map(({ expiresMs }) => expiresMs);
    expect(await expiries()).toEqual([expect.any(Number)]);
    await begin(started);
    expect(await expiries()).toEqual([undefined]);
  });

  it('goes with its receipts, and leaves nothing', async () => {
    const started = await start();
    const { cluster, heal, siblingsAt } = started;
    await retryAndDelete(started, { ...expiring, ttlMs: HOUR_MS });
    await heal();
    const isGone = () => cluster.ids.every((id) => siblingsAt(id).length === 0);
    await cluster.until(isGone, 'the key to go', 2 * RECEIPTS_GONE_MS);
  });

  it('expires its own update if no value follows, and then lets the tombstone go', async () => {
    const started = await start();
    const { cluster, heal, read, hasTombstone } = started;
    await abandonAndDelete(started);
    await heal();
    expect(await read()).toHaveLength(1);
    await cluster.pass(TTL_MS);
    expect(await read()).toEqual([]);
    await cluster.pass(TOMBSTONE_GONE_MS);
    expect(hasTombstone()).toBe(false);
  });

  it('leaves the next value its own ttl, which only its first operation sends', async () => {
    const started = await start();
    const { cluster, call, heal, read } = started;
    await retryAndDelete(started, { ...expiring, ttlMs: HOUR_MS });
    await call(operation(type, next, { ttlMs: TTL_MS }));
    await begin(started);
    await heal();
    expect(await read()).toHaveLength(1);
    await cluster.pass(TTL_MS);
    expect(await read()).toEqual([]);
  });
});

it('a listing shows a large set that has followed the delete of an abandoned ttl', async () => {
  const { cluster, third, call, retryElsewhere, heal } = await start();
  await retryElsewhere(operation('set', add('tea'), { ttlMs: 2000 }));
  await call(remove('k'));
  const members = Array.from({ length: 1000 }, (_, i) => add(`member ${i}`));
  await call(operation('set', members));
  await heal();
  await cluster.pass(15_000);
  const listed = await cluster.settle(
    cluster.node(third).api.keys.list({ bucket: 'b', limit: 10, values: false, timeoutMs: 2000 }),
  );
  expect(listed.entries).toHaveLength(1);
});
