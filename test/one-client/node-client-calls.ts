import type { Machine } from '../simulator/world/machine.ts';
import { type Client, isLinearizable, type Key, type Route } from './client.ts';
import { PATIENCE_MS } from './cluster.ts';
import { type Attempt, hullOf, type Item, NEVER } from './reference.ts';
import type { WriteRequest } from './requests.ts';

/** The Node client tries a write this often. */
const ATTEMPTS_MAX = 3;

/** Where the first attempt of a call goes, and what it meets there. */
export interface FirstAttempt {
  readonly node: Machine;
  readonly route: Route;
}

/** Calls for one key, with the headers and retries of the Node client with `retryWrites` (docs/retries.md). */
export class NodeClientCalls {
  /** The context of the latest read, and what has been added since. */
  private observed: { readonly context: string; readonly added: Item[] } | undefined;

  constructor(
    private readonly client: Client,
    readonly key: Key,
    private readonly nextNode: () => Machine,
    readonly nextId: () => string,
  ) {}

  async get(): Promise<void> {
    const context = await this.client.read(this.nextNode(), this.key);
    this.observed = context === undefined ? undefined : { context, added: [] };
  }

  /** A put or delete with the context of a read, as `update` sends it. */
  async update(write: WriteRequest, first?: FirstAttempt): Promise<void> {
    await this.get();
    await this.send(this.withContext(write), first);
  }

  /** A removal from a set or map has the context of the latest read, unless that lacks what is to be removed. */
  async write(write: WriteRequest, first?: FirstAttempt): Promise<void> {
    const isRemoval = write.method === 'POST' && write.body?.includes('"remove"');
    const isObserved = isRemoval && !this.observed?.added.some(write.removes);
    await this.send(isObserved ? this.withContext(write) : write, first);
  }

  /** An abandoned attempt that has reached no majority may count as a new write, but an increment counts once. */
  allowRepetition({ removes, adds, ttl, endsExpiry = false }: WriteRequest): void {
    const { nowMs } = this.client;
    const once = adds.map((item) => (typeof item.value === 'number' ? { ...item, value: 0 } : item));
    const expiry = ttl === 'keep' ? undefined : { ...NEVER, fromMs: nowMs - PATIENCE_MS };
    const period = { sentMs: nowMs - PATIENCE_MS, doneMs: nowMs };
    this.key.reference.apply({ removes, adds: once, endsExpiry }, { outcome: 'unknown', expiry, period });
  }

  private withContext(write: WriteRequest): WriteRequest {
    if (this.observed === undefined) return write;
    return { ...write, headers: [...(write.headers ?? []), `Causal-Context: ${this.observed.context}`] };
  }

  private async send(write: WriteRequest, first: FirstAttempt | undefined): Promise<void> {
    const { client, key } = this;
    this.observed?.added.push(...write.adds);
    const id = write.method === 'PATCH' && !isLinearizable(key.bucket) ? undefined : this.nextId();
    const attempts: Attempt[] = [];
    for (let count = 0; count < ATTEMPTS_MAX; count++) {
      const { node = this.nextNode(), route } = (count === 0 && first) || {};
      const [earliest] = attempts;
      const ageMs = earliest === undefined ? 0 : client.nowMs - earliest.period.sentMs + 1;
      const headers = id === undefined ? [] : [`Idempotency-Key: ${id}`, `Idempotency-Age: ${ageMs}`];
      const { attempt, hasFailed } = await client.attempt(node, key, write, headers, { isRetry: ageMs > 0, route });
      if (attempt !== undefined) attempts.push(attempt);
      if (!hasFailed) break;
    }
    // Without an `Idempotency-Key`, each attempt is a write of its own.
    if (id === undefined) for (const attempt of attempts) key.reference.apply({ ...write }, attempt);
    else this.record(write, id, attempts);
  }

  private record(write: WriteRequest, id: string, attempts: readonly Attempt[]): void {
    const { reference, address } = this.key;
    const [first, last] = [attempts[0], attempts.at(-1)];
    if (first === undefined || first === last || last?.outcome !== 'exact') {
      for (const attempt of attempts) reference.apply(write, attempt);
      return;
    }
    const period = { sentMs: first.period.sentMs, doneMs: last.period.doneMs };
    const expiry = first.expiry && last.expiry && hullOf([{ ...first.expiry, toMs: last.expiry.toMs }, last.expiry]);
    const leftovers = {
      hasElements: address.type !== 'value',
      removesUnseen: () => write.alsoRemoves === true && this.client.wasStoredBehind(id),
    };
    reference.applyRetried(write, { ...last, expiry, period }, leftovers);
  }
}
