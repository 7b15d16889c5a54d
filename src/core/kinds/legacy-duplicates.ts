/** Legacy: this file can go once no member can run release 0.5.0. */
import { areSame, inOrder, type Siblings } from '../causality/sibling-list.ts';
import { hasReceipt } from './receipts.ts';
import { rankedValuesIn } from './reduction.ts';
import { crdtEntriesIn } from './sibling-stats.ts';
import { dropReplaced } from './value.ts';
import { ownReceipt } from './version.ts';

/** Drops a value without a write if a later one has its receipt. Owners beside that release must do as it does. */
export function withoutDuplicates(siblings: Siblings): Siblings {
  const values = rankedValuesIn(siblings);
  if (values.length < 2) return siblings;
  const kept = dropReplaced(values, (one, later) => {
    const own = ownReceipt(one, one.sibling.dot);
    return own !== undefined && hasReceipt(later, own);
  });
  return areSame(values, kept) ? siblings : inOrder([...kept, ...crdtEntriesIn(siblings)]);
}
