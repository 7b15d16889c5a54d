/**
 * The cluster that a data folder belongs to. The cluster's name does not identify it: two clusters may share one, and a
 * recovered metadata group has the name, the id and the members of the group that it replaces.
 */
export interface ClusterIdentity {
  /** Drawn when the cluster is created. Undefined if the folder has not joined a cluster yet. */
  readonly clusterId: string | undefined;
  /** The recoveries that led to the folder's metadata group, the latest last. Undefined until it has joined. */
  readonly recoveries: readonly number[] | undefined;
}

/** A folder that has missed more recoveries than this counts as one of another cluster. */
export const RECOVERIES_KEPT = 16;

/**
 * The other node's relation to this one.
 * - `same`: it has the same metadata group, or one of the two has none yet. They may talk.
 * - `outdated`: a recovery has replaced the other node's group with this node's. `ahead`: the reverse.
 * - `foreign`: it belongs to another cluster, or to a separate recovery of the same group.
 */
export type ClusterRelation = 'same' | 'foreign' | 'outdated' | 'ahead';

/**
 * Laws:
 * 1. Both sides get the same result, except that `outdated` on one side is `ahead` on the other.
 * 2. Two clusters stay `foreign` for ever, and so do two recoveries of the same group.
 */
export function relationOf(own: ClusterIdentity, other: ClusterIdentity): ClusterRelation {
  if (own.clusterId === undefined || other.clusterId === undefined) return 'same';
  if (own.clusterId !== other.clusterId) return 'foreign';
  if (own.recoveries === undefined || other.recoveries === undefined) return 'same';
  const [mine, theirs] = [latest(own.recoveries), latest(other.recoveries)];
  if (mine === theirs) return 'same';
  if (theirs === NEVER || own.recoveries.includes(theirs)) return 'outdated';
  return mine === NEVER || other.recoveries.includes(mine) ? 'ahead' : 'foreign';
}

/**
 * Whether a connection may stay open after this node's cluster identity has changed. `theirs` is from the handshake: if
 * it has changed since, the other node ends the connection.
 */
export function mayStayConnected(own: ClusterIdentity, theirs: ClusterIdentity): boolean {
  if (own.clusterId === undefined || own.recoveries === undefined) return relationOf(own, theirs) === 'same';
  const isSameGroup = theirs.recoveries !== undefined && latest(theirs.recoveries) === latest(own.recoveries);
  return theirs.clusterId === own.clusterId && isSameGroup;
}

const NEVER = 0;
const latest = (recoveries: readonly number[]): number => recoveries.at(-1) ?? NEVER;

export function describeIdentity({ clusterId, recoveries = [] }: ClusterIdentity): string {
  if (clusterId === undefined) return 'no cluster yet';
  return recoveries.length === 0 ? clusterId : `${clusterId} after recovery ${latest(recoveries)}`;
}
