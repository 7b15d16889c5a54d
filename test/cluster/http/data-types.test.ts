/** Counters, sets and maps as programs and shells use them. Real processes. */
import { beforeAll, describe, expect, it } from 'vitest';
import { QuorateClient } from '../../../src/client/quorate-client.ts';
import type { LocalCluster } from '../../../src/testing/local-cluster.ts';
import { quorate } from '../../support/command-line.ts';
import { sharedCluster } from '../support/shared-cluster.ts';

let cluster: LocalCluster;
/** One for each node. */
let clients: readonly QuorateClient[];
let client: QuorateClient;

beforeAll(async () => {
  cluster = await sharedCluster();
  clients = cluster.ids.map((id) => new QuorateClient([cluster.url(id)]));
  client = new QuorateClient(cluster.ids.map((id) => cluster.url(id)));
});

describe('the client', () => {
  it('counts what all nodes are told at once', async () => {
    expect(await client.counter('types', 'hits').get()).toBe(0);
    await Promise.all(
      Array.from({ length: 30 }, (_, i) => clients[i % clients.length]?.counter('types', 'hits').increment(i)),
    );
    expect(await client.counter('types', 'hits').get()).toBe(435);
    expect(await client.counter('types', 'hits').increment(-435)).toBe(0);
    await expect(client.counter('types', 'hits').increment(0.5)).rejects.toMatchObject({ code: 'bad-body' });
  });

  it('counts an operation once that comes again under its name', async () => {
    const options = { idempotencyKey: 'order-7' };
    for (const each of clients) await each.counter('types', 'orders').increment(1, options);
    expect(await client.counter('types', 'orders').get()).toBe(1);
  });

  it('changes many in one batch', async () => {
    const results = await client.batch('types', [
      { op: 'update', key: 'batch', type: 'set', operation: { add: ['x', 'y'] }, ttl: '1h' },
      { op: 'update', key: 'batch', type: 'set', operation: { remove: ['x'] }, idempotencyKey: 'r1' },
      { op: 'update', key: 'batch', type: 'counter', operation: { increment: 1 } },
    ]);
    expect(results.map((one) => (one.kind === 'failed' ? one.error.code : one.kind))).toEqual([
      'written',
      'written',
      'wrong-type',
    ]);
    expect(await client.set('types', 'batch').get()).toEqual(new Set(['y']));
  });

  it('keeps what was added to a set since the removal read it', async () => {
    const set = client.set('types', 'cart');
    expect(await set.get()).toEqual(new Set());
    await set.add(['milk', 'tea']);
    expect(await set.get()).toEqual(new Set(['milk', 'tea']));
    await client.set('types', 'cart').add(['milk', 'eggs']);
    await set.remove(['milk', 'tea']);
    expect(await set.get()).toEqual(new Set(['milk', 'eggs']));
    await set.add('tea');
    await set.remove('tea');
    await set.remove('milk');
    expect(await set.get()).toEqual(new Set(['eggs']));
  });

  it('merges a map field by field', async () => {
    interface User {
      readonly name: string;
      readonly visits: number;
      readonly tags: readonly string[];
      readonly address: { readonly city: string };
    }
    const user = client.map<User>('types', 'ada');
    expect(await user.get()).toEqual({});
    await user.update({ name: 'Ada', visits: { increment: 2 }, address: { assign: { city: 'London' } } });
    await Promise.all(
      clients.map((each, i) => each.map('types', 'ada').update({ visits: { increment: 1 }, tags: { add: [`t${i}`] } })),
    );
    await user.update({ tags: { remove: ['t1'] } });
    const { visits, tags } = await user.get();
    expect([visits, tags]).toEqual([5, ['t0', 't2']]);
    await user.remove(['tags', 'visits']);
    expect(await user.get()).toEqual({ name: 'Ada', address: { city: 'London' } });
    await expect(client.counter('types', 'ada').increment()).rejects.toMatchObject({ code: 'wrong-type' });
  });
});

describe('the command line', () => {
  const run = async (...args: readonly string[]) => {
    const { code, stdout, stderr } = await quorate([...args, '--url', cluster.url('n2')]);
    return [code, stdout.toString(), stderr];
  };

  it('prints what is there after each change', async () => {
    expect(await run('counter', 'cli', 'hits')).toEqual([3, '', 'quorate: cli/hits does not exist\n']);
    expect(await run('counter', 'cli', 'hits', '--increment', '5', '--w', 'all')).toEqual([0, '5\n', '']);
    expect(await run('counter', 'cli', 'hits', '--increment', '-5')).toEqual([0, '0\n', '']);
    expect(await run('counter', 'cli', 'hits', '--r', 'all')).toEqual([0, '0\n', '']);
    expect(await run('set', 'cli', 'hits')).toEqual([1, '', expect.stringMatching(/holds a counter.*wrong-type/)]);

    expect(await run('set', 'cli', 'cart', '--add', 'milk', 'tea', '--add', 'eggs')).toEqual([
      0,
      '["eggs","milk","tea"]\n',
      '',
    ]);
    expect(await run('set', 'cli', 'cart', '--add', 'milk', '--remove', 'tea', 'eggs')).toEqual([0, '["milk"]\n', '']);
    expect(await run('set', 'cli', 'cart', '--remove', 'milk')).toEqual([0, '[]\n', '']);
    expect(await run('set', 'cli', 'cart')).toEqual([3, '', 'quorate: cli/cart does not exist\n']);

    const update = '{"name":"Ada","visits":{"increment":1},"tags":{"add":["x"]}}';
    expect(await run('map', 'cli', 'ada', '--update', update)).toEqual([
      0,
      '{"name":"Ada","tags":["x"],"visits":1}\n',
      '',
    ]);
    expect(await run('map', 'cli', 'ada', '--remove', 'name', 'tags')).toEqual([0, '{"visits":1}\n', '']);
  });
});
