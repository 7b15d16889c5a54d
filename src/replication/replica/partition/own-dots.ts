import type { Actor, Dot } from '../../../core/causality/dot.ts';
import { type DotSet, lastCounter } from '../../../core/causality/dot-set.ts';

/**
 * What this process must remember of its own writes to a partition, so that it never uses a dot twice (rule
 * unique-dots). The causal clock is not enough: it lacks the writes of a fallback, and goes when a replica is dropped.
 */
export class OwnDots {
  private lastOutsideClock: Dot | undefined;
  private lastOperationAsOwner = 0;

  lastCounter(causalClock: DotSet, actor: Actor): number {
    const inClock = lastCounter(causalClock, actor);
    const { lastOutsideClock } = this;
    return lastOutsideClock?.actor === actor ? Math.max(inClock, lastOutsideClock.counter) : inClock;
  }

  get hasAnyOutsideClock(): boolean {
    return this.lastOutsideClock !== undefined;
  }

  noteOutsideClock(last: Dot | undefined): void {
    this.lastOutsideClock = last;
  }

  noteOperationAsOwner({ counter }: Dot): void {
    this.lastOperationAsOwner = counter;
  }

  /** Whether this process has coordinated a CRDT operation as an owner since it made that write. */
  hasOperatedSince({ counter }: Dot): boolean {
    return counter <= this.lastOperationAsOwner;
  }
}
