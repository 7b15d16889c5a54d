import type { Sibling } from '../../../../src/core/causality/sibling-list.ts';
import { UNLIMITED } from '../../../../src/core/cluster/bucket-properties.ts';
import { isExpiryEntry } from '../../../../src/core/crdt/entries.ts';
import { bucketOf, keyOf, type ObjectKey, objectKey } from '../../../../src/core/ids.ts';
import { TOUCH } from '../../../../src/core/key-change.ts';
import { isLinearizable, isTombstone } from '../../../../src/core/versions/encoded-version.ts';
import { headOf } from '../../../../src/core/versions/version.ts';
import type { WriteRequest } from '../../../../src/replication/coordinator/api.ts';
import { SKEW_MS_MAX } from '../../../../src/replication/membership/failure-detection/peer-clocks.ts';
import { remove } from '../../../support/crdts.ts';
import { changeTo, put, TOMBSTONES_GONE_MS } from '../../../support/requests.ts';
import { ownedContainers } from '../../checkers/stored-data.ts';
import type { Simulation } from '../../simulation.ts';
import type { Machine } from '../../world/machine.ts';
import { BucketWorkload, SETTLE_MS } from './bucket-workload.ts';
import { addition, type Call, QUORUMS, type Quorums, readKey, send, TIMEOUT_MS } from './call.ts';
import { CLOCKS_DIFFER, SessionHistory } from './session-history.ts';
import { BUCKET_TTL_MS, SESSION_BUCKETS, type SessionOperation } from './session-plan.ts';

/** Clients whose sessions are prolonged, shortened, ended, or left to expire. */
export class Sessions extends BucketWorkload<SessionOperation> {
  private readonly histories = new Map<ObjectKey, SessionHistory>();
  private readonly unprepared = new Set(Object.keys(SESSION_BUCKETS));
  private readonly ended: ObjectKey[] = [];

  constructor(simulation: Simulation) {
    super(simulation, 'touches', simulation.plan.sessionOperations);
  }

  override begin(): void {
    if (this.operations.length === 0) return;
    for (const [node, [bucket, properties]] of Object.entries(SESSION_BUCKETS).entries())
      send(
        this.simulation,
        node,
        `set up ${bucket}`,
        ({ api }) => api.putBucket(bucket, properties, TIMEOUT_MS),
        () => this.unprepared.delete(bucket),
      );
    super.begin();
  }

  protected run(operation: SessionOperation): void {
    const { id, node, bucket, key, kind, quorums, ttl } = operation;
    const { simulation } = this;
    if (!this.isPrepared(bucket, node)) return;
    if (kind === 'get') return void this.read(objectKey(bucket, key), node, quorums);
    const text = `v${operation.added ?? id}`;
    const ttlMs = ttl === 'bucket' || kind === 'delete' ? undefined : ttl === 'never' ? UNLIMITED : ttl;
    const request = put(key, text, { bucket, change: changeOf(kind, text), ttlMs, ...QUORUMS[quorums] });
    const call = send(
      simulation,
      node,
      `#${id} ${kind} ${bucket} ${key} (${quorums}, ttl ${ttl})`,
      ({ keys }, leftOf) => keys.write({ ...request, timeoutMs: leftOf(TIMEOUT_MS) }),
      () => simulation.tally.note(`a session's ${kind} was acknowledged`),
    );
    this.historyOf(objectKey(bucket, key)).add({ kind, text, quorums, ttlMs: ttlMs ?? BUCKET_TTL_MS, call });
  }

  protected async conclude(): Promise<void> {
    const readable = this.writtenKeys.filter((key) => this.isReadable(key));
    await this.complete(readable, (key, node) => this.read(key, node, 'all'));
    const { nowMs } = this.simulation.world;
    // A node whose clock disagrees with the others drops nothing.
    if (this.clocks.apartMs(nowMs + SETTLE_MS) > SKEW_MS_MAX) return this.judge('ended sessions', CLOCKS_DIFFER);
    // What had to stay is looked at again after half the time that it has waited.
    const withinMs = nowMs / 2 + SETTLE_MS + TOMBSTONES_GONE_MS;
    await this.eventually(withinMs, () => this.ended.flatMap((key) => this.remainsOf(key))[0]);
  }

  private isPrepared(bucket: string, node: number): boolean {
    const known = this.simulation.machine(node).node?.membership.view?.state.buckets.get(bucket);
    return !(bucket in SESSION_BUCKETS) || (!this.unprepared.has(bucket) && known?.ttl !== undefined);
  }

  private read(key: ObjectKey, node: number, quorums: Quorums): Call {
    return send(
      this.simulation,
      node,
      `get ${bucketOf(key)} ${keyOf(key)} (${quorums})`,
      (serving) => readKey(serving, bucketOf(key), keyOf(key), quorums),
      (result, call) => {
        for (const verdict of this.historyOf(key).verdictsOn({ quorums, call, result })) this.judge(call.name, verdict);
        if (quorums === 'all' && result.siblings.length === 0) this.ended.push(key);
      },
    );
  }

  /**
   * A linearizable key keeps its tombstone for another minute, which runs with `churn` wait for. An emptied set keeps
   * the time at which it expires, for later additions.
   */
  private remainsOf(key: ObjectKey): readonly string[] {
    return ownedContainers(this.simulation, key)
      .filter(({ stored }) => !stored.siblings.every(({ version }) => isLinearizable(version) && isTombstone(version)))
      .filter(({ stored, machine }) => !stored.siblings.every((one) => isPendingExpiry(one, machine)))
      .map(({ machine }) => `${key} has ended, and ${machine.id} still stores it`);
  }

  private historyOf(key: ObjectKey): SessionHistory {
    const history = this.histories.get(key) ?? new SessionHistory(this.clocks);
    this.histories.set(key, history);
    return history;
  }
}

function changeOf(kind: SessionOperation['kind'], text: string): WriteRequest['change'] {
  if (kind === 'touch') return TOUCH;
  if (kind === 'remove') return { kind: 'operate', operation: { type: 'set', steps: [remove(text)] } };
  return kind === 'add' ? addition(text) : changeTo(kind === 'delete' ? undefined : text);
}

function isPendingExpiry(sibling: Sibling, { node }: Machine): boolean {
  const { expiresMs = 0 } = headOf(sibling.version);
  return isExpiryEntry(sibling) && expiresMs > (node?.membership.peerClocks.nowMs() ?? 0);
}
