import { consistencyOf } from '../../core/cluster/bucket-properties.ts';
import { FIRST_WITH_LOCKS } from '../../core/versions/lock.ts';
import { votesOf } from '../../features/backups/changes/votes.ts';
import { type FoundBackup, latestStateOf } from '../../features/backups/restored-cluster.ts';
import { say } from '../terminal.ts';

/** Says so if the backups may have only a part of a transaction. With `bucket`, only if that can have transactions. */
export function warnOfSplitTransactions(backups: readonly FoundBackup[], bucket?: string): void {
  const state = latestStateOf(backups);
  const buckets = bucket === undefined ? [...state.buckets.keys()] : [bucket];
  const canHaveTransactions =
    backups.some(({ identity }) => identity.format >= FIRST_WITH_LOCKS) &&
    buckets.some((one) => consistencyOf(state, one) === 'linearizable');
  const reason = canHaveTransactions ? whyNoCompleteCut(backups) : undefined;
  if (reason !== undefined) say(`warning: transactions may be split, because ${reason}`);
}

/** A complete cut is like the cluster after a power cut, whose locks and records agree (rule backups-are-cuts). */
function whyNoCompleteCut(backups: readonly FoundBackup[]): string | undefined {
  const cuts = new Set(backups.map(({ metadata }) => metadata.cut));
  if (cuts.size > 1 || cuts.has(undefined)) return 'the backup is not of one instant of the cluster';
  const hasMajorities = votesOf(backups).every((votes) => votes > 0);
  return hasMajorities ? undefined : 'the backup lacks a majority of the owners of some keys';
}
