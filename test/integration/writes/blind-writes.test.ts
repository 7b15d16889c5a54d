import { beforeEach, describe, expect, it } from 'vitest';
import { objectKey, partition } from '../../../src/core/ids.ts';
import type { WriteRequest } from '../../../src/replication/coordinator/api.ts';
import { increment } from '../../support/crdts.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { isNotice, requestMethod } from '../../support/messages.ts';
import { METHOD } from '../../support/methods.ts';
import { get, put, remove, valuesOf } from '../../support/requests.ts';

const EXCHANGES: readonly unknown[] = [METHOD.sync, METHOD.missing, METHOD.compare, METHOD.hint];

const counted = { kind: 'operate', operation: { type: 'counter', steps: [increment(3)] } } as const;

/** Three owners that converge only through requests. */
describe('a write without a context (read-before-write)', () => {
  let cluster: InProcessCluster;
  let [first, second, third] = ['', '', ''];
  let empty: string;
  const api = (node: string) => cluster.node(node).api;
  const write = (node: string, request: WriteRequest) => cluster.settle(api(node).keys.write(request));
  /** Reads at `node`, which reaches no other owner than `other`. */
  const readBy = async (node: string, other: string) => {
    const absent = [first, second, third].filter((one) => one !== node && one !== other);
    return only([...absent.map((one): [string, string] => [node, one])], async () =>
      valuesOf(await cluster.settle(api(node).keys.get(get('k', { r: 2, sloppy: false })))),
    );
  };
  /** Drops messages on these links while `act` runs. */
  const only = async <T>(lost: readonly (readonly [from: string, to: string])[], act: () => Promise<T>): Promise<T> => {
    const before = cluster.loses;
    cluster.loses = (from, to, message) =>
      before(from, to, message) || lost.some(([one, other]) => one === from && other === to);
    try {
      return await act();
    } finally {
      cluster.loses = before;
    }
  };
  const shownByAny = async () => [await readBy(first, second), await readBy(second, third), await readBy(third, first)];

  beforeEach(async () => {
    cluster = new InProcessCluster({ partitions: 1 });
    await cluster.start();
    [first = '', second = '', third = ''] = api('n1').ringOf('b', 'k').owners;
    empty = (await cluster.settle(api(first).keys.get(get('k')))).context;
    cluster.loses = (_, __, message) => EXCHANGES.includes(requestMethod(message));
  });

  /** Writes a value that the first owner misses. */
  const writeBehindFirst = (text: string, more: Partial<WriteRequest> = {}) =>
    only([[second, first]], () => write(second, put('k', text, { w: 2, context: empty, ...more })));

  /**
   * Starts a write at the first owner. It reaches the second one when the returned function is called, and never the
   * third.
   */
  const begin = async (request: WriteRequest, timeoutMs = 5000) => {
    const kept: Uint8Array[] = [];
    const losesBefore = cluster.loses;
    cluster.loses = (from, to, message) => {
      if (from !== first || requestMethod(message) !== METHOD.replicate) return losesBefore(from, to, message);
      if (to === second) kept.push(Uint8Array.from(message));
      return true;
    };
    const reply = api(first).keys.write({ ...request, w: 2, timeoutMs });
    await cluster.pass(10);
    cluster.loses = losesBefore;
    return () => {
      for (const message of kept) cluster.send(first, second, message);
      return cluster.settle(reply);
    };
  };
  /** Makes the second owner coordinate blind writes too, as it no longer hears from the first. */
  const doubtFirst = async () => {
    const losesBefore = cluster.loses;
    cluster.loses = (from, to, message) =>
      (from === first && to === second && isNotice(message)) || losesBefore(from, to, message);
    await cluster.pass(1500);
  };

  it('deletes a value that its coordinator missed, for all later reads', async () => {
    await writeBehindFirst('x');
    await only([[first, third]], () => write(first, remove('k', { w: 2 })));
    expect(await shownByAny()).toEqual([[], [], []]);
  });

  it('replaces a value that its coordinator missed, for all later reads', async () => {
    await writeBehindFirst('x');
    await only([[first, third]], () => write(first, put('k', 'y', { w: 2 })));
    expect(await shownByAny()).toEqual([['y'], ['y'], ['y']]);
  });

  it('replaces a value that its coordinator missed, even if an owner received a later write first', async () => {
    await only([...[first, third].map((one) => [second, one] as const)], () =>
      write(second, put('k', 'x', { w: 1, context: empty })),
    );
    const arrive = await begin(put('k', 'y'));
    await only([[first, third]], () => write(first, put('k', 'z', { w: 1 })));
    await cluster.pass(100);
    await arrive();
    expect(await readBy(first, second)).toEqual(['z']);
  });

  it('with w=all replaces a value that only one owner acknowledged', async () => {
    await only([...[first, second].map((one) => [third, one] as const)], () =>
      write(third, put('k', 'x', { w: 1, context: empty })),
    );
    await write(first, remove('k', { w: 'all' }));
    expect(await shownByAny()).toEqual([[], [], []]);
  });

  it('returns a context that covers everything it replaced', async () => {
    await writeBehindFirst('x');
    const { context } = await write(first, put('k', 'y', { w: 2 }));
    await write(second, put('k', 'z', { context, w: 3 }));
    expect(await shownByAny()).toEqual([['z'], ['z'], ['z']]);
  });

  it('replaces a value that other owners still hold after one owner deleted it alone and restarted', async () => {
    await writeBehindFirst('x');
    const seen = await cluster.settle(api(second).keys.get(get('k', { r: 1 })));
    await only(
      [
        [second, first],
        [second, third],
      ],
      () => write(second, remove('k', { w: 1, context: seen.context })),
    );
    await cluster.stop(second);
    await cluster.start([second]);
    await only([[first, third]], () => write(first, put('k', 'y', { w: 2 })));
    expect(await readBy(first, third)).toEqual(['y']);
  });

  it('does not erase the next put if its coordinator has a fast clock', async () => {
    cluster.wallAheadMs.set(first, 400);
    await writeBehindFirst('x');
    await write(first, remove('k', { w: 2 }));
    await cluster.stop(first);
    await cluster.pass(1500);
    await write(second, put('k', 'y', { w: 2 }));
    expect(await readBy(second, third)).toEqual(['y']);
    await cluster.start([first]);
    expect(await shownByAny()).toEqual([['y'], ['y'], ['y']]);
  });

  it('keeps a concurrent write if it is a delete that arrives late', async () => {
    await writeBehindFirst('x');
    const kept: [string, string, Uint8Array][] = [];
    const losesBefore = cluster.loses;
    cluster.loses = (from, to, message) => {
      if (from === first && requestMethod(message) === METHOD.replicate)
        kept.push([from, to, Uint8Array.from(message)]);
      return (from === first && requestMethod(message) !== METHOD.summary) || losesBefore(from, to, message);
    };
    const deleted = write(first, remove('k', { w: 2, timeoutMs: 300 }));
    await expect(deleted).rejects.toMatchObject({ code: 'quorum-not-met' });
    cluster.loses = losesBefore;
    const { context } = await cluster.settle(api(second).keys.get(get('k', { r: 2, sloppy: false })));
    await write(second, put('k', 'y', { w: 3, context }));
    expect(kept).toHaveLength(2);
    for (const message of kept) cluster.send(...message);
    await cluster.pass(50);
    expect(await shownByAny()).toEqual([['y'], ['y'], ['y']]);
  });

  it('keeps one or both of two concurrent puts through different owners', async () => {
    const both = [write(second, put('k', 'a', { w: 2, context: empty })), write(first, put('k', 'b', { w: 2 }))];
    await Promise.all(both);
    for (const shown of await shownByAny()) expect(shown).toContain('b');
  });

  it('replaces only values older than its first attempt when retried with its Idempotency-Key', async () => {
    await writeBehindFirst('x');
    const once = remove('k', { w: 2, timeoutMs: 300, idempotencyKey: 'd' });
    const { loses } = cluster;
    cluster.loses = (from, to, message) => requestMethod(message) === METHOD.replicate || loses(from, to, message);
    await expect(write(first, once)).rejects.toMatchObject({ details: { outcome: 'unknown' } });
    cluster.loses = loses;
    await write(first, once);
    expect(await shownByAny()).toEqual([[], [], []]);
    await cluster.pass(10);
    await writeBehindFirst('later');
    await write(first, once);
    expect(await readBy(second, third)).toEqual(['later']);
  });

  it('deletes a value that its coordinator missed, even if an owner of that value lost its data folder', async () => {
    await writeBehindFirst('x');
    await cluster.crash(second);
    cluster.wipe(second);
    await cluster.launch(second);
    const isGranted = () => cluster.node(second).membership.servingState.actor !== undefined;
    await cluster.until(isGranted, 'a grant');
    await cluster.pass(500);
    await write(first, remove('k', { w: 2 }));
    expect(valuesOf(await cluster.settle(api(third).keys.get(get('k', { r: 2, sloppy: false }))))).toEqual([]);
  });

  it('deletes a counter of which its coordinator missed some increments', async () => {
    await only([[second, first]], () => write(second, { ...put('k', ''), change: counted, w: 2 }));
    await only([[first, third]], () => write(first, remove('k', { w: 2 })));
    expect(await shownByAny()).toEqual([[], [], []]);
  });

  it('replaces all values of its key, and none of other keys, after a long outage of its coordinator', async () => {
    await writeBehindFirst('x');
    const others = Array.from({ length: 1100 }, (_, i) => put(`other ${i}`, '', { w: 2, change: counted }));
    await only([[second, first]], () => cluster.settle(Promise.all(others.map((one) => api(second).keys.write(one)))));
    await only([[first, third]], () => write(first, remove('k', { w: 2 })));
    expect(await shownByAny()).toEqual([[], [], []]);
    expect(valuesOf(await cluster.settle(api(first).keys.get(get('other 7', { r: 3 }))))).toEqual(['3']);
  });

  it('keeps at least one of two concurrent puts that see each other', async () => {
    await doubtFirst();
    await Promise.all([write(first, put('k', 'a', { w: 2 })), write(second, put('k', 'b', { w: 2 }))]);
    for (const shown of await shownByAny()) expect(shown).not.toEqual([]);
  });

  it('does not reappear if it was read and deleted before it was acknowledged', async () => {
    await writeBehindFirst('x');
    const arrive = await begin(put('k', 'b'));
    const { context } = await cluster.settle(api(first).keys.get(get('k', { r: 1 })));
    await write(third, remove('k', { context, w: 2 }));
    await arrive();
    for (const shown of await shownByAny()) expect(shown).not.toContain('b');
  });

  it('keeps a put made after an empty read if it is a delete that is acknowledged late', async () => {
    await write(first, put('k', 'x', { w: 3 }));
    await doubtFirst();
    const arrive = await begin(remove('k'));
    expect(await readBy(third, first)).toEqual([]);
    await only([[second, first]], () => write(second, put('k', 'y', { w: 2 })));
    await arrive();
    expect(await shownByAny()).toEqual([['y'], ['y'], ['y']]);
  });

  it('leaves the owners identical once they have synced', async () => {
    await writeBehindFirst('x');
    await only([[first, third]], () => write(first, put('k', 'y', { w: 2 })));
    cluster.loses = () => false;
    await cluster.pass(5000);
    const held = cluster.ids.map((id) => {
      const store = cluster.store(id);
      return [store.causalClock(partition(0)), store.read(partition(0), objectKey('b', 'k'))];
    });
    expect([held[1], held[2]]).toEqual([held[0], held[0]]);
  });

  it('also replicates the write that replaced a value that it covers', async () => {
    cluster.wallAheadMs.set(second, 400);
    await cluster.pass(700);
    await writeBehindFirst('x');
    const { context } = await cluster.settle(api(second).keys.get(get('k', { r: 1 })));
    await only([...[first, third].map((one) => [second, one] as const)], () =>
      write(second, put('k', 'later', { context, w: 1 })),
    );
    await only([[first, third]], () => write(first, put('k', 'y', { w: 2 })));
    expect(await readBy(first, third)).toEqual(['y']);
  });

  it('needs no space for values that its coordinator missed if it is a delete', async () => {
    await writeBehindFirst('x');
    cluster.disk(first).isFull = true;
    await cluster.pass(1100);
    await only([[first, third]], () => write(first, remove('k', { w: 2 })));
    expect(await shownByAny()).toEqual([[], [], []]);
  });

  it('does not replace a counter that its coordinator missed, since that write would have been rejected', async () => {
    await only([[second, first]], () => write(second, { ...put('k', ''), change: counted, w: 2 }));
    await only([[first, third]], () => write(first, put('k', 'y', { w: 2 })));
    expect(await readBy(first, third)).toEqual(['y', '3']);
  });

  it('survives a change of its bucket to last-write-wins after it replaced a write with an Idempotency-Key', async () => {
    await writeBehindFirst('x', { idempotencyKey: 'x' });
    await only([[first, third]], () => write(first, put('k', 'y', { w: 2 })));
    await cluster.settle(api(first).putBucket('b', { conflict: 'lww' }, 2000));
    await cluster.pass(1000);
    expect(await shownByAny()).toEqual([['y'], ['y'], ['y']]);
  });

  it('keeps the value that replaced its first attempt if it is a duplicate, even under last-write-wins', async () => {
    await writeBehindFirst('x', { idempotencyKey: 'x' });
    const { context } = await cluster.settle(api(second).keys.get(get('k', { r: 1 })));
    await writeBehindFirst('y', { context });
    await cluster.pass(10);
    // With `w=1` it does not read first. Its own flush is late, so it hears from another owner before it responds.
    cluster.disk(first).hold();
    await write(first, put('k', 'x', { w: 1, idempotencyKey: 'x' }));
    cluster.disk(first).release();
    await cluster.pass(10);
    expect(await shownByAny()).toEqual([['y'], ['y'], ['y']]);

    await cluster.settle(api(first).putBucket('b', { conflict: 'lww' }, 2000));
    await cluster.pass(1000);
    expect(await shownByAny()).toEqual([['y'], ['y'], ['y']]);
  });

  it('keeps the next put if it is a delete that is acknowledged late', async () => {
    const arrive = await begin(remove('k'));
    const { context } = await cluster.settle(api(first).keys.get(get('k', { r: 1 })));
    await only([[first, second]], () => write(first, put('k', 'y', { w: 2, context })));
    await cluster.pass(10);
    await writeBehindFirst('later', { idempotencyKey: 'later' });
    await arrive();
    expect(await readBy(first, second)).toEqual(['y', 'later']);
  });

  it('deletes nothing after its deadline if its coordinator was paused', async () => {
    await writeBehindFirst('x');
    const reply = api(first).keys.write(remove('k', { w: 2, timeoutMs: 1000 }));
    reply.catch(() => {});
    await Promise.resolve();
    cluster.pause(first);
    await cluster.pass(2000);
    cluster.resume(first);
    await expect(cluster.settle(reply)).rejects.toMatchObject({
      details: { outcome: 'not_applied' },
    });
    await cluster.pass(100);
    expect(await shownByAny()).toEqual([['x'], ['x'], ['x']]);
  });

  it('deletes a counter that its coordinator missed, even under last-write-wins', async () => {
    await cluster.settle(api(first).putBucket('b', { conflict: 'lww' }, 2000));
    await cluster.pass(1000);
    await only([[second, first]], () => write(second, { ...put('k', ''), change: counted, w: 2 }));
    await only([[first, third]], () => write(first, remove('k', { w: 2 })));
    expect(await shownByAny()).toEqual([[], [], []]);
  });
});

it('a blind write that a fallback coordinates replaces the values that suspected owners report', async () => {
  const cluster = new InProcessCluster({ nodes: 5, n: 3, partitions: 1, sloppy: true });
  await cluster.start();
  const { owners, preferenceList } = cluster.node('n1').api.ringOf('b', 'k');
  const fallbacks: readonly string[] = preferenceList.slice(3);
  const [fallback = ''] = fallbacks;
  const { api } = cluster.node(fallback);
  await cluster.settle(api.keys.write(put('k', 'x', { w: 3 })));
  cluster.loses = (from, to, message) => !fallbacks.includes(from) && fallbacks.includes(to) && isNotice(message);
  await cluster.pass(1500);
  const { quorum } = await cluster.settle(api.keys.write(put('k', 'y', { w: 2 })));
  expect(quorum).toMatchObject({ owners: 0, fallbacks: 2 });
  cluster.loses = () => false;
  await cluster.until(() => cluster.node(fallback).hints.isEmpty, 'the hints to be delivered');
  for (const owner of owners)
    expect(valuesOf(await cluster.settle(cluster.node(owner).api.keys.get(get('k', { r: 1 }))))).toEqual(['y']);
});
