import type { ClusterView, RingView } from '../../admin/api.ts';
import { objectKey, partition as partitionAt } from '../../core/ids.ts';
import { isPartitionCount, partitioner } from '../../core/ring/partitioner.ts';
import type { Clock } from '../../platform/contracts/ports.ts';
import { loadHashes } from '../../platform/system/hash.ts';
import { systemClock } from '../../platform/system/system-clock.ts';
import type { Credentials } from '../requests/credentials.ts';
import { badResponse, documentOf, type NodeResponse, problemOf } from '../requests/response.ts';
import { Transport } from '../requests/transport.ts';
import { FailedNodes, type ReadyCheck, readyCheck } from './failed-nodes.ts';
import { FixedOrder, type KeyUse, memberUrl, type NodeFacts, type NodeOrder, nodeUrls } from './node-order.ts';
import { hasLocalQuorums, inZoneOfFirst } from './zones.ts';

export interface RingRouterOptions {
  readonly clock?: Clock;
  readonly fetchRing?: (urls: readonly string[]) => Promise<RingMap>;
  readonly isReady?: ReadyCheck;
  readonly ring?: RingMap;
}

const FETCH_EVERY_MS = 1000;

/**
 * Sends each request to a node that can serve it without forwarding it (Dynamo 6.4, client-driven coordination).
 *
 * 1. A request for a key goes to its owners by round-robin, then to the given URLs, and all other members. Two kinds of
 *    writes take the owners in their order. One without a context may be to a linearizable bucket, whose first owner
 *    proposes it. And concurrent updates see each other's siblings only at the same owner.
 * 2. All others, and everything while the ring is unknown, go to the given URLs, in their order. Requests for data
 *    continue with the members: the given nodes may have left the cluster. A request about a node itself goes to no
 *    other.
 * 3. With `local_quorum`, a response reflects the zone of the node that was asked. So the client stays in one zone,
 *    that of the first URL, as long as a node there serves its requests, and reads its own writes.
 * 4. The ring is fetched in the background: at the first request, and when a response has a higher epoch.
 * 5. A node that failed is tried last until it is ready again.
 */
export class RingRouter implements NodeOrder {
  private readonly given: readonly string[];
  /** By URL, the names of the nodes that have responded. The given URLs may have hostnames, or be those of proxies. */
  private readonly nodes = new Map<string, string>();
  private readonly clock: Clock;
  private readonly failures: FailedNodes;
  private readonly fetchRing: (urls: readonly string[]) => Promise<RingMap>;
  private ring: RingMap | undefined;
  private isFetching = false;
  private nextFetchMs = Number.NEGATIVE_INFINITY;
  private rotation = 0;

  /** Errors: `ClientError` `bad-parameter` for an empty list, and for anything but `http://host:port`. */
  constructor(urls: readonly string[], options: RingRouterOptions = {}) {
    this.given = nodeUrls(urls);
    this.clock = options.clock ?? systemClock;
    this.failures = new FailedNodes(options.isReady ?? readyCheck(), this.clock);
    this.fetchRing = options.fetchRing ?? fetchRing;
    this.ring = options.ring;
  }

  urlsFor(use?: KeyUse): readonly string[] {
    const { ring, given } = this;
    if (ring === undefined) this.refresh();
    if (use === undefined || ring === undefined) return this.failures.last(given);
    const isNear = this.nearness(ring, use.isLocal);
    const owners = ownersFor(ring, use);
    const near = owners.filter(isNear);
    const others = [...given, ...ring.urls];
    const urls = [
      ...(use.prefersFirstOwner ? near : this.rotated(near)),
      ...others.filter(isNear),
      ...owners,
      ...others,
    ];
    return this.failures.last([...new Set(urls)]);
  }

  peersAmong(urls: readonly string[], { isLocal }: KeyUse): readonly string[] {
    const { ring } = this;
    if (ring === undefined) return [];
    const serving = this.failures.without(urls);
    return ring.isLocal || isLocal ? inZoneOfFirst(serving, (url) => this.zoneAt(ring, url)) : serving;
  }

  nodeOf(bucket: string, key: string): string | undefined {
    const { ring } = this;
    if (ring === undefined) {
      this.refresh();
      return undefined;
    }
    const isNear = this.nearness(ring);
    const owner = ring.ownersOf(bucket, key).find((url) => isNear(url) && !this.failures.has(url));
    return owner ?? this.urlsFor({ bucket, key, prefersFirstOwner: true })[0];
  }

  served(url: string, { node, epoch = 0 }: NodeFacts = {}): void {
    this.failures.remove(url);
    if (node !== undefined && this.nodes.get(url) !== node) this.nodes.set(url, node);
    if (this.ring !== undefined && epoch > this.ring.epoch) this.refresh(url);
  }

  failed(url: string): void {
    this.failures.add(url);
  }

  hasFailed(url: string): boolean {
    return this.failures.has(url);
  }

  /** A predicate for the preferred nodes: those in the client's zone, or all if zones do not matter. */
  private nearness(ring: RingMap, isLocal = false): (url: string) => boolean {
    if (!ring.isLocal && !isLocal) return () => true;
    for (const first of this.given) {
      const zone = this.zoneAt(ring, first);
      if (zone !== undefined) return (url) => this.zoneAt(ring, url) === zone;
      // Its response will reveal the zone.
      if (!this.failures.has(first)) return (url) => url === first;
    }
    return () => true;
  }

  private zoneAt(ring: RingMap, url: string): string | undefined {
    return ring.zoneOf(this.nodes.get(url) ?? url) ?? ring.zoneOf(url);
  }

  /** Fetches the ring in the background. `from`: the node whose response had a higher epoch. */
  private refresh(from?: string): void {
    const nowMs = this.clock.monotonicMs();
    if (this.isFetching || nowMs < this.nextFetchMs) return;
    this.nextFetchMs = nowMs + FETCH_EVERY_MS;
    const known = this.failures.last([...(this.ring?.urls ?? []), ...this.given]);
    void this.fetch(new Set([...(from === undefined ? [] : [from]), ...known]));
  }

  /** Never rejects: requests continue as before, and one of them tries again. */
  private async fetch(urls: ReadonlySet<string>): Promise<void> {
    this.isFetching = true;
    try {
      this.ring = await this.fetchRing([...urls]);
    } catch {
      // If no node is reachable, the requests report that themselves.
    } finally {
      this.isFetching = false;
    }
  }

  private rotated(owners: readonly string[]): readonly string[] {
    const first = this.rotation++ % Math.max(1, owners.length);
    return [...owners.slice(first), ...owners.slice(0, first)];
  }
}

function ownersFor(ring: RingMap, { bucket, key, partition }: KeyUse): readonly string[] {
  if (partition !== undefined) return ring.ownersAt(partition);
  return key === undefined ? [] : ring.ownersOf(bucket, key);
}

export interface RingMap {
  readonly epoch: number;
  /** The URLs of all members except lost ones. */
  readonly urls: readonly string[];
  /** Whether the cluster or a bucket has `local_quorum` as its `r` or `w`. */
  readonly isLocal: boolean;
  /** `member`: its id or URL. */
  zoneOf(member: string): string | undefined;
  ownersOf(bucket: string, key: string): readonly string[];
  ownersAt(partition: number): readonly string[];
}

const DEADLINE_MS = 5000;
const CHECK_MS = 1000;

/**
 * Fetches the ring from the first of these nodes that responds. Its members get the same credentials. `isChecked`: the
 * ring has only members that respond at their address, and belong to this cluster. Errors: `ClientError`.
 */
export async function fetchRing(
  nodes: readonly string[],
  credentials?: Credentials,
  isChecked = false,
): Promise<RingMap> {
  const { hash64 } = await loadHashes();
  const transport = transportTo(nodes, credentials);
  const scheme = nodes.some((url) => url.startsWith('https:')) ? 'https' : 'http';
  const cluster = documentOf<ClusterView>(await get(transport, '/v1/cluster'), 'epoch', 'members');
  // The same node responds, unless it has failed meanwhile.
  const response = await get(transport, '/v1/cluster/ring');
  const { epoch, partitions } = documentOf<RingView>(response, 'epoch', 'partitions');
  if (!isPartitionCount(partitions.length)) throw badResponse(response, `${partitions.length} partitions`);
  const isServing = ({ state, host }: (typeof cluster.members)[number]): boolean =>
    state !== 'waiting' && state !== 'down' && host !== '';
  const serving = cluster.members.filter(isServing);
  const advertised = serving.map((member) => [member.id, memberUrl(member, scheme)] as const);
  const areInCluster = await Promise.all(
    advertised.map(([, url]) => !isChecked || isInCluster(url, cluster, credentials)),
  );
  const urls = new Map(advertised.filter((_, index) => areInCluster[index]));
  const owners = new Map(
    partitions.map(({ partition, owners: ids }) => [partition, ids.flatMap((id) => urls.get(id) ?? [])]),
  );
  const partitionOf = partitioner(partitions.length, hash64);
  const zones = new Map(serving.flatMap(({ id, zone }) => [id, urls.get(id) ?? id].map((name) => [name, zone])));
  return {
    // If the documents are of two epochs, the next response has a higher one, and both are fetched again.
    epoch: Math.min(cluster.epoch, epoch),
    urls: [...urls.values()],
    isLocal: hasLocalQuorums(cluster),
    zoneOf: (member) => zones.get(member),
    ownersOf: (bucket, key) => owners.get(partitionOf(objectKey(bucket, key))) ?? [],
    ownersAt: (partition) => owners.get(partitionAt(partition)) ?? [],
  };
}

/** From another machine, or outside a container, a member's address may lead nowhere or to another cluster. */
async function isInCluster(url: string, cluster: ClusterView, credentials?: Credentials): Promise<boolean> {
  try {
    const response = await get(transportTo([url], credentials), '/v1/cluster', CHECK_MS);
    return documentOf<ClusterView>(response, 'epoch').creation === cluster.creation;
  } catch {
    return false;
  }
}

export const transportTo = (urls: readonly string[], credentials?: Credentials): Transport =>
  new Transport(new FixedOrder(urls, readyCheck(credentials)), credentials);

async function get(transport: Transport, target: string, deadlineMs = DEADLINE_MS): Promise<NodeResponse> {
  const response = await transport.send({ method: 'GET', target, headers: {}, deadlineMs });
  if (response.status !== 200) throw problemOf(response);
  return response;
}
