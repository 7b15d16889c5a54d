import { setTimeout as pause } from 'node:timers/promises';
import { QuorateClient } from '../../src/client/quorate-client.ts';
import type { LocalCluster } from '../../src/testing/local-cluster.ts';
import { type Client, connectClients } from '../load/client.ts';
import { TIMEOUT_MS } from '../load/measure.ts';
import { quorate, redisAddress, refusing } from '../stores/quorate.ts';
import { redis } from '../stores/redis.ts';
import { type Failure, randomValues, wayOf } from '../stores/store.ts';
import { Life } from './lives.ts';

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

/** A bucket in which keys come and go. */
export class ChurnedBucket {
  operations = 0;
  readonly failures = new Map<Failure, number>();
  private isOver = false;

  private constructor(
    readonly name: string,
    private readonly clients: readonly Client[],
    private readonly load: ChurnLoad,
  ) {}

  static async open(kind: BucketKind, { urls, n }: LocalCluster, load: ChurnLoad): Promise<ChurnedBucket> {
    const name = `churn-${kind}`;
    // That of Redis clients is created by their first write.
    if (kind !== 'redis') await new QuorateClient(urls).bucket(name).configure({ conflict: kind });
    const store = kind === 'redis' ? redis(1) : kind === 'refuse' ? refusing(n, name) : quorate(n, name);
    const addresses = kind === 'redis' ? urls.map((url) => redisAddress(url, name)) : urls;
    const [read, write] = [wayOf(store.reads, 'quorum'), wayOf(store.writes, 'quorum')];
    const session = { read, write, nextValue: randomValues(load.value), timeoutMs: TIMEOUT_MS };
    const connections = Math.min(load.connections, load.keys);
    return new ChurnedBucket(name, await connectClients({ store, addresses, session }, connections), load);
  }

  /** Resolves soon after {@link stop}. */
  async run(): Promise<void> {
    const startMs = performance.now();
    const lives = Array.from({ length: this.load.keys }, (_, number) => new Life(number));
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
      const failure = await lives[Math.floor(Math.random() * lives.length)]?.next(client);
      if (failure !== undefined) this.failures.set(failure, (this.failures.get(failure) ?? 0) + 1);
      const earlyMs = startMs + (1000 * ++this.operations) / rate - performance.now();
      if (earlyMs > 0) await pause(earlyMs);
    }
  }
}
