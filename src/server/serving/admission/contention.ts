import type { Demand } from './demand.ts';

/** The time constant of the moving sums. It is short, since a client that arrives suffers until it is noticed. */
const MEAN_MS = 250;
/** With this many seats of other work in that time, which is 12 small requests a second, a flow gives way in full. */
const FULL_COST = 3;
/** Full contention lasts this long. On an overloaded node other work arrives in bursts, and the gaps prove nothing. */
const FULL_MS = 1000;

/**
 * Measures how much work has recently started beside that of the heaviest flow. As in a majority vote (Boyer and Moore),
 * the work of other flows cancels that of the leader, so no flow needs a counter.
 */
export class Contention {
  private leader: Demand | undefined;
  private lead = 0;
  private cancelled = 0;
  private decayedMs = 0;
  private fullMs = Number.NEGATIVE_INFINITY;

  note(demand: Demand, cost: number): void {
    const { leader } = this;
    if (demand.kind === leader?.kind && demand.bucket === leader.bucket) {
      this.lead += cost;
      return;
    }
    this.cancelled += Math.min(cost, this.lead);
    if (cost >= this.lead) this.leader = demand;
    this.lead = Math.abs(this.lead - cost);
  }

  /** From 0 for a flow that is alone to 1. It is a cube, so that a trickle of requests hardly counts. */
  degreeAt(nowMs: number): number {
    if (this.cancelled >= FULL_COST) this.fullMs = nowMs;
    const kept = Math.exp((this.decayedMs - nowMs) / MEAN_MS);
    this.decayedMs = nowMs;
    this.lead *= kept;
    this.cancelled *= kept;
    return nowMs - this.fullMs < FULL_MS ? 1 : (this.cancelled / FULL_COST) ** 3;
  }
}
