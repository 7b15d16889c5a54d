/** Tests the bucket's properties in a dump, against a real server with an in-memory store. */
import { afterEach, beforeEach, expect, it } from 'vitest';
import { quorate } from '../../../test/support/command-line.ts';
import { startHttp, type TestServer } from '../../../test/support/http-server.ts';
import { QuorateClient } from '../../client/quorate-client.ts';
import { CONTENT_TYPES } from '../../features/collections/types/json-form.ts';
import { lineWriter } from './dump-properties.ts';

let http: TestServer;
let client: QuorateClient;
beforeEach(async () => {
  http = await startHttp();
  client = new QuorateClient([`127.0.0.1:${http.port}`]);
  for (const key of ['a', 'b', 'c']) await client.put('b', key, 'é}\n');
});
afterEach(() => http.server.close());

async function dump(...args: readonly string[]) {
  const { code, stdout, stderr } = await quorate(['dump', 'b', ...args, '--url', `127.0.0.1:${http.port}`]);
  return { code, lines: stdout.toString().trimEnd().split('\n'), stderr };
}

it('has all properties in the first line, and those that give values their meaning in every line', async () => {
  await http.store.putBucket('b', { w: 'all', ttl: '1h', conflict: 'lww' });
  const each = { siblings: [{ value: 'é}\n' }], bucket: { conflict: 'lww', ttl: '1h' } };
  expect((await dump()).lines.map((line) => JSON.parse(line))).toMatchObject([
    { key: 'a', bucket: { ...each.bucket, w: 'all' } },
    { key: 'b', ...each },
    { key: 'c', ...each },
  ]);
});

it('changes only the first line if the bucket is tuned', async () => {
  const before = await dump();
  expect(before.lines.join()).not.toContain('bucket');
  await http.store.putBucket('b', { r: 1, quotaBytes: 1000 });
  const after = await dump();
  expect(after.lines.filter((line) => !before.lines.includes(line))).toEqual([after.lines[0]]);
});

it('writes the same bytes for the record in the cluster state, in any order', () => {
  const textOf = lineWriter({ w: 2, isClosed: true, conflict: 'refuse' });
  expect([{ key: 'a' }, { key: 'b' }].map(textOf)).toEqual([
    '{"key":"a","bucket":{"conflict":"linearizable","w":2}}\n',
    '{"key":"b","bucket":{"conflict":"linearizable"}}\n',
  ]);
});

it.each(['hash', 'zset', 'set', 'list'] as const)('skips a Redis %s in a table', async (type) => {
  await client.put('b', 'x', { json: /hash|zset/.test(type) ? { n: 1 } : ['1'] }, { contentType: CONTENT_TYPES[type] });
  const stderr = 'quorate: x: Redis collections cannot be exported to a table\n';
  expect(await dump('--csv', '--prefix', 'x')).toEqual({ code: 1, lines: ['\ufeffkey'], stderr });
});
