/**
 * The deletion of a bucket, as the cluster state records it (rule bucket-stays-deleted).
 *
 * 1. It *begins* with one command. A member that has applied it stores nothing more of the bucket.
 * 2. Each member *purges* what it holds, and reports that.
 * 3. It *ends* once all members have reported. The bucket's properties go, and its name is free again. Messages about
 *    its keys from before that epoch stay rejected, so that none of them reaches a new bucket of the same name.
 */
import { type Epoch, epoch, type MemberNumber } from '../ids.ts';
import type { ClusterState, Deletions, Member, RunningDeletion } from './cluster-state.ts';
import { withEntry } from './with-entry.ts';

export const RUNNING_DELETIONS_MAX = 100;
/** How many ended deletions the state remembers. A message from before all of them is rejected, whatever its bucket. */
export const ENDED_DELETIONS_MAX = 100;

const NO_DELETIONS: Deletions = { running: [], ended: [] };

type WithDeletions = Pick<ClusterState, 'deletions'>;

export const deletionOf = ({ deletions }: WithDeletions, bucket: string): RunningDeletion | undefined =>
  deletions?.running.find((one) => one.bucket === bucket);

/** Whether any bucket is being deleted, or was after that epoch. If not, a message's bucket need not be checked. */
export function hasDeletionsSince({ deletions }: WithDeletions, since: Epoch): boolean {
  return deletions !== undefined && (deletions.running.length > 0 || (deletions.ended.at(-1)?.epoch ?? 0) > since);
}

/** Whether a deletion of the bucket has ended after that epoch, or may have. */
export function wasDeletedSince(state: WithDeletions, bucket: string, since: Epoch): boolean {
  return mayHaveForgotten(state, since) || bucketsDeletedSince(state, since).has(bucket);
}

/** The epochs in which the parts of a backup were copied. A bucket may be deleted and created again between two. */
export interface CopyEpochs {
  readonly hints: Epoch;
  readonly partitions: readonly Epoch[];
  /** The data may be older than these epochs. */
  readonly areUpperBounds?: boolean | undefined;
}

/** Whether a backup may have keys of deleted buckets that its epochs do not reveal, so that a restore keeps them. */
export const mayHideDeletedKeys = (state: WithDeletions, { hints, areUpperBounds }: CopyEpochs): boolean =>
  mayHaveForgotten(state, hints) ||
  (areUpperBounds === true && state.deletions?.ended.some((one) => one.epoch <= hints) === true);

/**
 * The buckets whose deletion is known to have ended after that epoch. All that a member stored under their names in
 * that epoch is deleted, since it accepts nothing for a new bucket until it knows of the end.
 */
export const bucketsDeletedSince = ({ deletions }: WithDeletions, since: Epoch): ReadonlySet<string> =>
  new Set(deletions?.ended.filter((one) => one.epoch > since).map(({ bucket }) => bucket));

/** Whether so many deletions have ended after that epoch that the state may have forgotten some of them. */
const mayHaveForgotten = ({ deletions }: WithDeletions, since: Epoch): boolean =>
  (deletions?.ended.at(-ENDED_DELETIONS_MAX)?.epoch ?? 0) > since;

/** The members that have yet to report. Those that an operator has declared lost never return with their data. */
export const waitsFor = ({ members }: ClusterState, { purged }: RunningDeletion): readonly Member[] =>
  members.filter(({ number, state }) => state !== 'down' && !purged.includes(number));

export function withDeletion(state: ClusterState, bucket: string): ClusterState {
  const { running, ended } = state.deletions ?? NO_DELETIONS;
  const since = epoch(state.epoch + 1);
  return { ...state, epoch: since, deletions: { running: [...running, { bucket, since, purged: [] }], ended } };
}

/** Records a member's report. A repeated one ends the deletion if the missing members have been removed since. */
export function withPurge(state: ClusterState, deletion: RunningDeletion, member: MemberNumber): ClusterState {
  const reported = { ...deletion, purged: [...new Set([...deletion.purged, member])] };
  if (waitsFor(state, reported).length === 0) return withEnd(state, deletion);
  return withRunning(state, (one) => (one === deletion ? reported : one));
}

/** In a cluster that is rebuilt from folders or backups, no report holds any more: all members purge again. */
export const withoutPurges = (state: ClusterState): ClusterState =>
  state.deletions === undefined ? state : withRunning(state, (one) => ({ ...one, purged: [] }));

function withRunning(state: ClusterState, change: (one: RunningDeletion) => RunningDeletion): ClusterState {
  const { running, ended } = state.deletions ?? NO_DELETIONS;
  return { ...state, deletions: { running: running.map(change), ended } };
}

function withEnd(state: ClusterState, { bucket }: RunningDeletion): ClusterState {
  const { running, ended } = state.deletions ?? NO_DELETIONS;
  const next = epoch(state.epoch + 1);
  const deletions = {
    running: running.filter((one) => one.bucket !== bucket),
    ended: [...ended, { bucket, epoch: next }].slice(-ENDED_DELETIONS_MAX),
  };
  return { ...state, epoch: next, buckets: withEntry(state.buckets, bucket, undefined), deletions };
}
