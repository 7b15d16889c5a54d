/** A cluster on virtual time with three linearizable buckets, for tests of transactions. */

import { decodeContainer } from '../../src/core/causality/container.ts';
import type { Condition } from '../../src/core/condition.ts';
import type { CounterBounds } from '../../src/core/crdt/operation.ts';
import { bucketOf, keyOf, type ObjectKey, objectKey, partition } from '../../src/core/ids.ts';
import { DELETE } from '../../src/core/key-change.ts';
import { acceptedIn } from '../../src/core/reduction/linearizable.ts';
import { isRecordKey } from '../../src/core/ring/record-keys.ts';
import { type Lock, lockOf } from '../../src/core/versions/lock.ts';
import { sleep } from '../../src/platform/contracts/ports.ts';
import type * as api from '../../src/replication/coordinator/api.ts';
import { InProcessCluster, type InProcessOptions } from './in-process-cluster.ts';
import { incrementBy, put, valuesOf } from './requests.ts';
import { delayLinks } from './slow-links.ts';

type Item = api.TransactionItem;
type Options = Partial<Omit<api.TransactionRequest, 'items'>>;

/** A path is `bucket/key`. */
export function named(path: string): { readonly bucket: string; readonly key: string } {
  const slash = path.indexOf('/');
  return { bucket: path.slice(0, slash), key: path.slice(slash + 1) };
}

export const set = (path: string, text: string, more: Partial<Item> = {}): Item => ({
  ...named(path),
  change: { kind: 'put', value: Buffer.from(text), contentType: 'text/plain', meta: [] },
  ...more,
});
export const add = (path: string, by: number, bounds?: CounterBounds): Item => ({
  ...named(path),
  change: incrementBy(by, bounds),
});
export const drop = (path: string): Item => ({ ...named(path), change: DELETE });
export const check = (path: string, condition: Condition): Item => ({ ...named(path), change: undefined, condition });

export const ABSENT: Condition = { kind: 'absent' };
export const PRESENT: Condition = { kind: 'present' };

/** After this time, the tombstone of a record has gone from a healthy cluster. */
export const RECORDS_GONE_MS = 80_000;
const PARTITIONS = 8;

export class TransactionCluster extends InProcessCluster {
  /** Each message takes 1 ms, so that a test can stop a transaction between its steps. */
  static async started(options: InProcessOptions = {}): Promise<TransactionCluster> {
    const cluster = new TransactionCluster({ partitions: PARTITIONS, ...options });
    await cluster.start();
    for (const bucket of ['left', 'right', 'ledger']) await cluster.createBucket(bucket);
    await cluster.pass(3000);
    delayLinks(cluster, () => 1);
    return cluster;
  }

  get nowMs(): number {
    return this.clock.monotonicMs();
  }

  sleep(ms: number): Promise<void> {
    return sleep(this.clock, ms);
  }

  async createBucket(bucket: string, at = 'n1'): Promise<void> {
    await this.settle(this.node(at).api.putBucket(bucket, { conflict: 'refuse' }, 5000));
  }

  keys(node: string): api.KeyApi {
    return this.node(node).api.keys;
  }

  /** Lets no time pass. Its failure need not be awaited. */
  begin(node: string, items: readonly Item[], options: Options = {}): Promise<api.TransactionResult> {
    const result = this.keys(node).transact({ items, timeoutMs: 2000, ...options });
    result.catch(() => {});
    return result;
  }

  async transact(node: string, items: readonly Item[], options?: Options): Promise<readonly api.ItemResult[]> {
    return (await this.settle(this.begin(node, items, options))).items;
  }

  /** The item as a single request. */
  write(node: string, { bucket, key, change = DELETE, ...more }: Item): Promise<api.WriteResult> {
    return this.settle(this.keys(node).write(put(key, '', { bucket, change, ...more })));
  }

  get(node: string, path: string, more: Partial<api.GetRequest> = {}): Promise<api.GetResult> {
    return this.settle(this.keys(node).get({ ...named(path), timeoutMs: 2000, ...more }));
  }

  /** Reads the keys one after another. */
  async texts(node: string, ...paths: readonly string[]): Promise<readonly (string | undefined)[]> {
    const texts: (string | undefined)[] = [];
    for (const path of paths) texts.push(valuesOf(await this.get(node, path))[0]);
    return texts;
  }

  async together(node: string, ...paths: readonly string[]): Promise<readonly (string | undefined)[]> {
    const results = await this.keys(node).getTogether({ keys: paths.map(named), timeoutMs: 2000 });
    return results.map((result) => valuesOf(result)[0]);
  }

  ownersOf(path: string): readonly string[] {
    const { bucket, key } = named(path);
    const { api: local, membership } = this.node(this.ids.find((id) => this.isRunning(id)) ?? 'n1');
    return membership.view?.servingOwnersOf(local.ringOf(bucket, key).partition).map(({ id }) => id) ?? [];
  }

  /** A path with this prefix, whose owners in their order pass the test. */
  pathWith(prefix: string, isWanted: (owners: readonly string[]) => boolean): string {
    const path = Array.from({ length: 200 }, (_, at) => prefix + at).find((one) => isWanted(this.ownersOf(one)));
    if (path === undefined) throw new Error(`no key of ${prefix} has such owners`);
    return path;
  }

  /** What the running nodes store, once for each replica. */
  stored(): readonly { readonly node: string; readonly key: ObjectKey; readonly lock: Lock | undefined }[] {
    return this.ids
      .filter((node) => this.isRunning(node))
      .flatMap((node) =>
        Array.from({ length: this.config.partitions }, (_, at) => partition(at))
          .flatMap((at) => this.store(node).scan(at, undefined, 100_000))
          .map(({ key, object }) => ({
            node,
            key,
            lock: object && lockOf(acceptedIn(decodeContainer(object).siblings)),
          })),
      );
  }

  /** The paths of the locked replicas, including those of records. */
  locks(): readonly string[] {
    return this.stored().flatMap(({ key, lock }) => (lock === undefined ? [] : `${bucketOf(key)}/${keyOf(key)}`));
  }

  lockOf(path: string): Lock | undefined {
    const { bucket, key } = named(path);
    return this.stored().find((one) => one.key === objectKey(bucket, key) && one.lock !== undefined)?.lock;
  }

  records(): number {
    return this.stored().filter(({ key }) => isRecordKey(key)).length;
  }

  /** Lets time pass until a majority has the lock of each item. */
  untilLocked(items: readonly Item[]): Promise<void> {
    const isLocked = ({ bucket, key }: Item) => this.locks().filter((one) => one === `${bucket}/${key}`).length >= 2;
    return this.until(() => items.every(isLocked), 'the locks', 1000);
  }

  /** Lets time pass until a majority has a locked record, which its coordinator has yet to learn. */
  untilCommitted(): Promise<void> {
    const commits = () => this.stored().filter(({ lock }) => lock?.commit !== undefined).length;
    return this.until(() => commits() >= 2, 'the commit', 1000);
  }
}
