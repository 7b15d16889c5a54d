/** Keeps a node that has just started from serving clients under old bucket properties (rule current-view-first). */

import { StoreError } from '../contracts/errors.ts';
import type { Container } from '../core/causality/container.ts';
import { consistencyOf } from '../core/cluster/bucket-properties.ts';
import { bucketOf, type ObjectKey } from '../core/ids.ts';
import { areLinearizable } from '../core/reduction/linearizable.ts';
import type { MembershipView } from '../membership/membership-view.ts';
import { NO_INCARNATION } from '../membership/serving-state.ts';
import { type ClusterDeps, requireView } from './coordinator-deps.ts';

/** The view under which a client's request begins. Errors: not-ready while this node is starting. */
export function requireClientView(cluster: ClusterDeps): MembershipView {
  const view = requireView(cluster);
  if (!cluster.servingState.isStarting) return view;
  throw new StoreError('not-ready', cluster.upgradeObstacle()?.problem ?? NO_INCARNATION, { retryAfterS: 1 });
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
