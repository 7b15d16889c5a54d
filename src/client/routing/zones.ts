/** With `local_quorum`, a response reflects the zone of the node that was asked. So hedges must stay in that zone. */
import type { ClusterView } from '../../admin/api.ts';
import type { Clock } from '../../platform/contracts/ports.ts';
import { systemClock } from '../../platform/system/system-clock.ts';
import { ConnectionPool } from '../http/connection-pool.ts';
import { getInBackground } from '../http/get-in-background.ts';
import type { Credentials } from '../requests/credentials.ts';
import { documentOf } from '../requests/response.ts';

/** Whether the cluster or a bucket has `local_quorum` as its `r` or `w`. */
export const hasLocalQuorums = ({ localQuorums, settings }: ClusterView): boolean =>
  localQuorums === true || Object.values(settings ?? {}).includes('local_quorum');

/** The nodes that are known to be in the zone of the first one. */
export function inZoneOfFirst(urls: readonly string[], zoneAt: (url: string) => string | undefined): readonly string[] {
  const zone = zoneAt(urls[0] ?? '');
  return zone === undefined ? [] : urls.filter((url) => zoneAt(url) === zone);
}

/** What a node says about the cluster and itself. */
export interface NodeZone {
  readonly epoch: number;
  readonly isLocal: boolean;
  readonly zone: string | undefined;
}

export type FetchZone = (url: string) => Promise<NodeZone>;

const FETCH_EVERY_MS = 1000;
const RETRY_MS = 10_000;
const TIMEOUT_MS = 5000;

/** The zones of the given URLs, for a client without the ring. Fetched in the background, when first needed. */
export class GivenZones {
  private readonly known = new Map<string, NodeZone>();
  private readonly nextFetchMs = new Map<string, number>();
  /** The highest in any response. */
  private epoch = 0;

  constructor(
    private readonly fetch: FetchZone,
    private readonly clock: Pick<Clock, 'monotonicMs'> = systemClock,
  ) {}

  seen(epoch = 0): void {
    this.epoch = Math.max(this.epoch, epoch);
  }

  /** None before the first URL is known. `isLocal`: the request itself asks for `local_quorum`. */
  peersAmong(urls: readonly string[], isLocal = false): readonly string[] {
    const [first = ''] = urls;
    const own = this.zoneAt(first);
    if (own === undefined) return [];
    return own.isLocal || isLocal ? inZoneOfFirst(urls, (url) => this.zoneAt(url)?.zone) : urls;
  }

  private zoneAt(url: string): NodeZone | undefined {
    const known = this.known.get(url);
    if (known === undefined || known.epoch < this.epoch) void this.refresh(url);
    return known;
  }

  /** Never rejects. */
  private async refresh(url: string): Promise<void> {
    const nowMs = this.clock.monotonicMs();
    if (nowMs < (this.nextFetchMs.get(url) ?? nowMs)) return;
    this.nextFetchMs.set(url, nowMs + RETRY_MS);
    try {
      this.known.set(url, await this.fetch(url));
      this.nextFetchMs.set(url, nowMs + FETCH_EVERY_MS);
    } catch {
      // If the node is unreachable, the requests report that themselves.
    }
  }
}

export function zoneFetcher(credentials?: Credentials): FetchZone {
  return async (url) => {
    const response = await getInBackground(new ConnectionPool(url, credentials), '/v1/cluster', TIMEOUT_MS);
    const cluster = documentOf<ClusterView>({ ...response, url, isWrite: false }, 'epoch', 'members');
    const own = cluster.members.find(({ id }) => id === response.headers.get('quorate-node'));
    return { epoch: cluster.epoch, isLocal: hasLocalQuorums(cluster), zone: own?.zone };
  };
}
