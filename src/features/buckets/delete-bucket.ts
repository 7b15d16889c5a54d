import { deletionOf, waitsFor } from '../../core/cluster/bucket-deletion.ts';
import type { ClusterState } from '../../core/cluster/cluster-state.ts';
import type { NodeId } from '../../core/ids.ts';
import { StoreError } from '../../platform/contracts/errors.ts';
import { sleep } from '../../platform/contracts/ports.ts';
import { countdown } from '../../platform/scheduling/countdown.ts';
import { type CoordinatorDeps, requireView } from '../../replication/coordinator/coordinator-deps.ts';
import type { Membership } from '../../replication/membership/membership.ts';
import { firstKeys } from './first-keys.ts';

const POLL_MS = 10;
/** The part of the timeout in which members are asked whether they have keys, so that a slow one does not use it up. */
const QUERY_SHARE = 0.25;

/**
 * Begins the deletion of a bucket, and waits for its end. Returns the members that it still waits for after the
 * timeout, or as soon as only unreachable ones are left: they go on by themselves. Without any, every member serves the
 * name as that of a new bucket.
 *
 * Errors: not-found, if the bucket has neither properties nor keys; those of `Proposals.deleteBucket`.
 */
export async function deleteBucket(
  deps: CoordinatorDeps,
  membership: Membership,
  bucket: string,
  timeoutMs: number,
): Promise<readonly NodeId[]> {
  const { self, clock, detector } = deps;
  const leftMs = countdown(clock, timeoutMs);
  const isWorthWaiting = (nodes: readonly NodeId[]): boolean =>
    leftMs() > POLL_MS && nodes.some((id) => id === self || detector.isUp(id, clock.monotonicMs()));
  await membership.refresh(leftMs());
  if (!(await mayExist(deps, bucket, timeoutMs * QUERY_SHARE)))
    throw new StoreError('not-found', `there is no bucket ${bucket}: it has neither properties nor keys`);
  await membership.proposals.deleteBucket(bucket, leftMs());
  await membership.refresh(leftMs());
  for (; ; await sleep(clock, POLL_MS)) {
    const missing = deletionWaitsFor(requireView(deps).state, bucket) ?? (await uninformed(deps, bucket, leftMs()));
    if (!isWorthWaiting(missing)) return missing;
  }
}

/** Undefined if the bucket is not being deleted. If no report is missing, any member may end the deletion. */
export function deletionWaitsFor(state: ClusterState, bucket: string): readonly NodeId[] | undefined {
  const deletion = deletionOf(state, bucket);
  if (deletion === undefined) return undefined;
  const missing = waitsFor(state, deletion);
  return (missing.length > 0 ? missing : state.members.filter((one) => one.state !== 'down')).map(({ id }) => id);
}

/** A member that does not reply may have the only keys. */
async function mayExist(deps: CoordinatorDeps, bucket: string, withinMs: number): Promise<boolean> {
  const { state } = requireView(deps);
  if (state.buckets.has(bucket) || deletionOf(state, bucket) !== undefined) return true;
  const endMs = deps.clock.monotonicMs() + withinMs;
  for (; ; await sleep(deps.clock, POLL_MS)) {
    const leftMs = endMs - deps.clock.monotonicMs();
    const replies = await firstKeys(deps, bucket, Math.max(1, leftMs));
    if (replies.some((one) => 'reply' in one && one.reply.key !== undefined)) return true;
    const failures = replies.flatMap((one) => ('failure' in one ? one.failure : []));
    // A member rejects the query until it has this node's view.
    if (leftMs <= POLL_MS || failures.every(({ kind }) => kind !== 'refused')) return failures.length > 0;
  }
}

/** The members that have not shown that they know the end of the deletion. They would reject new writes. */
async function uninformed(deps: CoordinatorDeps, bucket: string, withinMs: number): Promise<readonly NodeId[]> {
  const replies = await firstKeys(deps, bucket, withinMs);
  return replies.flatMap((one) => ('failure' in one ? one.node : []));
}
