/** Caches every price in memory, up to date milliseconds after a write, and reads uncertain prices from the store. */
import { setTimeout as pause } from 'node:timers/promises';
import { QuorateClient } from 'quorate';

const client = new QuorateClient(['127.0.0.1:8081', '127.0.0.1:8082', '127.0.0.1:8083'], { retryWrites: true });
const cache = new Map();
let isConnected = false;

async function follow(feed) {
  for await (const event of feed) {
    isConnected = event.kind !== 'interrupted';
    if (event.kind === 'reset') for (const [key, { part }] of cache) if (part === event.part) cache.delete(key);
    if (event.kind !== 'change') continue;
    // Stores the new value. If this only dropped the old one, a read in flight could restore it.
    if (event.siblings.length === 1) cache.set(event.key, event);
    else cache.delete(event.key); // deleted, or siblings that wait to be merged
  }
}

async function priceOf(key) {
  const [known] = (isConnected && cache.get(key)?.siblings) || [];
  if (known && !(Date.parse(known.expires) <= Date.now())) return known.json();
  const read = await client.get('prices', key);
  return read.kind === 'value' ? read.json() : undefined;
}

await client.put('prices', 'tea', { json: 3 });
const end = new AbortController();
const feed = client.changes('prices', { since: 'beginning', signal: end.signal });
const following = follow(feed);
await feed.loaded; // the cache has every price
console.log(await priceOf('tea'), cache.size);
await client.put('prices', 'tea', { json: 4 }, { ttl: '2s' });
await pause(1000);
console.log(await priceOf('tea'), cache.size);
await pause(2000);
console.log(await priceOf('tea'));
end.abort();
await following;
