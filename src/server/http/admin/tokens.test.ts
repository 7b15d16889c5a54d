import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { startHttp, type TestResponse, type TestServer } from '../../../../test/support/http-server.ts';
import { MemoryNodeApi } from '../../../../test/support/memory-node-api.ts';
import type { NewToken } from '../../../admin/api.ts';

const OPERATOR = 'qt_operator_0123456789012345678901234567890123456789012';
const store = new MemoryNodeApi();
let http: TestServer;
beforeAll(async () => {
  store.access = { isClosed: true, tokens: [] };
  http = await startHttp(store, {}, { access: { operatorTokens: [OPERATOR], state: () => store.access } });
});
afterAll(() => http.server.close());

const ask = (method: string, path: string, document?: object, token = OPERATOR, at = http): Promise<TestResponse> => {
  const headers = [`Authorization: Bearer ${token}`, 'Content-Type: application/json'];
  return at.request(method, path, token === '' ? headers.slice(1) : headers, document && JSON.stringify(document));
};

describe('a token', () => {
  test('is made with its rights, used, listed without what makes it valid, and removed', async () => {
    const rights = { read: ['products', '*'], write: ['carts/eu/'], metrics: true, admin: false };
    const made = await ask('POST', '/v1/tokens', {
      name: 'web',
      read: rights.read,
      write: rights.write,
      metrics: true,
    });
    const { token, ...shown } = made.json() as NewToken;
    expect([made.status, shown]).toEqual([201, { name: 'web', id: token.split('_')[1], ...rights }]);
    expect(token).toMatch(/^qt_[0-9a-f]{12}_[\w-]{43}$/);
    expect((await ask('PUT', '/v1/kv/carts/eu/7', {}, token)).status).toBe(204);
    expect((await ask('POST', '/v1/kv/carts?prefix=eu/', {}, token)).status).toBe(201);
    expect((await ask('POST', '/v1/kv/carts?prefix=eu', {}, token)).status).toBe(403);
    expect((await ask('PUT', '/v1/kv/carts/us/7', {}, token)).status).toBe(403);
    expect((await ask('GET', '/v1/cluster', undefined, token)).json()).toMatchObject({ rights });
    expect((await ask('GET', '/v1/cluster')).json()).not.toHaveProperty('rights');

    const listed = await ask('GET', '/v1/tokens');
    expect(listed.json()).toEqual({ tokens: [shown] });
    const secret = token.slice(-43);
    expect(JSON.stringify(store.access)).not.toContain(secret);

    expect((await ask('DELETE', '/v1/tokens/web')).status).toBe(204);
    expect((await ask('GET', '/v1/kv/carts/eu/7', undefined, token)).status).toBe(401);
    expect((await ask('GET', '/v1/tokens')).json()).toEqual({ tokens: [] });
  });

  test('has a name of its own', async () => {
    const again = { name: 'twice', metrics: true };
    expect((await ask('POST', '/v1/tokens', again)).status).toBe(201);
    const responses = [await ask('POST', '/v1/tokens', again), await ask('DELETE', '/v1/tokens/never')];
    expect(responses.map(({ status }) => status)).toEqual([409, 409]);
    expect(responses.map((response) => (response.json() as { detail: string }).detail)).toEqual([
      'there is a token twice already',
      'there is no token never',
    ]);
  });

  test.each([
    [{ name: 'a b', admin: true }, 'name: expected 1 to 64 letters, digits, `.`, `_` or `-`'],
    [{ name: 'x' }, 'the body: expected a right: read, write, metrics or admin'],
    [{ name: 'x', read: 'carts' }, 'read: expected a list of buckets'],
    [
      { name: 'x', read: ['carts', 'c*'] },
      'read.1: expected a bucket such as carts, one with a prefix such as carts/eu/, or * for all',
    ],
    [{ name: 'x', write: Array(101).fill('carts') }, 'write: expected at most 100'],
    [{ name: 'x', admin: 'yes' }, 'admin: expected true or false'],
    [{ name: 'x', scope: [] }, 'scope: there is no such field: expected name, read, write, metrics, admin'],
  ])('is refused as %j', async (document, detail) => {
    expect((await ask('POST', '/v1/tokens', document)).json()).toMatchObject({ code: 'bad-body', detail });
  });
});

test('an open cluster lets only administrators make tokens and close it: that would stay', async () => {
  const open = new MemoryNodeApi();
  const access = { operatorTokens: [OPERATOR], state: () => open.access };
  const other = await startHttp(open, {}, { access });
  for (const [method, path] of [
    ['GET', '/v1/tokens'],
    ['POST', '/v1/tokens'],
    ['DELETE', '/v1/tokens/x'],
    ['POST', '/v1/cluster/close'],
  ] as const)
    expect((await ask(method, path, undefined, '', other)).status).toBe(401);
  expect((await ask('GET', '/v1/cluster/plan', undefined, '', other)).status).not.toBe(401);
  expect((await ask('POST', '/v1/tokens', { name: 'x', admin: true }, OPERATOR, other)).status).toBe(201);
  await other.server.close();
});

test('a node without a secret makes none', async () => {
  const other = await startHttp();
  const response = await ask('POST', '/v1/tokens', { name: 'x', admin: true }, '', other);
  await other.server.close();
  expect(response.json()).toMatchObject({ status: 409, detail: 'this node has no secret, so it does not use tokens' });
});
