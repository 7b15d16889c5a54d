import { BUSY_LEASE_MS } from './seats.ts';

/** Running work may take about this long to finish: a third of the default timeout. */
const BACKLOG_MS = 700;
/** What may run before anything has finished, such as 512 small items. */
const INITIAL_COST = 128;
/** Longer links need more running work for the same rate, so the initial cost grows with their round trip. */
const NEAR_MS = 5;
const FAR_FACTOR_MAX = 8;

/** The work of a flow that has started between two sweeps. */
export interface Running {
  cost: number;
  readonly fromMs: number;
}

/**
 * Keeps a flow from starting work faster than the other nodes finish it. Seats follow only this node's event loop, which
 * is idle while peers are slow. By Little's law, work takes at most {@link BACKLOG_MS} if no more of it runs than has
 * finished in that time. So the limit doubles with each round trip at first, and falls when responses become rare.
 */
export class PeerPace {
  private runningCost = 0;
  /** A moving sum. */
  private finishedCost = 0;
  private latest: Running;
  private earlier: Running[] = [];
  private readonly initialCost: number;

  constructor(nowMs: number, nearestPeerMs: number) {
    this.latest = { cost: 0, fromMs: nowMs };
    this.initialCost = INITIAL_COST * Math.min(FAR_FACTOR_MAX, Math.max(1, nearestPeerMs / NEAR_MS));
  }

  /** How much more may start. */
  get freeCost(): number {
    return Math.max(0, this.initialCost + this.finishedCost - this.runningCost);
  }

  get isIdle(): boolean {
    return this.runningCost === 0;
  }

  start(cost: number): Running {
    this.runningCost += cost;
    this.latest.cost += cost;
    return this.latest;
  }

  finish(running: Running, cost: number): void {
    const counted = Math.min(cost, running.cost);
    running.cost -= counted;
    this.runningCost -= counted;
    this.finishedCost += counted;
  }

  /**
   * Work that hangs stops counting, so that a long `timeout` of one batch cannot stop the others of its bucket. Returns
   * whether there was such work.
   */
  sweep(nowMs: number, elapsedMs: number): boolean {
    this.finishedCost *= Math.exp(-elapsedMs / BACKLOG_MS);
    const hanging = this.earlier.filter(({ fromMs }) => nowMs - fromMs >= BUSY_LEASE_MS);
    for (const running of hanging) {
      this.runningCost -= running.cost;
      running.cost = 0;
    }
    this.earlier = [...this.earlier, this.latest].filter(({ cost }) => cost > 0);
    this.latest = { cost: 0, fromMs: nowMs };
    return hanging.length > 0;
  }
}
