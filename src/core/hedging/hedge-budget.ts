/** Enough for the requests that are in flight, or begin, before a node that has just become slow is avoided. */
export const BURST = 200;
/** The part of a hedge that each ordinary message earns. */
export const SHARE = 0.025;

/**
 * A token bucket for hedges: after a burst, they are at most one in forty messages. Under overload every reply is late,
 * and unlimited hedges would multiply the load that causes it.
 */
export class HedgeBudget {
  private tokens = BURST;

  get isEmpty(): boolean {
    return this.tokens < 1;
  }

  earn(): void {
    this.tokens = Math.min(BURST, this.tokens + SHARE);
  }

  spend(): void {
    this.tokens = Math.max(0, this.tokens - 1);
  }
}
