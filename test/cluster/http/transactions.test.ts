/** Transactions on real nodes: through the Node client and the command line, and the recipes of docs/transactions.md. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { QuorateClient, type TransactionItem } from '../../../src/quorate.ts';
import { quorate } from '../../support/command-line.ts';
import { CrashingClient, manualRecipe, PausingClient } from '../support/manual-recipe.ts';
import { RealCluster } from '../support/real-cluster.ts';

let cluster: RealCluster;
let client: QuorateClient;

const BUCKETS = [
  'a',
  'b',
  'gone',
  'wallets',
  'ledger',
  'accounts',
  'emails',
  'members',
  'members~city',
  'purchases',
  'outbox',
];

beforeAll(async () => {
  cluster = await RealCluster.create({ settings: 'partitions: 16', timeouts: { slow: '1ms' } });
  await cluster.start();
  client = new QuorateClient([cluster.url('n1')]);
  for (const name of BUCKETS) await client.bucket(name).configure({ conflict: 'linearizable' });
});
afterAll(() => cluster.remove());

const add = (bucket: string, key: string, increment: number) =>
  ({ bucket, key, op: 'update', type: 'counter', operation: { increment, min: 0 } }) as const;

async function textsOf(bucket: string, ...keys: readonly string[]) {
  const reads = await client.getTogether(keys.map((key) => ({ bucket, key })));
  return reads.map((read) => (read.kind === 'value' ? read.text() : undefined));
}

describe('the Node client', () => {
  it('applies every kind of item, and returns what single reads then show', async () => {
    for (const key of ['patched', 'merged', 'deleted', 'checked'])
      await client.put('a', key, { json: { n: 1 } }, { ttl: '1h' });
    const results = await client.transact([
      {
        bucket: 'b',
        key: 'bytes',
        op: 'put',
        value: new Blob([Buffer.of(255)]),
        meta: { by: 'ann' },
        ttl: '1h',
        ifAbsent: true,
      },
      { bucket: 'a', key: 'patched', op: 'patch', patch: [{ op: 'increment', path: '/n', value: 2 }] },
      { bucket: 'a', key: 'merged', op: 'merge', patch: { m: true }, expires: 'never' },
      { ...add('b', 'counted', 5), ifAbsent: true },
      { bucket: 'a', key: 'deleted', op: 'delete', ifMatch: '*' },
      { bucket: 'a', key: 'checked', op: 'check', context: (await client.get('a', 'checked')).context },
    ]);
    expect(results.map(({ kind }) => kind)).toEqual([...Array(5).fill('written'), 'checked']);
    expect(results[3].sum).toBe(5);
    const keys = ['b/bytes', 'a/patched', 'a/merged', 'b/counted', 'a/deleted'].map((path) => ({
      bucket: path.slice(0, 1),
      key: path.slice(2),
    }));
    const together = await client.getTogether(keys);
    for (const [index, { bucket, key }] of keys.entries()) {
      const { facts: _, ...single } = await client.get(bucket, key);
      expect(together[index]).toMatchObject(single);
      expect(Object(results[index]).etag).toBe(single.etag);
      expect(Object(results[index]).fence).toBe(single.fence);
    }
    expect(together[0]).toMatchObject({ value: Uint8Array.of(255), meta: { by: 'ann' } });
    expect(together.map(({ expires }) => expires !== undefined)).toEqual([true, true, false, false, false]);
    expect(await textsOf('a', 'patched', 'merged', 'deleted')).toEqual(['{"n":3}', '{"n":1,"m":true}', undefined]);
  });

  it.each<[TransactionItem, object]>([
    [add('a', 'three', -4), { code: 'precondition-failed', present: { value: '3' } }],
    [{ bucket: 'a', key: 'three', op: 'check', ifAbsent: true }, { code: 'precondition-failed' }],
    [
      { bucket: 'a', key: 'three', op: 'patch', patch: [{ op: 'test', path: '', value: 4 }] },
      { code: 'patch-failed', operation: 0 },
    ],
    [{ bucket: 'a', key: 'none', op: 'merge', patch: {} }, { code: 'not-found' }],
    [
      { bucket: 'ordinary', key: 'k', op: 'put', value: 'v', ifAbsent: true },
      { status: 400, detail: expect.stringContaining('ordinary is not linearizable') },
    ],
    [
      { bucket: 'a', key: 'k', op: 'delete', context: 'AQEB' },
      { status: 400, field: 'items.1.context' },
    ],
  ])('changes nothing if %j fails', async (item, problem) => {
    await client.put('a', 'three', '3');
    const refused = client.transact([{ bucket: 'b', key: 'never', op: 'put', value: 'v' }, item]);
    await expect(refused).rejects.toMatchObject({ item: 1, outcome: 'not_applied', problem });
    expect(await textsOf('b', 'never')).toEqual([undefined]);
  });

  it('writes and reads 100 keys with 4 MiB, and reads no more', async () => {
    const keys = Array.from({ length: 100 }, (_, i) => ({ bucket: 'b', key: `large/${i}` }));
    await client.transact(keys.map((one) => ({ ...one, op: 'put', value: Buffer.alloc(41_943, 1) })));
    expect((await client.getTogether(keys)).map((read) => read.kind === 'value' && read.value.length)).toEqual(
      keys.map(() => 41_943),
    );
    await client.put('b', 'large/0', Buffer.alloc(50_000));
    await expect(client.getTogether(keys)).rejects.toMatchObject({ code: 'value-too-large' });
  });

  it('gets the first results of a repetition at another node, as far as their buckets are left', async () => {
    const [items, options] = [[add('a', 'once', 1), add('gone', 'once', 1)], { idempotencyKey: 'once' }];
    const other = new QuorateClient([cluster.url('n2')]);
    const etags = (await client.transact(items, options)).map(({ etag }) => etag);
    await client.counter('a', 'once').increment(10);
    expect(await other.transact(items, options)).toMatchObject(etags.map((etag) => ({ etag, sum: 1 })));
    await expect(other.transact([add('a', 'once', 2)], options)).rejects.toMatchObject({
      code: 'idempotency-mismatch',
    });
    await client.bucket('gone').delete();
    expect(await other.transact(items, options)).toMatchObject([{ sum: 1 }, { kind: 'lost' }]);
    expect(await textsOf('a', 'once')).toEqual(['11']);
  });
});

it("operators see transactions in a node's log, metrics and slowest requests", async () => {
  await client.transact([add('a', 'seen', 1), add('b', 'seen', 1)]);
  expect(cluster.process('n1').stderr).toMatch(/"items":\d+.*"slow transaction"/);
  expect(await (await fetch(`${cluster.url('n1')}/metrics`)).text()).toMatch(
    /^quorate_transaction_attempts_total\S* [1-9]/m,
  );
  expect((await client.requests()).slowBulk.map(({ kind }) => kind)).toContain('transaction');
  expect((await client.top()).buckets.map(({ bucket }) => bucket)).not.toContain('#transactions');
  expect(JSON.stringify(await client.buckets())).not.toContain('#transactions');
});

describe('quorate transact', () => {
  const run = async (input: string, ...args: readonly string[]) => {
    const { code, stdout, stderr } = await quorate(['transact', ...args, '--url', cluster.url('n3')], input);
    return { code, stdout: String(stdout), stderr };
  };

  it('reads a list or a request, from standard input or a file', async () => {
    const [items, file] = [[add('a', 'typed', 2)], join(cluster.folder, 'items.json')];
    writeFileSync(file, `\ufeff${JSON.stringify({ items })}`);
    const first = await run(JSON.stringify(items), '--idempotency-key', 'typed');
    expect(first).toMatchObject({ code: 0, stdout: expect.stringMatching(/"sum":2\}\]\}\n$/) });
    expect(await run('', file, '--idempotency-key', 'typed')).toEqual(first);
    expect((await run('', file)).stdout).toContain('"sum":4');
    expect((await run('[{"bucket":"a","key":"typed","op":"get"}]')).stdout).toContain('"value":"4"');
  });

  it.each([
    [JSON.stringify([add('a', 'empty', -1)]), 6, 'item 0'],
    ['[{"bucket":"a","key":"k","op":"set"}]', 1, 'items.0.op'],
    ['[7]', 1, 'items.0: expected an object'],
    ['', 2, 'stdin: expected a JSON list'],
    ['{"op":"put"}', 2, 'stdin: expected a JSON list'],
  ])('exits for %s with %i', async (input, code, words) => {
    expect(await run(input)).toEqual({ code, stdout: '', stderr: expect.stringContaining(words) });
  });
});

const recipe = (name: string, requests = Infinity) =>
  manualRecipe(name, new CrashingClient(cluster.url('n3'), requests));
const paused = (name: string, requests: number, meanwhile: () => Promise<unknown>) =>
  manualRecipe(name, new PausingClient(cluster.url('n2'), requests, meanwhile));

describe('a transfer', () => {
  it('is paid once after a crash, even if the money has run out since', async () => {
    await client.put('wallets', 'ada', '30');
    await expect(recipe('transfer', 1).transfer('first', 'ada', 'bob', 20)).rejects.toThrow('crash');
    const { transfer } = recipe('transfer');
    expect([await transfer('first', 'ada', 'bob', 20), await transfer('second', 'ada', 'bob', 20)]).toEqual([
      true,
      false,
    ]);
    await expect(transfer('third', 'ada', 'bob', -1)).rejects.toThrow('above 0');
    expect(await textsOf('wallets', 'ada', 'bob')).toEqual(['10', '20']);
  });

  it('spends exactly the balance among concurrent ones, each with its entry', async () => {
    await client.put('wallets', 'eve', '10');
    const ids = Array.from({ length: 16 }, (_, i) => `race/${i}`);
    const paid = await Promise.all(ids.map((id) => recipe('transfer').transfer(id, 'eve', 'joe', 1)));
    expect(await textsOf('wallets', 'eve', 'joe')).toEqual(['0', '10']);
    expect((await client.list('ledger', { prefix: 'race/' })).keys).toEqual(ids.filter((_, i) => paid[i]).sort());
  });
});

describe('a unique address', () => {
  async function scene(name: string) {
    const [ada = '', bob = '', old, wanted, other] = ['ada', 'bob', 'old', 'wanted', 'other'].map(
      (one) => `${name}/${one}`,
    );
    for (const id of [ada, bob]) await client.put('accounts', id, { json: {} });
    await recipe('emails').setEmail(ada, old);
    /** The addresses of both accounts, which must be exactly those that are claimed. */
    const held = async () => {
      const emails = (await textsOf('accounts', ada, bob)).map((text) => JSON.parse(String(text)).email);
      expect((await client.list('emails', { prefix: `${name}/` })).keys).toEqual(emails.filter(Boolean).sort());
      return emails;
    };
    return { ada, bob, old, wanted, other, held };
  }

  it.each([1, 2])('blocks no address after a crash at request %i, and can be set again', async (at) => {
    const { ada, old, wanted, held } = await scene(`crash-${at}`);
    await expect(recipe('emails', at).setEmail(ada, wanted)).rejects.toThrow('crash');
    expect(await held()).toEqual([at === 1 ? old : wanted, undefined]);
    expect([await recipe('emails').setEmail(ada, wanted), await held()]).toEqual([true, [wanted, undefined]]);
  });

  it('goes to a rival that comes between the read and the transaction', async () => {
    const { ada, bob, old, wanted, held } = await scene('rival');
    expect(await paused('emails', 1, () => recipe('emails').setEmail(bob, wanted)).setEmail(ada, wanted)).toBe(false);
    expect(await held()).toEqual([old, wanted]);
  });

  it('releases an address that its account has got meanwhile', async () => {
    const { ada, wanted, other, held } = await scene('twice');
    expect(await paused('emails', 1, () => recipe('emails').setEmail(ada, other)).setEmail(ada, wanted)).toBe(true);
    expect(await held()).toEqual([wanted, undefined]);
  });
});

it('an index has one entry for a user, after crashes and concurrent moves', async () => {
  const { save, livingIn } = recipe('users');
  const cities = ['Rome', 'Oslo/Norway', 'Lima', 'Kyiv'];
  const found = async () => (await Promise.all(cities.map((city) => livingIn(city)))).flat();
  const [rome, oslo, lima, kyiv] = cities.map((city) => ({ id: 'ada', city }));
  await Promise.all([rome, oslo, lima].map((user) => save(user)));
  expect(await found()).toEqual([JSON.parse(String(await textsOf('members', 'ada')))]);
  await paused('users', 1, () => save(kyiv)).save(rome);
  expect(await found()).toEqual([rome]);
  await expect(recipe('users', 2).save(oslo)).rejects.toThrow('crash');
  expect(await found()).toEqual([oslo]);
});

it('an outbox publishes each order, and one again only after a crash of its relay', async () => {
  const { placeOrder, relay } = recipe('outbox');
  const published: string[] = [];
  const publish = (id: string, { order }: { order: string }) => published.push(`${id} ${order}`);
  await expect(recipe('outbox', 1).placeOrder('1', 'tea')).rejects.toThrow('crash');
  await placeOrder('2', 'jam');
  await expect(
    relay((...message: Parameters<typeof publish>) => publish(...message) && Promise.reject(new Error('crash'))),
  ).rejects.toThrow('crash');
  await relay(publish);
  await placeOrder('1', 'tea');
  await relay(publish);
  expect(published).toEqual(['1 tea', '1 tea', '2 jam']);
});
