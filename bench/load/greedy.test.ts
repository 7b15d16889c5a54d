import { text } from 'node:stream/consumers';
import { expect, it, onTestFinished } from 'vitest';
import { ETCD } from '../stores/etcd.ts';
import { quorate } from '../stores/quorate.ts';
import { testServer } from '../stores/test-server.ts';
import { greedyLoad } from './greedy.ts';
import { measure } from './measure.ts';

const STORES = { Quorate: quorate(3), etcd: ETCD };

it.each([
  ['listings', 'Quorate', '&limit=50&values=true', 1],
  ['pages', 'Quorate', '&limit=1000&values=true', 1],
  ['batches', 'Quorate', '"op":"put"', 1000],
  ['puts', 'Quorate', 'PUT of 100 bytes', 1],
  ['large', 'Quorate', 'PUT of 1000000 bytes', 1],
  ['patches', 'Quorate', 'PATCH of', 1],
  ['patch-batches', 'Quorate', '"op":"patch"', 100],
  ['pages', 'etcd', '"limit":1000,"serializable":false', 1],
  ['batches', 'etcd', '"request_put"', 1000],
] as const)('a greedy client sends %s to %s, and counts a 429 once', async (kind, store, part, times) => {
  let sent = '';
  const server = await testServer(async (request, response) => {
    sent += `${request.method} of ${request.headers['content-length']} bytes ${request.url} ${await text(request)}`;
    response.writeHead(429).end();
  });
  onTestFinished(() => server.close());
  const load = greedyLoad(kind, STORES[store], { addresses: [server.address], keys: 1000, valueBytes: 100 });
  const recorder = await measure({ ...load, connections: 1 }, { requests: 1 });
  expect(sent.split(part).length - 1).toBe(times);
  expect(recorder.sample().errors).toEqual({ 429: 1 });
});
