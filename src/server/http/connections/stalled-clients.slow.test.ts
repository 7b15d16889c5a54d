/** Clients that request much and read nothing: what is held for them is counted, and kept within the limit. */
import type { Socket } from 'node:net';
import { afterEach, describe, expect, test } from 'vitest';
import { connectTo, requestBytes, startHttp, type TestServer } from '../../../../test/support/http-server.ts';
import { LARGE_BYTES, LargeStore } from '../../../../test/support/memory-node-apis.ts';

const LIMIT = 3 * LARGE_BYTES;

const edges: TestServer[] = [];
const sockets: Socket[] = [];
afterEach(async () => {
  for (const socket of sockets.splice(0)) socket.destroy();
  await Promise.all(edges.splice(0).map((http) => http.server.close()));
});

const shown = async (http: TestServer, name: string): Promise<number> =>
  Number(new RegExp(`^${name} (\\d+)$`, 'm').exec((await http.request('GET', '/metrics')).text)?.[1]);
const held = (http: TestServer): Promise<number> => shown(http, 'quorate_http_body_bytes');
const cut = (http: TestServer): Promise<number> => shown(http, 'quorate_http_clients_cut_off_total');

async function* frames(): AsyncGenerator<Uint8Array, void> {
  for (const frame = Buffer.alloc(LARGE_BYTES); ; ) yield frame;
}

describe.each([
  ['a value', '/v1/kv/b/k', ''],
  ['a listing', '/v1/kv/b?values=true', 'application/json'],
  ['a listing in lines', '/v1/kv/b?values=true', 'application/x-ndjson'],
  ['a feed', '/v1/changes/b?since=beginning', 'application/x-ndjson'],
  ['a backup', '/v1/backup', ''],
])('%s', (_, target, accept) => {
  test('is counted while nobody takes it, and makes room for others', async () => {
    const backup = () => ({ objects: 1, frames: frames() });
    const http = await startHttp(new LargeStore(), { bodyBytes: LIMIT, progressMs: 500 }, { backup });
    edges.push(http);
    const headers = ['Connection: keep-alive', ...(accept === '' ? [] : [`Accept: ${accept}`])];
    const stall = async (): Promise<void> => {
      const socket = connectTo(http.port).on('error', () => {});
      sockets.push(socket);
      const begun = new Promise((resolve) => socket.once('readable', resolve).once('close', resolve));
      socket.write(requestBytes('GET', target, headers));
      await begun;
    };
    await stall();
    await expect.poll(() => held(http)).toBeGreaterThan(LARGE_BYTES / 2);
    // Each is admitted after a moment, since those before it are stalled.
    for (let most = 0; (await cut(http)) < 1; most = Math.max(most, await held(http))) {
      await stall();
      expect(most).toBeLessThanOrEqual(LIMIT + LARGE_BYTES);
      expect((await http.request('PUT', '/v1/kv/b/other', [], 'small')).status).toBe(204);
    }
    expect(http.warnings).toHaveLength(1);
  });
});
