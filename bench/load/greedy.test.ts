import { text } from 'node:stream/consumers';
import { expect, it, onTestFinished } from 'vitest';
import { ETCD } from '../stores/etcd.ts';
import { quorate } from '../stores/quorate.ts';
import { testGrpcServer } from '../stores/test-grpc-server.ts';
import { testServer } from '../stores/test-server.ts';
import { greedyLoad } from './greedy.ts';
import { measure } from './measure.ts';

it.each([
  ['listings', '&limit=50&values=true', 1],
  ['pages', '&limit=1000&values=true', 1],
  ['batches', '"op":"put"', 1000],
  ['puts', 'PUT of 100 bytes', 1],
  ['large', 'PUT of 1000000 bytes', 1],
] as const)('a greedy client sends %s to Quorate, and counts a 429 once', async (kind, part, times) => {
  let sent = '';
  const server = await testServer(async (request, response) => {
    sent += `${request.method} of ${request.headers['content-length']} bytes ${request.url} ${await text(request)}`;
    response.writeHead(429).end();
  });
  onTestFinished(() => server.close());
  const load = greedyLoad(kind, quorate(3), { addresses: [server.address], keys: 1000, valueBytes: 100 });
  const recorder = await measure({ ...load, connections: 1 }, { requests: 1 });
  expect(sent.split(part).length - 1).toBe(times);
  expect(recorder.sample().errors).toEqual({ 429: 1 });
});

it.each([
  ['pages', 'Range', 1],
  ['batches', 'Txn', 1000],
] as const)('a greedy client sends %s to etcd, and counts a refusal once', async (kind, method, keys) => {
  const { address, calls } = await testGrpcServer(() => 8);
  const load = greedyLoad(kind, ETCD, { addresses: [address], keys: 1000, valueBytes: 100 });
  const recorder = await measure({ ...load, connections: 1 }, { requests: 1 });
  const key = Buffer.from('bench/key-').toString('hex');
  const sent = calls.map(([path, message]) => [path, message.split(key).length - 1]);
  expect(sent).toEqual([[`/etcdserverpb.KV/${method}`, keys]]);
  expect(recorder.sample().errors).toEqual({ 'grpc-status 8': 1 });
});
