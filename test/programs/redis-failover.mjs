/**
 * Increments a counter for each line of its input, through Sentinel, retrying until that succeeds, and prints the
 * value: `node redis-failover.mjs PACKAGE PORT...`. Ends with 3 if the package is not installed.
 */
import { createInterface } from 'node:readline/promises';
import { setTimeout as wait } from 'node:timers/promises';

const [part, ...ports] = process.argv.slice(2);
const nodes = ports.map((port) => ({ host: '127.0.0.1', port: Number(port) }));
const { Redis, createSentinel } = await import(part).catch(() => process.exit(3));
const client =
  part === 'ioredis'
    ? new Redis({ name: 'shop', sentinels: nodes, failoverDetector: true })
    : createSentinel({ name: 'shop', sentinelRootNodes: nodes });
client.on('error', () => {});
if (part !== 'ioredis') await client.connect();

const increment = (key) => client.incr(key).catch(() => wait(50).then(() => increment(key)));
for await (const key of createInterface({ input: process.stdin })) console.log(String(await increment(key)));
process.exit(0);
