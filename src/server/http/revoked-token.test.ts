/** A token that is revoked while its requests are in flight: nothing more is sent for it. */
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import {
  connectTo,
  readResponses,
  readUntil,
  requestBytes,
  startHttp,
  type TestServer,
} from '../../../test/support/http-server.ts';
import { MemoryNodeApi } from '../../../test/support/memory-node-api.ts';
import { LARGE_BYTES, LargeStore, LateStore, WaitingStore } from '../../../test/support/memory-node-apis.ts';
import { parseScope } from '../../core/access/access-rules.ts';
import { type ClusterAccess, UNSECURED } from '../../core/cluster/access.ts';
import { systemRandom } from '../../platform/system/system-random.ts';
import { newToken } from '../serving/guard.ts';

const OPERATOR = 'qt_operator_0123456789012345678901234567890123456789012';
const SECRET = 'written after the token has ended';
const random = systemRandom();

let access: ClusterAccess;
let token: string;
const edges: TestServer[] = [];

beforeEach(() => {
  const { token: text, ...kept } = newToken((length) => random.bytes(length));
  const rules = { read: [], write: [parseScope('b')], metrics: false, admin: true };
  token = text;
  access = { isClosed: true, tokens: [{ ...kept, name: 'web', rules }] };
});
afterEach(async () => {
  await Promise.all(edges.splice(0).map((http) => http.server.close()));
});

async function start(store: MemoryNodeApi, more: Parameters<typeof startHttp>[2] = {}): Promise<TestServer> {
  const options = { operatorTokens: [OPERATOR], state: () => access };
  const http = await startHttp(store, { progressMs: 500 }, { access: options, ...more });
  edges.push(http);
  return http;
}

const removeToken = (): void => {
  access = { ...access, tokens: [] };
};
const asWeb = (...more: readonly string[]): readonly string[] => [`Authorization: Bearer ${token}`, ...more];

describe('an answer that is sent in parts', () => {
  const lines = 'Accept: application/x-ndjson';
  test.each([
    ['a feed', '/v1/changes/b?since=beginning', lines, '"status":401'],
    ['a feed of events', '/v1/changes/b?since=beginning', 'Accept: text/event-stream', '"status":401'],
    ['a listing, which says how far it has come', '/v1/kv/b', lines, '{"cursor":"first","complete":true}'],
  ])('%s', async (_, path, accept, last) => {
    const store = new LateStore(SECRET);
    const http = await start(store);
    const socket = connectTo(http.port);
    let text = '';
    socket.on('data', (chunk) => {
      text += chunk.toString();
    });
    const begun = readUntil(socket, (part) => part.includes('first'));
    socket.write(requestBytes('GET', path, asWeb(accept)));
    await begun;
    removeToken();
    store.letGo();
    await new Promise((resolve) => socket.once('close', resolve));
    expect(text).toContain(last);
    expect(text).not.toContain(SECRET);
  });

  test('a backup', async () => {
    let letGo = (): void => {};
    const late = new Promise<void>((resolve) => {
      letGo = resolve;
    });
    async function* frames(): AsyncGenerator<Uint8Array, void> {
      yield Buffer.from('first');
      await late;
      yield Buffer.from(SECRET);
    }
    const http = await start(new MemoryNodeApi(), { backup: () => ({ objects: 2, frames: frames() }) });
    const socket = connectTo(http.port);
    let text = '';
    socket.on('data', (chunk) => {
      text += chunk.toString();
    });
    const begun = readUntil(socket, (part) => part.includes('first'));
    socket.write(requestBytes('GET', '/v1/backup', asWeb()));
    await begun;
    removeToken();
    letGo();
    await new Promise((resolve) => socket.once('close', resolve));
    expect(text).not.toContain(SECRET);
  });

  test('ends also while there is nothing to send, and when an open cluster is closed', async () => {
    access = UNSECURED;
    const http = await start(new LateStore(SECRET));
    const socket = connectTo(http.port);
    const begun = readUntil(socket, (text) => text.includes('first'));
    socket.write(requestBytes('GET', '/v1/changes/b?since=beginning'));
    await begun;
    const ended = readUntil(socket, (text) => text.includes('"status":401'));
    access = { isClosed: true, tokens: [] };
    expect(await ended).toContain('"code":"unauthorized"');
  });
});

test.each(['/v1/kv/b/k', '/v1/changes/b?since=beginning'])(
  'what its client has yet to take of %s is dropped',
  async (target) => {
    const http = await start(new LargeStore());
    const socket = connectTo(http.port).on('error', () => {});
    const begun = new Promise((resolve) => socket.once('readable', resolve));
    socket.write(requestBytes('GET', target, asWeb()));
    await begun;
    removeToken();
    const held = async (): Promise<number> => {
      const { text } = await http.request('GET', '/metrics', [`Authorization: Bearer ${OPERATOR}`]);
      return Number(/^quorate_http_body_bytes (\d+)/m.exec(text)?.[1]);
    };
    await expect.poll(held).toBe(0);
    let bytes = 0;
    socket.on('data', (chunk) => {
      bytes += chunk.length;
    });
    await new Promise((resolve) => socket.once('close', resolve));
    expect(bytes).toBeLessThan(LARGE_BYTES);
  },
);

describe('a request that has waited', () => {
  test('for the store gets no value', async () => {
    const store = new WaitingStore();
    const http = await start(store);
    const arrived = store.reads(1);
    const read = http.request('GET', '/v1/kv/b/k', asWeb());
    await arrived;
    removeToken();
    store.letGo();
    expect((await read).status).toBe(401);
  });

  test('for the rest of its body changes nothing', async () => {
    const store = new WaitingStore();
    const http = await start(store);
    const socket = connectTo(http.port);
    const invited = readUntil(socket, (text) => text.includes('100 Continue'));
    const headers = asWeb('Expect: 100-continue', 'Content-Length: 4');
    socket.write(requestBytes('PUT', '/v1/kv/b/k', headers));
    await invited;
    removeToken();
    const [response] = await readResponses(socket, 'late');
    expect([response?.status, response?.json()]).toMatchObject([401, { outcome: 'not_applied' }]);
    expect(store.order).toEqual([]);
  });

  test('for other items of its batch is told what became of its writes, and no value', async () => {
    const store = new WaitingStore();
    const http = await start(store);
    const items = [
      { op: 'put', key: 'a', value: 'x' },
      { op: 'get', key: 'a' },
    ];
    const arrived = store.reads(1);
    const headers = asWeb('Content-Type: application/json');
    const batch = http.request('POST', '/v1/batch/b', headers, JSON.stringify({ items }));
    await arrived;
    removeToken();
    store.letGo();
    const { items: responses } = (await batch).json() as { items: { status: number }[] };
    expect(responses.map(({ status }) => status)).toEqual([204, 401]);
  });
});
