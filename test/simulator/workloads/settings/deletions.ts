import { type BucketProperties, consistencyOf } from '../../../../src/core/cluster/bucket-properties.ts';
import { bucketOf, keyOf, type ObjectKey, objectKey } from '../../../../src/core/ids.ts';
import type { GetResult, WriteResult } from '../../../../src/replication/coordinator/api.ts';
import { changeTo, put } from '../../../support/requests.ts';
import type { Simulation } from '../../simulation.ts';
import { hintsOf, type Serving } from '../../world/machine.ts';
import { BucketWorkload, SETTLE_MS, type Verdict } from './bucket-workload.ts';
import {
  addition,
  type Call,
  intersect,
  precedes,
  QUORUMS,
  type Quorums,
  readKey,
  send,
  TIMEOUT_MS,
  textsIn,
} from './call.ts';
import { DELETED_BUCKETS, type DeletionOperation } from './deletion-plan.ts';

const READ_BACK_MS = 200;

type KeyOperation = Extract<DeletionOperation, { readonly key: string }>;

interface Write extends KeyOperation {
  readonly call: Call<WriteResult>;
}

/**
 * Operators who delete buckets and create them again, and clients who go on using them (rules bucket-stays-deleted and
 * convert-when-empty). Each deletion ends a *generation* of its bucket, and the epoch in a response tells to which one
 * the request belongs.
 *
 * 1. No read or listing shows a value of an earlier generation.
 * 2. An acknowledged write is there until a put replaces it, or the next deletion begins.
 * 3. At rest, the usage counts the keys that reads find.
 * 4. A deleted bucket leaves no properties, no record and no hint.
 */
export class Deletions extends BucketWorkload<DeletionOperation> {
  /** By their values. */
  private readonly writes = new Map<string, Write>();
  /** By the values of writes: the epoch of their node when it responded, also with an error. */
  private readonly lastEpochs = new Map<string, number>();

  constructor(simulation: Simulation) {
    super(simulation, 'deletions', simulation.plan.deletionOperations);
  }

  protected run(operation: DeletionOperation): void {
    const { node, bucket } = operation;
    switch (operation.kind) {
      case 'delete':
        return void this.delete(bucket, node);
      case 'create':
        return void this.create(bucket, node, operation.properties);
      case 'recreate':
        return void this.delete(bucket, node, () => this.create(bucket, node, operation.properties));
      case 'list':
        return this.list(bucket, node);
      case 'usage':
        return void this.count(bucket, node);
      case 'get':
        return void this.read(bucket, operation.key, node, operation.quorums);
      default:
        return this.write(operation);
    }
  }

  protected async conclude(): Promise<void> {
    // An interrupted conversion blocks its bucket until the properties are set again.
    const blocked = DELETED_BUCKETS.filter((bucket) => this.consistencyOf(bucket) === 'converting');
    await this.complete(blocked, (bucket, node) => this.create(bucket, node, {}));
    if (!this.writtenKeys.every((key) => this.isReadable(key))) return;
    const reads = new Map<ObjectKey, Call<GetResult>>();
    await this.complete(this.writtenKeys, (key, node) => {
      const call = this.read(bucketOf(key), keyOf(key), node, 'all');
      reads.set(key, call);
      return call;
    });
    const keysIn = (bucket: string): number =>
      [...reads].filter(([key, { result }]) => bucketOf(key) === bucket && result?.siblings.length).length;
    await this.complete(DELETED_BUCKETS, (bucket, node) => this.count(bucket, node, keysIn(bucket)));
    // The other bucket stays, for the checkers that look at all keys.
    const [bucket] = DELETED_BUCKETS;
    if (keysIn(bucket) === 0) return;
    await this.complete([bucket], (_, node) => this.delete(bucket, node));
    await this.eventually(SETTLE_MS, () => this.remainsOf(bucket));
    await this.complete([bucket], (_, node) => this.count(bucket, node, 0));
  }

  private delete(bucket: string, node: number, onDone?: () => void): Call {
    const before = this.generationOf(bucket);
    return send(
      this.simulation,
      node,
      `delete ${bucket}`,
      ({ api }, leftOf) => api.deleteBucket(bucket, leftOf(TIMEOUT_MS)),
      (waitsFor, { name }) => {
        this.simulation.tally.note(waitsFor.length === 0 ? 'a bucket was deleted' : 'a deletion had to wait');
        const isWaiting = waitsFor.length > 0 && this.consistencyOf(bucket) === 'deleting';
        this.judge(name, isWaiting || this.generationOf(bucket) > before ? 'kept' : { broken: 'the bucket is there' });
        onDone?.();
      },
    );
  }

  private create(bucket: string, node: number, properties: BucketProperties): Call {
    return send(
      this.simulation,
      node,
      `set ${bucket} to ${JSON.stringify(properties)}`,
      ({ api }, leftOf) => api.putBucket(bucket, properties, leftOf(TIMEOUT_MS)),
      () => {
        if (this.generationOf(bucket) > 0 && properties.conflict === 'refuse')
          this.simulation.tally.note('a deleted bucket became linearizable');
        if (!this.simulation.healed) this.useAtOnce(bucket, node);
      },
    );
  }

  /** As an application does that has set up its bucket. Another one may be doing so with other properties. */
  private useAtOnce(bucket: string, node: number): void {
    const id = -1 - this.writes.size;
    const key = `first${id}`;
    this.write({ kind: 'put', atMs: this.simulation.sinceReadyMs, id, node, bucket, key, quorums: 'strict' });
    this.simulation.later(READ_BACK_MS, () => this.read(bucket, key, node, 'strict'));
  }

  private write(operation: KeyOperation): void {
    const { id, kind, node, bucket, key, quorums } = operation;
    const text = `v${id}`;
    const change = kind === 'add' ? addition(text) : changeTo(text);
    const call = send(this.simulation, node, `${kind} ${bucket} ${key} ${text} (${quorums})`, (serving, leftOf) =>
      serving.keys
        .write(put(key, text, { bucket, change, ...QUORUMS[quorums], timeoutMs: leftOf(TIMEOUT_MS) }))
        .finally(() => this.lastEpochs.set(text, epochAt(serving))),
    );
    this.writes.set(text, { ...operation, call });
  }

  private read(bucket: string, key: string, node: number, quorums: Quorums): Call<GetResult> {
    return send(
      this.simulation,
      node,
      `get ${bucket} ${key} (${quorums})`,
      (serving) => readKey(serving, bucket, key, quorums),
      (result, call) => {
        const shown = textsIn(result);
        for (const text of shown) this.judge(call.name, this.mayBeShown(text, result.quorum.epoch));
        for (const write of this.writes.values()) {
          const isDue = precedes(write.call, call) && intersect(write.quorums, quorums);
          if (isDue && write.bucket === bucket && write.key === key) this.judge(call.name, this.isKept(write, shown));
        }
      },
    );
  }

  private list(bucket: string, node: number): void {
    send(
      this.simulation,
      node,
      `list ${bucket}`,
      async (serving) => ({
        epoch: epochAt(serving),
        ...(await serving.keys.list({ bucket, limit: 1000, values: true, timeoutMs: TIMEOUT_MS })),
      }),
      ({ epoch, entries }, { name }) => {
        for (const text of entries.flatMap(({ found }) => (found === undefined ? [] : textsIn(found))))
          this.judge(name, this.mayBeShown(text, epoch));
      },
    );
  }

  /** Without `expected`, any of the keys that were written to this generation or a later one may count. */
  private count(bucket: string, node: number, expected?: number): Call {
    return send(
      this.simulation,
      node,
      `count ${bucket}`,
      async (serving) => ({ epoch: epochAt(serving), ...(await serving.keys.usageOf(bucket, TIMEOUT_MS)) }),
      ({ epoch, keys, accuracy }, { name }) => {
        // An owner counts a record until it notices its loss. Only an exact count has a second owner to confirm it.
        const mayBeLost = (key: string): boolean =>
          accuracy !== 'exact' && this.simulation.faults.rotting.isDamaged(objectKey(bucket, key));
        const possible = [...this.writes].filter(
          ([text, write]) =>
            write.bucket === bucket && (this.mayBeShown(text, epoch) === 'kept' || mayBeLost(write.key)),
        );
        const most = expected ?? new Set(possible.map(([, { key }]) => key)).size;
        const least = accuracy === 'partial' ? 0 : (expected ?? 0);
        this.judge(name, least <= keys && keys <= most ? 'kept' : { broken: `${keys} keys, not ${least} to ${most}` });
      },
    );
  }

  private mayBeShown(text: string, epoch: number): Verdict {
    const write = this.writes.get(text);
    if (write === undefined || write.call.isRejected) return { broken: `shows ${text}, whose write was rejected` };
    const { bucket, call } = write;
    const generation = this.generationOf(bucket, call.result?.quorum.epoch ?? this.lastEpochs.get(text));
    return generation < this.generationOf(bucket, epoch) ? { broken: `shows ${text} of a deleted bucket` } : 'kept';
  }

  private isKept({ id, kind, bucket, call }: Write, shown: readonly string[]): Verdict {
    const isDeleted = this.generationOf(bucket, call.result?.quorum.epoch) < this.generationOf(bucket);
    if (isDeleted || this.consistencyOf(bucket) === 'deleting') return undefined;
    const isLinearizable = call.result?.written !== undefined;
    const mayReplace = (other?: Write): boolean =>
      kind === 'put' && other !== undefined && !(isLinearizable && precedes(other.call, call));
    const isKept = shown.some((text) => text === `v${id}` || mayReplace(this.writes.get(text)));
    return isKept ? 'kept' : { broken: `shows [${shown}] after ${call.name}` };
  }

  private remainsOf(bucket: string): string | undefined {
    const { members, partitionOf, clusterState } = this.simulation;
    if (this.consistencyOf(bucket) === 'deleting' || clusterState?.buckets.has(bucket)) return `${bucket} still exists`;
    for (const key of this.writtenKeys.filter((one) => bucketOf(one) === bucket))
      for (const machine of members)
        if (machine.store?.read(partitionOf(key), key) !== undefined || hintsOf(machine, key).length > 0)
          return `${machine.id} has a record or a hint of ${key}`;
    return undefined;
  }

  /** The number of the bucket's deletions that had ended by that epoch. */
  private generationOf(bucket: string, epoch = Number.POSITIVE_INFINITY): number {
    const ended = this.simulation.clusterState?.deletions?.ended ?? [];
    return ended.filter((one) => one.bucket === bucket && one.epoch <= epoch).length;
  }

  private consistencyOf(bucket: string) {
    const state = this.simulation.clusterState;
    return state && consistencyOf(state, bucket);
  }
}

const epochAt = ({ membership }: Serving): number => membership.view?.epoch ?? 0;
