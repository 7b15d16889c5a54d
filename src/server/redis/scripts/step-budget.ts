/**
 * Limits how long scripts block the event loop, by a token bucket: usual scripts take nothing from it, and long ones
 * share about a tenth of the node's time. A step is a call or a loop iteration in the interpreter.
 */
export class StepBudget {
  /** The steps of all scripts so far. */
  taken = 0;
  private left = STEPS_MAX;
  private filledMs = 0;

  /** Returns how many steps a script may take now. */
  at(nowMs: number): number {
    const passedMs = Math.max(0, nowMs - this.filledMs);
    this.left = Math.min(STEPS_MAX, this.left + passedMs * STEPS_PER_MS);
    this.filledMs = nowMs;
    return Math.max(STEPS_FREE, this.left);
  }

  take(steps: number): void {
    this.taken += steps;
    this.left = Math.max(0, this.left - Math.max(0, steps - STEPS_FREE));
  }
}

/**
 * About 125 ms. Release 0.5.0 allowed 5 million steps. The prelude takes up to 2.5 times as many as it did there, for
 * example for `pcall` and for replies, and the same scripts must still finish.
 */
export const STEPS_MAX = 12_500_000;
/** Steps that every script may take, about 8 ms. Locks and rate limits take a twentieth of them. */
const STEPS_FREE = 750_000;
/** Refill rate. Far below a processor's 100,000, or the bucket would refill during a script on a busy machine. */
const STEPS_PER_MS = 10_000;
