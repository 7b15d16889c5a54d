/** What a back end for orders needs, and the recipes of docs/modelling.md with a crash after each of their requests. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { QuorateClient, UNCHANGED } from '../../../src/quorate.ts';
import { modellingRecipe, recipeCode } from '../support/modelling-recipe.ts';
import { RealCluster } from '../support/real-cluster.ts';

let cluster: RealCluster;
let client: QuorateClient;

beforeAll(async () => {
  cluster = await RealCluster.create({ nodes: 3 });
  await cluster.start();
  client = new QuorateClient([cluster.url('n1')]);
  for (const name of ['stock', 'goods', 'purchases', 'numbers', 'limits', 'players', 'accounts', 'emails'])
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

/** The functions of a recipe, for a program that ends after so many requests, or pauses there for `meanwhile`. */
function recipe(name: string, requests = Infinity, meanwhile?: () => Promise<unknown>) {
  return modellingRecipe(name, meanwhile ? new PausingClient(requests, meanwhile) : new CrashingClient(requests));
}

class CrashingClient extends QuorateClient {
  constructor(requests: number) {
    super([cluster.url('n3')]);
    const send = this.calls.send.bind(this.calls);
    let left = requests;
    this.calls.send = async (...call) => {
      const response = left > 0 ? await send(...call) : undefined;
      if (--left <= 0 || response === undefined) throw new Error('crash');
      return response;
    };
  }
}

class PausingClient extends QuorateClient {
  constructor(requests: number, meanwhile: () => Promise<unknown>) {
    super([cluster.url('n3')]);
    const send = this.calls.send.bind(this.calls);
    let left = requests;
    this.calls.send = async (...call) => {
      const response = await send(...call);
      if (--left === 0) await meanwhile();
      return response;
    };
  }
}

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

  it.each([
    [1, 'old'],
    [2, 'new'],
  ])('at request %i, a look-up finds the user only by the %s city', async (at, current) => {
    const { save, livingIn } = recipe('users');
    await save({ id: `ada-${at}`, city: `old/${at}` });
    await expect(recipe('users', at).save({ id: `ada-${at}`, city: `new/${at}` })).rejects.toThrow('crash');
    const found = [...(await livingIn(`old/${at}`)), ...(await livingIn(`new/${at}`))];
    expect(found).toEqual([{ id: `ada-${at}`, city: `${current}/${at}` }]);
  });
});

describe('a checkout', () => {
  /** The post; for each of two items a read, a look at an earlier purchase, and a write; the confirmation. */
  const REQUESTS = 8;
  const points = Array.from({ length: REQUESTS }, (_, i) => i + 1);

  /** Three of each item are left. The cup has the hold of a sale, and the tea that of an abandoned purchase. */
  async function scene(name: string) {
    const [cup, tea] = [`${name}/cup`, `${name}/tea`];
    const { reserve, confirm, available } = recipe('checkout');
    await client.put('goods', cup, { json: { free: 4, holds: {} } });
    await client.put('goods', tea, { json: { free: 3, holds: {} } });
    await confirm(await reserve({ [cup]: 1 }));
    await client.delete('purchases', await reserve({ [tea]: 3 }));
    const buy = async (program = recipe('checkout'), ttl = '5m'): Promise<boolean> => {
      const id = await program.reserve({ [tea]: 2, [cup]: 2 }, ttl);
      return id !== undefined && program.confirm(id);
    };
    /** The purchases of both items that exist now. */
    const purchases = async () => {
      const { entries } = await client.list('purchases', { values: true });
      return entries.filter(({ siblings }) => siblings.some((one) => tea in Object(one.json()))).map(({ key }) => key);
    };
    return { cup, tea, buy, purchases, left: () => Promise.all([available(cup), available(tea)]) };
  }

  it('has at most 50 lines, and takes no more requests than are tried here', async () => {
    expect(recipeCode('checkout').trimEnd().split('\n').length).toBeLessThanOrEqual(50);
    const { buy, left } = await scene('whole');
    expect(await buy(recipe('checkout', REQUESTS + 1))).toBe(true);
    expect(await left()).toEqual([1, 1]);
  });

  it.each(points.slice(0, -1))('frees all items after a crash at request %i', async (at) => {
    const { buy, left, purchases } = await scene(`crash-${at}`);
    await expect(buy(recipe('checkout', at), '1s')).rejects.toThrow('crash');
    await expect.poll(purchases, { timeout: 20_000 }).toEqual([]);
    await expect.poll(left, { timeout: 20_000 }).toEqual([3, 3]);
    expect([await buy(), await buy(), await left()]).toEqual([true, false, [1, 1]]);
  });

  it('has sold once after a crash at its confirmation, which can be repeated', async () => {
    const { buy, left, purchases } = await scene('confirmed');
    await expect(buy(recipe('checkout', REQUESTS))).rejects.toThrow('crash');
    expect(await Promise.all((await purchases()).map((id) => recipe('checkout').confirm(id)))).toEqual([true]);
    expect([await buy(), await left()]).toEqual([false, [1, 1]]);
  });

  it.each(points)('sells to one buyer if a rival comes during a pause at request %i', async (at) => {
    const { buy, left } = await scene(`pause-${at}`);
    let hasRivalWon = false;
    const rival = async () => {
      hasRivalWon = await buy();
    };
    expect(await buy(recipe('checkout', at, rival))).toBe(!hasRivalWon);
    expect(await left()).toEqual([1, 1]);
  });

  it.each(points.slice(0, -1))('sells nothing if it expires during a pause at request %i', async (at) => {
    const { buy, left, purchases } = await scene(`late-${at}`);
    const rival = async () => {
      for (const id of await purchases()) await client.touch('purchases', id, { ttl: '1s' });
      await expect.poll(purchases, { timeout: 20_000 }).toEqual([]);
      await expect.poll(() => buy(), { timeout: 20_000 }).toBe(true);
    };
    expect(await buy(recipe('checkout', at, rival))).toBe(false);
    expect(await left()).toEqual([1, 1]);
  });

  it('sells exactly the stock to concurrent buyers, and more after a restock', async () => {
    const { cup, tea, buy, left } = await scene('race');
    for (const item of [cup, tea]) await client.patch('goods', item, [{ op: 'increment', path: '/free', value: 5 }]);
    expect((await Promise.all(Array.from({ length: 8 }, () => buy()))).filter(Boolean)).toHaveLength(4);
    expect(await left()).toEqual([0, 0]);
  });

  it('holds nothing if one item is short or unknown, or a count is wrong', async () => {
    const { cup, tea, left } = await scene('short');
    const { reserve } = recipe('checkout');
    expect([await reserve({ [cup]: 1, [tea]: 4 }), await reserve({ [cup]: 1, unknown: 1 })]).toEqual([
      undefined,
      undefined,
    ]);
    await expect(reserve({ [cup]: -1 })).rejects.toThrow('whole numbers above 0');
    expect(await left()).toEqual([3, 3]);
  });
});

describe('a unique value that can change', () => {
  /** The requests of a change that must first remove an abandoned claim, and releases an old address. */
  const REQUESTS = 10;
  const points = Array.from({ length: REQUESTS }, (_, i) => i + 1);

  /** Ada has an old address, and Eve has crashed just after she claimed the wanted one. */
  async function scene(name: string) {
    const [ada, bob, eve, old, wanted] = ['ada', 'bob', 'eve', 'old', 'wanted'].map((one) => `${name}/${one}`);
    const ids = [ada, bob, eve].map(String);
    await Promise.all(ids.map((id) => client.put('accounts', id, { json: {} })));
    await recipe('emails').setEmail(ada, old);
    await expect(recipe('emails', 3).setEmail(eve, wanted)).rejects.toThrow('crash');
    const held = async () =>
      (await Promise.all(ids.map((id) => jsonAt('accounts', id)))).map((one) => Object(one).email);
    /** Exactly the addresses that accounts have are claimed, so none is held twice. */
    const expectSwept = async () => {
      await recipe('emails').sweep();
      const { keys } = await client.list('emails', { prefix: `${name}/` });
      expect(keys).toEqual((await held()).filter(Boolean).sort());
      await Promise.all(ids.map((id) => client.delete('accounts', id)));
      await recipe('emails').sweep();
      expect((await client.list('emails')).keys).toEqual([]);
    };
    return { ada, bob, eve, old, wanted, held, expectSwept };
  }

  it('takes no more requests than are tried here', async () => {
    const { ada, wanted, expectSwept } = await scene('whole');
    expect(await recipe('emails', REQUESTS + 1).setEmail(ada, wanted)).toBe(true);
    await expectSwept();
  });

  it.each(points)('blocks no address after a crash at request %i', async (at) => {
    const { ada, bob, eve, old, wanted, held, expectSwept } = await scene(`crash-${at}`);
    await expect(recipe('emails', at).setEmail(ada, wanted)).rejects.toThrow('crash');
    const hasChanged = (await held())[0] === wanted;
    const { setEmail } = recipe('emails');
    expect([await setEmail(bob, wanted), await setEmail(eve, old)]).toEqual([!hasChanged, hasChanged]);
    expect(await held()).toEqual(hasChanged ? [wanted, undefined, old] : [old, wanted, undefined]);
    await expectSwept();
  });

  it.each(points)('leaves no claim that a sweep would miss after a crash at request %i', async (at) => {
    const { ada, wanted, expectSwept } = await scene(`swept-${at}`);
    await expect(recipe('emails', at).setEmail(ada, wanted)).rejects.toThrow('crash');
    await expectSwept();
  });

  it.each(points)('goes to one account if a rival comes during a pause at request %i', async (at) => {
    const { ada, bob, wanted, held, expectSwept } = await scene(`pause-${at}`);
    let hasBobWon = false;
    const rival = async () => {
      hasBobWon = await recipe('emails').setEmail(bob, wanted);
    };
    const hasAdaWon = await recipe('emails', at, rival).setEmail(ada, wanted);
    expect((await held()).map((email) => email === wanted)).toEqual([hasAdaWon, hasBobWon, false]);
    expect(hasAdaWon).toBe(!hasBobWon);
    await expectSwept();
  });

  it('goes to one of several concurrent accounts', async () => {
    const { ada, bob, eve, wanted, expectSwept } = await scene('race');
    const won = await Promise.all([ada, bob, eve].map((id) => recipe('emails').setEmail(id, wanted)));
    expect(won.filter(Boolean)).toHaveLength(1);
    await expectSwept();
  });
});
