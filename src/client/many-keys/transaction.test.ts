import { describe, expect, expectTypeOf, it, onTestFinished } from 'vitest';
import { type CannedAnswer, CannedServer, problem } from '../../../test/support/canned-server.ts';
import type { ClientOptions } from '../calls/call-options.ts';
import { QuorateClient } from '../quorate-client.ts';
import type { MissingResult, ValueResult, WrittenResult } from '../values/results.ts';
import type { CheckedResult, CounterResult, LostResult, TransactionItem } from './transaction.ts';

const results = (...items: readonly object[]): CannedAnswer => ({ status: 200, body: JSON.stringify({ items }) });
const WRITTEN = { status: 204, etag: '"1"', fence: 1 };
const UNKNOWN = problem(504, 'quorum-not-met', '', '', { outcome: 'unknown' });
const REFUSED = problem(412, 'precondition-failed', '', '', { outcome: 'not_applied', item: 0 });

const named = { bucket: 'b', key: 'k' } as const;
const PUT = { ...named, op: 'put', value: 'v' } as const;

/** A node that gives these responses in turn, and then always the last. */
async function nodeWith(answers: readonly CannedAnswer[], options: ClientOptions = {}) {
  const sent = () => server.requests.filter(({ target }) => target.startsWith('/v1/transaction'));
  const server: CannedServer = await CannedServer.start(() => answers[sent().length - 1] ?? answers.at(-1) ?? 'cut');
  onTestFinished(() => server.stop());
  return { client: new QuorateClient([server.address], options), sent };
}

it('the types of the results follow the items', async () => {
  const { client } = await nodeWith([
    results(WRITTEN, { ...WRITTEN, status: 200, sum: 5 }, { status: 204 }),
    results({ status: 404, error: { code: 'not-found' } }),
  ]);
  const all = await client.transact([
    PUT,
    { bucket: 'b', key: 'n', op: 'update', type: 'counter', operation: { increment: 1 } },
    { bucket: 'b', key: 'c', op: 'check', ifAbsent: true },
  ]);
  expectTypeOf(all).toEqualTypeOf<[WrittenResult | LostResult, CounterResult | LostResult, CheckedResult]>();
  expect(all).toMatchObject([{ kind: 'written', etag: '"1"' }, { kind: 'written', sum: 5 }, { kind: 'checked' }]);
  const read = await client.getTogether([named]);
  expectTypeOf(read).toEqualTypeOf<[ValueResult | MissingResult]>();
  expect(read).toMatchObject([{ kind: 'missing' }]);
});

describe('after an unknown outcome', () => {
  it.each([UNKNOWN, 'cut' as const])('it is sent again with the same name, and its age', async (first) => {
    const { client, sent } = await nodeWith([first, results(WRITTEN)]);
    await client.transact([PUT]);
    const [one, other] = sent().map(({ headers }) => headers);
    expect(one).toMatchObject({ 'idempotency-key': expect.any(String), 'idempotency-age': '0' });
    expect(other?.['idempotency-key']).toBe(one?.['idempotency-key']);
    expect(Number(other?.['idempotency-age'])).toBeGreaterThan(0);
  });

  it.each([UNKNOWN, 'cut' as const])('a refusal of the retry leaves the outcome unknown', async (first) => {
    const { client } = await nodeWith([first, REFUSED]);
    const error = await client.transact([PUT]).catch((thrown) => thrown);
    expect(error.outcome).toBe('unknown');
    expect(error.code).not.toBe('precondition-failed');
  });
});

it('a refusal names its item, and is not retried', async () => {
  const { client, sent } = await nodeWith([REFUSED]);
  await expect(client.transact([PUT])).rejects.toMatchObject({ item: 0, outcome: 'not_applied' });
  expect(sent()).toHaveLength(1);
});

it('the context of a lost result is a condition too', async () => {
  const { client, sent } = await nodeWith([results({ status: 204, lost: true })]);
  const [{ kind, context }] = await client.transact([PUT]);
  await client.transact([{ ...PUT, context }]);
  expect([kind, sent()[1]?.body]).toEqual(['lost', expect.stringMatching(/ifMatch.+"lost"/)]);
});

it.each([
  [{ ...named, op: 'get' }, 'read with getTogether'],
  [{ ...PUT, idempotencyKey: 'a' }, 'pass it as an option'],
  [{ ...PUT, writeR: 1 }, 'always needs majorities'],
  [{ ...PUT, ifMatch: undefined }, 'expected an ETag'],
  [{ ...PUT, ifNoneMatch: '*' }, 'did you mean "ifAbsent"'],
  [{ ...PUT, bucket: undefined }, 'a bucket is'],
  [{ ...named, op: 'check' }, 'a check needs'],
  [{ ...named, op: 'check', ifMatch: undefined }, 'expected an ETag'],
  [{ ...named, op: 'check', context: 'AQEB' }, 'a check needs'],
  [undefined, 'expected an object'],
])('%j is not sent', async (item, reason) => {
  const { client, sent } = await nodeWith([]);
  const refusal = { item: 1, outcome: 'not_applied', message: expect.stringContaining(reason) };
  await expect(client.transact([{ ...PUT, key: 'first' }, item as TransactionItem])).rejects.toMatchObject(refusal);
  expect(sent()).toEqual([]);
});

it('a quorum is no option', async () => {
  const { client } = await nodeWith([]);
  await expect(client.transact([PUT], { w: 1 } as object)).rejects.toThrow('there is no option "w"');
  await expect(client.getTogether([named], { r: 1 } as object)).rejects.toThrow('there is no option "r"');
});

it('with batch: true, it keeps its place among the calls of each key, with its retries', async () => {
  const missing = results({ status: 404, error: { code: 'not-found' } });
  const { client, sent } = await nodeWith([UNKNOWN, results(WRITTEN, WRITTEN), missing], { batch: true });
  const other = { bucket: 'other', key: 'k' };
  await Promise.all([client.transact([PUT, { ...PUT, ...other }]), client.getTogether([other])]);
  expect(sent().map(({ body }) => body.includes('put'))).toEqual([true, true, false]);
});
