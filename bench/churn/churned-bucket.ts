import { setTimeout as pause } from 'node:timers/promises';
import { QuorateClient } from '../../src/client/quorate-client.ts';
import type { LocalCluster } from '../../src/testing/local-cluster.ts';
import { type Client, connectClients } from '../load/client.ts';
import { TIMEOUT_MS } from '../load/measure.ts';
import { configureBucket } from '../stores/configure-bucket.ts';
import { quorate, redisAddress, refusing } from '../stores/quorate.ts';
import { openRedisSession } from '../stores/redis.ts';
import { type Failure, type Operation, randomValues, wayOf } from '../stores/store.ts';
import { type FailureListener, Life } from './lives.ts';

/** What becomes of concurrent writes to a bucket; `redis`: that of Redis clients. */
export const BUCKET_KINDS = ['siblings', 'lww', 'refuse', 'redis'] as const;
export type BucketKind = (typeof BUCKET_KINDS)[number];

export interface ChurnLoad {
  readonly keys: number;
  readonly value: number;
  readonly connections: number;
  /** Operations a second. Left out: as many as possible. */
  readonly rate?: number;
}

/** Further failures of one kind in a bucket are only counted. */
const DESCRIBED_MAX = 20;

/** A bucket in which keys come and go. */
export class ChurnedBucket {
  operations = 0;
  readonly failures = new Map<Failure, number>();
  /** A line for each of the first failures: when, what, and why. */
  readonly described: string[] = [];
  private isOver = false;

  private constructor(
    readonly name: string,
    private readonly clients: readonly Client[],
    private readonly load: ChurnLoad,
    private readonly explanations: WeakMap<Operation, string>,
  ) {}

  static async open(kind: BucketKind, { urls, n }: LocalCluster, load: ChurnLoad): Promise<ChurnedBucket> {
    const name = `churn-${kind}`;
    // That of Redis clients is created by their first write.
    if (kind !== 'redis') await configureBucket(new QuorateClient(urls), name, { conflict: kind });
    const http = kind === 'refuse' ? refusing(n, name) : quorate(n, name);
    const store = kind === 'redis' ? { ...http, open: openRedisSession } : http;
    const addresses = kind === 'redis' ? urls.map((url) => redisAddress(url, name)) : urls;
    const [read, write] = [wayOf(store.reads, 'quorum'), wayOf(store.writes, 'quorum')];
    const explanations = new WeakMap<Operation, string>();
    const explain = (operation: Operation, text: string): void => void explanations.set(operation, text);
    const session = { read, write, nextValue: randomValues(load.value), timeoutMs: TIMEOUT_MS, explain };
    const clients = await connectClients({ store, addresses, session }, Math.min(load.connections, load.keys));
    return new ChurnedBucket(name, clients, load, explanations);
  }

  /** Resolves soon after {@link stop}. */
  async run(): Promise<void> {
    const startMs = performance.now();
    const onFailure: FailureListener = (operation, failure, tookMs) => {
      const times = (this.failures.get(failure) ?? 0) + 1;
      this.failures.set(failure, times);
      if (times > DESCRIBED_MAX) return;
      const atS = ((performance.now() - startMs) / 1000).toFixed(1);
      const what = `${operation.kind} of ${this.name}/${operation.key} failed after ${Math.round(tookMs)} ms`;
      this.described.push(`at ${atS} s, ${what} (${failure}) ${this.explanations.get(operation) ?? ''}`.trimEnd());
    };
    const lives = Array.from({ length: this.load.keys }, (_, number) => new Life(number, onFailure));
    const { length } = this.clients;
    await Promise.all(
      this.clients.map((client, i) => {
        const own = lives.filter((_, number) => number % length === i);
        return this.live(client, own, startMs).finally(() => client.close());
      }),
    );
  }

  get errors(): number {
    return [...this.failures.values()].reduce((sum, times) => sum + times, 0);
  }

  stop(): void {
    this.isOver = true;
  }

  /** Lives take their steps at random: in turn, all keys would be created together, and deleted together. */
  private async live(client: Client, lives: readonly Life[], startMs: number): Promise<void> {
    const { rate = Number.POSITIVE_INFINITY } = this.load;
    while (!this.isOver) {
      await lives[Math.floor(Math.random() * lives.length)]?.next(client);
      const earlyMs = startMs + (1000 * ++this.operations) / rate - performance.now();
      if (earlyMs > 0) await pause(earlyMs);
    }
  }
}
