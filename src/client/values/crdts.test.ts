/** What the calls send, and when they retry. For the results see test/cluster/http/data-types.test.ts. */
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { type CannedAnswer, CannedServer, FACTS, problem } from '../../../test/support/canned-server.ts';
import { packDocument } from '../../platform/encoding/message-pack.ts';
import { QuorateClient } from '../quorate-client.ts';
import { TextSet } from './crdts.ts';

let server: CannedServer | undefined;
afterEach(() => server?.stop());

/** Sends one response after another, and then repeats the last one. */
async function answering(...responses: readonly CannedAnswer[]) {
  let next = 0;
  const canned = await CannedServer.start(() => responses[Math.min(next++, responses.length - 1)] ?? 'cut');
  server = canned;
  const { requests, address } = canned;
  return { requests, address, client: new QuorateClient([address]) };
}

const DONE = { status: 204, headers: FACTS };
const showing = (value: unknown, context: string): CannedAnswer => ({
  status: 200,
  headers: { ...FACTS, 'causal-context': context },
  body: JSON.stringify(value),
});

describe('an operation', () => {
  it('whose outcome is unknown is sent again under the same name', async () => {
    const missed = problem(504, 'quorum-not-met', 'Too few', '1 of 2', { outcome: 'unknown' });
    const { client, requests } = await answering(missed, 'cut', showing(7, 'C'));
    expect(await client.counter('b', 'a b').increment(2, { w: 'all', ttl: '1h' })).toBe(7);
    expect(requests.map(({ method, target, body }) => `${method} ${target} ${body}`)).toEqual(
      Array(3).fill('POST /v1/types/counter/b/a%20b?w=all&ttl=1h&returnvalue=true {"increment":2}'),
    );
    const names = requests.map(({ headers }) => headers['idempotency-key']);
    expect(new Set(names).size).toBe(1);
    expect(names[0]).toMatch(/^.{36}$/);
    const [first = 0, second = 0, third = 0] = requests.map(({ headers }) => Number(headers['idempotency-age'] ?? 0));
    expect([second > first, third > second]).toEqual([true, true]);
  });

  it('goes out together with others of its turn, and is sent again alone', async () => {
    const unknown = { status: 504, error: { code: 'quorum-not-met', detail: '1 of 2', outcome: 'unknown' } };
    const items = packDocument({ items: [{ status: 204, context: 'C' }, unknown] });
    const { requests, address } = await answering({ status: 200, headers: FACTS, body: items }, DONE);
    const client = new QuorateClient([address], { batch: true });
    await Promise.all([
      client.map('b', 'm').update({ at: { assign: new Date(0) } }),
      client.set('b', 's').add('x', { ttl: '1h' }),
    ]);
    expect(requests.map(({ target }) => target)).toEqual(['/v1/batch/b', '/v1/types/set/b/s?ttl=1h']);
    const [batch = '', alone] = requests.map(({ body }) => body);
    expect(alone).toBe('{"add":["x"]}');
    expect(batch).toContain('1970-01-01T00:00:00.000Z');
    expect(batch).toContain(requests[1]?.headers['idempotency-key']);
  });

  it('stays unknown if a later attempt cannot be served at all', async () => {
    const rejected = problem(507, 'disk-full', 'Full', 'no room', { outcome: 'not_applied' });
    const { client } = await answering('cut', rejected);
    await expect(client.counter('b', 'k').increment()).rejects.toMatchObject({ outcome: 'unknown' });
  });

  it('that is refused is not sent again, and one on nothing not at all', async () => {
    const { client, requests } = await answering(problem(409, 'wrong-type', 'Another type', 'the key holds a map'));
    await client.set('b', 'k').add([]);
    await client.map('b', 'k').update({});
    expect(requests).toEqual([]);
    await expect(client.set('b', 'k').add('a')).rejects.toMatchObject({ code: 'wrong-type' });
    expect(requests).toHaveLength(1);
    expect(() => client.set('b', '')).toThrow(expect.objectContaining({ code: 'bad-key' }));
  });
});

it('refuses what has neither members nor fields', async () => {
  const client = new QuorateClient(['127.0.0.1:1']);
  const add = (members: unknown) => client.set('b', 'k').add(members as string);
  const update = (fields: unknown) => client.map('b', 'k').update(fields as object);
  for (const call of [add(undefined), add(5), update(new Map([['a', 1]]))])
    await expect(call).rejects.toMatchObject({ code: 'bad-body', outcome: 'not_applied' });
});

it('a map takes what its fields hold, and says so while a program is written', async () => {
  interface User {
    readonly name: string;
    readonly visits?: number;
    readonly tags: readonly ('admin' | 'author')[];
    readonly address: { readonly city: string };
    readonly more: unknown;
  }
  const { client, requests } = await answering(DONE);
  const user = client.map<User>('people', 'ada');
  await user.update({ name: 'Ada', visits: { increment: 1 }, tags: { add: ['admin'] }, more: { increment: 2 } });
  await user.update({ visits: 5, tags: ['author'], address: { assign: { city: 'Rome' } } });
  expect(requests).toHaveLength(2);
  type Update = Parameters<typeof user.update>[0];
  const wrong: readonly Update[] = [
    // @ts-expect-error
    { name: 5 },
    // @ts-expect-error
    { name: { increment: 1 } },
    // @ts-expect-error
    { tags: { add: ['owner'] } },
    // @ts-expect-error
    { address: { assign: { town: 'Rome' } } },
    // @ts-expect-error
    { nickname: 'A' },
  ];
  expect(wrong).toHaveLength(5);
  await client.map('people', 'bob').update({ anything: [1], else: { add: ['x'] } });
});

describe('an object that is awaited', () => {
  const warnings: string[] = [];
  const listen = ({ message }: Error): void => void warnings.push(message);
  const aTurn = () => new Promise((resolve) => setImmediate(() => setImmediate(resolve)));
  // Node's own listener would print the warning.
  const printers = process.listeners('warning');
  beforeAll(() => void process.removeAllListeners('warning').on('warning', listen));
  afterAll(() => {
    process.off('warning', listen);
    for (const printer of printers) process.on('warning', printer);
  });

  it('is itself, and a warning names put if nothing else is done with it', async () => {
    const { client, requests } = await answering(showing(['a'], 'C'));
    const opened = async () => client.set('b', 'k');
    const set = await opened();
    expect(await set.get()).toEqual(new Set(['a']));
    await aTurn();
    expect(warnings).toEqual([]);
    for (let i = 0; i < 2; i++) expect(await client.set('greeting', 'hello')).toBeInstanceOf(TextSet);
    await aTurn();
    expect(warnings).toEqual([
      expect.stringMatching(/^client\.set\("greeting", "hello"\) was awaited, .* client\.put\(/),
    ]);
    expect(requests).toHaveLength(1);
  });

  it('is not made with a value', () => {
    const client = new QuorateClient(['127.0.0.1:1']);
    const set = client.set.bind(client) as (...values: readonly unknown[]) => unknown;
    const error = { code: 'bad-parameter', message: expect.stringContaining('client.put(bucket, key, value)') };
    expect(() => set('greeting', 'hello', 'world')).toThrow(expect.objectContaining(error));
  });
});

describe('a removal has the context of the latest get', () => {
  const contexts = async (work: (client: QuorateClient) => Promise<void>, ...responses: readonly CannedAnswer[]) => {
    const { client, requests } = await answering(...responses, DONE);
    await work(client);
    return requests.filter(({ method }) => method === 'POST').map(({ headers }) => headers['causal-context']);
  };

  it('if that has shown all members, and they are as they were', async () => {
    const sent = await contexts(
      async (client) => {
        const set = client.set('b', 'k');
        await set.get();
        await set.remove('a');
        await set.remove('a');
        await set.add(['b', 'new']);
        await set.remove('b');
        await set.remove(new Set(['c', 'new']));
        await set.remove('d');
      },
      showing(['a', 'b', 'c', 'd'], 'C1'),
    );
    expect(sent).toEqual(['C1', undefined, undefined, undefined, undefined, 'C1']);
  });

  it('or all fields, and members of the sets in them', async () => {
    const sent = await contexts(
      async (client) => {
        const map = client.map('b', 'k');
        await map.get();
        await map.update({ tags: { remove: ['x'] } });
        await map.update({ tags: { remove: ['z'] } });
        await map.remove('tags');
        await map.remove(['name', 'other']);
        await map.remove('age');
      },
      showing({ name: 'Ada', age: 36, tags: ['x', 'y'] }, 'C1'),
    );
    expect(sent).toEqual(['C1', undefined, undefined, undefined, 'C1']);
  });
});
