/** Tests `quorate load` with pieces of collections, against a real server with an in-memory store. */
import { afterEach, beforeEach, expect, it } from 'vitest';
import { quorate } from '../../../test/support/command-line.ts';
import { MemoryNodeApi } from '../../../test/support/memory-node-api.ts';
import { startRedis } from '../../../test/support/redis-server.ts';
import { QuorateClient } from '../../client/quorate-client.ts';
import { CONTENT_TYPES } from '../../features/collections/types/json-form.ts';
import { StoreError } from '../../platform/contracts/errors.ts';
import type { WriteRequest, WriteResult } from '../../replication/coordinator/api.ts';

/** Applies a write once for each idempotency key. For the key `unsure`, it reports that only at the fifth attempt. */
class UnsureStore extends MemoryNodeApi {
  readonly retries: WriteRequest[] = [];
  private readonly applied = new Map<string | undefined, { readonly result: WriteResult; attempts: number }>();

  override async write(request: WriteRequest): Promise<WriteResult> {
    if (request.key !== 'unsure') return super.write(request);
    const known = this.applied.get(request.idempotencyKey);
    if (known !== undefined) this.retries.push(request);
    const write = known ?? { result: await super.write(request), attempts: 0 };
    this.applied.set(request.idempotencyKey, write);
    if (++write.attempts < 5) throw new StoreError('quorum-not-met', 'later', { outcome: 'unknown' });
    return write.result;
  }
}

let store: UnsureStore;
let started: Awaited<ReturnType<typeof startRedis>>;
beforeEach(async () => {
  store = new UnsureStore();
  await store.putBucket('b', { conflict: 'refuse' });
  started = await startRedis(store);
});
afterEach(() => started.server.close());

const piece = (key: string, number: number, json: unknown, last?: true) => {
  return { key, piece: number, last, contentType: CONTENT_TYPES.list, json };
};

async function load(lines: readonly object[], bucket = 'b') {
  const input = lines.map((line) => `${JSON.stringify(line)}\n`).join('');
  const { code, stdout, stderr } = await quorate(['load', bucket, '--url', `127.0.0.1:${started.port}`], input);
  return { code, text: stdout.toString(), stderr };
}

async function textOf(key: string): Promise<string | undefined> {
  const found = await new QuorateClient([`127.0.0.1:${started.port}`]).get('b', key);
  return found.kind === 'value' ? found.text() : undefined;
}

it('retries a piece with its idempotency key, so that no item is added twice', async () => {
  const loaded = await load([piece('unsure', 1, ['a']), piece('unsure', 2, ['b']), piece('unsure', 3, ['b'], true)]);
  expect(loaded).toMatchObject({ code: 0, text: 'b: 1 key loaded\n' });
  expect(await textOf('unsure')).toBe('["a","b","b"]');
  expect(store.retries.map(({ ageMs }) => ageMs)).toEqual(Array(12).fill(undefined));
});

it('starts over at each first piece, and lets the last line of a key win', async () => {
  const twice = [piece('a', 1, ['old']), piece('a', 2, ['old']), piece('a', 1, ['1']), piece('a', 2, ['2'], true)];
  const mixed = [{ key: 'b', value: 'first' }, piece('b', 1, ['x']), { key: 'b', value: 'last' }];
  expect(await load([...twice, ...mixed])).toEqual({ code: 0, text: 'b: 2 keys loaded\n', stderr: '' });
  expect([await textOf('a'), await textOf('b')]).toEqual(['["1","2"]', 'last']);
});

const expired = (line: object) => ({ ...line, expires: '2020-01-01T00:00:00Z' });

it('keeps a collection whose pieces in the file have expired', async () => {
  await load([piece('a', 1, ['now'], true)]);
  const loaded = await load([piece('a', 1, ['1']), piece('a', 2, ['2'], true)].map(expired));
  expect(loaded).toEqual({ code: 0, text: 'b: 0 keys loaded, 1 expired\n', stderr: '' });
  expect(await textOf('a')).toBe('["now"]');
});

it.each([
  [
    'the end before expired pieces',
    [piece('a', 1, ['1']), expired(piece('a', 1, ['x'])), expired(piece('a', 2, ['y'], true))],
    'line 2: the earlier pieces of "a" lack their last one',
    '["1"]',
  ],
  ['the last piece', [piece('a', 1, ['1'])], '"a": its last piece is missing', '["1"]'],
  ['the first piece', [piece('a', 2, ['2'], true)], 'line 1: expected piece 1 of "a", not 2', undefined],
  [
    'a piece in between',
    [piece('a', 1, ['1']), piece('a', 3, ['3']), piece('a', 4, ['4'], true)],
    'line 2: expected piece 2 of "a", not 3',
    '["1"]',
  ],
])('reports once that %s is missing', async (_, lines, message, stored) => {
  const { code, text, stderr } = await load(lines);
  expect([code, text]).toEqual([1, expect.stringMatching(/^b: 0 keys loaded, (1 expired, )?1 line failed\n$/)]);
  expect(stderr).toContain(`${message}. The collection may be incomplete`);
  expect(await textOf('a')).toBe(stored);
});

it('says that pieces need a linearizable bucket, and that a listing has none', async () => {
  const described = { key: 'c', siblings: [{ contentType: CONTENT_TYPES.list, tooLarge: { members: 9, bytes: 9 } }] };
  await store.putBucket('other', { conflict: 'siblings' });
  const { code, stderr } = await load([piece('a', 1, ['1']), piece('a', 2, ['2'], true), described], 'other');
  expect(code).toBe(1);
  expect(stderr.trim().split('\n')).toEqual([
    expect.stringMatching(/line 3: .*use `quorate dump`/),
    expect.stringContaining('conflict=linearizable: it has conflict=siblings'),
    expect.stringMatching(/line 1: .*\{"conflict":"linearizable"\}/),
  ]);
});
