/**
 * The usual merge: one new write arrives, and replaces all that the key has. Its result is known without the steps of
 * `./reconcile.ts`, which alone define a merge.
 *
 * Law: if {@link replacesWhole} holds, these steps make no write of the owner, add only the write's dot to the clock,
 * and store {@link replacementOf}.
 */

import { type Container, hasSeen, strip } from '../causality/container.ts';
import { type Dot, sameDot } from '../causality/dot.ts';
import { type DotSet, dotSetOf, EMPTY_DOTS, hasDot, isSubsetBeside, union } from '../causality/dot-set.ts';
import type { Sibling } from '../causality/sibling-list.ts';
import { FORMAT, HAS_RECEIPTS, hasAnyFlag } from '../causality/version-flags.ts';
import { RECEIPTS_KEPT } from '../idempotency/receipt-quotas.ts';
import { winnerIn } from '../races/winners.ts';
import { isCrdtEntry, isLinearizable } from '../versions/encoded-version.ts';
import { headWithReceipts } from '../versions/version.ts';

/** Another replica's filled container, which shows the writes `dots`. */
export interface Arrival {
  readonly container: Container;
  readonly dots: readonly Dot[];
}

/**
 * It is not enough that the write covers the stored sibling. A hint may bring a write again after its key was deleted,
 * so the dot must be new. A touch changes a sibling under its dot, so neither may have one.
 */
export function replacesWhole(mine: Container, { container, dots }: Arrival, causalClock: DotSet): boolean {
  const [old, next, dot] = [mine.siblings[0], container.siblings[0], dots[0]];
  if (next === undefined || dot === undefined || container.siblings.length + dots.length > 2) return false;
  if (!sameDot(dot, next.dot) || !isUntouchedValue(next) || hasSeen(mine, causalClock, dot)) return false;
  if (old === undefined) return true;
  const isCovered = mine.siblings.length === 1 && !sameDot(old.dot, dot) && hasDot(container.context, old.dot);
  return isCovered && isUntouchedValue(old) && leavesNoRemnant(old, next);
}

/** What the owner stores, if {@link replacesWhole}. */
export function replacementOf(mine: Container, { container, dots }: Arrival, causalClock: DotSet): Container {
  const { siblings } = container;
  const context = union(mine.context, container.context);
  if (dots[0] !== undefined && isSubsetBeside(dots[0], context, causalClock)) return { siblings, context: EMPTY_DOTS };
  return strip({ siblings, context }, causalClock, dotSetOf(dots));
}

/** A value or a tombstone. The other formats have a touch or a page of marks, or are without an order. */
const isUntouchedValue = ({ version }: Sibling): boolean => version[0] === FORMAT && !isCrdtEntry(version);

function leavesNoRemnant(old: Sibling, next: Sibling): boolean {
  if (isLinearizable(old.version) || isLinearizable(next.version))
    return isLinearizable(old.version) && isLinearizable(next.version);
  const winner = winnerIn(old);
  const keepsWinner = winner === undefined || winner.rank <= (winnerIn(next)?.rank ?? 0);
  return keepsWinner && (!hasAnyFlag(old.version, HAS_RECEIPTS) || inheritsReceipts(old, next));
}

/** Whether `next` has all receipts of `old` after its own, except an unmarked one for which they leave no room. */
function inheritsReceipts(old: Sibling, next: Sibling): boolean {
  const [before, after] = [headWithReceipts(old.version).receipts, headWithReceipts(next.version).receipts];
  const own = after[0] !== undefined && sameDot(after[0].dot, next.dot) ? 1 : 0;
  const inherited = after.length - own;
  for (let at = 0; at < inherited; at++) {
    const [receipt, copy] = [before[at], after[own + at]];
    if (receipt === undefined || copy === undefined || receipt.isGenerated || !receipt.equals(copy)) return false;
  }
  const [last, evicted] = [before[inherited - 1], before[inherited]];
  if (evicted === undefined) return true;
  const isFull = last !== undefined && inherited === RECEIPTS_KEPT && before.length === inherited + 1;
  return isFull && !evicted.isRetry && !evicted.isGenerated && evicted.timestamp < last.timestamp;
}
