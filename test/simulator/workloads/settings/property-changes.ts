import type { PropertyChanges as Changes } from '../../../../src/core/cluster/bucket-properties.ts';
import { bucketOf, epoch, keyOf } from '../../../../src/core/ids.ts';
import type { QuorumLevel } from '../../../../src/core/quorum/quorum-spec.ts';
import type { GetResult, QuorumReport } from '../../../../src/replication/coordinator/api.ts';
import { changeTo, put } from '../../../support/requests.ts';
import type { Simulation } from '../../simulation.ts';
import type { Machine } from '../../world/machine.ts';
import { BucketWorkload, type Verdict } from './bucket-workload.ts';
import { type Call, QUORUMS, type Quorums, readKey, send, TIMEOUT_MS, textsIn } from './call.ts';
import { watchHintReports } from './hint-reports.ts';
import { PropertyHistory } from './property-history.ts';
import type { Change, PropertyOperation, Update, Writer } from './property-plan.ts';

/** Long enough for a change to outlast a fault of its node, and to be committed late. */
const CHANGE_TIMEOUT_MS = 8000;

/** `wasLww`: its node showed the bucket as `lww`, before or after it. */
type Read = GetResult & { readonly wasLww: boolean };

/** Operators who change the properties of buckets, and clients who write to those concurrently. */
export class PropertyChanges extends BucketWorkload<PropertyOperation> {
  private readonly histories = new Map<string, PropertyHistory>();

  constructor(simulation: Simulation) {
    super(simulation, 'properties', simulation.plan.propertyOperations);
  }

  override begin(): void {
    if (this.operations.length > 0) watchHintReports(this.simulation);
    super.begin();
  }

  protected run(operation: PropertyOperation): void {
    if (operation.kind === 'change') this.change(operation);
    else this.update(operation);
  }

  private change({ node, ttlNode, bucket, properties }: Change): void {
    const { simulation } = this;
    const history = this.historyOf(bucket);
    const noteConflict = () => simulation.tally.note(`a bucket in use was set to ${properties.conflict}`);
    if (ttlNode === undefined) {
      const call = send(
        simulation,
        node,
        `set ${bucket} to ${JSON.stringify(properties)}`,
        ({ api }, leftOf) => api.putBucket(bucket, properties, leftOf(CHANGE_TIMEOUT_MS)),
        noteConflict,
      );
      history.changed({ properties, call });
      return history.changedTtl({ properties, call });
    }
    const merge = (at: number, changes: Changes, onDone?: () => void): Call =>
      send(
        simulation,
        at,
        `merge ${JSON.stringify(changes)} into ${bucket}`,
        ({ api }, leftOf) => api.changeBucket(bucket, changes, leftOf(CHANGE_TIMEOUT_MS)),
        onDone,
      );
    const { conflict = null, r = null, w = null, sloppy = null, ttl = null, valueBytes = null } = properties;
    history.changed({ properties, call: merge(node, { conflict, r, w, sloppy }, noteConflict) });
    history.changedTtl({ properties, call: merge(ttlNode, { ttl, valueBytes }) });
  }

  protected conclude(): Promise<void> {
    return this.complete(this.writtenKeys, (key, node) =>
      this.read(node, bucketOf(key), keyOf(key), 'all', (result) => {
        const verdicts = this.historyOf(bucketOf(key)).verdictsOn(keyOf(key), result, this.simulation.world.nowMs);
        for (const verdict of verdicts) this.judge(key, verdict);
      }),
    );
  }

  private update(update: Update): void {
    const { id, node, bucket, key, quorums, writers } = update;
    this.read(node, bucket, key, quorums, (read) => {
      for (const [index, writer] of writers.entries()) this.write(update, writer, `v${id}.${index}`, read);
    });
    if (quorums === 'bucket') this.list(node, bucket);
  }

  /** A strict bucket's listing has its quorum, or is incomplete (rule strict-buckets). */
  private list(node: number, bucket: string): void {
    let wasCutOff = false;
    let since = 0;
    send(
      this.simulation,
      node,
      `list ${bucket}`,
      ({ keys, membership }, leftOf) => {
        wasCutOff = this.isCutOff(node);
        since = membership.properties.epoch;
        return keys.list({ bucket, limit: 100, values: false, timeoutMs: leftOf(TIMEOUT_MS) });
      },
      ({ isDegraded }, call) => {
        const request = { call, isCutOff: () => wasCutOff || this.isCutOff(node) };
        const verdict = this.historyOf(bucket).verdictOn(request, ({ sloppy = this.mayBeSloppy(since) }) => {
          if (sloppy) return undefined;
          return isDegraded ? { broken: 'is degraded, and the bucket is strict' } : 'kept';
        });
        this.judge(call.name, verdict);
      },
    );
  }

  private read(node: number, bucket: string, key: string, quorums: Quorums, onDone: (read: Read) => void): Call {
    let wasCutOff = false;
    let since = 0;
    return send<Read>(
      this.simulation,
      node,
      `get ${bucket} ${key} (${quorums})`,
      async (serving) => {
        const isLww = (): boolean => serving.api.bucket(bucket).conflict === 'lww';
        const wasLww = isLww();
        wasCutOff = this.isCutOff(node);
        since = serving.membership.properties.epoch;
        return { ...(await readKey(serving, bucket, key, quorums)), wasLww: wasLww || isLww() };
      },
      (read, call) => {
        const request = { call, isCutOff: () => wasCutOff || this.isCutOff(node) };
        const verdict = this.historyOf(bucket).verdictOn(request, ({ r, sloppy }) =>
          this.hasQuorum(read.quorum, r, sloppy ?? this.mayBeSloppy(since)),
        );
        if (quorums === 'bucket') this.judge(call.name, verdict);
        onDone(read);
      },
    );
  }

  private write({ kind, bucket, key, quorums }: Update, { node, ttlMs }: Writer, name: string, read: Read): void {
    const text = kind === 'delete' ? undefined : name;
    const idempotencyKey = kind === 'keyed put' ? name : undefined;
    const request = put(key, '', { bucket, change: changeTo(text), context: read.context, idempotencyKey, ttlMs });
    let wasCutOff = false;
    let since = 0;
    const isCutOff = (): boolean => wasCutOff;
    const seen = textsIn(read);
    const call = send(
      this.simulation,
      node,
      `${kind} ${bucket} ${key} ${name} over [${seen}] (${quorums}, ttl ${ttlMs})`,
      ({ keys, membership }, leftOf) => {
        wasCutOff = this.isCutOff(node);
        since = membership.properties.epoch;
        return keys.write({ ...request, ...QUORUMS[quorums], timeoutMs: leftOf(TIMEOUT_MS) });
      },
      ({ quorum }, done) => {
        wasCutOff ||= this.isCutOff(node);
        const verdict = this.historyOf(bucket).verdictOn({ call: done, isCutOff }, ({ w, sloppy }) =>
          this.hasQuorum(quorum, w, sloppy ?? this.mayBeSloppy(since)),
        );
        if (quorums === 'bucket') this.judge(done.name, verdict);
      },
    );
    this.historyOf(bucket).wrote({
      key,
      text,
      seen,
      ttlMs,
      wasReadAsLww: read.wasLww,
      isCutOff,
      call,
    });
  }

  /** Whether there are later properties than the node's, but no voter that it reaches has the latest. */
  private isCutOff(node: number): boolean {
    const { simulation } = this;
    const own = simulation.machine(node);
    const epochOf = (machine: Machine): number => machine.node?.membership.properties.epoch ?? 0;
    const latest = simulation.clusterState?.epoch ?? 0;
    const voters = own.node?.membership.metadata?.voters ?? [];
    const isReached = (peer: Machine): boolean =>
      own.sees(peer) &&
      !peer.isPaused &&
      !simulation.network.isCut(own.id, peer.id) &&
      !simulation.network.isCut(peer.id, own.id);
    const informed = simulation.members.filter((peer) => voters.includes(peer.id) && epochOf(peer) >= latest);
    return epochOf(own) < latest && !informed.some(isReached);
  }

  private hasQuorum(report: QuorumReport, level: QuorumLevel | undefined, mayBeSloppy: boolean): Verdict {
    if (mayBeSloppy) return this.hasLevel(report, level);
    if (report.fallbacks > 0) return { broken: `counts ${report.fallbacks} fallbacks, and the bucket is strict` };
    return this.hasLevel(report, level) ?? 'kept';
  }

  /**
   * By the cluster's setting in any epoch since that of the node's properties when the request arrived. The epoch in
   * the response can be too late: a forwarded write has that of the node that stored it. A change is promised only to
   * requests that begin after its acknowledgement (docs/buckets.md).
   */
  private mayBeSloppy(since: number): boolean {
    const { simulation } = this;
    const latest = Math.max(since, simulation.clusterState?.epoch ?? 0);
    for (let at = since; at <= latest; at++) {
      const state = simulation.stateAt(epoch(at));
      if (state === undefined || state.settings.sloppy === true) return true;
    }
    return false;
  }

  /** While `n` changes, it differs between partitions. */
  private hasLevel({ required, epoch }: QuorumReport, level: QuorumLevel | undefined): Verdict {
    const state = this.simulation.stateAt(epoch);
    if (state === undefined || state.ownership.some(({ owners }) => owners.length !== state.n)) return undefined;
    if (level !== 'one' && level !== 'quorum' && level !== 'all') return undefined;
    const due = { one: 1, quorum: Math.floor(state.n / 2) + 1, all: state.n }[level];
    return required === due ? 'kept' : { broken: `needed ${required} replicas, and the bucket asks for ${level}` };
  }

  private historyOf(bucket: string): PropertyHistory {
    const history = this.histories.get(bucket) ?? new PropertyHistory(this.clocks, this.simulation.plan.shape.siblings);
    this.histories.set(bucket, history);
    return history;
  }
}
