import type * as admin from '../../src/admin/api.ts';
import type { HealthView } from '../../src/admin/health/health.ts';
import type { NodesView } from '../../src/admin/node-states.ts';
import type { QuorumAim, QuorumsView } from '../../src/admin/quorums-view.ts';
import { RequestHistory } from '../../src/admin/request-history.ts';
import type { SyncView } from '../../src/admin/sync-view.ts';
import { LoadSummary } from '../../src/admin/top/load-summary.ts';
import { type TopQuery, type TopView, topOf } from '../../src/admin/top/top-view.ts';
import { actorOf, sameDot } from '../../src/core/causality/dot.ts';
import { expiryTimeMs, timestampAt } from '../../src/core/causality/timestamp.ts';
import {
  type AccessChange,
  type AccessToken,
  type ClusterAccess,
  changedAccess,
  UNSECURED,
} from '../../src/core/cluster/access.ts';
import {
  type BucketProperties,
  type Consistency,
  mergedProperties,
  type PropertyChanges,
  UNLIMITED,
} from '../../src/core/cluster/bucket-properties.ts';
import { type ClusterSettings, quorumDefaults } from '../../src/core/cluster/cluster-state.ts';
import { isUnchanged } from '../../src/core/condition.ts';
import {
  bucketOf,
  compareKeys,
  epoch,
  keyOf,
  logIndex,
  memberNumber,
  type NodeId,
  nodeId,
  type ObjectKey,
  objectKey,
  partition,
} from '../../src/core/ids.ts';
import type { Put, Update } from '../../src/core/key-change.ts';
import { keyOrder } from '../../src/core/key-order.ts';
import { keyRange } from '../../src/core/key-range.ts';
import { ChangeSignal } from '../../src/features/feeds/change-signal.ts';
import { StoreError } from '../../src/platform/contracts/errors.ts';
import { systemClock } from '../../src/platform/system/system-clock.ts';
import type * as api from '../../src/replication/coordinator/api.ts';
import { SlowBulkRequests, type SlowRequest } from '../../src/replication/coordinator/slow-log.ts';

interface Entry {
  readonly siblings: readonly api.SiblingView[];
  /** The counter of the key's latest write. */
  readonly newest: number;
}

const VALUE_BYTES_MAX = 1024 * 1024;
const ACTOR = actorOf(memberNumber(1), logIndex(1));
const EMPTY: Entry = { siblings: [], newest: 0 };

const currentIn = ({ siblings }: Entry): api.SiblingView | undefined =>
  siblings.find(({ expiresMs = Number.POSITIVE_INFINITY }) => expiresMs > Date.now());

const lastWriteOf = ({ newest }: Entry) => (newest === 0 ? undefined : { actor: ACTOR, counter: newest });

function holds(condition: api.WriteRequest['condition'], entry: Entry): boolean {
  if (condition === undefined) return true;
  const current = currentIn(entry);
  if (condition.kind === 'unchanged')
    return isUnchanged(condition, { hasValue: current !== undefined, lastWrite: lastWriteOf(entry) }, Date.now());
  if (condition.kind !== 'written-by') return (current === undefined) === (condition.kind === 'absent');
  return condition.dots.some((dot) => current && sameDot(dot, current.dot));
}

/**
 * A `NodeApi` of one replica in memory, for tests of the servers. A context is the counter up to which
 * all writes are covered, then the single counters above it.
 */
export class MemoryNodeApi implements admin.NodeApi, api.KeyApi {
  readonly node: NodeId = nodeId('n1');
  readonly keys: api.KeyApi = this;
  /** A single replica has no membership changes. */
  readonly changes: admin.ClusterChanges = {
    stage: rejectChange,
    discard: rejectChange,
    apply: rejectChange,
    plan: rejectChange,
    transfers: async () => ({ transfers: [] }),
  };
  /** Change feeds need a causal clock, which this store lacks. */
  readonly feeds: admin.NodeApi['feeds'] = { begin: rejectFeed, next: rejectFeed, loadGoal: rejectFeed };
  readonly watch: admin.NodeApi['watch'] = {
    follow: (bucket, key, wake) => this.signal.follow(objectKey(bucket, key), wake),
  };
  readonly requests = new RequestHistory(systemClock);
  readonly load = new LoadSummary(systemClock, { next: Math.random });
  readonly slowBulk = new SlowBulkRequests(systemClock);
  isDraining = false;
  access: ClusterAccess = UNSECURED;
  private readonly entries = new Map<ObjectKey, Entry>();
  private readonly signal = new ChangeSignal();
  private readonly deletedIn = new Map<string, number>();
  private readonly properties = new Map<string, BucketProperties>();
  private settings: ClusterSettings = { r: 'quorum', w: 'quorum', durability: 'flush' };
  private counter = 0;
  private version = 1;

  async get({ bucket, key, dot }: api.GetRequest): Promise<api.GetResult> {
    const entry = this.entries.get(objectKey(bucket, key)) ?? EMPTY;
    const { siblings, newest } = entry;
    const quorum = this.report();
    if (dot === undefined) return { siblings, context: formatContext([newest]), quorum, lastWrite: lastWriteOf(entry) };
    const chosen = siblings.filter((sibling) => sameDot(sibling.dot, dot));
    return { siblings: chosen, context: formatContext([0, ...chosen.map((sibling) => sibling.dot.counter)]), quorum };
  }

  writeAll(requests: readonly api.WriteRequest[]): readonly Promise<api.WriteResult>[] {
    return requests.map((request) => this.write(request));
  }

  servingOrder(_: string, keys: readonly string[]): Iterable<number> {
    return keys.keys();
  }

  async write(request: api.WriteRequest): Promise<api.WriteResult> {
    const { bucket, key, change, ttlMs, context, returnValue } = request;
    const object = objectKey(bucket, key);
    const before = this.entries.get(object) ?? EMPTY;
    if (!holds(request.condition, before))
      throw new StoreError('precondition-failed', 'the key has another value', { outcome: 'not_applied' });
    if (change.kind === 'update') return this.update(request, change, before);
    if (change.kind === 'patch') throw new StoreError('not-supported', 'a store in memory applies no patches');
    if (change.kind === 'touch') return this.touch(object, before, ttlMs);
    const [upTo = 0, ...single] = context === undefined ? [before.newest] : parseContext(context);
    const kept = before.siblings.filter(({ dot }) => dot.counter > upTo && !single.includes(dot.counter));
    const newest = ++this.counter;
    const timestampMs = Date.now();
    const hasEnd = ttlMs !== undefined && ttlMs !== UNLIMITED;
    const expires = hasEnd ? { expiresMs: expiryTimeMs(timestampAt(timestampMs), timestampMs, ttlMs) } : {};
    const added =
      change.kind === 'put'
        ? [{ ...contentOf(change), dot: { actor: ACTOR, counter: newest }, timestampMs, ...expires }]
        : [];
    const siblings = [...kept, ...added];
    this.entries.set(object, { siblings, newest });
    this.signal.changed(object);
    const result = { context: formatContext([upTo, ...single, newest]), durable: 'os' as const, quorum: this.report() };
    const [written] = this.properties.get(bucket)?.conflict === 'refuse' ? added : [];
    return { ...result, ...(returnValue ? { siblings } : {}), ...(written === undefined ? {} : { written }) };
  }

  private touch(object: ObjectKey, before: Entry, ttlMs = UNLIMITED): api.WriteResult {
    const quorum = this.report();
    if (currentIn(before) === undefined)
      throw new StoreError('not-found', 'the key does not exist', { epoch: quorum.epoch });
    const expiresMs = ttlMs === UNLIMITED ? undefined : expiryTimeMs(timestampAt(Date.now()), Date.now(), ttlMs);
    this.entries.set(object, { ...before, siblings: before.siblings.map((sibling) => ({ ...sibling, expiresMs })) });
    this.signal.changed(object);
    return { context: '', durable: 'os', quorum };
  }

  private async update(request: api.WriteRequest, change: Update, before: Entry): Promise<api.WriteResult> {
    const current = currentIn(before);
    const updated = change.apply(current, Date.now());
    const result =
      updated.change === undefined
        ? { context: '', durable: 'os' as const, quorum: this.report() }
        : await this.write({ ...request, change: updated.change, condition: undefined, ttlMs: updated.lifeMs });
    return { ...result, updated };
  }

  /** The cursor is the last key. */
  async list({ bucket, cursor, limit, values, reverse, ...bounds }: api.ListKeysRequest): Promise<api.ListKeysResult> {
    const { from, to } = keyRange(bucket, bounds);
    const { compare } = keyOrder(reverse);
    const rest = [...this.entries]
      .filter(([key, { siblings }]) => siblings.length > 0 && compareKeys(key, from) >= 0 && compareKeys(key, to) < 0)
      .map(([key, { siblings, newest }]) => ({
        key: keyOf(key),
        ...(values ? { found: { siblings, context: formatContext([newest]) } } : {}),
      }))
      .filter(({ key }) => cursor === undefined || compare(key, cursor) > 0)
      .sort((a, b) => compare(a.key, b.key));
    const entries = rest.slice(0, limit);
    return { entries, cursor: rest.length > limit ? entries.at(-1)?.key : undefined, isComplete: true };
  }

  expectsLargePatches(): boolean {
    return false;
  }

  isIndexed(): boolean {
    return false;
  }

  async listBuckets(after: string): Promise<api.BucketPage> {
    const used = [...this.entries].flatMap(([key, entry]) => (currentIn(entry) === undefined ? [] : bucketOf(key)));
    const names = [...new Set([...used, ...this.properties.keys()])].filter((name) => name > after).sort();
    const counted = { usage: names.map((name) => this.countsOf(name)), missingPartitions: 0, next: undefined };
    return { others: names.filter((name) => !this.properties.has(name)), isComplete: true, counted };
  }

  async usageOf(bucket: string): Promise<api.UsageOfBucket> {
    return { ...this.countsOf(bucket), missingPartitions: 0 };
  }

  /** Transactions are tested on whole nodes. */
  async transact(_: api.TransactionRequest): Promise<api.TransactionResult> {
    throw new StoreError('not-supported', 'this store has no transactions');
  }

  async getTogether(_: api.GetTogetherRequest): Promise<readonly api.GetResult[]> {
    throw new StoreError('not-supported', 'this store has no transactions');
  }

  async countKeys(bucket: string): Promise<api.KeyCount> {
    return { keys: this.countsOf(bucket).keys, uncounted: [] };
  }

  /** Only values count as bytes. */
  private countsOf(bucket: string): api.BucketUsage {
    const values = [...this.entries].flatMap(([key, entry]) => (bucketOf(key) === bucket && currentIn(entry)) || []);
    const bytes = values.reduce((sum, { value }) => sum + value.length, 0);
    return { bucket, keys: values.length, bytes, accuracy: 'exact' };
  }

  clusterId(): string {
    return 'memory';
  }

  cluster(): admin.ClusterView {
    const member = { id: this.node, number: 1, zone: 'a', weight: 1, host: '127.0.0.1', http: 8081, rpc: 9081 };
    return {
      cluster: 'memory',
      epoch: epoch(this.version),
      leader: this.node,
      n: 3,
      partitions: 1,
      settings: this.settings,
      members: [{ ...member, machine: member.host, state: 'active', seenAs: 'up' }],
      staged: [],
      problems: [],
    };
  }

  clientNodes(): readonly admin.ClientNode[] {
    return this.cluster().members.map((member) => ({
      ...member,
      number: member.number ?? 0,
      incarnation: 1,
      isReady: true,
    }));
  }

  health(): HealthView {
    return { node: this.node, epoch: epoch(this.version), status: 'ok', summary: 'All is well.', problems: [] };
  }

  async nodes(): Promise<NodesView> {
    return { nodes: [{ node: this.node, failed: 'this store is one node in memory' }] };
  }

  async top(query: TopQuery): Promise<TopView> {
    return { ...topOf([this.load.lastMinute(query.bucket)], query), missing: [] };
  }

  slowest(): readonly SlowRequest[] {
    return [];
  }

  ring(): admin.RingView {
    return { epoch: epoch(this.version), partitions: [{ partition: partition(0), owners: [this.node], next: null }] };
  }

  sync(): SyncView {
    return { node: this.node, oldestMs: null, unheard: 0, partitions: [] };
  }

  partitionCount(): number {
    return 1;
  }

  ringOf(_bucket: string, _key: string): admin.KeyPlacement {
    return { epoch: epoch(this.version), partition: partition(0), owners: [this.node], preferenceList: [this.node] };
  }

  catchUp(): admin.CatchUpView {
    return { node: this.node, partitions: [], excepted: [] };
  }

  async exceptOwner(): Promise<admin.CatchUpView> {
    throw new StoreError('conflict', 'this node is not catching up', { retryable: false });
  }

  hints(): admin.HintsView {
    const target = { target: nodeId('n2'), count: 3, bytes: 900, oldestMs: 1500 };
    return { bytes: 900, bytesMax: VALUE_BYTES_MAX, refused: 0, damaged: 0, targets: [target] };
  }

  /** Nothing is measured here. */
  async quorums(aim: QuorumAim): Promise<QuorumsView> {
    const { node } = this;
    return { node, n: 1, model: 'store', samples: 0, runs: 0, rows: [], waitsFor: [node], aim, best: null };
  }

  buckets(): readonly { readonly bucket: string; readonly properties: BucketProperties }[] {
    return [...this.properties].map(([bucket, properties]) => ({ bucket, properties }));
  }

  deletingBuckets(): readonly string[] {
    return [];
  }

  convertingBuckets(): readonly string[] {
    return [];
  }

  bucket(bucket: string): admin.EffectiveProperties {
    return {
      ...quorumDefaults(this.settings),
      conflict: 'siblings',
      valueBytes: VALUE_BYTES_MAX,
      ...this.properties.get(bucket),
    };
  }

  lastWriteWins(bucket: string): boolean {
    return this.ownProperties(bucket).conflict === 'lww';
  }

  ownProperties(bucket: string): BucketProperties {
    return this.properties.get(bucket) ?? {};
  }

  async putBucket(bucket: string, properties: BucketProperties): Promise<readonly NodeId[]> {
    this.version++;
    this.properties.set(bucket, properties);
    return [];
  }

  changeBucket(bucket: string, changes: PropertyChanges): Promise<readonly NodeId[]> {
    return this.putBucket(bucket, mergedProperties(this.ownProperties(bucket), changes));
  }

  consistency(bucket: string): Consistency {
    return this.properties.get(bucket)?.conflict === 'refuse' ? 'linearizable' : 'eventual';
  }

  async deleteBucket(bucket: string): Promise<readonly NodeId[]> {
    const keys = [...this.entries.keys()].filter((key) => bucketOf(key) === bucket);
    if (!this.properties.delete(bucket) && keys.length === 0)
      throw new StoreError('not-found', 'there is no such bucket');
    for (const key of keys) this.entries.delete(key);
    this.deletedIn.set(bucket, ++this.version);
    return [];
  }

  nowMs(): number {
    return Date.now();
  }

  mayBeDeleted(bucket: string, since: number): boolean {
    return (this.deletedIn.get(bucket) ?? 0) > since;
  }

  async putSettings(settings: Partial<ClusterSettings>): Promise<readonly NodeId[]> {
    this.version++;
    this.settings = { ...this.settings, ...settings };
    return [];
  }

  tokens(): readonly AccessToken[] {
    return this.access.tokens;
  }

  async addToken(token: AccessToken): Promise<void> {
    this.changeAccess({ kind: 'add', token });
  }

  async removeToken(name: string): Promise<void> {
    this.changeAccess({ kind: 'remove', name });
  }

  private changeAccess(change: AccessChange): void {
    const changed = changedAccess(this.access, change);
    if (typeof changed === 'string') throw new StoreError('conflict', changed, { retryable: false });
    this.access = changed;
  }

  async secureCluster(): Promise<void> {
    throw new StoreError('conflict', 'this node has no secret', { retryable: false });
  }

  draining(): admin.DrainView {
    return { node: this.node, draining: this.isDraining, waitsFor: [] };
  }

  drain(isDraining: boolean): admin.DrainView {
    this.isDraining = isDraining;
    return this.draining();
  }

  whyNoCoordinator(): string | undefined {
    return undefined;
  }

  notReady(): string | undefined {
    return undefined;
  }

  notServing(): string | undefined {
    return undefined;
  }

  private report(): api.QuorumReport {
    const timings = [{ node: this.node, ms: 0 }];
    return { required: 1, owners: 1, fallbacks: 0, hedged: 0, epoch: epoch(this.version), timings };
  }
}

const contentOf = ({ value, contentType, meta }: Put) => ({ value, contentType, meta });

async function rejectChange(): Promise<never> {
  throw new StoreError('conflict', 'this store is one node in memory', { retryable: false });
}

function formatContext(counters: readonly number[]): string {
  return counters.join('_');
}

function parseContext(context: string): number[] {
  if (!/^\d+(?:_\d+)*$/.test(context)) throw new StoreError('bad-context', 'no context of this store');
  return context.split('_').map(Number);
}

function rejectFeed(): never {
  throw new StoreError('not-supported', 'this store does not tell of changes');
}
