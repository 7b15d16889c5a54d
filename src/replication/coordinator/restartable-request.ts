/** Starts a client's request again if it has failed under an outdated view of the ring (rule restart-in-newer-view). */

import type { Timestamp } from '../../core/causality/timestamp.ts';
import { type Epoch, epoch as epochOf, objectKey } from '../../core/ids.ts';
import { StoreError } from '../../platform/contracts/errors.ts';
import type { MembershipView } from '../membership/membership-view.ts';
import type { GetRequest, ListKeysRequest, WriteRequest } from './api.ts';
import { type ClusterDeps, requireView } from './coordinator-deps.ts';
import { withKeyPlacement } from './key-placement.ts';
import { latestEpoch, withTimeLeft } from './outdated-view.ts';

/** A request waits for a view only during this share of its timeout, so that its client can still try another node. */
const WAIT_SHARE = 0.5;
const WAIT_MS_MAX = 5000;
/** No request waits for a view that is later than this. Without a metadata leader, it may not come for a whole outage. */
const OVERDUE_MS = 5000;
/** With less of its timeout left, a restart would mostly turn "nothing was stored" into an unknown outcome. */
const LEFT_SHARE_MIN = 0.1;

type RestartDeps = Pick<
  ClusterDeps,
  'clock' | 'properties' | 'currentView' | 'noViewReason' | 'waitForEpoch' | 'partitionOf'
>;

/** The times of a write's first start. A restart keeps them, so that it stays behind a retry that has overtaken it. */
export interface WriteTimes {
  /** In an eventual bucket: `WriteTask.arrivedAt`. */
  arrivedAt: Timestamp | undefined;
  /** In a linearizable bucket: when the client first sent the write, or when a put with pages is due. */
  sent: Timestamp | undefined;
}

export interface Recovery<Result> {
  /**
   * Takes the error of a request, and returns the result of a restart. Errors: that one, or a restart's. `startedMs`, on
   * the monotonic clock, comes from the caller, so that a request which succeeds need not read the clock once more.
   */
  recover(error: unknown, startedMs: number): Promise<Result>;
}

/**
 * One read, one page of a listing, or one key's write. Its promise stays pending across restarts, so the requests that
 * follow it in a batch or on a Redis connection keep waiting for it.
 *
 * No error needs to name the view as its cause: owners reject a view only some time after they have a later one
 * (`Ownership`), and their heartbeats have announced that epoch by then.
 */
export class RestartableRequest<Request extends GetRequest | WriteRequest | ListKeysRequest, Result>
  implements Recovery<Result>
{
  private readonly propertiesEpoch: number;
  /** The view of the latest start. */
  private view: MembershipView | undefined;

  /** Create it just before the first start. `restart` runs the request once more, without recovery. */
  constructor(
    private readonly deps: RestartDeps,
    private readonly request: Request,
    private readonly restart: (request: Request) => Promise<Result>,
  ) {
    this.propertiesEpoch = deps.properties.epoch;
    this.view = deps.currentView();
  }

  async recover(error: unknown, startedMs: number): Promise<Result> {
    const result = this.isRestartable(error) ? await this.restartInNewerView(startedMs) : undefined;
    if (result !== undefined) return result;
    throw 'key' in this.request ? withKeyPlacement(this.deps, this.request, error) : error;
  }

  /** Undefined if the view was not outdated, or no newer one has come in time. */
  async restartInNewerView(startedMs: number): Promise<Result | undefined> {
    if (this.view === undefined || !(await this.awaitNewerView(this.view, startedMs))) return undefined;
    const { deps, request } = this;
    const leftMs = Math.floor(startedMs + request.timeoutMs - deps.clock.monotonicMs());
    if (leftMs < LEFT_SHARE_MIN * request.timeoutMs) return undefined;
    const rest = withTimeLeft(request, leftMs);
    // The write must not reach a bucket that has replaced its own meanwhile (rule bucket-stays-deleted).
    const guard = 'change' in request && { readIn: request.readIn ?? epochOf(this.propertiesEpoch) };
    this.view = deps.currentView();
    return this.restart({ ...rest, ...guard }).catch((error: unknown) => this.recover(error, startedMs));
  }

  private isRestartable(error: unknown): boolean {
    if (!(error instanceof StoreError) || error.code !== 'quorum-impossible') return false;
    return !('change' in this.request) || error.details.outcome === 'not_applied';
  }

  /** Waits until the request's owners have changed, or this node has the latest epoch that it has heard of by now. */
  private async awaitNewerView({ epoch: failedIn }: MembershipView, startedMs: number): Promise<boolean> {
    const { deps } = this;
    const latest = latestEpoch(deps);
    if (latest <= failedIn) return false;
    const isOverdue = deps.properties.viewStuckMs > OVERDUE_MS;
    const endMs = startedMs + (isOverdue ? 0 : Math.min(WAIT_SHARE * this.request.timeoutMs, WAIT_MS_MAX));
    for (;;) {
      const view = requireView(deps);
      if (view.epoch >= latest || this.haveOwnersChanged(view, failedIn)) return true;
      const waitMs = endMs - deps.clock.monotonicMs();
      if (waitMs < 1) return false;
      await deps.waitForEpoch(epochOf(view.epoch + 1), waitMs);
    }
  }

  private haveOwnersChanged(view: MembershipView, after: Epoch): boolean {
    const { deps, request } = this;
    if ('key' in request) return view.since(deps.partitionOf(objectKey(request.bucket, request.key))) > after;
    return view.state.ownership.some(({ since }) => since > after);
  }
}
