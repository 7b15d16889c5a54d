/**
 * Upgrades data folders that release 0.1.0 wrote. Needed for as long as such a folder must open; the branch marked
 * "Legacy" in group-membership.ts goes with this file.
 */

import type { Store } from '../../../platform/contracts/ports.ts';
import { committedStateIn } from '../raft-group/raft-storage.ts';

/** The format of release 0.1.0. It is raised at once, since no node can return to that release while others run. */
const FORMAT_1 = 1;

/** Returns `found` itself if there is nothing to upgrade. `format` is that of new folders. */
export function upgradeLegacyIdentity<Identity extends { readonly format: number; readonly clusterId?: string }>(
  store: Store,
  found: Identity,
  format: { readonly format: number },
): Identity {
  const identity = found.format === FORMAT_1 ? { ...found, ...format } : found;
  if (identity.clusterId !== undefined) return identity;
  // Release 0.1.0 kept the cluster's id only in the cluster state.
  const state = committedStateIn(store);
  return state === undefined ? identity : { ...identity, clusterId: state.clusterId, recoveries: [] };
}
