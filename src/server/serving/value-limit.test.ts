/** A bucket's size limit binds every interface, and lets a value shrink that was written before it was lowered. */
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { startRedis, TestClient } from '../../../test/support/redis-server.ts';
import { put } from '../../../test/support/requests.ts';

let node: Awaited<ReturnType<typeof startRedis>>;
let client: TestClient;
const text = (bytes: number): string => 'x'.repeat(bytes);
const limitTo = (valueBytes: number) => node.store.putBucket('redis', { conflict: 'refuse', valueBytes });

beforeEach(async () => {
  node = await startRedis();
  client = new TestClient(node.port);
  await limitTo(1000);
  await node.store.keys.write(put('old', text(100), { bucket: 'redis' }));
});

afterEach(async () => {
  client.close();
  await node.server.close();
});

async function send(method: string, path: string, type: string, body: string): Promise<string> {
  const response = await fetch(`http://127.0.0.1:${node.port}${path}`, {
    method,
    body,
    headers: { 'Content-Type': type },
  });
  return response.text();
}

const item = (key: string, value: string): string => JSON.stringify({ op: 'put', key, value });
const SET = "return redis.call('set', KEYS[1], ARGV[1])";

const WRITES: Readonly<Record<string, (key: string, value: string) => Promise<string>>> = {
  PUT: (key, value) => send('PUT', `/v1/kv/redis/${key}`, 'text/plain', value),
  'a batch': (key, value) => send('POST', '/v1/batch/redis', 'application/json', `{"items":[${item(key, value)}]}`),
  'a streamed batch': (key, value) => send('POST', '/v1/batch/redis', 'application/x-ndjson', item(key, value)),
  SET: (key, value) => client.ask(['SET', key, value]),
  MSET: (key, value) => client.ask(['MSET', key, value, 'other', 'x']),
  MULTI: (key, value) => client.ask('MULTI', ['SET', key, value], 'EXEC'),
  'a script': (key, value) => client.ask(['EVAL', SET, '1', key, value]),
  COPY: async (key, value) => {
    await node.store.keys.write(put('source', value, { bucket: 'redis' }));
    return client.ask(`COPY source ${key} REPLACE`);
  },
};

describe('with a limit of 20 bytes', () => {
  it.each(Object.entries(WRITES))('%s writes more only in place of a larger value', async (_, write) => {
    await limitTo(20);
    const sizeAfter = async (key: string, bytes: number, isRejected = false): Promise<string> => {
      const reply = await write(key, text(bytes));
      if (isRejected) expect(reply).toMatch(/(over|more than) \d+ bytes/);
      return (await client.ask(`STRLEN ${key}`)).trim();
    };
    expect([await sizeAfter('new', 21, true), await sizeAfter('new', 20)]).toEqual([':0', ':20']);
    expect([await sizeAfter('old', 101, true), await sizeAfter('old', 60)]).toEqual([':100', ':60']);
    expect(await sizeAfter('old', 61, true)).toBe(':60');
  });

  it('a member leaves a larger set, but does not enter one', async () => {
    await client.ask(['SADD', 'large', text(30), 'a', 'b']);
    await limitTo(20);
    expect(await client.ask('SMOVE large small a')).toBe(':1\r\n');
    expect(await client.ask('SMOVE small large a')).toMatch(/more than 20 bytes/);
    expect(await client.ask('SUNIONSTORE copy large small')).toMatch(/more than 20 bytes/);
    expect(await client.ask('SCARD large', 'SCARD small', 'EXISTS copy')).toBe(':2\r\n:1\r\n:0\r\n');
  });
});
