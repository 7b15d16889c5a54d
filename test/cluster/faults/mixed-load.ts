import { messageOf } from '../../../src/platform/contracts/errors.ts';
import { QuorateClient } from '../../../src/quorate.ts';

/** The number of kinds of requests. */
const KINDS = 15;
const HOT_KEYS = 20;
const MANY_KEYS = 5000;
const FIELDS = 200;
const VALUE = 'v'.repeat(100);
const TICK_MS = 10;
const FAILURES_LISTED = 20;

/** Requests of every kind in turn, at a fixed rate, and without `retryWrites`. Any failure is remembered. */
export class MixedLoad {
  sent = 0;
  failed = 0;
  private increments = 0;
  private readonly failures: string[] = [];
  private readonly pending = new Set<Promise<void>>();
  private timer: NodeJS.Timeout | undefined;

  private constructor(private readonly client: QuorateClient) {}

  /** Creates the buckets, which takes all nodes. */
  static async prepare(urls: readonly string[]): Promise<MixedLoad> {
    const client = new QuorateClient(urls);
    await client.bucket('lww').configure({ conflict: 'lww' });
    await client.bucket('locks').configure({ conflict: 'linearizable' });
    return new MixedLoad(client);
  }

  start(rate: number): void {
    const startMs = performance.now();
    this.timer = setInterval(() => {
      while (this.sent < ((performance.now() - startMs) / 1000) * rate) this.send(this.sent++);
    }, TICK_MS);
  }

  /** Returns the first failures, and whether the counters differ from the acknowledged increments. */
  async stop(): Promise<readonly string[]> {
    clearInterval(this.timer);
    await Promise.all(this.pending);
    let sum = 0;
    for (let key = 0; key < HOT_KEYS; key++) {
      sum += await this.client.counter('counters', `k${key}`).get({ r: 'all' });
      for (const count of Object.values(await this.client.map('maps', `k${key}`).get({ r: 'all' })))
        sum += Number(count);
    }
    const wrongSum =
      sum === this.increments ? [] : [`${this.increments} increments were acknowledged, and ${sum} counted`];
    return [...this.failures, ...wrongSum];
  }

  private send(index: number): void {
    const request = this.request(index)
      .catch((error: unknown) => {
        if (this.failed++ < FAILURES_LISTED) this.failures.push(`request ${index}: ${messageOf(error)}`);
      })
      .then(() => void this.pending.delete(request));
    this.pending.add(request);
  }

  private async request(index: number): Promise<unknown> {
    const { client } = this;
    const turn = Math.floor(index / KINDS);
    const [hot, many, fresh] = [`k${turn % HOT_KEYS}`, `m${turn % MANY_KEYS}`, `f${turn}`];
    const field = `f${Math.floor(turn / HOT_KEYS) % FIELDS}`;
    const kinds = [
      () => client.put('values', hot, VALUE),
      () => client.put('values', many, VALUE, { idempotencyKey: fresh }),
      () => client.get('values', hot),
      () => client.get('values', many),
      () => client.get('values', fresh),
      () => client.put('sessions', fresh, VALUE, { ttl: '5s' }),
      () => client.delete('values', `m${(turn + MANY_KEYS / 2) % MANY_KEYS}`),
      () => client.put('lww', hot, VALUE),
      () => client.put('lww', fresh, VALUE, { ttl: '5s' }),
      () => client.put('locks', hot, VALUE),
      () => client.put('locks', fresh, VALUE, { ttl: '5s' }),
      () => client.get('locks', `missing${turn}`),
      () => this.counted(client.counter('counters', hot).increment(1, { idempotencyKey: fresh })),
      () => this.counted(client.map('maps', hot).update({ [field]: { increment: 1 } })),
      () => client.set('sets', hot).add([field]),
    ];
    return kinds[index % KINDS]?.();
  }

  private async counted(increment: Promise<unknown>): Promise<void> {
    await increment;
    this.increments++;
  }
}
