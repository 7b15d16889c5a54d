/**
 * Computes the patches of a round before it begins, in steps of the tick budget (rule bounded-patches). The round itself
 * cannot yield: it builds its proposal in one atomic step.
 *
 * This is only a forecast, from this node's version of the key. Each patch remembers its result, and the round uses that
 * only if it applies the patch to the same bytes. Otherwise it computes the patch again.
 */

import type { CurrentValue } from '../../../core/key-change.ts';
import { PATCH_STEP_BYTES } from '../../../core/patches/patch.ts';
import type { TickBudget } from '../../../platform/scheduling/tick-budget.ts';
import type { LinearizableWrite } from '../paxos/linearizable-write.ts';
import { PatchUpdate } from '../paxos/patch-update.ts';

/** Undefined for a read. */
type Change = LinearizableWrite['change'] | undefined;

/** Calls `done` synchronously if the patches and their values are small. */
export function computePatchesAhead(
  tickBudget: TickBudget,
  changes: readonly Change[],
  stored: CurrentValue | undefined,
  done: () => void,
): void {
  const patches = forecast(changes, stored);
  let bytes = 0;
  let isLongWork = false;
  const proceed = (): void => {
    for (let next = patches.next(); next.done !== true; next = patches.next()) {
      bytes += next.value;
      if (bytes < PATCH_STEP_BYTES || (isLongWork && !tickBudget.isSpent)) continue;
      void (isLongWork ? tickBudget.nextStep() : tickBudget.firstStep()).then(proceed);
      isLongWork = true;
      return;
    }
    done();
  };
  proceed();
}

/** Before it computes a patch, it yields the bytes that this will parse. */
function* forecast(changes: readonly Change[], stored: CurrentValue | undefined): Generator<number, void> {
  let current = stored;
  for (const change of changes) {
    if (change?.kind === 'put') current = change;
    if (current === undefined || !(change instanceof PatchUpdate)) continue;
    yield current.value.length + change.patch.text.length;
    const value = change.patchedValue(current);
    if (value instanceof Uint8Array) current = { ...current, value };
  }
}
