/** Keeps a node from serving clients under old bucket properties (rule current-view-first). */

import type { Container } from '../../core/causality/container.ts';
import { consistencyOf } from '../../core/cluster/bucket-properties.ts';
import { bucketOf, type ObjectKey } from '../../core/ids.ts';
import { areLinearizable } from '../../core/reduction/linearizable.ts';
import { StoreError } from '../../platform/contracts/errors.ts';
import { endsWithin } from '../../platform/contracts/ports.ts';
import type { MembershipView } from '../membership/membership-view.ts';
import { NO_INCARNATION } from '../membership/serving-state.ts';
import { type ClusterDeps, type CoordinatorDeps, requireView } from './coordinator-deps.ts';

interface TimedRequest {
  readonly bucket: string;
  readonly timeoutMs: number;
  readonly ageMs?: number | undefined;
}

/** The view under which a client's request begins. Errors: not-ready while {@link isUninformed}. */
export function requireClientView(cluster: ClusterDeps): MembershipView {
  const view = requireView(cluster);
  if (isUninformed(cluster))
    throw new StoreError('not-ready', cluster.upgradeObstacle()?.problem ?? NO_INCARNATION, { retryAfterS: 1 });
  return view;
}

/** Whether this node is starting, and has no properties yet but those of its data folder. */
export const isUninformed = ({ servingState, properties, upgradeObstacle }: ClusterDeps): boolean =>
  servingState.isStarting && (!properties.isInformed || upgradeObstacle() !== undefined);

/** The latest epoch that this node has heard of. Its view of the ring may be older. */
export const latestEpoch = ({ properties }: Pick<ClusterDeps, 'properties'>): number =>
  Math.max(properties.epoch, properties.latestPeerEpoch);

/** Set if this node has started without a metadata leader, and reaches no peer that could coordinate in its place. */
export function whyNoCoordinator({ servingState, currentView, detector, clock }: ClusterDeps): string | undefined {
  if (!servingState.isProvisional) return undefined;
  const members = currentView()?.state.members ?? [];
  return members.some(({ id }) => detector.mayCoordinate(id, clock.monotonicMs())) ? undefined : NO_INCARNATION;
}

/**
 * Waits for the result of `whenCurrent`, and returns the request with the rest of its timeout. Errors: not-ready if
 * that is false or late, or if the bucket has another `valueBytes` than the front end has checked.
 */
export async function afterWait<T extends TimedRequest>(
  { clock, currentView, store }: CoordinatorDeps,
  current: Promise<boolean>,
  request: T,
): Promise<T> {
  const valueBytes = () => currentView()?.state.buckets.get(request.bucket)?.valueBytes ?? Number.POSITIVE_INFINITY;
  const [endMs, checkedBytes] = [clock.monotonicMs() + request.timeoutMs, valueBytes()];
  // A timer may fire a moment early, so the time that is left does not tell which came first.
  const isCurrent = (await endsWithin(clock, request.timeoutMs, current, { countsPauses: true })) && (await current);
  const timeoutMs = Math.ceil(endMs - clock.monotonicMs());
  const details = { outcome: 'not_applied', retryable: true } as const;
  if (!isCurrent || timeoutMs < 1) {
    const disk = store.isCold ? 'the disk has not read the key, or ' : '';
    throw new StoreError('not-ready', `${disk}no peer has confirmed the bucket properties in time`, details);
  }
  if ('change' in request && valueBytes() < checkedBytes)
    throw new StoreError('not-ready', `valueBytes of ${request.bucket} has just been lowered`, details);
  return withTimeLeft(request, timeoutMs);
}

/** The request after a wait, during which a retry has grown older (rule apply-write-once). */
export function withTimeLeft<T extends Omit<TimedRequest, 'bucket'>>(request: T, timeoutMs: number): T {
  const age = request.ageMs ? { ageMs: request.ageMs + Math.ceil(request.timeoutMs - timeoutMs) } : {};
  return { ...request, timeoutMs, ...age };
}

/** A node that has found no leader may have a data folder from before the bucket became linearizable. */
export function missedConversion(
  { servingState, currentView }: ClusterDeps,
  view: MembershipView,
  key: ObjectKey,
  { siblings }: Container,
): StoreError | undefined {
  if (servingState.actor !== undefined && currentView() === view) return undefined;
  if (!areLinearizable(siblings) || consistencyOf(view.state, bucketOf(key)) !== 'eventual') return undefined;
  return new StoreError('not-ready', 'this node has yet to learn that the bucket is linearizable');
}
