import { text } from 'node:stream/consumers';
import { expect, it, onTestFinished } from 'vitest';
import { ETCD } from '../stores/etcd.ts';
import { quorate } from '../stores/quorate.ts';
import { testGrpcServer } from '../stores/test-grpc-server.ts';
import { testServer } from '../stores/test-server.ts';
import { greedyLoad } from './greedy.ts';
import { measure } from './measure.ts';

it('a greedy client sends batches to Quorate, and counts a 429 once', async () => {
  let sent = '';
  const server = await testServer(async (request, response) => {
    sent += await text(request);
    response.writeHead(429).end();
  });
  onTestFinished(() => server.close());
  const load = greedyLoad(quorate(3), { addresses: [server.address], keys: 1000, valueBytes: 100 });
  const recorder = await measure({ ...load, connections: 1 }, { requests: 1 });
  expect(sent.split('"op":"put"').length - 1).toBe(1000);
  expect(recorder.sample().errors).toEqual({ 429: 1 });
});

it('a greedy client sends transactions to etcd, and counts a refusal once', async () => {
  const { address, calls } = await testGrpcServer(() => 8);
  const load = greedyLoad(ETCD, { addresses: [address], keys: 1000, valueBytes: 100 });
  const recorder = await measure({ ...load, connections: 1 }, { requests: 1 });
  const key = Buffer.from('bench/key-').toString('hex');
  const sent = calls.map(([path, message]) => [path, message.split(key).length - 1]);
  expect(sent).toEqual([['/etcdserverpb.KV/Txn', 1000]]);
  expect(recorder.sample().errors).toEqual({ 'grpc-status 8': 1 });
});
