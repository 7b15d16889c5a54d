/** Counts what requests and idle nodes cost. `docs/inside/cluster-size.md` explains the method. */

import { nodeId } from '../../src/core/ids.ts';
import { memoized } from '../../src/core/memoized.ts';
import type { KeyApi, WriteRequest } from '../../src/replication/coordinator/api.ts';
import { STORE_LIMITS } from '../../src/storage/store-options.ts';
import { configOf } from '../support/in-process-cluster.ts';
import { get, put } from '../support/requests.ts';
import { type Calls, MeteredCluster, type Traffic } from './metered-cluster.ts';

export interface Costs {
  /** What the average node sends in a second, by method. */
  readonly idle: ReadonlyMap<string, Traffic>;
  /** By kind and receiver, such as "GET, any node". */
  readonly requests: ReadonlyMap<string, { readonly alone: RequestCost; readonly burst: RequestCost }>;
}

/** The total of all nodes, for the average request. */
export interface RequestCost extends Traffic {
  readonly flushes: number;
}

/** The key of a request, and the context of the key's first write. */
type Target = Pick<WriteRequest, 'bucket' | 'key' | 'context'>;
type Send = (keys: KeyApi, targets: readonly Target[]) => readonly Promise<unknown>[];

interface Kind {
  readonly bucket: (typeof BUCKETS)[number];
  readonly send: Send;
  readonly isNewKey?: true;
}

const OWNERS = 3;
const ZONES = 3;
/** Each is named after its property `conflict`. */
const BUCKETS = ['siblings', 'lww', 'refuse'] as const;
const VALUE = 'v'.repeat(100);
/** The requests of a burst, for each node: the benchmark's 63 connections to three nodes. */
const BURST = 21;
const ALONE_MIN = 27;
/** Long enough for the last owner to acknowledge a write whose client already has the response. */
const DRAIN_MS = 3;
/** Long enough for new peers not to count as slow any more, and for all owners to sync. */
const REST_MS = 6000;
const IDLE_S = 10;
/** So many that the calls of heartbeats hardly count. */
const CALLED_WRITES = 600;

const blindPut = ({ bucket, key }: Target): WriteRequest => put(key, VALUE, { bucket });
const reads: Send = (keys, targets) => targets.map(({ bucket, key }) => keys.get(get(key, { bucket })));

function puts(more?: (target: Target) => Partial<WriteRequest>): Send {
  return (keys, targets) => targets.map((target) => keys.write({ ...blindPut(target), ...more?.(target) }));
}

const KINDS = {
  GET: { bucket: 'siblings', send: reads },
  PUT: { bucket: 'siblings', send: puts() },
  'keyed PUT': { bucket: 'siblings', send: puts(({ key }) => ({ idempotencyKey: key })) },
  'PUT with context': { bucket: 'siblings', send: puts(({ context }) => ({ context })) },
  'lww PUT': { bucket: 'lww', send: puts() },
  'batch item': { bucket: 'siblings', send: (keys, targets) => keys.writeAll(targets.map(blindPut)) },
  'linearizable GET': { bucket: 'refuse', send: reads },
  'linearizable PUT': { bucket: 'refuse', send: puts() },
  'linearizable first PUT': { bucket: 'refuse', send: puts(), isNewKey: true },
} satisfies Record<string, Kind>;

export async function countCosts(nodes: number): Promise<Costs> {
  // The default, or ten for each node, as the manual advises.
  const partitions = Math.max(256, 2 ** Math.ceil(Math.log2(10 * nodes)));
  const { cluster, clients } = await startCluster(nodes, partitions);
  const { traffic } = await cluster.meter(() => cluster.pass(IDLE_S * 1000));
  const idle = new Map([...traffic].map(([method, sent]) => [method, average([sent], nodes * IDLE_S)]));
  // The flushes of anti-entropy could not be told from those of requests.
  await stopAntiEntropy(cluster);

  const costOf = async (kind: Kind, rounds: readonly (readonly Request[])[]): Promise<RequestCost> => {
    const { traffic, flushes } = await cluster.meter(() => clients.send(kind, rounds));
    const foreground = [...traffic].filter(([method]) => !idle.has(method)).map(([, sent]) => sent);
    const count = rounds.flat().length;
    return { ...average(foreground, count), flushes: flushes / count };
  };
  const requests = new Map<string, { alone: RequestCost; burst: RequestCost }>();
  const receivers = nodes > OWNERS ? { owner: OWNERS, 'any node': nodes } : { owner: OWNERS };
  for (const [receiver, among] of Object.entries(receivers)) {
    for (const [name, kind] of Object.entries(KINDS)) {
      const single = (await clients.prepare(kind, among * Math.ceil(ALONE_MIN / among), among)).map((one) => [one]);
      const alone = await costOf(kind, single);
      const burst = await costOf(kind, [await clients.prepare(kind, nodes * BURST, among)]);
      requests.set(`${name}, ${receiver}`, { alone, burst });
    }
  }
  return { idle, requests };
}

/** The calls of three nodes for a write in a burst, by its kind and key. They exclude HTTP and checkpoints. */
export async function countCalls(): Promise<ReadonlyMap<string, Calls>> {
  const { cluster, clients } = await startCluster(OWNERS, 256);
  await stopAntiEntropy(cluster);
  const calls = new Map<string, Calls>();
  for (const name of ['PUT', 'batch item'] as const) {
    const kind = KINDS[name];
    const requests = {
      'new key': await clients.prepare({ ...kind, isNewKey: true }, CALLED_WRITES, OWNERS),
      'stored key': await clients.prepare(kind, CALLED_WRITES, OWNERS),
    };
    await cluster.pass(STORE_LIMITS.checkpointDelayMs + REST_MS);
    for (const [key, round] of Object.entries(requests)) {
      const usage = await cluster.meter(() => clients.send(kind, [round]));
      const of = (unit: keyof Calls): number => usage[unit] / round.length;
      calls.set(`${name}, ${key}`, {
        lookups: of('lookups'),
        checksums: of('checksums'),
        clockReads: of('clockReads'),
      });
    }
  }
  return calls;
}

async function startCluster(nodes: number, partitions: number) {
  const cluster = new MeteredCluster(configOf(nodes, OWNERS, partitions, ZONES));
  await cluster.start();
  const clients = new Clients(cluster);
  await clients.fill();
  return { cluster, clients };
}

async function stopAntiEntropy(cluster: MeteredCluster): Promise<void> {
  await cluster.settle(Promise.all([...cluster.nodes.values()].map(({ antiEntropy }) => antiEntropy.stop())));
}

function average(all: readonly Traffic[], count: number): Traffic {
  const of = (unit: keyof Traffic): number => all.reduce((sum, one) => sum + one[unit], 0) / count;
  return { messages: of('messages'), frames: of('frames'), bytes: of('bytes') };
}

interface Request extends Target {
  readonly receiver: KeyApi;
}

class Clients {
  private readonly api;
  private usedKeys = 0;

  constructor(private readonly cluster: MeteredCluster) {
    this.api = cluster.node(nodeId('n1')).api;
  }

  /** Creates the buckets and some keys, and waits until the cluster is at rest. */
  async fill(): Promise<void> {
    const { cluster } = this;
    await cluster.pass(REST_MS);
    for (const conflict of BUCKETS) await cluster.settle(this.api.putBucket(conflict, { conflict }, 5000));
    await this.prepare({ bucket: 'siblings' }, cluster.nodes.size * BURST, OWNERS);
    await cluster.pass(REST_MS);
  }

  /**
   * Chooses unused keys, and writes each once through its receiver. Receivers are the first `among` nodes in turn, with
   * the key's owners first, so that the share of forwarded requests is exact even in a small sample.
   */
  async prepare({ bucket, isNewKey }: Omit<Kind, 'send'>, count: number, among: number): Promise<readonly Request[]> {
    const { cluster } = this;
    const requests = Array.from({ length: count }, async (_, i): Promise<Request> => {
      const key = `key-${String(this.usedKeys++).padStart(6, '0')}`;
      const ids = [...new Set([...this.api.ringOf(bucket, key).owners, ...cluster.nodes.keys()])];
      const request = { bucket, key, context: undefined, receiver: cluster.node(ids[i % among]).api.keys };
      return isNewKey ? request : { ...request, context: (await request.receiver.write(blindPut(request))).context };
    });
    return this.complete(requests);
  }

  /** The requests of a round begin in the same tick, after the previous round has ended. */
  async send(kind: Kind, rounds: readonly (readonly Request[])[]): Promise<void> {
    for (const round of rounds) {
      const byReceiver = new Map<KeyApi, Target[]>();
      for (const request of round) memoized(byReceiver, request.receiver, () => []).push(request);
      await this.complete([...byReceiver].flatMap(([keys, targets]) => kind.send(keys, targets)));
    }
  }

  private async complete<T>(requests: readonly Promise<T>[]): Promise<readonly T[]> {
    const results = await this.cluster.settle(Promise.all(requests));
    await this.cluster.pass(DRAIN_MS);
    return results;
  }
}
