import type { KeyBounds } from '../../src/core/key-range.ts';
import type { Machine } from '../simulator/world/machine.ts';
import type { TestResponse } from '../support/http-server.ts';
import { type Cluster, type HttpRequest, PATIENCE_MS } from './cluster.ts';
import type { History } from './history.ts';
import { type Attempt, hullOf, type Period, Reference } from './reference.ts';
import { type Address, isLarge, type Properties, pathOf, propertiesRequest, type WriteRequest } from './requests.ts';
import {
  describeResponse,
  hasFallbacks,
  isFailure,
  type ListingJson,
  outcomeOf,
  type Shown,
  shownIn,
  siblingsOf,
} from './responses.ts';

export class Bucket {
  readonly keys: Key[] = [];
  /** The last acknowledged change, and the failed ones that may be applied after it. */
  private changes: readonly { readonly properties: Properties; readonly inFlightUntilMs: number }[];

  constructor(
    readonly name: string,
    public properties: Properties,
  ) {
    this.changes = [{ properties, inFlightUntilMs: 0 }];
  }

  get possible(): readonly Properties[] {
    return this.changes.map(({ properties }) => properties);
  }

  /** A change that has failed early can reach the leader after the next one, but not long after its timeout. */
  noteChange(properties: Properties, sentMs: number, isAcknowledged: boolean): void {
    const earlier = this.changes.filter(({ inFlightUntilMs }) => !isAcknowledged || inFlightUntilMs > sentMs);
    this.changes = [...earlier, { properties, inFlightUntilMs: isAcknowledged ? 0 : sentMs + PATIENCE_MS }];
    this.properties = properties;
  }
}

export const isLinearizable = ({ properties }: Bucket): boolean => properties.conflict === 'linearizable';

export class Key {
  readonly reference = new Reference();
  /** When the latest write ended. */
  writtenMs = 0;

  constructor(
    readonly bucket: Bucket,
    readonly address: Address,
  ) {}

  get subject(): string {
    return `${this.address.bucket}/${this.address.name}`;
  }
}

export interface ListingQuery extends KeyBounds {
  readonly values?: boolean;
  readonly reverse?: boolean;
  readonly limit?: number;
}

/** The way of an attempt that meets a fault. */
export interface Route {
  /** How long the request can be held before its node begins it. */
  readonly delayMsMax: number;
  /** Undefined if the client gives up. */
  send(node: Machine, request: HttpRequest): Promise<TestResponse | undefined>;
}

interface AttemptOptions {
  /** An earlier attempt may have been applied, of which the reference does not know yet. */
  readonly isRetry?: boolean;
  readonly route?: Route | undefined;
}

interface AttemptResult {
  /** Undefined if nothing was applied. */
  readonly attempt: Attempt | undefined;
  readonly isAcknowledged: boolean;
  /** The cluster has not served the request. */
  readonly hasFailed: boolean;
}

/** A response that one map in memory could not have given. */
export class WrongResult extends Error {
  constructor(
    readonly subject: string,
    message: string,
  ) {
    super(message);
  }
}

/** Sends one request at a time, and compares each response with the reference. Errors of all methods: WrongResult. */
export class Client {
  /** `exact`: reads that had only one right result. */
  readonly counts = { requests: 0, served: 0, reads: 0, exact: 0 };
  /** Of the latest request. */
  private period: Period = { sentMs: 0, doneMs: 0 };

  constructor(
    private readonly cluster: Cluster,
    private readonly history: History,
  ) {}

  get nowMs(): number {
    return this.cluster.nowMs;
  }

  /** Whether an attempt at the write has met an owner that lacked writes which it had seen. No response tells that. */
  wasStoredBehind(idempotencyKey: string): boolean {
    return this.cluster.storedBehind.has(idempotencyKey);
  }

  /** Returns the context, unless the read has failed or may be stale. */
  async read(node: Machine, key: Key): Promise<string | undefined> {
    const response = await this.send(node, key.subject, { method: 'GET', target: pathOf(key.address) }, READ_STATUSES);
    this.counts.reads++;
    if (response === undefined || isFailure(response) || hasFallbacks(response)) return undefined;
    if (key.reference.isExact(this.period)) this.counts.exact++;
    this.checkShown(key, shownIn(siblingsOf(response), key.address.type), false);
    return response.headers['causal-context'];
  }

  /** Reads all owners, when no node keeps hints any more. Returns whether they have replied. */
  async converge(node: Machine, key: Key): Promise<boolean> {
    const request = { method: 'GET', target: `${pathOf(key.address)}?r=all&sloppy=false` };
    const response = await this.send(node, key.subject, request, READ_STATUSES);
    if (response === undefined || isFailure(response)) return false;
    const shown = shownIn(siblingsOf(response), key.address.type);
    this.checkShown(key, shown, true);
    key.reference.converge(shown.items, shown.expiry);
    return true;
  }

  /** `headers`: those that differ between the attempts at a write. Returns whether the write was acknowledged. */
  async write(node: Machine, key: Key, write: WriteRequest, headers: readonly string[]): Promise<boolean> {
    const { attempt, isAcknowledged } = await this.attempt(node, key, write, headers);
    if (attempt !== undefined) key.reference.apply(write, attempt);
    return isAcknowledged;
  }

  /** Sends a write and checks its response. The caller applies the result to the reference. */
  async attempt(
    node: Machine,
    key: Key,
    write: WriteRequest,
    headers: readonly string[],
    { isRetry = false, route }: AttemptOptions = {},
  ): Promise<AttemptResult> {
    const { reference, bucket, subject } = key;
    const { method, body = '', needsKey } = write;
    const isTooLarge = bucket.possible.map(({ valueBytes = body.length }) => body.length > valueBytes);
    const unmet = method === 'PATCH' ? 404 : 412;
    const statuses = [204, ...(needsKey === undefined ? [] : [unmet]), ...(isTooLarge.includes(true) ? [413] : [])];
    // Timestamps have milliseconds: under `lww`, two writes within one have no order.
    if (key.writtenMs === this.nowMs) await this.cluster.pass(1);
    const request = { ...write, headers: [...(write.headers ?? []), ...headers] };
    const response = await this.send(node, subject, request, statuses, route);
    const { period } = this;
    const { sentMs, doneMs } = period;
    key.writtenMs = doneMs;
    const outcome = outcomeOf(response);
    const isAcknowledged = response?.status === 204;
    const hasFailed = response === undefined || isFailure(response);
    if (response?.status === unmet && reference.isApplied(write))
      throw new WrongResult(subject, 'a retry has another result than its first attempt');
    if (response !== undefined && !isRetry && !reference.mayBeApplied(write)) {
      // A write that adds no data is accepted at any limit (docs/configuration.md).
      const mayFit = isTooLarge.includes(false) || reference.mayHold(isLarge, period);
      if (isAcknowledged && !mayFit) throw new WrongResult(subject, 'a value exceeds valueBytes');
      if (needsKey !== undefined && (isAcknowledged || response.status === unmet) && !hasFallbacks(response))
        reject(key, reference.checkPresence(isAcknowledged === needsKey, period));
    }
    if (outcome === 'not applied') return { attempt: undefined, isAcknowledged, hasFailed };
    const latestMs = outcome === 'unknown' ? sentMs + (route?.delayMsMax ?? 0) + PATIENCE_MS : doneMs;
    const attempt = {
      outcome: outcome === 'exact' && write.readsOne ? 'read one owner' : outcome,
      ...expiryOf(write, bucket, sentMs, latestMs),
      period,
    } as const;
    return { attempt, isAcknowledged, hasFailed };
  }

  /** Follows the cursors. Each page must have exactly the keys of the range that it covers. */
  async list(node: Machine, bucket: Bucket, query: ListingQuery): Promise<void> {
    const { prefix = '', start = '', end, reverse, limit = Number.POSITIVE_INFINITY } = query;
    const isAsked = (name: string) => name.startsWith(prefix) && name >= start && (end === undefined || name < end);
    const remaining = bucket.keys.filter(({ address }) => isAsked(address.name));
    remaining.sort((a, b) => (a.address.name < b.address.name ? -1 : 1) * (reverse ? -1 : 1));
    let cursor: string | null = null;
    do {
      const parameters = Object.entries({ ...query, cursor }).filter(([, value]) => value);
      const search = parameters.map(([name, value]) => `${name}=${encodeURIComponent(String(value))}`).join('&');
      const target = `/v1/kv/${bucket.name}${search && `?${search}`}`;
      const response = await this.send(node, bucket.name, { method: 'GET', target }, [200]);
      if (response?.status !== 200) return;
      const { items = [], keys = items.map(({ key }) => key), ...page } = response.json() as ListingJson;
      if (page.degraded && !bucket.properties.sloppy)
        throw new WrongResult(bucket.name, 'a listing of a strict bucket is degraded');
      if (page.degraded || !page.complete) return;
      if (keys.length > limit) throw new WrongResult(bucket.name, 'a page exceeds its limit');
      cursor = page.cursor;
      const last = remaining.findIndex(({ address }) => address.name === keys.at(-1));
      this.checkPage(bucket, remaining.splice(0, cursor === null ? remaining.length : last + 1), keys, items);
    } while (cursor !== null);
  }

  private checkPage(
    bucket: Bucket,
    covered: readonly Key[],
    keys: readonly string[],
    items: ListingJson['items'],
  ): void {
    const known = covered.map(({ address }) => address.name).filter((name) => keys.includes(name));
    if (keys.join() !== known.join()) throw new WrongResult(bucket.name, 'unknown or unsorted keys are listed');
    for (const key of covered) {
      const { name, type } = key.address;
      reject(key, key.reference.checkPresence(keys.includes(name), this.period));
      const siblings = items?.find((item) => item.key === name)?.siblings;
      if (siblings !== undefined) this.checkShown(key, shownIn(siblings, type), false);
    }
  }

  /** Returns whether the change was acknowledged. */
  async configure(node: Machine, bucket: Bucket, properties: Properties): Promise<boolean> {
    const response = await this.send(node, bucket.name, propertiesRequest(bucket.name, properties), [204]);
    const isAcknowledged = response?.status === 204;
    bucket.noteChange(properties, this.period.sentMs, isAcknowledged);
    return isAcknowledged;
  }

  private checkShown(key: Key, { items, expiry, values }: Shown, hasConverged: boolean): void {
    const maySplit =
      key.address.type === 'value' && key.bucket.possible.some(({ conflict }) => conflict === 'siblings');
    if (values > 1 && !maySplit) reject(key, 'the key has siblings');
    reject(key, key.reference.check(items, expiry, this.period, hasConverged));
  }

  /** Records the request, and checks only its status. */
  async send(node: Machine, subject: string, request: HttpRequest, statuses: readonly number[], route?: Route) {
    const { method, target, headers = [], body = '' } = request;
    const [sentMs, atMs] = [this.nowMs, this.cluster.world.nowMs];
    const response = await (route ?? this.cluster).send(node, request);
    const named = headers.filter((line) => !line.startsWith('Content-Type')).map((line) => `[${line.slice(0, 28)}]`);
    const words = [`${node.id}:`, method, target, body.trimEnd(), ...named].filter(Boolean);
    this.history.add(subject, `${words.join(' ')} -> ${describeResponse(response)}`, atMs);
    this.period = { sentMs, doneMs: this.nowMs };
    this.counts.requests++;
    if (response === undefined || isFailure(response)) return response;
    this.counts.served++;
    if (!statuses.includes(response.status)) throw new WrongResult(subject, `unexpected response: ${response.text}`);
    return response;
  }
}

const READ_STATUSES = [200, 300, 404];

function reject({ subject }: Key, problem: string | undefined): void {
  if (problem !== undefined) throw new WrongResult(subject, problem);
}

/** The expiry that the write sets, if it is applied between the two times. */
function expiryOf(
  { method, ttl }: WriteRequest,
  { possible }: Bucket,
  fromMs: number,
  toMs: number,
): Pick<Attempt, 'expiry' | 'mayKeepExpiry'> {
  const withoutTtl = method === 'POST' ? 'keep' : Number.POSITIVE_INFINITY;
  const defaults = possible.map(({ ttl }) => (ttl ? 1000 * Number.parseInt(ttl, 10) : withoutTtl));
  const ttls = ttl === 'default' ? defaults : [ttl];
  const expiries = ttls.flatMap((ms) => (ms === 'keep' ? [] : { fromMs: fromMs + ms, toMs: toMs + ms }));
  return {
    expiry: expiries.length === 0 ? undefined : hullOf(expiries),
    mayKeepExpiry: ttls.includes('keep') && expiries.length > 0,
  };
}
