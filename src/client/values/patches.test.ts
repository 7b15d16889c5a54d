import { expect, expectTypeOf, it, onTestFinished } from 'vitest';
import { type CannedAnswer, CannedServer, problem } from '../../../test/support/canned-server.ts';
import { QuorateClient } from '../quorate-client.ts';
import type { MergePatch } from './patches.ts';

const WRITTEN = { status: 204, headers: { etag: '"a"', 'quorate-fence': '1', 'quorate-quorum': 'w=2/2' } };
const UNKNOWN = problem(504, 'quorum-not-met', 'Quorum not met', 'too few');

async function start(...answers: readonly CannedAnswer[]) {
  const node: CannedServer = await CannedServer.start(
    () => answers[node.requests.length - 1] ?? answers.at(-1) ?? WRITTEN,
  );
  onTestFinished(() => node.stop());
  return { client: new QuorateClient([node.address]), requests: node.requests };
}

it('is retried with its key, and does not read the value that the retry lacks', async () => {
  const { client, requests } = await start(UNKNOWN, WRITTEN);
  expect(await client.merge('b', 'k', { a: 1 })).toMatchObject({ kind: 'written', etag: '"a"', fence: 1 });
  expect(requests.map(({ method }) => method)).toEqual(['PATCH', 'PATCH']);
  expect(requests[1]?.headers['idempotency-key']).toBe(requests[0]?.headers['idempotency-key'] ?? 'one');
});

it.each([problem(409, 'patch-failed', 'Failed', 'operation 0'), problem(404, 'not-found', 'Not found', 'no value')])(
  'has an unknown outcome if a refusal follows an unknown attempt',
  async (refusal) => {
    const { client } = await start(UNKNOWN, refusal);
    await expect(client.patch('b', 'k', [])).rejects.toMatchObject({ outcome: 'unknown' });
  },
);

it.each<[string, (client: QuorateClient) => Promise<unknown>]>([
  ['merge: expected an object', (client) => client.merge('b', 'k', [{ op: 'remove', path: '/a' }])],
  ['merge: expected an object', (client) => client.merge('b', 'k', new Date())],
  ['merge: expected an object', (client) => client.merge('b', 'k', [])],
  ['merge: expected an object', (client) => client.merge('b', 'k', null as never)],
  ['merge: expected an object', (client) => client.batch('b', [{ op: 'merge', key: 'k', patch: [] }])],
  ['patch: expected a list', (client) => client.patch('b', 'k', { a: 1 } as never)],
  ['JSON cannot express NaN', (client) => client.merge('b', 'k', { a: Number.NaN })],
  ['JSON cannot express Infinity', (client) => client.merge('b', 'k', { a: [1 / 0] })],
  ['nested.a: this is an invalid Date', (client) => client.merge('b', 'k', { nested: { a: new Date('never') } })],
  [
    '0.value: this is an invalid Date',
    (client) => client.patch('b', 'k', [{ op: 'add', path: '/a', value: new Date('') }]),
  ],
  [
    'a: this is an invalid Date',
    (client) => client.batch('b', [{ op: 'merge', key: 'k', patch: { a: new Date('') } }]),
  ],
  ['whose toJSON returns null', (client) => client.merge('b', 'k', { a: { toJSON: () => null } })],
  ['whose toJSON returns null', (client) => client.merge('b', 'k', { a: Object.assign([], { toJSON: () => null }) })],
  [
    'JSON cannot express NaN',
    // A lone surrogate makes the batch JSON.
    (client) =>
      client.batch('b', [{ op: 'update', key: 'k', type: 'map', operation: { update: { a: 0 / 0, b: '\ud800' } } }]),
  ],
  ['meta: expected none', (client) => client.merge('b', 'k', {}, { meta: { by: 'ann' } } as never)],
  ['use patch', (client) => client.update('b', 'k', () => 1, { idempotencyKey: 'a' } as never)],
])('sends nothing, and says: %s', async (message, call) => {
  const { client, requests } = await start(WRITTEN);
  await expect(call(client)).rejects.toThrow(message);
  expect(requests).toEqual([]);
});

it('sends a null that the program has written, and a valid Date', async () => {
  const { client, requests } = await start(WRITTEN);
  await client.merge('b', 'k', { a: null, b: new Date(0), c: undefined });
  expect(requests[0]?.body).toBe('{"a":null,"b":"1970-01-01T00:00:00.000Z"}');
});

it('types the fields of a merge', () => {
  type Changes = MergePatch<{ name: string; home: { city: string; zip: number }; items: string[] }>;
  expectTypeOf({ name: null, home: { zip: 1 }, items: ['a'] }).toExtend<Changes>();
  expectTypeOf({ home: { zip: 'a' } }).not.toExtend<Changes>();
});
