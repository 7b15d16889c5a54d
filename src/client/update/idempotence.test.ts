import { randomUUID } from 'node:crypto';
import { describe, expect, it, onTestFinished } from 'vitest';
import { startHttp } from '../../../test/support/http-server.ts';
import { MemoryNodeApi } from '../../../test/support/memory-node-api.ts';
import { QuorateClient } from '../quorate-client.ts';
import type { Content } from '../values/results.ts';
import { DELETE, UNCHANGED, type UpdateFunction, valuesOf } from './update-key.ts';

/** A key with these documents as its siblings. */
async function keyWith(...documents: readonly unknown[]) {
  const http = await startHttp(new MemoryNodeApi());
  onTestFinished(() => http.server.close());
  const client = new QuorateClient([`127.0.0.1:${http.port}`]);
  const { context } = await client.put('b', 'k', 'first');
  for (const json of documents) await client.put('b', 'k', { json }, { context });
  return {
    client,
    context,
    update: (next: UpdateFunction) => client.update('b', 'k', next),
    /** Another client writes `json` between the update's first read and its write. */
    async updateBeside(json: unknown, next: UpdateFunction) {
      const read = await client.get('b', 'k');
      let other: Promise<unknown> | undefined;
      return client.update('b', 'k', async (values) => {
        other ??= client.put('b', 'k', { json }, { context: read.context });
        await other;
        return next(values);
      });
    },
    stored: async () => valuesOf(await client.get('b', 'k')).map((value) => value.json()),
  };
}

type Values = readonly Content[];
const highest = (values: Values): number => Math.max(...values.map((value) => value.json<number>()));
const itemsOf = (carts: Values) => [...new Set(carts.flatMap((cart) => cart.json<{ items: string[] }>().items))];
const withTea = (carts: Values) => [...new Set([...itemsOf(carts), 'tea'])];
const CARTS = [{ items: ['milk'] }, { items: ['eggs'] }];
let ticks = 0;

function spendOrThrow(values: Values): number {
  if (highest(values) < 50) throw new Error('too few coins');
  return highest(values) - 50;
}

it('the function gets its own result with the metadata of the call', async () => {
  const { client, stored } = await keyWith(1, 2);
  const inCents = (all: Values) => Math.max(...all.map((one) => one.json<number>() * (one.meta.unit ? 1 : 100)));
  await client.update('b', 'k', inCents, { meta: { unit: 'cent' } });
  expect(await stored()).toEqual([200]);
});

it('metadata of siblings that is too large together is refused with the remedy', async () => {
  const { client, context } = await keyWith();
  for (const name of ['a', 'b']) await client.put('b', 'k', name, { context, meta: { [name]: 'x'.repeat(1200) } });
  await expect(client.update('b', 'k', () => 'merged')).rejects.toThrow(/over 2048 bytes.*keep: false/);
  await client.update('b', 'k', () => 'merged', { keep: false });
});

describe('an update whose function is not idempotent', () => {
  it.each([[[2]], [[2, 3]]])('writes nothing although its calls %j fail', async (failing) => {
    const key = await keyWith(1, 2);
    let calls = 0;
    const next = (all: Values): number => {
      if (failing.includes(++calls)) throw new Error('rate limit');
      return highest(all) + 10;
    };
    await expect(key.update(next)).rejects.toThrow(/rate limit|not idempotent/);
    expect(await key.stored()).toEqual([1, 2]);
  });

  it.each<[string, readonly unknown[], UpdateFunction]>([
    ['adds to a number', [1, 2], (all) => highest(all) + 10],
    [
      'does so beside a time',
      [1, 2],
      ([one]) => ({ json: { at: ticks++, sum: (one?.json<{ sum?: number }>().sum ?? 0) + 1 } }),
    ],
    ['does so in a Blob', [1, 2], (all) => new Blob([String(highest(all) + 1)])],
    ['appends a new id', CARTS, (all) => ({ json: { items: [...itemsOf(all), randomUUID()] } })],
    ['appends an empty object', [[], [1]], ([one]) => ({ json: [...(one?.json<object[]>() ?? []), {}] })],
    ['counts down to a delete', [1, 2], (all) => (highest(all) > 1 ? highest(all) - 1 : DELETE)],
  ])('writes nothing over siblings if it %s', async (_, documents, next) => {
    const key = await keyWith(...documents);
    const message = expect.stringMatching(/Nothing was written.*context.*linearizable.*counter/);
    await expect(key.update(next)).rejects.toMatchObject({ code: 'not-idempotent', outcome: 'not_applied', message });
    expect(await key.stored()).toEqual(documents);
  });

  it.each<[string, UpdateFunction]>([
    ['has no bound', (all) => highest(all) - 50],
    ['stops at a bound', (all) => Math.max(0, highest(all) - 50)],
    ['declines at a bound', (all) => (highest(all) < 50 ? UNCHANGED : highest(all) - 50)],
    ['throws at a bound', spendOrThrow],
    ['deletes at a bound', (all) => (highest(all) > 50 ? highest(all) - 50 : DELETE)],
  ])('is not applied to its own result if it %s', async (_, next) => {
    const key = await keyWith(100);
    const message = expect.stringContaining('Its earlier result was stored');
    await expect(key.updateBeside(7, next)).rejects.toMatchObject({
      code: 'not-idempotent',
      outcome: 'unknown',
      message,
    });
    expect(await key.stored()).toEqual([7, 50]);
  });

  it('is called once, and applied, if nothing interferes', async () => {
    const key = await keyWith(100);
    let calls = 0;
    await key.update((all) => highest(all) + 10 + calls++);
    expect([calls, await key.stored()]).toEqual([1, [110]]);
  });
});

describe.each<[string, UpdateFunction]>([
  ['nothing else', (all) => ({ json: { items: withTea(all) } })],
  ['a time and an id', (all) => ({ json: { items: withTea(all), at: ticks++, id: randomUUID() } })],
  ['a time, as text', (all) => JSON.stringify({ items: withTea(all), at: ticks++ })],
  ['a time that rarely changes', (all) => ({ json: { items: withTea(all), at: Math.floor(ticks++ / 3) } })],
  [
    'nothing if it has no work',
    (all) => (all.length === 1 && itemsOf(all).includes('tea') ? UNCHANGED : { json: { items: withTea(all) } }),
  ],
])('an update that merges, and writes %s', (_, next) => {
  const merged = [expect.objectContaining({ items: expect.arrayContaining(['milk', 'eggs', 'tea']) })];

  it('replaces siblings', async () => {
    const key = await keyWith(...CARTS);
    await key.update(next);
    expect(await key.stored()).toEqual(merged);
  });

  it('merges its own result with a concurrent one', async () => {
    const key = await keyWith(CARTS[0]);
    await key.updateBeside(CARTS[1], next);
    expect(await key.stored()).toEqual(merged);
  });
});
