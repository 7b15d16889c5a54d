/** What a back end for orders needs, and the recipes of docs/modelling.md with a crash after each of their requests. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { QuorateClient, UNCHANGED } from '../../../src/quorate.ts';
import { CrashingClient, manualRecipe } from '../support/manual-recipe.ts';
import { RealCluster } from '../support/real-cluster.ts';

let cluster: RealCluster;
let client: QuorateClient;

beforeAll(async () => {
  cluster = await RealCluster.create({ nodes: 3 });
  await cluster.start();
  client = new QuorateClient([cluster.url('n1')]);
  for (const name of ['stock', 'numbers', 'limits', 'players'])
    await client.bucket(name).configure({ conflict: 'linearizable' });
});
afterAll(() => cluster.remove());

const jsonAt = (bucket: string, key: string) =>
  client.get(bucket, key).then((read) => read.kind === 'value' && read.json());

async function post(path: string, body: object) {
  const headers = { 'content-type': 'application/json' };
  const response = await fetch(`${cluster.url('n2')}/v1/${path}`, {
    method: 'POST',
    headers,
    body: JSON.stringify(body),
  });
  return response.json();
}

describe('a counter with bounds', () => {
  it('is a plain value, and a refusal tells it', async () => {
    const counter = client.counter('stock', 'pear');
    expect(await counter.increment(3, { max: 3 })).toBe(3);
    await client.put('stock', 'pear', '1', { ifMatch: (await client.get('stock', 'pear')).etag });
    const refusal = { status: 412, outcome: 'not_applied', present: { value: '1' } };
    await expect(counter.increment(-2, { min: 0 })).rejects.toMatchObject({ problem: refusal });
    expect(await post('types/counter/stock/pear', { increment: 1, max: 1 })).toMatchObject(refusal);
    const sale = (increment: number) =>
      ({ op: 'update', key: 'pear', type: 'counter', operation: { increment, min: 0 } }) as const;
    expect(await client.batch('stock', [sale(-2), sale(-1)])).toMatchObject([
      { error: { problem: refusal } },
      { kind: 'written' },
    ]);
    expect(await counter.get()).toBe(0);
  });

  it.each([
    ['counter/plain', { increment: 1, max: 5 }, 'conditional-unsupported', 'max'],
    ['counter/stock', { increment: 1, min: null }, 'bad-body', 'min'],
    ['counter/stock', { increment: 1, min: 2, max: 1 }, 'bad-body', 'max'],
    ['map/plain', { update: { a: { increment: 1, min: 0 } } }, 'bad-body', 'update.a.min'],
  ])('is refused at %s with %j', async (path, body, code, field) => {
    expect(await post(`types/${path}/k`, body)).toMatchObject({ code, field });
  });
});

describe('keepttl', () => {
  const item = { op: 'update', key: 'window', type: 'counter', operation: { increment: 1 }, ttl: '9h' };
  const expiry = async () => (await fetch(`${cluster.url('n2')}/v1/kv/stock/window`)).headers.get('expires');

  it('keeps the expiry in a request, a batch and a command', async () => {
    await client.counter('stock', 'window').increment(1, { ttl: '1h', keepTtl: true });
    const first = await expiry();
    await post('types/counter/stock/window?keepttl=true&returnvalue=true', item.operation);
    await post('batch/stock', { items: [{ ...item, keepttl: true }] });
    await post('batch/stock?keepttl=true', { items: [item] });
    const command = ['counter', 'stock', 'window', '--increment', '1', '--keep-ttl', '--url', cluster.url('n3')];
    expect(await cluster.end(cluster.run(command))).toMatchObject({ code: 0, stdout: Buffer.from('5\n') });
    expect([first, await expiry()]).toEqual([expect.any(String), first]);
    await post('batch/stock?keepttl=true', { items: [{ ...item, keepttl: false }] });
    expect(await expiry()).not.toBe(first);
  });

  it.each([
    ['types/counter/plain/k?keepttl=true', item.operation, 'conditional-unsupported', 'keepttl'],
    ['types/counter/stock/k?keepttl=1', item.operation, 'bad-parameter', 'keepttl'],
    ['types/set/plain/k?keepttl=true', { add: ['a'] }, 'bad-parameter', 'keepttl'],
    ['batch/stock', { items: [{ ...item, keepttl: 'true' }] }, 'bad-body', 'items.0.keepttl'],
  ])('is refused at %s with %j', async (path, body, code, field) => {
    expect(await post(path, body)).toMatchObject({ code, field });
  });
});

describe('update', () => {
  it('takes at most two rounds for each of many concurrent calls', async () => {
    let rounds = 0;
    const add = () =>
      client.update('stock', 'busy', ([count]) => {
        rounds++;
        return { json: Number(count?.json() ?? 0) + 1 };
      });
    await Promise.all(Array.from({ length: 200 }, add));
    expect(await client.counter('stock', 'busy').get()).toBe(200);
    expect(rounds).toBeLessThanOrEqual(400);
  });

  it('merges more concurrent calls than a key may have siblings', async () => {
    const add = (_: unknown, item: number) =>
      client.update('plain', 'busy', (lists) => ({
        json: [...new Set([...lists.flatMap((list) => list.json()), item])],
      }));
    await Promise.all(Array.from({ length: 200 }, add));
    expect(await jsonAt('plain', 'busy')).toHaveLength(200);
  });

  it('gives up after its attempts', async () => {
    const overtaken = () =>
      client
        .counter('stock', 'lost')
        .increment()
        .then(() => 'mine');
    await expect(client.update('stock', 'lost', overtaken, { attempts: 2 })).rejects.toThrow(
      'raise the option attempts',
    );
    expect(await client.counter('stock', 'lost').get()).toBe(2);
  });

  it.each(['stock', 'plain'])('can leave a key in %s as it is', async (bucket) => {
    await client.put(bucket, 'kept', 'v');
    const etag = async () => (await fetch(`${cluster.url('n2')}/v1/kv/${bucket}/kept`)).headers.get('etag');
    const before = String(await etag());
    expect(await client.update(bucket, 'kept', () => UNCHANGED)).toMatchObject({ kind: 'value' });
    expect(await etag()).toBe(before);
  });
});

describe('a POST with a prefix', () => {
  it('chooses a key that begins with it, and the same one for a retry', async () => {
    const send = (idempotencyKey?: string) => client.post('chat~room', 'hi', { prefix: 'röom 7/', idempotencyKey });
    const keys = [await send(), await send('a'), await send('a')].map(({ key }) => key);
    expect(keys).toEqual([expect.stringMatching(/^röom 7\/\w{26}$/), keys[2], keys[1]]);
    expect((await client.list('chat~room', { prefix: 'röom 7/' })).keys).toEqual(keys.slice(0, 2).sort());
  });

  it.each(['a/../', 'x'.repeat(999)])('is refused if no key could begin so', async (prefix) => {
    expect(await post(`kv/plain?prefix=${prefix}`, {})).toMatchObject({ code: 'bad-parameter', field: 'prefix' });
  });
});

/** The functions of a recipe, for a program that ends after so many requests. */
const recipe = (name: string, requests = Infinity) =>
  manualRecipe(name, new CrashingClient(cluster.url('n3'), requests));

describe('a rate limit', () => {
  it('admits its maximum of concurrent requests, which do not extend the window', async () => {
    const { isAllowed } = recipe('limit');
    const expiry = () => client.get('limits', 'ada').then((read) => read.kind === 'value' && read.expires);
    await isAllowed('ada', 5, '1h');
    const end = await expiry();
    const allowed = await Promise.all(Array.from({ length: 9 }, () => isAllowed('ada', 5, '2h')));
    expect(allowed.filter(Boolean)).toHaveLength(4);
    expect(await expiry()).toBe(end);
  });

  it('admits requests again in the next window', async () => {
    const { isAllowed } = recipe('limit');
    await isAllowed('bob', 1, '1s');
    await expect.poll(() => isAllowed('bob', 1, '1s'), { timeout: 20_000 }).toBe(true);
  });
});

it('a leaderboard has the best score of each player', async () => {
  const { record, top } = recipe('leaderboard');
  const results = Object.entries({ ada: [9, 100], bob: [20, 99, 99], 17: [30], eve: [5] });
  await Promise.all(results.flatMap(([player, scores]) => scores.map((score) => record('chess', player, score))));
  await record('chess960', 'eve', 1000);
  expect((await top('chess', 3)).join(' ')).toBe('ada,100 bob,99 17,30');
});

describe('after a crash', () => {
  it('a repeated purchase is paid once', async () => {
    await client.put('players', 'ada', { json: { state: 'active', gold: 50, items: [] } });
    await expect(recipe('shop', 1).buy('ada', 'sword', 30, 'a')).rejects.toThrow('crash');
    const { buy } = recipe('shop');
    expect([await buy('ada', 'sword', 30, 'a'), await buy('ada', 'axe', 30, 'b')]).toEqual(['bought', 'too expensive']);
    await client.merge('players', 'ada', { state: 'banned' });
    expect(await buy('ada', 'cup', 1, 'c')).toBe('not active');
    expect(await jsonAt('players', 'ada')).toEqual({ state: 'banned', gold: 20, items: ['sword'] });
  });

  it('a repeated request gets its own sequential number', async () => {
    await expect(recipe('numbers', 1).nextNumber('invoices', 'a')).rejects.toThrow('crash');
    const { nextNumber } = recipe('numbers');
    const others = await Promise.all(['b', 'c', 'd'].map((id) => nextNumber('invoices', id)));
    expect([await nextNumber('invoices', 'a'), ...others.sort()]).toEqual([1, 2, 3, 4]);
  });
});
