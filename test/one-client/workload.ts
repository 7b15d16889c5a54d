import { hasPartitionKeys } from '../../src/core/bucket-name.ts';
import { firstSegmentOf } from '../simulator/planning/key-names.ts';
import type { Dice } from '../simulator/world/chance.ts';
import type { Machine } from '../simulator/world/machine.ts';
import { Bucket, type Client, isLinearizable, Key, type ListingQuery } from './client.ts';
import { drawProperties, drawWrite, type KeyType, type Mix, type WriteRequest, withReadOfOne } from './requests.ts';

/**
 * A key remembers the last 8 other writes (docs/reference/retries.md). Operations and linearizable writes last 10
 * minutes.
 */
const LATER_WRITES_MAX = 7;
/** More writes in a row than a key itself remembers. */
const BURST = 10;

const TYPES: readonly KeyType[] = ['value', 'value', 'counter', 'set', 'map'];
/** In buckets with partition keys. `g.` and `g0` enclose the keys of `g/` in the order of bytes. */
const KEY_PREFIXES = ['g/', 'g/', 'g/', 'g/sub/', 'g0/', 'g.'];

/** A write with an `Idempotency-Key`. */
interface Keyed {
  readonly write: WriteRequest;
  readonly id: string;
  readonly sentMs: number;
  /** How many requests had written to the key before its first attempt. */
  readonly position: number;
}

/** Chooses the client's next request. Each seed has a few keys, so that each of them gets a long history. */
export class Workload {
  readonly buckets: readonly Bucket[];
  readonly keys: Key[] = [];
  private readonly keyed = new Map<Key, Keyed[]>();
  private readonly writes = new Map<Key, number>();
  private readonly mix: Mix;
  private readonly keyedShare: number;
  private readonly propertiesShare: number;
  private readonly readsOneShare: number;
  private ids = 0;

  /** `layout` draws partition keys and sloppy buckets, so that it does not change what `dice` draws. */
  constructor(
    private readonly dice: Dice,
    private readonly layout: Dice,
    private readonly client: Client,
    private readonly nextNode: () => Machine,
  ) {
    const suffix = layout.chance(0.3) ? '~group' : '';
    const isSloppy = !layout.chance(0.6);
    const all = (['siblings', 'lww', 'linearizable'] as const).map(
      (conflict, at) => new Bucket(`b${at}${suffix}`, { conflict, ...(isSloppy && { sloppy: true }) }),
    );
    const kinds = dice.chance(0.5) ? all : [dice.pick(all)];
    for (let count = dice.pick([1, 2, 5, 9]); count > 0; count--) this.newKey(dice.pick(kinds), `k${count}`);
    this.buckets = all.filter(({ keys }) => keys.length > 0);
    this.mix = { deletes: dice.pick([0.1, 0.2, 0.4]), expiries: dice.pick([0, 0.3, 0.7]) };
    this.keyedShare = dice.pick([0, 0.4, 0.9]);
    this.propertiesShare = dice.pick([0, 0, 0.03, 0.1]);
    this.readsOneShare = dice.pick([0, 0, 0, 0.3]);
  }

  async step(): Promise<void> {
    const { dice, client, nextNode } = this;
    const key = dice.pick(this.keys);
    const { bucket } = key;
    if (dice.chance(this.propertiesShare)) {
      await client.configure(nextNode(), bucket, drawProperties(dice, bucket.properties));
      await this.write(key);
    } else if (dice.chance(0.06)) await client.list(nextNode(), bucket, { values: dice.chance(0.5) });
    else if (dice.chance(0.1)) await this.retry(key);
    else if (dice.chance(isLinearizable(bucket) ? 0.05 : 0.01)) for (let i = 0; i < BURST; i++) await this.write(key);
    else if (dice.chance(0.5)) await this.write(key);
    else {
      const context = await client.read(nextNode(), key);
      if (context !== undefined && dice.chance(0.2)) await this.write(key, context);
    }
    if (hasPartitionKeys(bucket.name) && this.layout.chance(0.2))
      await client.list(nextNode(), bucket, this.drawListing(key));
  }

  /** Writes each key once, at that node or any, and then reads each. */
  async writeAll(node?: Machine): Promise<void> {
    for (const key of this.keys) await this.write(key, undefined, node);
    for (const key of this.keys) await this.client.read(this.nextNode(), key);
  }

  /** A key of any type that has not been written yet. */
  addKey(): Key {
    const { dice } = this;
    const ordinary = this.buckets.filter((bucket) => !isLinearizable(bucket));
    const bucket = dice.pick(ordinary.length > 0 ? ordinary : this.buckets);
    return this.newKey(bucket, `new${this.keys.length}`);
  }

  private newKey(bucket: Bucket, name: string): Key {
    const type = isLinearizable(bucket) ? 'value' : this.dice.pick(TYPES);
    const prefix = hasPartitionKeys(bucket.name) ? this.layout.pick(KEY_PREFIXES) : '';
    const key = new Key(bucket, { bucket: bucket.name, name: `${prefix}${name}-${this.dice.whole(0, 99)}`, type });
    bucket.keys.push(key);
    this.keys.push(key);
    return key;
  }

  async retryAll(): Promise<void> {
    for (const key of this.keys) await this.retry(key);
  }

  /** Mostly within the key's partition key. */
  private drawListing({ address: { name }, bucket }: Key): ListingQuery {
    const { layout } = this;
    const prefix = firstSegmentOf(name);
    const other = layout.pick(bucket.keys).address.name;
    const [start = '', end = ''] = [name, other].sort();
    return {
      ...layout.pick<ListingQuery>([{ prefix }, { prefix }, { start: name, end: `${prefix}z` }, { start, end }]),
      ...{ values: layout.chance(0.5), reverse: layout.chance(0.5), limit: layout.pick([1, 2, 100]) },
    };
  }

  private async write(key: Key, context?: string, node = this.nextNode()): Promise<void> {
    const { dice } = this;
    const id = `w${++this.ids}`;
    const drawn = drawWrite(dice, this.mix, key.address, isLinearizable(key.bucket), id);
    const isOrdinaryTouch = drawn.method === 'PATCH' && !isLinearizable(key.bucket);
    const headers = [...(drawn.headers ?? []), ...(context && !isOrdinaryTouch ? [`Causal-Context: ${context}`] : [])];
    const write = { ...drawn, headers };
    if (!isOrdinaryTouch && !isLinearizable(key.bucket) && dice.chance(this.readsOneShare))
      return void (await this.send(node, key, withReadOfOne(write), []));
    if (isOrdinaryTouch || !dice.chance(this.keyedShare)) return void (await this.send(node, key, write, []));
    const keyed = { write, id, position: this.writes.get(key) ?? 0, sentMs: this.client.nowMs };
    this.keyed.set(key, [...(this.keyed.get(key) ?? []), keyed]);
    const isAcknowledged = await this.attempt(node, key, keyed);
    if (!isAcknowledged && dice.chance(0.7)) await this.attempt(this.nextNode(), key, keyed);
  }

  /** Sends an earlier write again, as a client does that has not seen its response. */
  private async retry(key: Key): Promise<void> {
    const isLimited = ({ method }: WriteRequest): boolean =>
      !isLinearizable(key.bucket) && (key.address.type === 'value' || method === 'DELETE');
    const oldest = (this.writes.get(key) ?? 0) - LATER_WRITES_MAX;
    const candidates = (this.keyed.get(key) ?? []).filter(
      ({ write, position }) => (position >= oldest || !isLimited(write)) && key.reference.mayBeApplied(write),
    );
    if (candidates.length === 0) return;
    const keyed = this.dice.pick(this.dice.chance(0.3) ? candidates.slice(-3) : candidates);
    await this.attempt(this.nextNode(), key, keyed);
    await this.client.read(this.nextNode(), key);
  }

  /** First attempts are marked by the age 0. Retries may omit their age. */
  private attempt(node: Machine, key: Key, { write, id, sentMs }: Keyed): Promise<boolean> {
    const ageMs = key.reference.mayBeApplied(write) ? this.client.nowMs - sentMs + 1 : 0;
    const age = ageMs === 0 || this.dice.chance(0.3) ? [`Idempotency-Age: ${ageMs}`] : [];
    return this.send(node, key, write, [`Idempotency-Key: ${id}`, ...age]);
  }

  private send(node: Machine, key: Key, write: WriteRequest, headers: readonly string[]): Promise<boolean> {
    this.writes.set(key, (this.writes.get(key) ?? 0) + 1);
    return this.client.write(node, key, write, headers);
  }
}
