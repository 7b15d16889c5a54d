import { coverageOf, type FoundBackup } from '../../features/backups/restored-cluster.ts';

/**
 * Describes the partitions that are complete in none of the backups. Undefined if there are none. Errors: FatalError (2), if the
 * backups are not of one cluster.
 */
export function missingPartitions(backups: readonly FoundBackup[]): string | undefined {
  const { partitions, missing, owners } = coverageOf(backups);
  if (missing.length === 0) return undefined;
  return `${missing.length} of ${partitions} partitions are complete in none of these backups (their owners: ${owners.join(', ')})`;
}
