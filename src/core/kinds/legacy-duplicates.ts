/** Legacy: this file can go once no member can run release 0.5.0. */
import { areSame, inOrder, type Sibling, type Siblings } from '../causality/sibling-list.ts';
import { hasReceipt } from './receipts.ts';
import { rankedValuesIn } from './reduction.ts';
import { crdtEntriesIn } from './sibling-stats.ts';
import { dropReplaced } from './value.ts';
import { headOf, ownReceipt } from './version.ts';

/** Drops a value without a write if a later one has its receipt. Owners beside that release must do as it does. */
export function withoutDuplicates(siblings: Siblings): Siblings {
  const values = rankedValuesIn(siblings);
  // Others have switched to the order of ranks already. If this owner went by timestamps, each would drop another copy.
  if (values.length < 2 || values.some(hasOwnRank)) return siblings;
  const kept = dropReplaced(values, (one, later) => {
    const own = ownReceipt(one, one.sibling.dot);
    return own !== undefined && hasReceipt(later, own);
  });
  return areSame(values, kept) ? siblings : inOrder([...kept, ...crdtEntriesIn(siblings)]);
}

function hasOwnRank({ version }: Sibling): boolean {
  const { rank, timestamp, checkedIn } = headOf(version);
  return rank !== timestamp || checkedIn !== undefined;
}
