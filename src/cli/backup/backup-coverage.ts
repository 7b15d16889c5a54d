/** What the backups of a cluster's members have together, and what they lack. */
import type { RingView } from '../../admin/api.ts';
import { coverageOf, type FoundBackup, latestStateOf } from '../../features/backups/restored-cluster.ts';
import { countOf } from '../progress.ts';
import { missingPartitions } from './missing-partitions.ts';

export interface BackupCoverage {
  /** `3 of 3 nodes, all 256 partitions`. */
  readonly summary: string;
  /** Empty if every member and every partition is in the backups. */
  readonly problems: readonly string[];
}

/** The others wait for admission, or were declared lost. */
export function membersWithData<Member extends { readonly state: string }>(members: readonly Member[]): Member[] {
  return members.filter(({ state }) => state !== 'waiting' && state !== 'down');
}

/**
 * `backups`: at least one. `failures`: why members have none. `ring`: the owners before the first backup began, unless
 * all backups are of one instant.
 */
export function backupCoverage(
  backups: readonly FoundBackup[],
  failures: ReadonlyMap<string, string>,
  ring: RingView | undefined,
): BackupCoverage {
  const members = membersWithData(latestStateOf(backups).members).map(({ id }) => id);
  const absent = members.filter((id) => !backups.some(({ identity }) => identity.node === id));
  const problems = absent.map((id) => `${id} was not backed up: ${failures.get(id) ?? 'it has joined meanwhile'}`);
  if (absent.length > 0) problems.push(`the backup lacks writes that only ${absent.join(', ')} had: take it again`);

  const { partitions, missing } = coverageOf(backups);
  if (missing.length > 0) problems.push(`${missingPartitions(backups)}: \`restore\` needs --accept-loss`);
  const reported = new Set(missing);
  const moved = (ring?.partitions ?? []).filter(
    (before) => !reported.has(before.partition) && !backups.some((one) => hasStayed(before, one)),
  );
  if (moved.length > 0)
    problems.push(`${countOf(moved.length, 'partition')} moved during the backup, and may lack keys: take it again`);

  const whole = partitions - missing.length - moved.length;
  const share = whole === partitions ? 'all' : `${whole} of`;
  return {
    summary: `${backups.length} of ${countOf(members.length, 'node')}, ${share} ${partitions} partitions`,
    problems,
  };
}

/** Whether the node had the partition throughout. One that owns it only at the end may have sent it while empty. */
function hasStayed(
  { partition, owners }: RingView['partitions'][number],
  { identity, metadata }: FoundBackup,
): boolean {
  const { members, ownership } = metadata.state;
  const own = members.find(({ id }) => id === identity.node);
  const isOwner = ownership[partition]?.owners.some((number) => number === own?.number) === true;
  return isOwner && owners.includes(identity.node) && !metadata.catchingUp.includes(partition);
}
