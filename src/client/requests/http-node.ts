import { Semaphore, type Work } from '../../core/semaphore.ts';
import { announcedTimeoutMs } from '../../core/sharing.ts';
import { ConnectionPool } from '../http/connection-pool.ts';
import type { ResponseHead } from '../http/http-response.ts';
import { HealthProbe } from '../routing/health-probe.ts';
import type { Credentials } from './credentials.ts';

/** The limit of concurrent requests to one node. */
const REQUESTS_MAX = 64;

/** Why a request should turn to another node. */
export interface Alarms {
  /** The node has left an earlier request unanswered, which another node has served. */
  late(): void;
  /** The node is silent, and does not respond to probes either. May be called repeatedly. */
  hangs(): void;
}

/** The state that all requests to one node share. Those that wait for a connection have no timers of their own. */
export class HttpNode {
  readonly connections: ConnectionPool;
  readonly probe: HealthProbe;
  readonly permits = new Semaphore<Work & { readonly alarms: Alarms }>(REQUESTS_MAX);
  /** False once a proxy at this URL has rejected or ignored `Expect: 100-continue`. */
  supportsContinue = true;
  /** The announcement of shared requests in the node's latest response. */
  private sharing: string | undefined;
  /** True once a proxy at this URL has refused a shared request. */
  refusesSharing = false;
  private lateMs = Number.NEGATIVE_INFINITY;

  constructor(
    readonly url: string,
    credentials?: Credentials,
  ) {
    this.connections = new ConnectionPool(url, credentials);
    this.probe = new HealthProbe(this.connections, () => this.raise('hangs'));
  }

  /** The node's default timeout. Undefined unless it has announced that it serves shared requests. */
  get sharedTimeoutMs(): number | undefined {
    return this.refusesSharing ? undefined : announcedTimeoutMs(this.sharing);
  }

  noteHead({ headers }: ResponseHead): void {
    this.sharing = headers.get('quorate-sharing');
  }

  /**
   * Another node has served a request that this one got at `sentMs`. If this one has been silent since, the requests in
   * its queue are told to hedge, once for each such silence.
   */
  overtaken(sentMs: number): void {
    const { heardMs } = this.probe;
    if (heardMs >= sentMs || heardMs < this.lateMs) return;
    this.lateMs = performance.now();
    this.raise('late');
  }

  private raise(alarm: keyof Alarms): void {
    for (const { alarms } of this.permits.waiting) alarms[alarm]();
  }
}
