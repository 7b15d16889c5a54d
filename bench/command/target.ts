import { messageOf } from '../../src/contracts/errors.ts';
import { LocalCluster, type LocalClusterOptions } from '../../src/testing/local-cluster.ts';
import { settledMetrics } from '../cluster/cluster-metrics.ts';
import { fill } from '../load/fill.ts';
import type { TargetInfo } from '../report/bench-report.ts';
import { count, plural } from '../report/units.ts';
import type { Peer } from '../stores/peer.ts';
import { quorate, quorateAt } from '../stores/quorate.ts';
import { type Store, wayOf } from '../stores/store.ts';

/** A store that is driven, and what is known of the processes that are it. */
export interface Target {
  readonly info: TargetInfo;
  readonly store: Store;
  /** Where requests go now. */
  addresses(): readonly string[];
  /** Of its processes that run now, where the benchmark started them. */
  pids(): readonly number[];
  /** Resolves once what writes left to be done is done, where that can be known. */
  settled?(): Promise<unknown>;
  stop(): Promise<void>;
}

export interface OwnTarget extends Target {
  readonly cluster: LocalCluster;
}

/** Nodes that are started on this machine, and whatever they keep is removed in the end. */
export async function ownTarget(options: LocalClusterOptions): Promise<OwnTarget> {
  const cluster = await LocalCluster.start(options);
  const { ids, n, durability, urls } = cluster;
  const size = ids.length === 1 ? '1 node' : `${ids.length} nodes, n=${n}`;
  const name = `Quorate, ${size}${durability === 'flush' ? '' : `, durability ${durability}`}`;
  const store = quorate(n);
  try {
    return {
      cluster,
      store,
      info: await infoOf({ store, addresses: urls }, true, name),
      addresses: () => cluster.urls,
      pids: () => cluster.pids,
      settled: () => settledMetrics(cluster.urls),
      stop: () => cluster.remove(),
    };
  } catch (error) {
    await cluster.remove();
    throw error;
  }
}

export async function runningTarget(addresses: readonly string[]): Promise<Target> {
  const store = await quorateAt(addresses[0] ?? '');
  return foreignTarget({ store, addresses }, `Quorate at ${plural(addresses.length, 'URL')}, n=${store.reads.length}`);
}

export const peerTarget = (peer: Peer): Promise<Target> =>
  foreignTarget(peer, `${peer.store.name}, ${plural(peer.addresses.length, 'member')}`);

/** What somebody else started, and ends. */
async function foreignTarget(peer: Peer, name: string): Promise<Target> {
  const { store, addresses } = peer;
  const info = await infoOf(peer, false, name).catch((cause) => {
    throw new Error(`${name}: ${messageOf(cause)}`, { cause });
  });
  return { info, store, addresses: () => addresses, pids: () => [], stop: async () => {} };
}

/** As the first member says its version, and all members their durability: once when all say the same. */
export async function infoOf({ store, addresses }: Peer, isOwn: boolean, name: string): Promise<TargetInfo> {
  const version = store.name === 'memory' ? '' : await store.versionOf(addresses[0] ?? '');
  const said = await Promise.all(addresses.map((address) => store.durabilityOf(address)));
  const durability = [...new Set(said)].join(', ');
  return { name, store: store.name, version, nodes: addresses.length, isOwn, durability };
}

/** The same target under another name where one of `others` has its own already: "etcd, 3 members (2)". */
export function toldApart(target: Target, others: readonly Target[]): Target {
  const taken = new Set(others.map(({ info }) => info.name));
  let { name } = target.info;
  for (let number = 2; taken.has(name); number++) name = `${target.info.name} (${number})`;
  return { ...target, info: { ...target.info, name } };
}

const FILL_CONNECTIONS = 64;

/**
 * Writes every key once, also those that were written before, and waits until the store has done all that they left to
 * be done.
 */
export async function filled(
  target: Target,
  keys: number,
  valueBytes: number,
  progress: (text: string) => void,
): Promise<void> {
  const { store, info } = target;
  const write = wayOf(store.writes, 'quorum');
  const options = { store, addresses: target.addresses(), write, connections: FILL_CONNECTIONS, keys, valueBytes };
  await fill(options, (written) => progress(`filling ${info.name}: ${count(written)} of ${count(keys)} keys`));
  await target.settled?.();
}
