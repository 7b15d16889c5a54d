/**
 * Writes without a pause, as a client of a Redis Cluster: `node redis-cluster-clients.mjs PACKAGE PORT...`. Says `going` once all workers are served, and after
 * `stop` and some more successful writes what became of them all, as JSON.
 * Ends with 3 if the package is not installed. No command is sent twice.
 */
import { createInterface } from 'node:readline/promises';

const [part, ...ports] = process.argv.slice(2);
const WORKERS = 8;
/** The first writes create the bucket, on nodes that have just started. That takes seconds on a busy machine. */
const WARM_UP_SETS = 20;
/** Successful rounds of each worker after `stop`: enough for keys of every node. */
const LAST_ROUNDS = 20;
const user = { username: `cluster-${process.pid}`, password: 'any' };

const clients = {
  '@redis/client': async ({ createCluster }) => {
    const cluster = createCluster({
      rootNodes: ports.map((port) => ({ url: `redis://127.0.0.1:${port}` })),
      defaults: { ...user, socket: { connectTimeout: 1000 } },
      topologyRefreshOnReconnectionAttemptStrategy: 100,
    });
    cluster.on('error', () => {});
    await cluster.connect();
    return {
      set: (key, value) => cluster.set(key, value),
      get: (key) => cluster.get(key),
      incr: (key) => cluster.incr(key),
    };
  },
  ioredis: async ({ Cluster }) => {
    const cluster = new Cluster(
      ports.map((port) => ({ host: '127.0.0.1', port: Number(port) })),
      { redisOptions: user, maxRedirections: 0 },
    );
    cluster.on('error', () => {});
    return cluster;
  },
};

const loaded = await import(part).catch(() => process.exit(3));
const client = await clients[part](loaded);
const workers = Array.from({ length: WORKERS }, (_, id) => ({ id, sets: 0, counted: 0, unknown: 0, gapMs: 0 }));
let isGoing = false;
let isOver = false;

/** Resolves with whether the command was carried out. Undefined if nobody knows. */
const outcome = (command) =>
  command.then(
    () => true,
    ({ message }) => (/TRYAGAIN|LOADING/.test(message) ? false : undefined),
  );

async function work(worker, served) {
  const { id } = worker;
  let lastMs = performance.now();
  for (let left = LAST_ROUNDS; left > 0; ) {
    const isSet = await outcome(client.set(`s:${id}:${worker.sets}`, String(worker.sets)));
    if (isSet) worker.sets++;
    const isCounted = await outcome(client.incr(`c:${id}`));
    if (isCounted) worker.counted++;
    if (isCounted === undefined) worker.unknown++;
    if (!isSet || !isCounted) {
      await new Promise((resolve) => setTimeout(resolve, 10));
      continue;
    }
    const nowMs = performance.now();
    if (isGoing) worker.gapMs = Math.max(worker.gapMs, nowMs - lastMs);
    lastMs = nowMs;
    if (isOver) left--;
    if (worker.sets >= WARM_UP_SETS) served();
  }
}

const all = [];
await Promise.all(workers.map((worker) => new Promise((served) => all.push(work(worker, served)))));
isGoing = true;
console.log('going');
for await (const line of createInterface({ input: process.stdin })) if (line === 'stop') break;
isOver = true;
await Promise.all(all);
let lost = 0;
for (const worker of workers) {
  worker.value = Number(await client.get(`c:${worker.id}`));
  for (let at = 0; at < worker.sets; at++) if ((await client.get(`s:${worker.id}:${at}`)) !== String(at)) lost++;
}
console.log(JSON.stringify({ lost, workers }));
process.exit(0);
