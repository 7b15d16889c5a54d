import { partition as partitionAt } from '../../../core/ids.ts';
import { type DescribedCopy, hasAllData, latestStateOf } from '../restored-cluster.ts';

/**
 * For each partition, on how many of these copies of one moment a write must be if a majority of the owners has it. The
 * owners without a complete copy may all have it. 0 or less: such a write may be in no copy.
 */
export function votesOf(copies: readonly DescribedCopy[]): readonly number[] {
  const { ownership, members } = latestStateOf(copies);
  const byNumber = new Map(members.map(({ id, number }) => [number, copies.find((one) => one.identity.node === id)]));
  return ownership.map(({ owners }, index) => {
    const lacking = owners.filter((number) => {
      const copy = byNumber.get(number);
      return copy === undefined || !hasAllData(copy, partitionAt(index));
    });
    return Math.floor(owners.length / 2) + 1 - lacking.length;
  });
}

/** Empty for ordinary backups: they were taken at different times, so one that is ahead of the others is right. */
export const votesAmong = (backups: readonly (DescribedCopy & { readonly isMoment?: true })[]): readonly number[] =>
  backups.some(({ isMoment }) => isMoment) ? votesOf(backups) : [];
