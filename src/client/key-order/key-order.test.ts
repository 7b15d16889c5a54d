import { setImmediate } from 'node:timers/promises';
import fc from 'fast-check';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { type CannedAnswer, CannedServer, FACTS, problem } from '../../../test/support/canned-server.ts';
import { startHttp } from '../../../test/support/http-server.ts';
import { MemoryNodeApi } from '../../../test/support/memory-node-api.ts';
import type { CallOptions } from '../calls/call-options.ts';
import type { SentItem } from '../many-keys/batch.ts';
import { CallBatcher } from '../many-keys/call-batcher.ts';
import { QuorateClient } from '../quorate-client.ts';
import { turnOfOperation } from '../values/crdts.ts';
import type { TurnKind } from './key-line.ts';
import { KeyOrder } from './key-order.ts';

const WRITTEN = { kind: 'written', context: 'C', facts: {} } as const;
const NOT_SENT = { code: 'unreachable', outcome: 'not_applied' };

/** `serve`: gets the items of each request. */
function ordering(serve: (items: readonly SentItem[]) => Promise<unknown>, deadlineMs = 60_000) {
  const send = (items: readonly SentItem[]) => serve(items).then(() => items.map(() => WRITTEN));
  const batcher = new CallBatcher((_bucket, items) => send(items), deadlineMs);
  const order = new KeyOrder(true, deadlineMs, batcher);
  const add = (item: SentItem, options: CallOptions) => {
    const { timeoutMs, signal } = options;
    return order.add({
      bucket: 'b',
      item,
      options: { timeoutMs, signal },
      alone: () => serve([item]).then(() => WRITTEN),
    });
  };
  return { order, add, expectEmpty: () => expect(order).toEqual(new KeyOrder(true, deadlineMs, batcher)) };
}

const waitsFor = (later: TurnKind, earlier: TurnKind): boolean =>
  later === 'exclusive' || (earlier !== 'read' && earlier !== later);

const CALL = fc.record({
  keys: fc.subarray(['a', 'b'], { minLength: 1 }),
  kind: fc.constantFrom<TurnKind>('exclusive', 'read', 'commutative 1', 'commutative 2'),
  isBatched: fc.boolean(),
  timeoutMs: fc.constantFrom(undefined, 50_000),
  isAborted: fc.constantFrom(false, false, false, true),
});

it('a call is sent after the earlier ones that it waits for have ended, or behind them in their batch', () =>
  fc.assert(
    fc.asyncProperty(fc.scheduler(), fc.array(CALL, { size: 'medium', maxLength: 20 }), async (scheduler, calls) => {
      const unfinished: { item: SentItem; keys: string[]; kind: TurnKind }[] = [];
      const serve = async (items: readonly SentItem[]): Promise<void> => {
        for (const [index, item] of items.entries()) {
          const at = unfinished.findIndex((one) => one.item === item);
          const own = unfinished[at];
          if (own === undefined) continue;
          const awaited = unfinished
            .slice(0, at)
            .filter(({ keys, kind }) => keys.some((key) => own.keys.includes(key)) && waitsFor(own.kind, kind));
          expect(awaited.filter((one) => !items.slice(0, index).includes(one.item))).toEqual([]);
        }
        await scheduler.schedule(setImmediate());
        unfinished.splice(0, unfinished.length, ...unfinished.filter(({ item }) => !items.includes(item)));
      };
      const { order, add, expectEmpty } = ordering(serve);
      const make = ({ keys, kind, isBatched, timeoutMs, isAborted }: (typeof calls)[number]): Promise<unknown> => {
        const item: SentItem = { op: kind === 'read' ? 'get' : 'delete', key: keys.join() };
        const options = { timeoutMs, signal: isAborted ? AbortSignal.abort() : undefined };
        if (!isAborted) unfinished.push({ item, keys, kind });
        if (isBatched && keys.length === 1 && !kind.startsWith('commutative')) return add(item, options);
        return order.run('b', keys, kind, options, () => serve([item]));
      };
      await scheduler.waitFor(Promise.all(calls.map((call) => scheduler.schedule(Promise.resolve(call)).then(make))));
      expectEmpty();
    }),
  ));

/** Calls for one key, which the test ends by name. Their timers are fake. */
function oneKey(deadlineMs?: number) {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const requests: string[] = [];
  const ends = new Map<string, () => void>();
  const errors: Record<string, unknown> = {};
  const names = new Map<SentItem, string>();
  const send = (name: string) => new Promise<void>((resolve) => requests.push(name) && ends.set(name, resolve));
  const { order, add, expectEmpty } = ordering(
    (items) => send(items.map((one) => names.get(one)).join('+')),
    deadlineMs,
  );
  const pass = async (ms = 0): Promise<void> => {
    await vi.advanceTimersByTimeAsync(ms);
    await setImmediate();
  };
  const call = (name: string, kind: TurnKind | 'get' | 'delete', options: CallOptions = {}): void => {
    const made = (): Promise<unknown> => {
      if (kind !== 'get' && kind !== 'delete') return order.run('b', ['k'], kind, options, () => send(name));
      const item = { op: kind, key: 'k' };
      names.set(item, name);
      return add(item, options);
    };
    made().catch((error) => Object.assign(errors, { [name]: error }));
  };
  const end = (name: string): Promise<void> => {
    ends.get(name)?.();
    return pass();
  };
  return { requests, errors, call, end, pass, expectEmpty };
}

describe('on a busy key', () => {
  it('increments pass earlier reads, each read waits only for earlier increments, and a delete for all', async () => {
    const { requests, call, end } = oneKey();
    for (const n of [1, 2]) {
      call(`increment ${n}`, 'commutative ');
      call(`read ${n}`, 'read');
    }
    call('delete', 'exclusive');
    call('increment 3', 'commutative ');
    expect(requests.splice(0)).toEqual(['increment 1', 'increment 2']);
    const steps = [
      ['increment 1', 'read 1'],
      ['increment 2', 'read 2'],
      ['read 2'],
      ['read 1', 'delete'],
      ['delete', 'increment 3'],
    ];
    for (const [ended = '', ...sent] of steps) {
      await end(ended);
      expect(requests.splice(0)).toEqual(sent);
    }
  });

  it('a get waits for no other get, and an increment passes it', async () => {
    const { requests, call, pass } = oneKey();
    for (const name of ['first', 'second']) {
      call(name, 'get');
      await pass();
    }
    call('increment', 'commutative ');
    expect(requests).toEqual(['first', 'second', 'increment']);
  });

  it('calls of different ticks that have waited share a batch', async () => {
    const { requests, call, end, pass } = oneKey();
    for (const [at, kind] of (['delete', 'get', 'get', 'delete', 'get'] as const).entries()) {
      call(`${at}`, kind);
      await pass();
    }
    await end('0');
    expect(requests).toEqual(['0', '1+2+3+4']);
  });

  it('20,000 calls that leave as soon as they begin do not overflow the stack', async () => {
    const { order, expectEmpty } = ordering(async () => {});
    const first = order.run('b', ['k'], 'exclusive', {}, () => setImmediate());
    const leaving = () => order.run('b', ['k'], 'exclusive', {}, async (_, leave) => leave());
    await Promise.all([first, ...Array.from({ length: 20_000 }, leaving)]);
    expectEmpty();
  });
});

describe('a waiting call', () => {
  it.each(['exclusive', 'delete'] as const)(
    'fails unsent at its timeout behind a call that hangs (%s)',
    async (kind) => {
      const { requests, errors, call, end, pass, expectEmpty } = oneKey();
      call('hanging', kind, { timeoutMs: 30_000 });
      for (const later of ['get', 'read', 'delete', 'exclusive'] as const) call(later, later, { timeoutMs: 500 });
      call('patient', 'delete');
      await pass(490);
      expect(errors).toEqual({});
      await pass(20);
      expect(errors).toMatchObject({ get: NOT_SENT, read: NOT_SENT, delete: NOT_SENT, exclusive: NOT_SENT });
      expect(requests).toEqual(['hanging']);
      await end('hanging');
      await end('patient');
      expect([requests, vi.getTimerCount()]).toEqual([['hanging', 'patient'], 0]);
      expectEmpty();
    },
  );

  it.each([
    [60_000, 200],
    [1000, 11],
  ])('outlasts its timeout while the line moves: with a deadline of %i ms, %i are sent', async (deadlineMs, sent) => {
    const { requests, errors, call, end, pass } = oneKey(deadlineMs);
    for (let n = 0; n < 200; n++) call(`${n}`, 'exclusive', { timeoutMs: 500 });
    for (let n = 0; n < sent; n++) {
      await pass(99);
      await end(`${n}`);
    }
    expect(requests).toHaveLength(sent);
    expect(Object.values(errors)).toMatchObject(Array(200 - sent).fill(NOT_SENT));
  });

  it('gets more time from the end of an earlier call, but not of one that has passed it', async () => {
    const { errors, call, end, pass } = oneKey();
    call('hanging', 'commutative ');
    call('before', 'read', { timeoutMs: 500 });
    call('increment', 'commutative ');
    call('after', 'read', { timeoutMs: 500 });
    await pass(400);
    await end('increment');
    await pass(200);
    expect(Object.keys(errors)).toEqual(['before']);
    await pass(400);
    expect(Object.keys(errors)).toEqual(['before', 'after']);
  });
});

it.each([
  [{ increment: 1 }, true],
  [{ add: ['a'] }, true],
  [{ update: { a: { increment: 1 }, b: { add: ['a'] } } }, true],
  [{ increment: 1, max: 5 }, false],
  [{ add: ['a'], remove: ['b'] }, false],
  [{ update: { a: 1 } }, false],
  [{ update: { a: [] } }, false],
  [{ update: { a: { assign: 1 } } }, false],
])('%j commutes: %s', (operation, commutes) => {
  expect(turnOfOperation(operation, {}) !== 'exclusive').toBe(commutes);
});

describe('with the option batch', () => {
  const headers = { ...FACTS, etag: '"1"', 'quorate-fence': '1', 'content-type': 'application/json' };

  /** `failures`: how many requests fail first, with an unknown outcome. */
  async function start(failures = 0) {
    const seen: string[] = [];
    const node = await CannedServer.start(({ method, target, body }): CannedAnswer => {
      if (seen.push(`${method} ${body}`) <= failures) return problem(504, 'quorum-not-met', 'Quorum not met', 'few');
      if (target.startsWith('/v1/batch')) return { status: 200, headers, body: '{"items":[{"status":204}]}' };
      if (method === 'GET' && target.startsWith('/v1/collections')) return { status: 200, body: '{"complete":true}\n' };
      const hasValue = method === 'GET' || target.includes('returnvalue');
      return hasValue ? { status: 200, headers, body: '1' } : { status: 204, headers };
    });
    onTestFinished(() => node.stop());
    return { seen, client: new QuorateClient([node.address], { batch: true, hedge: false }) };
  }

  it.each<[string, (client: QuorateClient) => Promise<unknown>]>([
    ['merge', (client) => client.merge('b', 'k', {})],
    ['patch', (client) => client.patch('b', 'k', [])],
    ['touch', (client) => client.touch('b', 'k')],
    ['update', (client) => client.update('b', 'k', () => 'new')],
    ['a get of one sibling', (client) => client.get('b', 'k', { dot: '1.2.3' })],
    ['an increment', (client) => client.counter('b', 'k').increment()],
    ['a read of a counter', (client) => client.counter('b', 'k').get()],
    ['a batch', (client) => client.batch('b', [{ op: 'delete', key: 'k' }])],
    ['a write to a collection', (client) => client.collection('b', 'k').add({ contentType: 'a/b', members: [] })],
    ['a read of a collection', (client) => client.collection('b', 'k').pieces().next()],
  ])('%s stays between two puts', async (_, call) => {
    const { client, seen } = await start();
    await Promise.all([client.put('b', 'k', 'first'), call(client), client.put('b', 'k', 'last')]);
    expect(seen.length).toBeGreaterThan(2);
    expect([seen[0], seen.at(-1)]).toEqual(['PUT first', 'PUT last']);
  });

  it('a retry does not follow a later put', async () => {
    const { client, seen } = await start(1);
    await Promise.all([client.put('b', 'k', 'first', { idempotencyKey: 'a' }), client.put('b', 'k', 'last')]);
    expect(seen).toEqual(['PUT first', 'PUT first', 'PUT last']);
  });

  it('additions of different ticks do not wait for each other, nor for a read', async () => {
    const node = await CannedServer.start(() => 'silence');
    const aborter = new AbortController();
    onTestFinished(() => node.stop());
    const [set, options] = [
      new QuorateClient([node.address], { batch: true, hedge: false }).set('b', 'k'),
      { signal: aborter.signal },
    ];
    const calls: Promise<unknown>[] = [];
    for (const call of [() => set.get(options), () => set.add('a', options), () => set.add('b', options)]) {
      calls.push(call());
      await expect.poll(() => node.requests.length).toBe(calls.length);
    }
    aborter.abort();
    await Promise.allSettled(calls);
  });

  it('a get has the value that a later delete removes', async () => {
    const { server, port } = await startHttp(new MemoryNodeApi());
    onTestFinished(() => server.close());
    for (const retryWrites of [false, true]) {
      const client = new QuorateClient([`127.0.0.1:${port}`], { batch: true, retryWrites });
      const calls = [client.put('b', 'k', 'v'), client.get('b', 'k'), client.delete('b', 'k'), client.get('b', 'k')];
      expect(await Promise.all(calls)).toMatchObject([{}, { kind: 'value' }, {}, { kind: 'missing' }]);
    }
  });

  it('the function of an update can read its own key', async () => {
    const { client, seen } = await start();
    await client.update('b', 'k', async () => (await client.get('b', 'k')).kind);
    expect(seen).toContain('PUT value');
  });
});
