/** Requests on many keys while one node is sick, in virtual time. The clients use the healthy node n1. */

import { describe, expect, it } from 'vitest';
import type { FeedRequest, FeedStep } from '../../../src/features/feeds/change-feed.ts';
import { sleep } from '../../../src/platform/contracts/ports.ts';
import type { ListKeysRequest } from '../../../src/replication/coordinator/api.ts';
import { connectRedis } from '../../support/cluster-redis.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { get, put } from '../../support/requests.ts';
import { SICKNESSES, type Sickness } from '../../support/sick-nodes.ts';

const SICK = 'n2';
/** Since the start of the fault: at once, while a stuttering node runs, and after a silent one is suspected. */
const ROUNDS_MS = [0, 390, 1210];
/** Each step of a request may take one hedge delay. A step that waits for the sick node takes at least 200 ms. */
const ALLOWED_MS = 80;
/** Long enough for a reader to find nothing, and to begin waiting. */
const IDLE_MS = 60;

const KEYS = Array.from({ length: 12 }, (_, i) => `k${i}`);

/** Prepares a request in a bucket of its own, and returns a function that makes it once and checks its result. */
type Scenario = (cluster: InProcessCluster, bucket: string) => Promise<() => Promise<unknown>>;

const apiOf = (cluster: InProcessCluster, node = 'n1') => cluster.node(node).api;

async function fill(cluster: InProcessCluster, bucket: string): Promise<void> {
  await Promise.all(apiOf(cluster).keys.writeAll(KEYS.map((key) => put(key, 'v', { bucket, w: 'all' }))));
}

const listing =
  (more: Partial<ListKeysRequest>): Scenario =>
  async (cluster, bucket) => {
    await fill(cluster, bucket);
    return async () => {
      const page = await apiOf(cluster).keys.list({ bucket, limit: 1000, values: false, timeoutMs: 2000, ...more });
      expect([page.isComplete, page.entries.map(({ key }) => key)]).toEqual([true, KEYS.toSorted()]);
    };
  };

const feedOf = (bucket: string, since: string): FeedRequest => ({ bucket, prefix: undefined, since });

/** Reads on until all these keys have come. */
async function follow(cluster: InProcessCluster, request: FeedRequest, from: FeedStep, keys: readonly string[]) {
  const missing = new Set(keys);
  let step = from;
  while (missing.size > 0) {
    step = await apiOf(cluster).feeds.next(request, step);
    for (const event of step.events) if (event.kind === 'change') missing.delete(event.entry.key);
  }
  return step;
}

const changeInFeed: Scenario = async (cluster, bucket) => {
  const request = feedOf(bucket, 'now');
  const { feeds } = apiOf(cluster);
  const key = keyOfSick(cluster, bucket);
  let step = await feeds.next(request, feeds.begin(request));
  return async () => {
    const told = follow(cluster, request, step, [key]);
    await sleep(cluster.clock, IDLE_MS);
    await apiOf(cluster, 'n3').keys.write(put(key, 'v', { bucket }));
    step = await told;
  };
};

/** A key whose first owner is the sick node and, if there is such a key, which n1 does not own. */
function keyOfSick(cluster: InProcessCluster, bucket: string): string {
  const ownersOf = (key: string): readonly string[] => apiOf(cluster).ringOf(bucket, key).owners;
  const keys = Array.from({ length: 200 }, (_, i) => `s${i}`).filter((key) => ownersOf(key)[0] === SICK);
  const key = keys.find((one) => !ownersOf(one).includes('n1')) ?? keys[0];
  if (key === undefined) throw new Error(`${SICK} is no first owner`);
  return key;
}

/** A Redis connection without a socket. */
async function redisAt(cluster: InProcessCluster, bucket: string, node = 'n1') {
  const connection = connectRedis(cluster, node);
  const send = async (line: string) => (await connection(...line.split(' '))).replaceAll('\r\n', ' ').trim();
  expect(await send(`AUTH ${bucket} any`)).toBe('+OK');
  return send;
}

/** Sends the commands one by one, with the key of the sick node for `KEY`. The last reply must match. */
const commands =
  (expected: RegExp, ...lines: readonly string[]): Scenario =>
  async (cluster, bucket) => {
    await fill(cluster, bucket);
    const send = await redisAt(cluster, bucket);
    const key = keyOfSick(cluster, bucket);
    return async () => {
      let reply = '';
      for (const line of lines) reply = await send(line.replace(/\bKEY\b/, key));
      expect(reply).toMatch(expected);
    };
  };

const batchOf =
  (count: number): Scenario =>
  async (cluster, bucket) => {
    const writes = Array.from({ length: count }, (_, i) => put(`k${i}`, 'v', { bucket }));
    return () => Promise.all(apiOf(cluster).keys.writeAll(writes));
  };

const blockingPop: Scenario = async (cluster, bucket) => {
  const [worker, producer] = [await redisAt(cluster, bucket), await redisAt(cluster, bucket, 'n3')];
  const key = keyOfSick(cluster, bucket);
  return async () => {
    const popped = worker(`BLPOP ${key} 0`);
    await sleep(cluster.clock, IDLE_MS);
    await producer(`RPUSH ${key} job`);
    expect(await popped).toMatch(/ job$/);
  };
};

const EVENTUAL: Record<string, Scenario> = {
  listing: listing({}),
  'quorum-listing': listing({ values: true, r: 'quorum' }),
  'bucket-names': async (cluster, bucket) => {
    await fill(cluster, bucket);
    const names = expect.arrayContaining([bucket]);
    return async () =>
      expect(await apiOf(cluster).keys.listBuckets('', 2000)).toMatchObject({ others: names, isComplete: true });
  },
  'batch-of-writes': batchOf(KEYS.length),
  'batch-of-reads': async (cluster, bucket) => {
    await fill(cluster, bucket);
    return () => Promise.all(KEYS.map((key) => apiOf(cluster).keys.get(get(key, { bucket }))));
  },
  'feed-from-now': async (cluster, bucket) => {
    const { feeds } = apiOf(cluster);
    return () => feeds.next(feedOf(bucket, 'now'), feeds.begin(feedOf(bucket, 'now')));
  },
  'feed-from-beginning': async (cluster, bucket) => {
    await fill(cluster, bucket);
    const request = feedOf(bucket, 'beginning');
    return () => follow(cluster, request, apiOf(cluster).feeds.begin(request), KEYS);
  },
  change: changeInFeed,
};

const LINEARIZABLE: Record<string, Scenario> = {
  'linearizable-listing': listing({}),
  'linearizable-change': changeInFeed,
  expiry: async (cluster, bucket) => {
    const key = keyOfSick(cluster, bucket);
    return async () => {
      await apiOf(cluster).keys.write(put(key, 'v', { bucket, ttlMs: 1 }));
      await sleep(cluster.clock, 5);
      expect((await apiOf(cluster).keys.get(get(key, { bucket }))).siblings).toEqual([]);
    };
  },
  scan: commands(/^\*2 \$1 0 \*12 /, 'SCAN 0'),
  keys: commands(/^\*12 /, 'KEYS *'),
  dbsize: commands(/^:12$/, 'DBSIZE'),
  randomkey: commands(/ k\d+$/, 'RANDOMKEY'),
  flushdb: commands(/^:0$/, 'SET KEY v', 'FLUSHDB', 'DBSIZE'),
  mset: commands(/^\+OK$/, `MSET KEY v ${KEYS.join(' v ')} v`),
  mget: commands(/^\*13 \$-1( \$1 v){12}$/, `MGET KEY ${KEYS.join(' ')}`),
  watch: commands(/^\*1 \+OK$/, 'WATCH KEY', 'MULTI', 'SET KEY v', 'EXEC'),
  rename: commands(/^\+OK$/, 'SET k0 v', 'RENAME k0 KEY'),
  sunionstore: commands(/^:1$/, 'SADD set a', 'SUNIONSTORE KEY set'),
  blpop: blockingPop,
};

/** Lets the hedge delays of single keys follow the latencies of this cluster. */
async function warmUp(cluster: InProcessCluster): Promise<void> {
  const requests = cluster.ids.flatMap((node) =>
    Array.from({ length: 70 }, async (_, i) => {
      await apiOf(cluster, node).keys.write(put(`${node}-${i}`, 'v', { bucket: 'warm' }));
      await apiOf(cluster, node).keys.get(get(`${node}-${i}`, { bucket: 'warm' }));
    }),
  );
  await cluster.settle(Promise.all(requests));
}

/** Makes all requests at once, and returns how long each took. */
function timesOf(cluster: InProcessCluster, requests: readonly (() => Promise<unknown>)[]): Promise<number[]> {
  const startMs = cluster.clock.monotonicMs();
  const timed = requests.map((request) => request().then(() => cluster.clock.monotonicMs() - startMs));
  return cluster.settle(Promise.all(timed));
}

/** Each scenario has a bucket of its name. */
interface Trial {
  readonly nodes: number;
  readonly eventual?: Record<string, Scenario>;
  readonly linearizable?: Record<string, Scenario>;
  readonly roundsMs?: readonly number[];
  readonly allowedMs?: number;
}

async function started(nodes: number): Promise<InProcessCluster> {
  const cluster = new InProcessCluster({ nodes, zones: 1, partitions: 16, remembersWrites: true });
  await cluster.start();
  return cluster;
}

/** Describes the requests that take much longer with the sick node than they did before. */
async function lateRequests(sicken: Sickness, trial: Trial): Promise<readonly string[]> {
  const { nodes, eventual = {}, linearizable = {}, roundsMs = ROUNDS_MS, allowedMs = ALLOWED_MS } = trial;
  const cluster = await started(nodes);
  for (const bucket of ['warm', ...Object.keys(linearizable)])
    await cluster.settle(apiOf(cluster).putBucket(bucket, { conflict: 'refuse' }, 2000));
  await cluster.pass(50);
  await warmUp(cluster);
  const scenarios = Object.entries({ ...eventual, ...linearizable });
  const requests = await cluster.settle(Promise.all(scenarios.map(([bucket, prepare]) => prepare(cluster, bucket))));
  await timesOf(cluster, requests);
  await cluster.pass(50);
  const calmMs = await timesOf(cluster, requests);
  await cluster.pass(50);
  const beganMs = cluster.clock.monotonicMs();
  sicken(cluster, SICK);
  const late: string[] = [];
  for (const atMs of roundsMs) {
    await cluster.pass(beganMs + atMs - cluster.clock.monotonicMs());
    const times = await timesOf(cluster, requests);
    for (const [index, [name]] of scenarios.entries()) {
      const extraMs = (times[index] ?? 0) - (calmMs[index] ?? 0);
      if (extraMs > allowedMs) late.push(`${name} at ${atMs} ms: ${extraMs} ms more`);
    }
  }
  return late;
}

describe.each([3, 5])('in a cluster of %i nodes', (nodes) => {
  it.each(Object.entries(SICKNESSES))('no request waits for a node that is %s', async (_name, sicken) => {
    expect(await lateRequests(sicken, { nodes, eventual: EVENTUAL, linearizable: LINEARIZABLE })).toEqual([]);
  });

  it.each(['eventual', 'linearizable'])(
    'a large %s batch waits only until a frozen node is clearly slow',
    async (kind) => {
      const trial = { nodes, [kind]: { batch: batchOf(600) }, allowedMs: 400 };
      expect(await lateRequests(SICKNESSES.frozen, trial)).toEqual([]);
    },
  );

  it('a blocked client is served although its node alone receives nothing from the first owner', async () => {
    const cutOff: Sickness = (cluster, node) => {
      cluster.loses = (from, to) => from === node && to === 'n1';
    };
    // An owner notices the silence after a second, and acts on it when it renews its watch.
    const roundsMs = [4500, 4900, 5300];
    expect(await lateRequests(cutOff, { nodes, linearizable: { blpop: blockingPop }, roundsMs })).toEqual([]);
  });
});

it('a Redis client is told to retry while a frozen node blocks the creation of its bucket', async () => {
  const cluster = await started(3);
  const send = await cluster.settle(redisAt(cluster, 'new'));
  cluster.pause(SICK);
  expect(await cluster.settle(send('SET k v'))).toMatch(
    /^-TRYAGAIN new cannot become linearizable: n2 cannot be asked/,
  );
  cluster.resume(SICK);
  await cluster.pass(1000);
  expect(await cluster.settle(send('SET k v'))).toBe('+OK');
});
