import { afterEach, describe, expect, expectTypeOf, it, onTestFinished, vi } from 'vitest';
import { type CannedAnswer, CannedServer, problem } from '../../../test/support/canned-server.ts';
import { QuorateClient } from '../quorate-client.ts';
import type { ReadResult } from '../values/results.ts';
import { DELETE, UNCHANGED } from './update-key.ts';

const VALUE = { status: 200, headers: { etag: '"a"', 'quorate-fence': '1', 'quorate-quorum': 'r=2/2' }, body: '1' };
const MISSING = problem(404, 'not-found', 'Not found', 'no value');
const LOST = problem(412, 'precondition-failed', 'Precondition failed', 'another value');
const UNKNOWN = problem(504, 'quorum-not-met', 'Quorum not met', 'too few');

afterEach(() => vi.useRealTimers());

/** `write` gets the number of the write request, from 1. */
async function start(write: (count: number) => CannedAnswer, read: CannedAnswer = VALUE) {
  const writes = () => node.requests.filter(({ method }) => method !== 'GET').map(({ headers }) => headers);
  const node: CannedServer = await CannedServer.start(({ method }) =>
    method === 'GET' ? read : write(writes().length),
  );
  onTestFinished(() => node.stop());
  return { client: new QuorateClient([node.address]), writes };
}

it('deletes with DELETE, and never because the function has returned nothing', async () => {
  const missing = await start(() => VALUE, MISSING);
  expect(await missing.client.update('b', 'k', () => undefined)).toMatchObject({ kind: 'missing' });
  const { client, writes } = await start(() => ({ status: 204, headers: { 'quorate-quorum': 'w=2/2' } }));
  const error = { code: 'bad-body', outcome: 'not_applied', message: expect.stringMatching(/DELETE.*UNCHANGED/) };
  await expect(client.update('b', 'k', () => undefined)).rejects.toMatchObject(error);
  expect([...missing.writes(), ...writes()]).toEqual([]);
  expect(await client.update('b', 'k', () => DELETE)).toMatchObject({ kind: 'missing' });
});

it('sends its delete for a missing key too', async () => {
  const { client, writes } = await start(() => ({ status: 204, headers: { 'quorate-quorum': 'w=2/2' } }), MISSING);
  await client.update('b', 'k', () => DELETE);
  expect(writes()).toMatchObject([{ 'if-none-match': '*' }]);
});

describe('a 412 after an unknown outcome', () => {
  it('lets an update of a value go on', async () => {
    const { client, writes } = await start((count) => [UNKNOWN, LOST][count - 1] ?? VALUE);
    await client.update('b', 'k', () => 1);
    const [first, retry, next] = writes();
    expect(retry).toMatchObject({ 'if-match': '"a"', 'idempotency-key': first?.['idempotency-key'] });
    expect(retry?.['idempotency-age']).toMatch(/^[1-9]/);
    expect(next?.['idempotency-key']).not.toBe(first?.['idempotency-key']);
  });

  it.each([
    ['an update of a missing key', (client: QuorateClient) => client.update('b', 'k', () => 1)],
    ['a counter with bounds', (client: QuorateClient) => client.counter('b', 'k').increment(1, { max: 1 })],
    ['a put to any value', (client: QuorateClient) => client.put('b', 'k', 1, { ifMatch: '*' })],
  ])('proves nothing for %s', async (_, call) => {
    const { client } = await start((count) => (count === 1 ? UNKNOWN : LOST), MISSING);
    await expect(call(client)).rejects.toMatchObject({ outcome: 'unknown' });
  });

  it('proves nothing once the receipt may have expired', async () => {
    vi.useFakeTimers({ toFake: ['performance'] });
    const { client } = await start((count) => {
      if (count === 1) vi.advanceTimersByTime(600_000);
      return count === 1 ? UNKNOWN : LOST;
    });
    await expect(client.update('b', 'k', () => 1)).rejects.toMatchObject({ outcome: 'unknown' });
  });
});

describe('an update of a linearizable key', () => {
  it.each([
    ['the time limit', 2000, undefined, 15],
    ['ten attempts', 20_000, undefined, 10],
    ['the given attempts', 0, 3, 3],
  ])('gives up only after %s', async (_, roundMs, attempts, count) => {
    vi.useFakeTimers({ toFake: ['performance'] });
    const noPauses = vi.spyOn(Math, 'random').mockReturnValue(0);
    onTestFinished(() => noPauses.mockRestore());
    const { client, writes } = await start(() => LOST);
    const next = () => {
      vi.advanceTimersByTime(roundMs);
      return 1;
    };
    const error = { code: 'conflict', outcome: 'not_applied', message: expect.stringContaining(`${count} attempts`) };
    await expect(client.update('b', 'k', next, { attempts })).rejects.toMatchObject(error);
    expect(writes()).toHaveLength(count);
  });

  it('has json() in its type if the function always returns a value', async () => {
    const { client } = await start(() => VALUE);
    const stored = await client.update('b', 'k', async ([last]) => ({ json: last?.json() }));
    expect([stored.json<number>(), stored.text()]).toEqual([1, '1']);
    expectTypeOf(stored.kind).toEqualTypeOf<ReadResult['kind']>();
    expectTypeOf(await client.update('b', 'k', ([last]) => (last ? UNCHANGED : 1))).toEqualTypeOf<ReadResult>();
    expectTypeOf(await client.update('b', 'k', () => UNCHANGED)).toEqualTypeOf<ReadResult>();
    expectTypeOf(await client.update('b', 'k', ([last]) => last?.text())).toEqualTypeOf<ReadResult>();
  });
});
