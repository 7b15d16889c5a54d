import type { NodeId } from '../../../src/core/ids.ts';
import { describeMissingNodes, StoreError } from '../../../src/platform/contracts/errors.ts';
import type { GetRequest, KeyApi, WriteRequest } from '../../../src/replication/coordinator/api.ts';
import type { Simulation } from '../simulation.ts';

/**
 * The share of its timeout that a request must have used before it may fail. It waits half for a view, and needs a tenth
 * to start again. The margins are for wrong clocks.
 */
const USED_SHARE_MIN = { withOldView: 0.45, withNewView: 0.8 };
/** No request waits for a view that is later than this, as docs/inside/mechanisms.md states it. */
const OVERDUE_MS = 5000;
/** No request waits for less. */
const TIMER_STEP_MS = 1;

/**
 * Rule restart-in-newer-view: while all nodes are up, a request that owners have rejected for its view gets a 503 only
 * if its node has waited for the newer view in vain, if that view is overdue, or if its time is nearly over. Returns
 * the keys, watched for that.
 */
export function watchStaleViews(simulation: Simulation, node: NodeId, keys: KeyApi): KeyApi {
  const watched = <Result>(request: GetRequest | WriteRequest, result: Promise<Result>): Promise<Result> => {
    const beganMs = simulation.world.nowMs;
    result.catch((error: unknown) => judge(simulation, node, request, simulation.world.nowMs - beganMs, error));
    return result;
  };
  return {
    get: (request) => watched(request, keys.get(request)),
    write: (request) => watched(request, keys.write(request)),
    writeAll: (requests) => keys.writeAll(requests).map((result, at) => watched(requests[at] as WriteRequest, result)),
    transact: (request) => keys.transact(request),
    getTogether: (request) => keys.getTogether(request),
    list: (request) => keys.list(request),
    expectsLargePatches: (bucket) => keys.expectsLargePatches(bucket),
    isIndexed: (bucket) => keys.isIndexed(bucket),
    servingOrder: (...batch) => keys.servingOrder(...batch),
    listBuckets: (after, timeoutMs) => keys.listBuckets(after, timeoutMs),
    usageOf: (bucket, timeoutMs) => keys.usageOf(bucket, timeoutMs),
    countKeys: (bucket, timeoutMs) => keys.countKeys(bucket, timeoutMs),
  };
}

function judge(simulation: Simulation, id: NodeId, request: GetRequest, tookMs: number, error: unknown): void {
  if (!(error instanceof StoreError) || error.code !== 'quorum-impossible') return;
  const text = `${error.message} (${describeMissingNodes(error.details)})`;
  const changedIn = /stale view: partition \d+ changed in epoch (\d+)/.exec(text)?.[1];
  const machine = simulation.machines.find((one) => one.id === id);
  const { view, properties } = machine?.node?.membership ?? {};
  if (changedIn === undefined || machine === undefined || view === undefined || !areAllUp(simulation)) return;
  simulation.tally.judged('stale views');
  // The view of the rejection. One that has come in this instant did not end the wait, or the request would run again.
  const hasOldView = machine.epochBeforeNow < Number(changedIn);
  if (hasOldView && (properties?.viewStuckMs ?? 0) > OVERDUE_MS) return;
  const shareMin = hasOldView ? USED_SHARE_MIN.withOldView : USED_SHARE_MIN.withNewView;
  if (tookMs + TIMER_STEP_MS >= shareMin * request.timeoutMs) return;
  const when = `after ${Math.round(tookMs)} of ${request.timeoutMs} ms, in epoch ${view.epoch}`;
  simulation.violated('stale views', `${request.bucket}/${request.key} at ${id} failed ${when}: ${text}`);
}

const areAllUp = ({ members }: Simulation): boolean =>
  members.every((one) => members.every((other) => one.sees(other)));
