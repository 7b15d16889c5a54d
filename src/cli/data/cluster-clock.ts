import { BulkRetries } from '../../client/many-keys/bulk-retries.ts';
import { credentialsOf } from '../../client/requests/credentials.ts';
import { badResponse, problemOf } from '../../client/requests/response.ts';
import { transportTo } from '../../client/routing/ring-router.ts';
import type { ClusterAddress } from '../cluster-address.ts';
import { nodesAt } from './bulk-client.ts';
import { reportDelay } from './key-errors.ts';

/** The header `Date` has whole seconds. */
const RESOLUTION_MS = 1000;
const DEADLINE_MS = 5000;

/**
 * The time by which the cluster expires values: the lower median of the clocks of the members that respond. The clock of
 * this machine may be wrong, and so may that of any one node.
 */
export class ClusterClock {
  /** The time of the cluster, and that of this machine, minus the monotonic clock. */
  private clusterLeadMs = 0;
  private ownLeadMs = 0;

  private constructor(private readonly address: ClusterAddress) {}

  /** Errors: ClientError, if no node responds. */
  static async of(address: ClusterAddress): Promise<ClusterClock> {
    const clock = new ClusterClock(address);
    await clock.measure();
    return clock;
  }

  /** In ms since 1970. */
  nowMs(): number {
    return performance.now() + this.clusterLeadMs;
  }

  /** Converts a time of this machine's clock. */
  fromOwn(ms: number): number {
    return ms - this.ownLeadMs + this.clusterLeadMs;
  }

  /** Asks the members again if this machine may have slept, which stops its monotonic clock. Errors: ClientError. */
  async refresh(): Promise<void> {
    if (Math.abs(Date.now() - performance.now() - this.ownLeadMs) > RESOLUTION_MS) await this.measure();
  }

  private async measure(): Promise<void> {
    this.ownLeadMs = Date.now() - performance.now();
    this.clusterLeadMs = await new BulkRetries(reportDelay).run('the time of the cluster', () => this.medianLead());
  }

  private async medianLead(): Promise<number> {
    const replies = await Promise.allSettled((await nodesAt(this.address)).map((url) => this.leadAt(url)));
    // A node may have several URLs.
    const byNode = new Map(replies.flatMap((one) => (one.status === 'fulfilled' ? [one.value] : [])));
    const median = [...byNode.values()].sort((a, b) => a - b)[(byNode.size - 1) >> 1];
    if (median === undefined) throw replies.find((one) => one.status === 'rejected')?.reason;
    return median;
  }

  /** Of all times that the response allows, it takes the nearest to this machine's. So clocks that agree lose no precision. */
  private async leadAt(url: string): Promise<readonly [node: string, leadMs: number]> {
    const transport = transportTo([url], credentialsOf(this.address));
    const sentMs = performance.now();
    const request = { method: 'GET', target: '/v1/cluster', headers: {}, deadlineMs: DEADLINE_MS } as const;
    const response = await transport.send(request);
    if (response.status !== 200) throw problemOf(response);
    const dateMs = Date.parse(response.headers.get('date') ?? '');
    if (Number.isNaN(dateMs)) throw badResponse(response, 'no header Date');
    const [leastMs, mostMs] = [dateMs - performance.now(), dateMs + RESOLUTION_MS - sentMs];
    return [response.headers.get('quorate-node') ?? url, Math.min(Math.max(this.ownLeadMs, leastMs), mostMs)];
  }
}
