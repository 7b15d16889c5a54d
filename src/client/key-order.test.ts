import fc from 'fast-check';
import { describe, expect, it, onTestFinished } from 'vitest';
import { type CannedAnswer, CannedServer, FACTS, problem } from '../../test/support/canned-server.ts';
import { turnOfOperation } from './crdts.ts';
import { KeyOrder } from './key-order.ts';
import { QuorateClient } from './quorate-client.ts';

const CALL = fc.record({
  keys: fc.subarray(['a', 'b'], { minLength: 1 }),
  kind: fc.constantFrom('exclusive', 'batched', 'read'),
  isAborted: fc.boolean(),
});

it('a call begins after all earlier ones of its keys, which have ended unless they share its turn', () =>
  fc.assert(
    fc.asyncProperty(fc.scheduler(), fc.array(CALL), async (scheduler, calls) => {
      const order = new KeyOrder(true, 60_000);
      const made: ((typeof calls)[number] & { state: string })[] = [];
      const make = async (call: (typeof calls)[number]): Promise<void> => {
        const earlier = made.filter(({ keys, isAborted }) => !isAborted && keys.some((key) => call.keys.includes(key)));
        const own = { ...call, state: 'waiting' };
        made.push(own);
        const signal = call.isAborted ? AbortSignal.abort() : undefined;
        await order.run('b', call.keys, call.kind, { signal }, async () => {
          for (const { state, kind, keys } of call.isAborted ? [] : earlier) {
            if (kind !== call.kind || kind === 'exclusive') expect(state).toBe('ended');
            else if (keys.length === 1) expect(state).not.toBe('waiting');
          }
          own.state = 'running';
          await scheduler.schedule(Promise.resolve());
          own.state = 'ended';
        });
      };
      await scheduler.waitFor(Promise.all(calls.map((call) => scheduler.schedule(Promise.resolve(call)).then(make))));
      expect(order).toEqual(new KeyOrder(true, 60_000));
    }),
  ));

it('calls behind one that hangs fail together, and are never sent', async () => {
  const order = new KeyOrder(true, 1);
  let end = (): void => {};
  let sent = 0;
  const hanging = order.run('b', ['k'], 'exclusive', {}, () => new Promise<void>((resolve) => (end = resolve)));
  const waiting = [1, 2, 3].map(() => order.run('b', ['k'], 'exclusive', {}, async () => sent++));
  expect(await Promise.allSettled(waiting)).toMatchObject(Array(3).fill({ reason: { outcome: 'not_applied' } }));
  end();
  await hanging;
  expect([sent, order]).toEqual([0, new KeyOrder(true, 1)]);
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

  it('the function of an update can read its own key', async () => {
    const { client, seen } = await start();
    await client.update('b', 'k', async () => (await client.get('b', 'k')).kind);
    expect(seen).toContain('PUT value');
  });
});
