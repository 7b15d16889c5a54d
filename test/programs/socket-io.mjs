/**
 * Socket.IO servers that share Quorate, each with one client: `node socket-io.mjs PORT...`. There is one server for each
 * port, and one that finds its node through Sentinel. Prints the port of that node, and expects it to be killed before
 * the next line of input. Ends with 3 if a package is not installed: see redis-clients.mjs.
 */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { setTimeout as wait } from 'node:timers/promises';

const packages = ['socket.io', 'socket.io-client', '@socket.io/redis-adapter', 'ioredis'];
const [{ Server }, { io }, { createAdapter, createShardedAdapter }, { Redis }] = await Promise.all(
  packages.map((name) => import(name)),
).catch((error) => {
  if (error.code !== 'ERR_MODULE_NOT_FOUND') throw error;
  process.exit(3);
});

const ports = process.argv.slice(2).map(Number);
const sentinels = ports.map((port) => ({ host: '127.0.0.1', port }));

async function startServer(adapterOf, options) {
  const [publisher, subscriber] = [new Redis(options), new Redis(options)];
  for (const connection of [publisher, subscriber]) connection.on('error', () => {});
  const http = createServer();
  const server = new Server(http, { adapter: adapterOf(publisher, subscriber) });
  await once(http.listen(0, '127.0.0.1'), 'listening');
  const client = io(`http://127.0.0.1:${http.address().port}`, { transports: ['websocket'] });
  const received = [];
  client.on('news', (text, bytes) => received.push(`${text} ${bytes.toString('hex')}`));
  await new Promise((resolve) => client.once('connect', resolve));
  await Promise.all([publisher.ping(), subscriber.ping()]);
  return { server, client, received, subscriber, port: options.port };
}

async function eventually(check) {
  for (let left = 300; ; left--) {
    try {
      return await check();
    } catch (error) {
      if (left === 0) throw error;
      await wait(100);
    }
  }
}

/** Every server sees all clients, and then each broadcast reaches every client once. */
async function check(servers) {
  const ids = servers.map(({ client }) => client.id).sort();
  for (const { server } of servers)
    await eventually(async () => assert.deepEqual((await server.fetchSockets()).map(({ id }) => id).sort(), ids));
  for (const [at, { server }] of servers.entries()) server.emit('news', at, Buffer.of(0, 255));
  const expected = servers.map((_, at) => `${at} 00ff`);
  for (const { received } of servers) {
    await eventually(() => assert.deepEqual(received.toSorted(), expected));
    received.length = 0;
  }
}

const options = [{ sentinels, name: 'mymaster' }, ...ports.map((port) => ({ port }))];
const groups = await Promise.all(
  [createAdapter, createShardedAdapter].map((adapterOf) =>
    Promise.all(options.map((one) => startServer(adapterOf, one))),
  ),
);
for (const servers of groups) await check(servers);
const victim = groups[0][0].subscriber.stream.remotePort;
console.log(victim);
await once(process.stdin, 'data');
for (const servers of groups) await check(servers.filter(({ port }) => port !== victim));
process.exit(0);
