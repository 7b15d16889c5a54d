/**
 * Finds counters that only the late duplicates of removed increments keep in existence (rule attempts-end-together).
 *
 * Law: a counter is *empty* if each write of each of its sums is removed, or is a duplicate.
 *
 * Why not go by the total? An increment by 0 begins a counter, and increments may cancel out. They may also lack a
 * receipt. So each receipt names the previous write of its sum, and the duplicates must form a chain without a gap.
 */

import { groupsBy } from '../lists.ts';
import { type Duplicate, duplicateIncrements, isInSum, totalOf } from './duplicate-increments.ts';
import { type DecodedEntries, type DecodedEntry, valuesOf } from './entries.ts';

export interface EmptyCounter {
  readonly sums: readonly DecodedEntry[];
  readonly duplicates: readonly Duplicate[];
}

/** Plain counters, and fields of maps. */
export function emptyCounters({ entries, receipts }: DecodedEntries): readonly EmptyCounter[] {
  if (receipts.length < 2 || !entries.some(isSum)) return [];
  return valuesOf(entries).flatMap((value) => {
    const all = duplicateIncrements({ entries: value, receipts });
    if (all.length === 0) return [];
    return groupsBy(value.filter(isSum), ({ entry }) => entry.field).flatMap((sums) => {
      const duplicates = all.filter((one) => sums.some((sum) => isInSum(sum, one)));
      return isEmpty(sums, duplicates) ? { sums, duplicates } : [];
    });
  });
}

const isSum = ({ state }: DecodedEntry): boolean => state !== undefined;

/** A sum can also absorb the amounts of previous incarnations, which only the total shows. */
const isEmpty = (sums: readonly DecodedEntry[], duplicates: readonly Duplicate[]): boolean =>
  duplicates.length > 0 &&
  sums.every((sum) => hasOnly(duplicates, sum) && totalOf([sum], sum.entry.field, duplicates) === 0);

/** Whether all writes of the sum that no removal has taken are among the duplicates. */
function hasOnly(duplicates: readonly Duplicate[], sum: DecodedEntry): boolean {
  const { state, removed } = sum;
  if (state === undefined) return false;
  const receipts = duplicates.filter((one) => isInSum(sum, one)).map(({ receipt }) => receipt);
  let explainedUpTo = removed?.upTo ?? state.since - 1;
  for (const { previous = Infinity, counter, dots } of receipts.sort((a, b) => a.counter - b.counter)) {
    if (previous > explainedUpTo) return false;
    explainedUpTo = counter + dots - 1;
  }
  return explainedUpTo >= state.upTo;
}
