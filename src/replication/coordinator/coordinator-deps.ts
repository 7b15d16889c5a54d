import { parseTtl, UNLIMITED } from '../../core/cluster/bucket-properties.ts';
import type { TokenMac } from '../../core/contexts/context-token.ts';
import type { HedgeDelay } from '../../core/hedging/hedge-delay.ts';
import type { Epoch, NodeId, ObjectKey, Partition } from '../../core/ids.ts';
import { StoreError } from '../../platform/contracts/errors.ts';
import type { Clock, Random, Store } from '../../platform/contracts/ports.ts';
import type { CallBatcher } from '../../platform/rpc/call-batcher.ts';
import type { Calls } from '../../platform/rpc/calls.ts';
import type { TickBudget } from '../../platform/scheduling/tick-budget.ts';
import type { FailureDetector } from '../membership/failure-detection/failure-detector.ts';
import type { PeerClocks } from '../membership/failure-detection/peer-clocks.ts';
import type { UpgradeObstacle } from '../membership/joining/skipped-release.ts';
import type { MembershipView } from '../membership/membership-view.ts';
import type { PropertySync } from '../membership/property-sync.ts';
import type { ServingState } from '../membership/serving-state.ts';
import type { HintStore } from '../replica/hints/hint-store.ts';
import type { HybridClock } from '../replica/hybrid-clock.ts';
import type { Admit } from '../replica/preconditions.ts';
import type { Replicas } from '../replica/replicas.ts';
import type { WriteRequest } from './api.ts';
import type { Hedges } from './driver/hedges.ts';
import type { RequestUnits } from './driver/request-units.ts';
import type { RequestLatencies } from './routing/request-latencies.ts';
import type { RequestPlans } from './routing/request-plan.ts';
import type { SlowLog } from './slow-log.ts';

export interface ClusterDeps {
  readonly self: NodeId;
  readonly clock: Clock;
  readonly tickBudget: TickBudget;
  readonly random: Random;
  readonly currentView: () => MembershipView | undefined;
  readonly noViewReason: () => string;
  readonly upgradeObstacle: () => UpgradeObstacle | undefined;
  /** Whether this node's data folder has this format or a later one. */
  readonly hasFormat: (format: number) => boolean;
  readonly partitionOf: (key: ObjectKey) => Partition;
  /** The MAC of context tokens under the cluster's secret. */
  readonly tokenMac: (view: MembershipView) => TokenMac;
  /** What this node may coordinate and read. */
  readonly servingState: ServingState;
  readonly properties: Pick<PropertySync, 'isInformed' | 'whenCurrent' | 'epoch' | 'latestPeerEpoch' | 'viewStuckMs'>;
  /** Resolves when this node has the view of that epoch, or a later one, or after `withinMs`. */
  readonly waitForEpoch: (epoch: Epoch, withinMs: number) => Promise<void>;
  readonly detector: FailureDetector;
  readonly peerClocks: PeerClocks;
  readonly plans: RequestPlans;
}

export interface RpcDeps {
  readonly calls: Calls;
  /** Only the writes of one batch may share a `store` message, since they get one reply. */
  readonly batched: Readonly<Record<'summary' | 'store' | 'replicate' | 'hint', CallBatcher>>;
  readonly hedge: HedgeDelay;
  readonly hedges: Hedges;
  readonly units: RequestUnits;
  readonly latencies: RequestLatencies;
  readonly slowLog: SlowLog;
}

export interface StorageDeps {
  readonly store: Store;
  readonly replicas: Replicas;
  readonly hints: HintStore;
  readonly hlc: HybridClock;
  readonly admit: Admit;
}

export interface CoordinatorDeps extends ClusterDeps, RpcDeps, StorageDeps {}

/** Errors: not-ready before this node knows a cluster state. */
export function requireView(cluster: Pick<ClusterDeps, 'currentView' | 'noViewReason'>): MembershipView {
  const view = cluster.currentView();
  if (view === undefined) throw new StoreError('not-ready', cluster.noViewReason(), { retryAfterS: 1 });
  return view;
}

/** The TTL or expiry time from the request or its bucket, as `endMs` expects it. Undefined for none. */
export function ttlMsOf({ state }: MembershipView, { change, ttlMs, bucket }: WriteRequest): number | undefined {
  if (change.kind === 'delete' || ttlMs === UNLIMITED) return undefined;
  const ttl = state.buckets.get(bucket)?.ttl;
  return ttlMs ?? (ttl === undefined ? undefined : parseTtl(ttl));
}

export function localZone({ self }: Pick<ClusterDeps, 'self'>, view: MembershipView): string {
  return view.member(self)?.zone ?? '';
}
