import type { ClusterView } from '../admin/api.ts';
import type { CrdtType } from '../core/versions/version.ts';
import { PATCH_TYPES } from '../platform/encoding/patch-types.ts';
import { Bucket } from './admin/bucket.ts';
import { ClusterAdmin } from './admin/cluster-admin.ts';
import {
  type BatchOptions,
  type ChangesOptions,
  type ClientOptions,
  checkConditions,
  checkOptions,
  type DeleteOptions,
  type DeletePrefixOptions,
  type GetTogetherOptions,
  type KeysOptions,
  type ListOptions,
  type PatchOptions,
  type PostOptions,
  type PutOptions,
  type ReadOptions,
  type ScanOptions,
  type TouchOptions,
  type TransactionOptions,
  type UpdateOptions,
} from './calls/call-options.ts';
import {
  type AfterSharing,
  ClientCalls,
  type KeyTarget,
  mayReadMinority,
  queryString,
  type SentOptions,
  type WriteId,
  writeOnce,
} from './calls/client-calls.ts';
import { isConditional, optionsFor } from './calls/conditions.ts';
import { bucketPath, collectionPath, keyOfPath, objectPath, typePath } from './calls/object-path.ts';
import { copyOptions, readOptions } from './calls/read-options.ts';
import { badOption, ClientError, undefinedOn } from './client-error.ts';
import { degradedAsOne } from './degrade/degrade-options.ts';
import type { TurnKind } from './key-order/key-line.ts';
import { KeyOrder } from './key-order/key-order.ts';
import {
  type BatchItem,
  type BatchResult,
  checkItems,
  deleteItem,
  encodeBatch,
  putItem,
  type SentItem,
  sentItem,
  updateItem,
} from './many-keys/batch.ts';
import { BatchSender } from './many-keys/batch-sender.ts';
import { readInBatch, writeInBatch } from './many-keys/batched-calls.ts';
import { CallBatcher } from './many-keys/call-batcher.ts';
import { changeFeed } from './many-keys/change-feed.ts';
import { PACKED_OR_JSON } from './many-keys/decoded-body.ts';
import { linesInOrder } from './many-keys/lines-in-order.ts';
import {
  allPages,
  type ListedEntry,
  type ListedLines,
  type ListPage,
  listedLines,
  listedPartitionKey,
  listPage,
} from './many-keys/listing.ts';
import { PrefixDeletion } from './many-keys/prefix-deletion.ts';
import { type ScannedPage, type ScanPosition, scan } from './many-keys/scan.ts';
import { isReadOnly, sendTransaction } from './many-keys/send-transaction.ts';
import { type ChangeFeed, startFeed } from './many-keys/start-feed.ts';
import {
  type BucketAndKey,
  type ReadResults,
  type SentTransactionItem,
  sentGets,
  sentTransactionItems,
  type TransactionItem,
  type TransactionResults,
  transactionResults,
} from './many-keys/transaction.ts';
import { type Credentials, credentialsOf } from './requests/credentials.ts';
import { Hedging } from './requests/hedging.ts';
import { badResponse, documentOf, type NodeResponse, problemOf } from './requests/response.ts';
import { Transport } from './requests/transport.ts';
import { readyCheck } from './routing/failed-nodes.ts';
import { FixedOrder, type NodeOrder, nodeUrls } from './routing/node-order.ts';
import { fetchRing, RingRouter } from './routing/ring-router.ts';
import { GivenZones, zoneFetcher } from './routing/zones.ts';
import { CallSharing } from './sharing/call-sharing.ts';
import { keptOptions } from './update/kept-options.ts';
import { type UpdateFunction, type UpdateResult, updateKey } from './update/update-key.ts';
import { UpdateQueues } from './update/update-queues.ts';
import { updateWriter } from './update/update-writer.ts';
import { Collection } from './values/collection.ts';
import { Counter, FieldMap, handleName, type MergedKey, TextSet, turnOfOperation } from './values/crdts.ts';
import {
  type MergePatch,
  type PatchOperation,
  type PatchResult,
  patchResult,
  patchText,
  type SentPatch,
} from './values/patches.ts';
import {
  type PostResult,
  type ReadResult,
  readResult,
  type WriteResult,
  withoutContent,
  writeResult,
} from './values/results.ts';
import { copyOfJson, encodeValue, hasBytes, type StoredValue } from './values/stored-value.ts';

const LINES_TYPE = 'application/x-ndjson';

/**
 * A client of a cluster. Each request goes to the first URL that can serve it, or with `ringAware` to an owner of its
 * key.
 *
 * Every method throws {@link ClientError}. A write that may have been applied is retried only if the nodes would
 * recognise the retry: see {@link ClientOptions.retryWrites}.
 */
export class QuorateClient extends ClusterAdmin {
  protected readonly calls: ClientCalls;
  private readonly batches: BatchSender;
  private readonly batcher: CallBatcher;
  private readonly isBatching: boolean;
  /** Undefined if `batch` is set, to true or to false. */
  private readonly sharing: CallSharing | undefined;
  private readonly keyOrder: KeyOrder;
  private readonly router: RingRouter | undefined;
  private readonly order: NodeOrder;
  private readonly credentials: Credentials;
  private readonly retryWrites: boolean;
  private readonly updates = new UpdateQueues();

  /** `urls` as `https://host:port`. The default scheme is `https` with a token or `ca`, otherwise `http`. */
  constructor(urls: readonly string[], options: ClientOptions = {}) {
    super();
    checkOptions(options, 'client');
    const { deadlineMs = 65_000, ringAware = false, batch, hedge = true } = options;
    const credentials = credentialsOf(options);
    this.credentials = credentials;
    this.retryWrites = options.retryWrites ?? false;
    const nodes = nodeUrls(urls, (options.token ?? options.ca) === undefined ? 'http' : 'https');
    const isChecked = ringAware === 'checked';
    const isReady = readyCheck(credentials);
    if (ringAware) {
      const fetch = (members: readonly string[]) => fetchRing(members, credentials, isChecked);
      this.router = new RingRouter(nodes, { fetchRing: fetch, isReady });
    }
    this.order = this.router ?? new FixedOrder(nodes, isReady, undefined, new GivenZones(zoneFetcher(credentials)));
    const transport = new Transport(this.order, credentials, hedge ? new Hedging() : undefined);
    this.calls = new ClientCalls(transport, deadlineMs);
    this.batches = new BatchSender(this.calls, transport, this.router);
    this.batcher = new CallBatcher(this.batches.send.bind(this.batches), deadlineMs, this.nodeOf.bind(this));
    this.isBatching = Boolean(batch);
    if ((batch ?? undefined) === undefined)
      this.sharing = new CallSharing({ calls: this.calls, batches: this.batches, transport }, this.nodeOf.bind(this));
    this.keyOrder = new KeyOrder(this.isBatching, deadlineMs, this.batcher);
  }

  /**
   * Reads a key: its value, its siblings, or that it is missing.
   * @example
   * const read = await client.get('carts', '42');
   * if (read.kind === 'value') console.log(read.json());
   */
  async get(bucket: string, key: string, options: ReadOptions = {}): Promise<ReadResult> {
    options = readOptions(options, 'read');
    const alone = (call: ReadOptions) => this.getAlone(targetOf(bucket, key), call);
    if (this.sharing !== undefined && options.dot === undefined && !options.degrade)
      return this.sharing.get(bucket, key, options, alone);
    if (this.isBatched(options) && options.dot === undefined)
      return readInBatch(this.keyOrder, bucket, key, options, alone);
    return this.keyOrder.run(bucket, [key], 'read', options, alone);
  }

  private async getAlone({ path, bucket, key }: KeyTarget, options: ReadOptions & AfterSharing): Promise<ReadResult> {
    const { r, pr, sloppy, dot, timeoutMs, signal, shared } = options;
    const use = { bucket, key };
    const query = { r, pr, sloppy, dot };
    const call = { method: 'GET', path, query, timeoutMs, shared, signal, use, hedgeAs: 'read' } as const;
    return readResult(await this.calls.sendForKey(call, options), `${bucket}/${key}`);
  }

  /**
   * Writes text, bytes, or `{ json: document }`.
   * @example await client.put('carts', '42', { json: ['milk'] }, { ttl: '30d' });
   */
  async put(bucket: string, key: string, value: StoredValue, options: PutOptions = {}): Promise<WriteResult> {
    options = readOptions(options, 'write');
    const encoded = encodeValue(value);
    const itemOf = (call: SentOptions): SentItem =>
      hasBytes(encoded) ? putItem(key, encoded, call) : { op: 'put', key };
    const alone = async (call: SentOptions) =>
      writeResult(await this.calls.write('PUT', targetOf(bucket, key), call, encoded));
    return this.writeInTurn(bucket, key, optionsFor(`${bucket}/${key}`, options), itemOf, alone);
  }

  /**
   * Writes a value if the key has none, and otherwise returns undefined. Of concurrent calls, one succeeds. Only in
   * linearizable buckets.
   * @example const isMine = (await client.create('names', 'ada', 'user-17')) !== undefined;
   */
  async create(
    bucket: string,
    key: string,
    value: StoredValue,
    options: Omit<PutOptions, 'context' | 'ifMatch' | 'ifAbsent'> = {},
  ): Promise<WriteResult | undefined> {
    return await undefinedOn('precondition-failed', this.put(bucket, key, value, { ...options, ifAbsent: true }));
  }

  /**
   * Deletes a key. Succeeds even if it does not exist.
   * @example await client.delete('carts', '42');
   */
  async delete(bucket: string, key: string, options: DeleteOptions = {}): Promise<WriteResult> {
    options = readOptions(options, 'write');
    const alone = (call: SentOptions) => this.deleteAlone(bucket, key, call);
    return this.writeInTurn(bucket, key, options, (call) => deleteItem(key, call), alone);
  }

  private async deleteAlone(bucket: string, key: string, options: SentOptions): Promise<WriteResult> {
    return writeResult(await this.calls.write('DELETE', targetOf(bucket, key), options));
  }

  /**
   * Changes when a value expires. Returns undefined if the key has no value. It never undoes a concurrent put or
   * delete.
   */
  async touch(bucket: string, key: string, options: TouchOptions = {}): Promise<WriteResult | undefined> {
    options = readOptions(options, 'touch');
    checkConditions(options, 'write');
    const send = (call: SentOptions) => this.sendTouch(targetOf(bucket, key), call);
    // Only linearizable buckets accept an idempotency key here. Without a condition, a touch can be repeated as it is.
    return this.keyOrder.run(bucket, [key], 'exclusive', options, (call) =>
      this.retryWrites && !isConditional(call) ? writeOnce(() => send(call)) : this.withRetries(call, send),
    );
  }

  private async sendTouch(target: KeyTarget, options: SentOptions): Promise<WriteResult | undefined> {
    try {
      const touched = writeResult(await this.calls.write('PATCH', target, options));
      // Outside linearizable buckets, the response to a touch says nothing about the key's values.
      return touched.etag === undefined ? { ...touched, context: '' } : touched;
    } catch (error) {
      // Without an epoch, it is the path that was not found, maybe by a proxy.
      const isMissing = error instanceof ClientError && error.code === 'not-found' && error.problem.epoch !== undefined;
      if (isMissing) return undefined;
      throw error;
    }
  }

  /**
   * Changes parts of a JSON value in a linearizable bucket: all operations or none, and only once. Errors:
   * `patch-failed`, with the index of the operation in `problem.operation`; `not-found`; `wrong-type`.
   * @example
   * await client.patch('players', 'ada', [
   *   { op: 'increment', path: '/gold', value: -30, min: 0 },
   *   { op: 'add', path: '/items/-', value: 'sword' },
   * ]);
   */
  patch(
    bucket: string,
    key: string,
    operations: readonly PatchOperation[],
    options: PatchOptions = {},
  ): Promise<PatchResult> {
    return this.sendPatch(bucket, key, { op: 'patch', patch: operations }, options);
  }

  /**
   * Sets fields of a JSON value, and removes those that are null. Otherwise like {@link patch}.
   * @example await client.merge<Player>('players', 'ada', { name: 'Ada', title: null });
   */
  merge<Document extends object = object>(
    bucket: string,
    key: string,
    fields: NoInfer<MergePatch<Document>>,
    options: PatchOptions = {},
  ): Promise<PatchResult> {
    return this.sendPatch(bucket, key, { op: 'merge', patch: fields }, options);
  }

  private async sendPatch(bucket: string, key: string, sent: SentPatch, options: PatchOptions): Promise<PatchResult> {
    options = readOptions(options, 'patch');
    const [target, body] = [targetOf(bucket, key), Buffer.from(patchText(sent))];
    const call = { ...options, r: undefined, meta: undefined, contentType: PATCH_TYPES[sent.op] };
    const send = (name: WriteId) => this.calls.write('PATCH', target, { ...call, ...name }, { body }, true);
    const response = await this.keyOrder.run(bucket, [key], 'exclusive', call, () =>
      writeOnce(send, call.idempotencyKey),
    );
    return patchResult(response, `${bucket}/${key}`);
  }

  /**
   * Reads a key, and writes what `next` returns for its values: none, one, or siblings. After a concurrent write,
   * `next` is called again. In an ordinary bucket it then also gets its own result, so it must be idempotent.
   *
   * Returns what is stored. Errors: `conflict` if every attempt loses a race; `not-idempotent`; `bad-bucket` if the
   * last write wins there; `bad-body` if `next` returns nothing for a value; `bad-parameter`, see
   * {@link UpdateOptions.keep}.
   * @example await client.update('scores', 'ada', (all) => Math.max(42, ...all.map((one) => one.json<number>())));
   */
  update<Next extends UpdateFunction>(
    bucket: string,
    key: string,
    next: Next,
    options?: UpdateOptions,
  ): Promise<UpdateResult<Next>>;
  async update(bucket: string, key: string, next: UpdateFunction, options: UpdateOptions = {}): Promise<ReadResult> {
    options = readOptions(options, 'update');
    return this.keyOrder.run(bucket, [key], 'exclusive', options, (inTurn, admitLaterCalls) =>
      degradedAsOne(inTurn, (call) => {
        const alone = (sent: ReadOptions) => this.getAlone(targetOf(bucket, key), { ...sent, dot: undefined });
        const read = () => (this.isBatched(call) ? readInBatch(this.batcher, bucket, key, call, alone) : alone(call));
        const write = updateWriter(this.calls, targetOf(bucket, key), call);
        const describe = (replaced: ReadResult) => keptOptions(call, replaced);
        const { signal, attempts } = call;
        const calls = { read, write, describe, admitLaterCalls, signal, attempts };
        return updateKey(next, calls, this.updates, `${bucket}/${key}`);
      }),
    );
  }

  /**
   * A counter: a CRDT, or a plain number in a linearizable bucket. Errors: `bad-bucket`, `bad-key`.
   * @example const sum = await client.counter('visits', 'home').increment();
   */
  counter(bucket: string, key: string, ...more: readonly never[]): Counter {
    return new Counter(this.merged('counter', bucket, key), handleName('counter', bucket, key, more));
  }

  /**
   * A set (CRDT). To write a value, use {@link put}. Errors: `bad-bucket`, `bad-key`; `bad-parameter` for a third
   * argument.
   * @example await client.set('tags', 'post-7').add(['news', 'sport']);
   */
  set(bucket: string, key: string, ...more: readonly never[]): TextSet {
    return new TextSet(this.merged('set', bucket, key), handleName('set', bucket, key, more));
  }

  /**
   * A map (CRDT). Errors: `bad-bucket`, `bad-key`.
   * @example await client.map('users', 'ada').update({ city: 'London', visits: { increment: 1 } });
   */
  map<Fields extends object = Record<string, unknown>>(
    bucket: string,
    key: string,
    ...more: readonly never[]
  ): FieldMap<Fields> {
    return new FieldMap(this.merged('map', bucket, key), handleName('map', bucket, key, more));
  }

  /**
   * The key behind {@link counter}, {@link set} and {@link map}: distinguishes 0 from a missing value, and accepts any
   * operation, such as a {@link Sibling.operation}.
   */
  merged(type: CrdtType, bucket: string, key: string): MergedKey {
    const target = { path: typePath(type, bucket, key), bucket, key };
    const path = `${bucket}/${key}`;
    return {
      get: async (options = {}) => {
        options = readOptions(options, 'read');
        return this.keyOrder.run(bucket, [key], 'read', { ...options, dot: undefined }, (call) =>
          this.getAlone(target, call),
        );
      },
      operate: async (operation, options = {}, returnsValue = false) => {
        options = readOptions(options, 'write', ['keepTtl']);
        const encoded = encodeValue({ json: operation });
        const sent = { type, operation: this.isBatching ? copyOfJson(operation) : operation };
        const callOptions = { ...options, contentType: undefined, meta: undefined };
        const alone = async (name: Partial<WriteId>): Promise<ReadResult> =>
          readResult(await this.calls.write('POST', target, { ...callOptions, ...name }, encoded, returnsValue), path);
        const send = async (name: Partial<WriteId>): Promise<ReadResult> => {
          const call = { ...callOptions, ...name };
          // Writes in a batch return no value.
          if (returnsValue || !this.isBatched(call)) return alone(name);
          const written = await writeInBatch(this.batcher, bucket, updateItem(key, sent, call), call, () =>
            alone(name),
          );
          return withoutContent({ kind: 'missing', ...written }, path);
        };
        const isKeyed = (options.idempotencyKey ?? undefined) !== undefined;
        const isRetried = isKeyed || !mayReadMinority(options);
        return this.keyOrder.run(bucket, [key], turnOfOperation(sent.operation, options), callOptions, () =>
          isRetried ? writeOnce(send, callOptions.idempotencyKey) : send({}),
        );
      },
    };
  }

  /** A Redis list, hash, set or sorted set, to read or write in pieces. Errors: `bad-bucket`, `bad-key`. */
  collection(bucket: string, key: string): Collection {
    const target = { path: collectionPath(bucket, key), bucket, key };
    return new Collection(target, this.calls, this.order, this.credentials, this.keyOrder);
  }

  private writeInTurn(
    bucket: string,
    key: string,
    options: PutOptions,
    itemOf: (options: SentOptions) => SentItem,
    alone: (options: SentOptions) => Promise<WriteResult>,
  ): Promise<WriteResult> {
    const { sharing } = this;
    if (sharing !== undefined && !options.degrade) {
      let attempts = 0;
      return this.withRetries(options, (call) =>
        attempts++ === 0 ? sharing.write(bucket, itemOf(call), call, alone) : alone(call),
      );
    }
    if (this.isBatched(options) && !this.isRetried(options))
      return writeInBatch(this.keyOrder, bucket, itemOf(options), options, alone);
    // A retry would follow the later calls in its batch, so those wait until this write has ended.
    const send = (call: SentOptions) =>
      this.isBatched(call) ? writeInBatch(this.batcher, bucket, itemOf(call), call, alone) : alone(call);
    return this.keyOrder.run(bucket, [key], 'exclusive', options, (call) => this.withRetries(call, send));
  }

  private isRetried(options: PutOptions): boolean {
    const isKeyed = (options.idempotencyKey ?? undefined) !== undefined;
    return isKeyed || isConditional(options) || (this.retryWrites && !mayReadMinority(options));
  }

  /** An item of a batch can neither send its own `Idempotency-Age`, as a retry of known age must, nor lower its quorum. */
  private isBatched({ firstSentMs, degrade }: SentOptions): boolean {
    return this.isBatching && firstSentMs === undefined && !degrade;
  }

  /** Retries a write while its outcome is unknown, if its options or the client's call for that. */
  private withRetries<Result>(options: PutOptions, send: (options: SentOptions) => Promise<Result>): Promise<Result> {
    if (!this.isRetried(options)) return send(options);
    return writeOnce((name) => send({ ...options, ...name }), options.idempotencyKey);
  }

  /**
   * Sends up to 1000 operations in one request, and returns their results in the same order. Those of one key run in
   * order; unlike {@link transact}, each can fail alone. Rejects only if the whole request fails, so check each result.
   * @example throwIfFailed(await client.batch('carts', [{ op: 'get', key: '1' }, { op: 'delete', key: '2' }]));
   */
  async batch(
    bucket: string,
    items: readonly BatchItem[],
    options: BatchOptions = {},
  ): Promise<readonly BatchResult[]> {
    options = readOptions(options, 'batch');
    checkItems(items);
    const sent = Promise.all(items.map((item) => sentItem(bucket, item)));
    // Its error is thrown in the batch's turn.
    sent.catch(() => {});
    const keys = this.isBatching ? items.map(({ key }) => key) : [];
    const turn: TurnKind = items.every(({ op }) => op === 'get') ? 'read' : 'exclusive';
    return this.keyOrder.run(bucket, keys, turn, options, async (call) => this.batches.send(bucket, await sent, call));
  }

  /**
   * Changes up to 100 keys of linearizable buckets: all of them or none, and only once. Returns a result for each item.
   * Errors: that of one item, such as `precondition-failed`, with its index in `item`.
   * @example
   * const [from] = await client.transact([
   *   { bucket: 'wallets', key: 'ada', op: 'update', type: 'counter', operation: { increment: -20, min: 0 } },
   *   { bucket: 'wallets', key: 'bob', op: 'update', type: 'counter', operation: { increment: 20 } },
   * ]);
   */
  transact<const Items extends readonly TransactionItem[]>(
    items: Items,
    options?: TransactionOptions,
  ): Promise<TransactionResults<Items>>;
  async transact(items: readonly TransactionItem[], options: TransactionOptions = {}): Promise<readonly object[]> {
    options = readOptions(options, 'transaction');
    const sent = sentTransactionItems(items);
    // Its error is thrown in the transaction's turn.
    sent.catch(() => {});
    const turn = isReadOnly(items) ? 'read' : 'exclusive';
    return this.keyOrder.runAcross(items, turn, options, async (call) => this.sendItems(await sent, call));
  }

  /**
   * Reads up to 100 keys of linearizable buckets at one moment. A result's `context` can be the condition of an item of
   * {@link transact}.
   * @example const [ada, bob] = await client.getTogether([{ bucket: 'wallets', key: 'ada' }, { bucket: 'wallets', key: 'bob' }]);
   */
  getTogether<const Keys extends readonly BucketAndKey[]>(
    keys: Keys,
    options?: GetTogetherOptions,
  ): Promise<ReadResults<Keys>>;
  async getTogether(keys: readonly BucketAndKey[], options: GetTogetherOptions = {}): Promise<readonly object[]> {
    options = readOptions(options, 'getTogether');
    const items = sentGets(keys);
    return this.keyOrder.runAcross(items, 'read', options, (call) => this.sendItems(items, call));
  }

  private async sendItems(items: readonly SentTransactionItem[], options: TransactionOptions) {
    return transactionResults(await sendTransaction(this.calls, { items, ...encodeBatch(items) }, options), items);
  }

  /**
   * The preferred owner of this key: a batch whose keys all have the same one costs the cluster least. Undefined
   * without `ringAware`, and while the ring is not known.
   */
  nodeOf(bucket: string, key: string): string | undefined {
    return this.router?.nodeOf(bucket, key);
  }

  /** Writes a value like `put`, under a key that the server generates. */
  async post(bucket: string, value: StoredValue, options: PostOptions = {}): Promise<PostResult> {
    options = readOptions(options, 'write', ['prefix']);
    const target = { path: bucketPath(bucket), bucket, prefix: options.prefix };
    const response = await this.calls.write('POST', target, optionsFor(`${bucket}/`, options), encodeValue(value));
    const key = keyOfPath(bucket, response.headers.get('location') ?? '');
    if (key === undefined) throw badResponse(response, 'a new key without its Location');
    return { ...writeResult(response), key };
  }

  /**
   * One page of the keys of a bucket. {@link keys} and {@link entries} iterate over all of them.
   * @example const { keys, cursor } = await client.list('users', { prefix: 'a', limit: 20 });
   */
  async list(bucket: string, options: ListOptions = {}): Promise<ListPage> {
    return this.pageOf(bucket, readOptions(options, 'list'));
  }

  private async pageOf(bucket: string, options: ListOptions & ScanPosition): Promise<ListPage> {
    const accept = options.values ? PACKED_OR_JSON : 'application/json';
    return this.listAs(bucket, options, accept, (response) => listPage(response, bucket));
  }

  private listAs<Page extends ScannedPage>(
    bucket: string,
    options: ListOptions & ScanPosition,
    accept: string,
    pageOf: (response: NodeResponse) => Page,
  ): Promise<Page> {
    const { timeoutMs, signal, nextPartition, ...query } = options;
    const path = bucketPath(bucket);
    const use = { bucket, key: listedPartitionKey(bucket, options), partition: nextPartition ?? options.partition };
    const call = { path, query, timeoutMs, signal, headers: { accept }, use };
    return this.calls.readAll(
      { method: 'GET', hedgeAs: 'listing', ...call },
      pageOf,
      (page) => (page.complete ? 0 : 1),
      (page) => page.degraded === true,
    );
  }

  /** All pages of a bucket, unordered: in a large bucket, several partitions are read in parallel. */
  scan(bucket: string, options: ScanOptions = {}): AsyncGenerator<ListPage, void> {
    return this.scanUntil(undefined, bucket, readOptions(options, 'scan'));
  }

  private scanUntil(signal: AbortSignal | undefined, bucket: string, options: ScanOptions) {
    if (listedPartitionKey(bucket, options) !== undefined)
      return allPages((page) => this.list(bucket, page), { ...options, signal, partial: true });
    return scan(
      (position) => this.pageOf(bucket, { ...options, signal, ...position }),
      () => this.partitionsToScan(bucket, options),
    );
  }

  /**
   * Newline-delimited JSON for each key, in order, as the server writes it and `quorate load` reads it. As fast as
   * {@link scan}.
   */
  lines(bucket: string, options: ScanOptions = {}): AsyncGenerator<ListedLines, void> {
    options = readOptions(options, 'scan');
    return linesInOrder(
      async (position) => this.listAs(bucket, { ...options, ...position }, LINES_TYPE, listedLines),
      () => this.partitionsToScan(bucket, options),
    );
  }

  private async partitionsToScan(bucket: string, options: ScanOptions): Promise<number> {
    if (listedPartitionKey(bucket, options) !== undefined) return 1;
    // Unlike `cluster()`, this goes on to the members if the given nodes have failed.
    const response = await this.calls.send({ method: 'GET', path: '/v1/cluster', use: { bucket } });
    if (response.status !== 200) throw problemOf(response);
    return documentOf<ClusterView>(response, 'partitions').partitions;
  }

  /** Iterates over all keys of a bucket. */
  keys(bucket: string, options: KeysOptions = {}): AsyncGenerator<string, void> {
    return this.allListed(bucket, copyOptions(options, 'keys'), 'keys');
  }

  /** Like {@link keys}, with their values. */
  entries(bucket: string, options: KeysOptions = {}): AsyncGenerator<ListedEntry, void> {
    return this.allListed(bucket, copyOptions(options, 'keys'), 'entries');
  }

  private async *allListed<Part extends 'keys' | 'entries'>(
    bucket: string,
    options: KeysOptions,
    part: Part,
  ): AsyncGenerator<ListPage[Part][number], void> {
    checkOptions(options, 'keys');
    const listed = { ...options, values: part === 'entries' || undefined };
    for await (const page of allPages((one) => this.list(bucket, one), listed)) yield* page[part];
  }

  /**
   * Deletes all keys that begin with `prefix`, in batches, and returns their number. It is not atomic: keys that are
   * written meanwhile may stay. Failed deletes are retried for a minute; after an error, call it again. Errors:
   * `incomplete` if too few owners list their keys; `bad-parameter` for an empty prefix.
   * @example const count = await client.deletePrefix('files', 'tenant-7/');
   */
  async deletePrefix(bucket: string, prefix: string, options: DeletePrefixOptions = {}): Promise<number> {
    options = readOptions(options, 'deletePrefix');
    // An empty prefix is more likely an empty variable.
    if (typeof prefix !== 'string' || prefix === '')
      throw badOption('prefix: expected text that is not empty. To delete all keys, use bucket(name).delete()');
    const remove = (key: string, call: DeleteOptions): Promise<WriteResult> =>
      writeInBatch(this.keyOrder, bucket, deleteItem(key, call), call, (sent) => this.deleteAlone(bucket, key, sent));
    const calls = { scan: (range: ScanOptions) => this.scanUntil(options.signal, bucket, range), delete: remove };
    return new PrefixDeletion(calls, prefix, options).run();
  }

  /**
   * The change feed of a bucket: it delivers the last state of each key at least once and in order, even if a node
   * dies. `signal` ends it without an error.
   * @example
   * const feed = client.changes('carts');
   * await feed.ready; // all later writes are delivered
   * for await (const event of feed) if (event.kind === 'change') console.log(event.key);
   */
  changes(bucket: string, options: ChangesOptions = {}): ChangeFeed {
    const { since, signal, ...query } = readOptions(options, 'changes');
    const target = `${bucketPath(bucket, 'changes')}${queryString(query)}`;
    const feed = { bucket, target, since: since ?? 'now', signal, deadlineMs: this.calls.deadlineMs };
    return startFeed(feed, (from) => changeFeed(from, this.order, this.credentials));
  }

  /** The properties of a bucket, and its deletion. Errors: `bad-bucket`. */
  bucket(name: string): Bucket {
    bucketPath(name);
    return new Bucket(name, this.calls);
  }
}

const targetOf = (bucket: string, key: string): KeyTarget => ({ path: objectPath(bucket, key), bucket, key });
