import { setTimeout as pause } from 'node:timers/promises';
import { KeyWriter } from '../../src/cli/data/key-writer.ts';
import { QuorateClient } from '../../src/client/quorate-client.ts';
import type { LocalCluster } from '../../src/testing/local-cluster.ts';
import { measurement } from '../command/parts.ts';
import { runnerOf } from '../command/runner.ts';
import { ownTarget } from '../command/target.ts';
import { HALF_AND_HALF, keyName, type Mix } from '../load/operations.ts';
import { each, repairCluster } from '../repair/cluster.ts';
import { FOREGROUND_KEYS, type Latency, latencyDuring } from '../repair/foreground.ts';
import type { Sample } from '../report/bench-report.ts';
import { count } from '../report/units.ts';
import { cached, type Hits } from '../stores/cached.ts';
import { quorate, redisAddress } from '../stores/quorate.ts';
import { redis } from '../stores/redis.ts';
import { wayOf } from '../stores/store.ts';

export interface CacheKind {
  readonly clients: 'HTTP' | 'Redis';
  readonly expires: boolean;
}

export interface CacheLoad {
  readonly keys: number;
  readonly value: number;
  readonly ttl: number;
  readonly connections: number;
  readonly seconds: number;
}

export interface CacheTurn {
  /** Of the cache. */
  readonly clients: Sample;
  /** Share of the reads that found a value. NaN: none was answered. */
  readonly hits: number;
  /** What clients of another bucket felt, while nobody used the cache. */
  readonly others: Latency;
}

const BUCKET = 'cache';
const MIX: Mix = { ...HALF_AND_HALF, distribution: 'zipfian' };

/**
 * One turn, with nodes of its own: keys that expire late would slow whatever is measured next. First the cache is
 * filled with keys that live for as long as the first measurement takes, which begins when they begin to expire. So
 * they expire during it, about as fast as they were written.
 */
export async function measureCache(kind: CacheKind, load: CacheLoad, say: (text: string) => void): Promise<CacheTurn> {
  const { keys, value, connections, seconds, ttl } = load;
  say('nodes start');
  const target = await ownTarget({});
  const { cluster } = target;
  return cluster.during(async () => {
    const nodes = repairCluster(cluster);
    const bytes = Buffer.alloc(100, 'quorate');
    await each(0, FOREGROUND_KEYS, (i) => nodes.write('n1', `foreground/key-${i}`, bytes));
    const fillMs = performance.now();
    await fill(cluster, kind, load, say);
    say('clients of another bucket');
    await pause(Math.max(0, fillMs + lifeS(seconds) * 1000 - performance.now()));
    const { latency: others } = await latencyDuring(nodes, bytes, () => pause(seconds * 1000));
    nodes.agent.destroy();
    const hits: Hits = { reads: 0, found: 0 };
    const isRedis = kind.clients === 'Redis';
    const store = cached(isRedis ? redis(1) : quorate(cluster.n, BUCKET), kind.expires ? ttl : undefined, hits);
    const addresses = () => (isRedis ? cluster.urls.map((url) => redisAddress(url, BUCKET)) : cluster.urls);
    const runner = runnerOf({ seconds, repetitions: 1, warmup: 1, generator: 'sessions' }, say);
    const [series] = await runner.run([
      measurement({ keys, value, connections }, { ...target, store, addresses }, 'main', MIX, {
        read: wayOf(store.reads, 'quorum'),
        write: wayOf(store.writes, 'quorum'),
      }),
    ]);
    if (series === undefined) throw new Error('nothing was measured');
    return { clients: series.median, hits: hits.found / hits.reads, others };
  });
}

/** Of the keys that the cache is filled with: a store knows whole seconds. */
const lifeS = (seconds: number): number => Math.ceil(seconds);

/** Writes every key once, in batches. */
async function fill(
  { urls }: LocalCluster,
  { clients, expires }: CacheKind,
  { keys, value, seconds }: CacheLoad,
  say: (text: string) => void,
): Promise<void> {
  const client = new QuorateClient(urls, { batch: true });
  const isRedis = clients === 'Redis';
  await client.bucket(BUCKET).configure(isRedis ? { conflict: 'refuse' } : {});
  const writer = await KeyWriter.of(client, BUCKET, { w: 'quorum' });
  const version = {
    value: Buffer.alloc(value, 'quorate'),
    contentType: undefined,
    meta: undefined,
    expires: undefined,
    ttl: expires ? `${lifeS(seconds)}s` : undefined,
  };
  const batch = 1000;
  for (let next = 0; next < keys; next += batch) {
    say(`${count(next)} of ${count(keys)} keys written`);
    const some = Array.from({ length: Math.min(batch, keys - next) }, (_, i) => {
      const key = `${isRedis ? 'bench/' : ''}${keyName(next + i)}`;
      return { key, name: key, bytes: value, versions: [version] };
    });
    await writer.write(some);
  }
  await writer.end();
}
