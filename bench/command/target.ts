import { QuorateClient } from '../../src/client/quorate-client.ts';
import { messageOf } from '../../src/platform/contracts/errors.ts';
import { productVersion } from '../../src/platform/system/product-version.ts';
import { LocalCluster, type LocalClusterOptions } from '../../src/testing/local-cluster.ts';
import { listeningPids } from '../cluster/listening-pids.ts';
import { settledMetrics } from '../cluster/metrics.ts';
import { accessTo } from '../cluster/operator.ts';
import type { TargetInfo } from '../report/bench-report.ts';
import { plural } from '../report/units.ts';
import { configureBucket } from '../stores/configure-bucket.ts';
import { BUCKET, quorate, quorateAt, refusing } from '../stores/quorate.ts';
import type { Store } from '../stores/store.ts';

/** A store that is driven, and what is known of the processes that are it. */
export interface Target {
  readonly info: TargetInfo;
  readonly store: Store;
  /** Where requests go now. */
  addresses(): readonly string[];
  /** Of its processes that run now, if they are known. */
  pids(): readonly number[];
  /** Resolves once what writes left to be done is done, where that can be known. */
  readonly settled?: (() => Promise<unknown>) | undefined;
  readonly cluster?: LocalCluster;
  stop(): Promise<void>;
}

export interface OwnTarget extends Target {
  readonly cluster: LocalCluster;
}

/** Nodes that are started on this machine, and whatever they keep is removed in the end. */
export async function ownTarget(options: LocalClusterOptions): Promise<OwnTarget> {
  const cluster = await LocalCluster.start(options);
  const { ids, n, durability } = cluster;
  const size = ids.length === 1 ? '1 node' : `${ids.length} nodes, n=${n}`;
  const name = `Quorate, ${size}${durability === 'flush' ? '' : `, durability ${durability}`}`;
  const store = quorate(n);
  const info = { name, store: store.name, version: productVersion(), nodes: ids.length, isOwn: true, durability };
  return {
    cluster,
    store,
    info,
    addresses: () => cluster.urls,
    pids: () => cluster.pids,
    settled: () => settledMetrics(cluster.urls),
    stop: () => cluster.remove(),
  };
}

/** A store that is already listening. */
interface Peer {
  readonly store: Store;
  /** Of its members: requests are spread over all of them. */
  readonly addresses: readonly string[];
}

export async function runningTarget(addresses: readonly string[]): Promise<Target> {
  const store = await quorateAt(addresses[0] ?? '');
  return foreignTarget({ store, addresses }, `Quorate at ${plural(addresses.length, 'URL')}, n=${store.reads.length}`);
}

export async function peerTarget(peer: Peer): Promise<Target> {
  const target = await foreignTarget(peer, `${peer.store.name}, ${plural(peer.addresses.length, 'member')}`);
  const pids = listeningPids(peer.store.name, peer.addresses);
  return { ...target, pids: () => pids };
}

/** What somebody else started, and ends. */
async function foreignTarget(peer: Peer, name: string): Promise<Target> {
  const { store, addresses } = peer;
  const info = await infoOf(peer, name).catch((cause) => {
    throw new Error(`${name}: ${messageOf(cause)}`, { cause });
  });
  return { info, store, addresses: () => addresses, pids: () => [], stop: async () => {} };
}

/** As the first member says its version, and all members their durability: once when all say the same. */
async function infoOf({ store, addresses }: Peer, name: string): Promise<TargetInfo> {
  const version = await store.versionOf(addresses[0] ?? '');
  const said = await Promise.all(addresses.map((address) => store.durabilityOf(address)));
  const durability = [...new Set(said)].join(', ');
  return { name, store: store.name, version, nodes: addresses.length, isOwn: false, durability };
}

/** The same target under another name where one of `others` has its own already: "etcd, 3 members (2)". */
export function toldApart<T extends Target>(target: T, others: readonly Target[]): T {
  const taken = new Set(others.map(({ info }) => info.name));
  let { name } = target.info;
  for (let number = 2; taken.has(name); number++) name = `${target.info.name} (${number})`;
  return { ...target, info: { ...target.info, name } };
}

type Conflict = 'siblings' | 'lww' | 'refuse';

/** Returns the same cluster with a bucket of this kind, which it creates. */
export async function inBucket(target: Target, conflict: Conflict): Promise<Target> {
  const [bucket, n, urls] = [`${BUCKET}-${conflict}`, target.store.reads.length, target.addresses()];
  await configureBucket(new QuorateClient(urls, accessTo(urls)), bucket, { conflict });
  return { ...target, store: conflict === 'refuse' ? refusing(n, bucket) : quorate(n, bucket) };
}
