import type { Socket } from 'node:net';
import type { Registry } from 'prom-client';
import type { NodeApi } from '../../admin/api.ts';
import type { NodeId } from '../../core/ids.ts';
import { StoreError } from '../../platform/contracts/errors.ts';
import type { Clock, Logger, Random } from '../../platform/contracts/ports.ts';
import { TickBudget } from '../../platform/scheduling/tick-budget.ts';
import type { PauseDetector } from '../../replication/membership/failure-detection/heartbeats.ts';
import { AdmissionControl } from './admission/admission-control.ts';
import type { NodeWaits } from './admission/loop-monitor.ts';
import { BodyBudget } from './body-budget.ts';
import { type AccessOptions, type Bearer, Guard } from './guard.ts';
import { SocketBacklog } from './socket-backlog.ts';

const IPV4_IN_IPV6 = '::ffff:';

export interface ServiceOptions {
  readonly api: NodeApi;
  readonly node: NodeId;
  readonly limits: ServiceLimits;
  readonly clock: Clock;
  /** The node's own, which its scans use too. Default: a new one, on the real event loop. */
  readonly tickBudget?: TickBudget;
  /** Default: the node is never idle, and its peers are near. */
  readonly waits?: NodeWaits;
  readonly random: Random;
  readonly logger: Logger;
  readonly version: string;
  readonly metrics: Registry;
  /** Default: there is no secret, and no token is needed. */
  readonly access?: AccessOptions;
  /** Default: this process is never paused. */
  readonly pause?: PauseDetector;
}

/** What the servers of all client protocols share: the store, access control, and the limits of load. */
export class Service<Options extends ServiceOptions = ServiceOptions> {
  readonly api: NodeApi;
  /** Undefined if the node has no secret: then every client has full access. */
  readonly guard: Guard | undefined;
  readonly budget: BodyBudget;
  readonly backlog: SocketBacklog;
  readonly admission: AdmissionControl;
  readonly tickBudget: TickBudget;
  /** Requests in flight. Those that wait for an earlier one on their connection do not count. */
  inFlight = 0;
  /** The operations in the windows of all streamed batches and Redis pipelines. */
  windowedOperations = 0;
  /** The number of requests that were rejected because of `limits.requests`. */
  rejectedRequests = 0;
  private readonly awaitingClients = new Set<object>();
  private readonly tooManyRequests: StoreError;

  constructor(readonly options: Options) {
    const { clock, api, limits, tickBudget = new TickBudget(clock, setImmediate) } = options;
    this.api = api;
    this.guard = options.access && new Guard(options.access);
    this.budget = new BodyBudget(limits.bodyBytes);
    this.backlog = new SocketBacklog(options.pause);
    this.tickBudget = tickBudget;
    this.admission = new AdmissionControl({
      clock,
      tickBudget,
      waits: options.waits ?? { idleMs: () => 0, nearestPeerMs: () => 0 },
      throttled: api.requests.throttled,
      requestsMax: limits.requests,
    });
    this.tooManyRequests = new StoreError('overloaded', `${limits.requests} requests are already being served`);
  }

  /**
   * A request in flight that only waits for its client to send or read does not count for `limits.requests`. The limits
   * of connections and of memory hold for it. Set it to false before the request ends.
   */
  setAwaitsClient(request: object, awaitsClient: boolean): void {
    if (awaitsClient) this.awaitingClients.add(request);
    else if (this.awaitingClients.size > 0) this.awaitingClients.delete(request);
  }

  /**
   * Call it for a new request that is counted in `inFlight`. At `limits.requests`, it rejects a waiting request or, if
   * there is none, the new one. Errors: `overloaded`.
   */
  makeRoom(): void {
    if (this.inFlight - this.awaitingClients.size <= this.options.limits.requests) return;
    this.rejectedRequests++;
    if (!this.admission.evict(this.tooManyRequests)) throw this.tooManyRequests;
  }

  /** Rechecks the token after a wait, before anything is read, changed or sent. Errors: `unauthorized`, `forbidden`. */
  recheckPermission(bearer: Bearer): void {
    const rejection = this.guard?.rejection(bearer);
    if (rejection !== undefined) throw rejection;
  }

  /** What `quorate top` calls a client: the name of its token, or else its address. */
  clientOf(bearer: Bearer, address = 'unknown'): string {
    return (
      this.guard?.nameOf(bearer) ?? (address.startsWith(IPV4_IN_IPV6) ? address.slice(IPV4_IN_IPV6.length) : address)
    );
  }
}

export interface ServiceLimits {
  readonly valueBytes: number;
  readonly requests: number;
  readonly bodyBytes: number;
  readonly requestTimeoutMs: number;
  /** How long a client may stop reading, and how long it may take to complete a request, in ms. */
  readonly progressMs: number;
  /** The idle timeout of clients that have not authenticated. */
  readonly idleMs: number;
}

/** A client's connection, as far as the memory for bodies is concerned. */
export interface Evictable {
  /** For how long the client has read nothing of its pending responses; 0 if that is short. */
  readonly stalledMs: number;
  /** Disconnects the client, counts that, and frees its memory at once. */
  evict(): void;
}

/** A server that shares the HTTP port. It takes over the connections whose first bytes it recognises. */
export interface OtherProtocol {
  matches(first: Uint8Array): boolean;
  take(socket: Socket, first: Buffer): void;
  readonly tlsRequiredError: string;
  readonly connections: Iterable<Evictable>;
  /** Closes each connection once its pending requests have their replies. Call it until all are closed. */
  closeIdle(): void;
  closeAll(): void;
}
