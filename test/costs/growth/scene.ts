import type { NodeApi } from '../../../src/admin/api.ts';
import { isSubset } from '../../../src/core/causality/dot-set.ts';
import { type NodeId, nodeId } from '../../../src/core/ids.ts';
import { invariant } from '../../../src/core/invariant.ts';
import type { WriteRequest, WriteResult } from '../../../src/replication/coordinator/api.ts';
import { configOf } from '../../support/in-process-cluster.ts';
import { METHOD } from '../../support/methods.ts';
import { MeteredCluster } from '../metered-cluster.ts';

export const BUCKET = 'chat~room';
export const ROOM = 'room/';
export const [N1, N2, N3, N4] = [nodeId('n1'), nodeId('n2'), nodeId('n3'), nodeId('n4')];
export const TIMEOUT_MS = 5000;

export const REPAIR_METHODS = {
  hints: [METHOD.replicate, METHOD.replicateAll],
  'anti-entropy': [METHOD.missing, METHOD.compare],
};

const PARTITIONS = 8;
const BATCH = 50;
/** Long enough for a checkpoint, and for owners to learn that they agree. */
const REST_MS = 12_000;
/** Long enough for nodes to notice that one has come or gone. */
const NOTICE_MS = 4000;
const POLL_MS = 1;
const WAIT_MS_MAX = 600_000;

/** Three nodes with one partition key, {@link ROOM}. A column prepares the scene, and the rows run in it. */
export class Scene {
  readonly cluster: MeteredCluster;
  /** They get the requests in turn. */
  coordinators: readonly NodeId[] = [N1, N2, N3];
  /** Of the client that passes on the context of its last PUT. */
  context: string | undefined;
  /** Of the set, and of the map. */
  members = 0;
  /** In front of the listed keys. */
  deadKeys = 0;
  wasSweepStopped = false;
  /** The keys that were written since n3 was cut off. Undefined before that. */
  missed: Set<string> | undefined;
  /** How n3 gets them. If both ways were open, timing would decide. */
  repair: keyof typeof REPAIR_METHODS = 'anti-entropy';
  readonly problems = new Set<string>();

  constructor(partitions = PARTITIONS) {
    this.cluster = new MeteredCluster(configOf(3, 3, partitions, 3));
  }

  api(turn: number): NodeApi {
    return this.cluster.node(this.coordinators[turn % this.coordinators.length]).api;
  }

  /** The key is relative to the room. */
  write(turn: number, request: WriteRequest): Promise<WriteResult> {
    return this.api(turn).keys.write(this.inRoom(request));
  }

  async fill(count: number, requestOf: (index: number) => WriteRequest): Promise<void> {
    for (let from = 0; from < count; from += BATCH) {
      const batch = Array.from({ length: Math.min(BATCH, count - from) }, (_, at) => this.inRoom(requestOf(from + at)));
      await this.cluster.settle(Promise.all(this.api(from / BATCH).keys.writeAll(batch)));
    }
  }

  rest(): Promise<void> {
    return this.cluster.pass(REST_MS);
  }

  notice(): Promise<void> {
    return this.cluster.pass(NOTICE_MS);
  }

  async until(condition: () => boolean, what: string): Promise<void> {
    for (let waitedMs = 0; !condition(); waitedMs += POLL_MS) {
      invariant(waitedMs < WAIT_MS_MAX, what);
      await this.cluster.pass(POLL_MS);
    }
  }

  objects(id: NodeId): number {
    return this.cluster.store(id).stats().objects;
  }

  /** Whether the node has stored all that n1 has. Counts of objects cannot tell, since a tombstone is one too. */
  hasCaughtUp(id: NodeId): boolean {
    const { partition } = this.api(0).ringOf(BUCKET, ROOM);
    return isSubset(this.cluster.store(N1).causalClock(partition), this.cluster.store(id).causalClock(partition));
  }

  /** Waits until the node has logged the writes that n1 has now. */
  async catchUp(id: NodeId): Promise<void> {
    const { partition } = this.api(0).ringOf(BUCKET, ROOM);
    const clockOf = (owner: NodeId) => this.cluster.node(owner).replicas.of(partition).causalClock;
    const wanted = clockOf(N1);
    // The subset test visits ranges too, so it is repeated only after a change.
    let tested: unknown;
    await this.until(() => {
      const isChanged = tested !== clockOf(id);
      tested = clockOf(id);
      return isChanged && isSubset(wanted, clockOf(id));
    }, `${id} catches up`);
    const store = this.cluster.store(id);
    await this.cluster.settle(store.durable(store.lastSequence, 'flush'));
  }

  async beginOutage(): Promise<void> {
    this.cluster.isolate(N3);
    this.missed = new Set();
    this.coordinators = this.coordinators.filter((id) => id !== N3);
    await this.notice();
  }

  endOutage(): void {
    this.cluster.lostMethods = REPAIR_METHODS[this.repair === 'hints' ? 'anti-entropy' : 'hints'];
    this.cluster.heal();
  }

  /** Makes the nodes forget the keys of their writes, as in an old cluster. So moves must compare in full. */
  async restart(ids: readonly NodeId[]): Promise<void> {
    for (const id of ids) this.cluster.crash(id);
    await this.cluster.settle(Promise.all(ids.map((id) => this.cluster.launch(id))));
  }

  /** Starts n4, and stages a change that makes it an owner of all partitions. */
  async stageJoin(): Promise<void> {
    const { cluster } = this;
    const config = configOf(4, 3, PARTITIONS, 4);
    const join = config.nodes.slice(0, 1).map(({ host, rpc }) => ({ host, port: rpc }));
    cluster
      .launch(N4, { ...config, nodes: config.nodes.slice(3), join })
      .catch((error) => this.problems.add(`${error}`));
    await this.notice();
    await cluster.settle(this.api(0).changes.stage({ kind: 'join', id: N4 }, TIMEOUT_MS));
    await cluster.settle(this.api(0).changes.stage({ kind: 'replication', n: 4 }, TIMEOUT_MS));
  }

  private inRoom(request: WriteRequest): WriteRequest {
    this.missed?.add(request.key);
    return { ...request, bucket: BUCKET, key: ROOM + request.key };
  }
}
