import { StoreError } from '../../platform/contracts/errors.ts';
import type { CoordinatorDeps } from '../../replication/coordinator/coordinator-deps.ts';
import { YIELD_ENTRIES } from './key-source.ts';

/** Tells an owner when to interrupt its work on a page (rule short-ticks), and when to end the page early. */
export class PagePace {
  /** After half of the time, the page ends as soon as it has made progress. */
  readonly endMs: number;
  private work = 0;

  /** Call it when the work begins. `isLong`: it shares the tick budget. Errors: overloaded. */
  constructor(
    private readonly deps: Pick<CoordinatorDeps, 'clock' | 'tickBudget'>,
    private readonly isLong: boolean,
    deadlineMs: number,
  ) {
    const nowMs = deps.clock.monotonicMs();
    if (isLong && nowMs > deadlineMs) throw new StoreError('overloaded', 'the scan could not begin in time');
    this.endMs = (nowMs + deadlineMs) / 2;
  }

  get isOver(): boolean {
    return this.deps.clock.monotonicMs() >= this.endMs;
  }

  /** Counts work, in entries. If this is true, the caller waits for the tick budget's next step. */
  mustYieldAfter(work: number): boolean {
    this.work += work;
    if (this.work < YIELD_ENTRIES && !(this.isLong && this.deps.tickBudget.isSpent)) return false;
    this.work = 0;
    return true;
  }
}
