import { EndOfStep } from '../../../platform/scheduling/end-of-step.ts';
import type { Permit } from './work.ts';

export interface SharedPermit {
  /** Each holder calls it exactly once. `measuredCost`, as in {@link Permit.release}, counts only for a lone holder. */
  release(measuredCost?: number): void;
}

/** Each holder's share of the seats is freed when it ends, so one that waits for a slow node does not keep them all. */
export function sharedAmong(holders: number, permit: Permit): SharedPermit {
  if (holders === 1) return permit;
  let left = holders;
  const freeing = new EndOfStep(() => (left === 0 ? permit.release() : permit.keepShare(left / holders)));
  return {
    release() {
      left--;
      freeing.request();
    },
  };
}
