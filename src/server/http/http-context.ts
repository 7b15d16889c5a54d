import { sharingAnnouncement } from '../../core/sharing.ts';
import type { BackupStream } from '../../features/backups/backup-source.ts';
import type { ChangeSource } from '../../features/backups/changes/change-source.ts';
import { TickQueue } from '../../platform/scheduling/tick-queue.ts';
import type { WritePiece } from '../serving/piece-write.ts';
import { Service, type ServiceOptions } from '../serving/service.ts';
import type { SupervisedProcess } from '../serving/supervised-process.ts';
import { WriteThrottle } from './batch/write-throttle.ts';
import { type OriginOptions, OriginPolicy } from './browser/origin-policy.ts';
import type { UiFiles } from './browser/ui-files.ts';
import type { HttpLimits } from './http-limits.ts';
import { HttpMetrics } from './http-metrics.ts';
import type { RequestContext } from './request/request-context.ts';
import { creationTag } from './response/representations.ts';
import type { FlatHeaders } from './response/response.ts';

export interface HttpOptions extends ServiceOptions, OriginOptions {
  readonly limits: HttpLimits;
  /** Begins a backup of the node's store. Errors: not-ready, overloaded. Default: there is no store. */
  readonly backup?: () => BackupStream;
  /** Default: there is no store. */
  readonly changes?: Pick<ChangeSource, 'poll' | 'unfollow'>;
  /** Default: collections cannot be written in pieces. */
  readonly writePiece?: WritePiece;
  /** As `Store.writeRate`. Default: batches are never throttled. */
  readonly writeRate?: () => number;
  /** The round trip to the farthest peer. Default: all are near. */
  readonly farthestPeerMs?: () => number;
  /** Default: the node does not share its machine's address. */
  readonly machine?: Pick<SupervisedProcess, 'isSharedPort' | 'isReady' | 'hasQuorum' | 'processes' | 'allMetrics'>;
  /** Default: the node has no web UI. */
  readonly page?: UiFiles;
}

/** A browser's player fetches the file again, which it may not from an origin of its own. Scripts stay forbidden. */
const MEDIA_TYPE = /^(?:audio\/|video\/|application\/ogg)[^,]*$/i;

/** The state that all requests of a node's HTTP server share. */
export class HttpContext extends Service<HttpOptions> {
  readonly afterReads = new TickQueue();
  readonly writeThrottle: WriteThrottle;
  readonly metrics: HttpMetrics;
  readonly originPolicy: OriginPolicy;
  draining = false;
  readonly feeds = new Set<RequestContext>();
  /** The results that all streamed batches hold back. They also count in `budget`. */
  heldResultBytes = 0;
  private readonly sharing: string;
  private hasBeenReady = false;
  private creationTag: string | undefined;

  constructor(options: HttpOptions) {
    super(options);
    this.sharing = sharingAnnouncement(options.limits.requestTimeoutMs);
    this.originPolicy = new OriginPolicy(options);
    this.writeThrottle = new WriteThrottle(options.clock, options.writeRate);
    this.metrics = new HttpMetrics(options.metrics, () => ({
      inFlight: this.inFlight,
      limit: this.admission.limit,
      bodyBytes: this.budget.heldBytes,
      withoutToken: this.guard?.withoutToken ?? 0,
      rejected: { requests: this.rejectedRequests, late: this.admission.rejected, bodies: this.budget.rejected },
    }));
  }

  countEviction(): void {
    const { limits, logger } = this.options;
    if (this.metrics.clientsCutOff++ > 0) return;
    logger.warn(
      { bodyBytes: limits.bodyBytes },
      'disconnecting clients that do not read their responses, because limits.bodyBytes is full; quorate_http_clients_cut_off_total counts them from now on',
    );
  }

  /** `contentType`: that of the stored value, if the response has one. */
  newHeaders(contentType = ''): FlatHeaders {
    const headers = [
      'Quorate-Node',
      this.options.node,
      'Quorate-Sharing',
      this.sharing,
      'Cache-Control',
      'no-cache',
      'X-Content-Type-Options',
      'nosniff',
      // Otherwise a stored page could read and change all keys that its viewer can.
      'Content-Security-Policy',
      MEDIA_TYPE.test(contentType) ? 'sandbox allow-same-origin' : 'sandbox',
    ];
    // Needed even if the request has no `Origin`: a cache must not give that response to a page.
    if (this.originPolicy.origins.size > 0) headers.push('Vary', 'Origin');
    return headers;
  }

  get isSecured(): boolean {
    return this.guard?.isSecured === true;
  }

  /** Identifies this creation of the cluster in ETags. Valid once the store has served a request. */
  get creation(): string {
    this.creationTag ??= creationTag(this.api.clusterId());
    return this.creationTag;
  }

  /** Why the node is not ready yet. Undefined once it has been ready: later problems show in each response. */
  startupProblem(): string | undefined {
    if (this.hasBeenReady) return undefined;
    const missing = this.api.notReady();
    this.hasBeenReady = missing === undefined;
    return missing;
  }

  /** Why load balancers should send no requests here, if there is a reason. `quorum`: as at `/readyz`. */
  notReadyReason({ quorum = false } = {}): string | undefined {
    if (this.draining || this.api.isDraining) return 'the node is draining';
    return quorum ? this.api.notServing() : this.startupProblem();
  }

  /** The machine, if the request was sent to its shared address: then it concerns all processes there. */
  addressedMachine({ socket }: RequestContext): HttpOptions['machine'] {
    const { machine } = this.options;
    return machine?.isSharedPort(socket) ? machine : undefined;
  }
}
