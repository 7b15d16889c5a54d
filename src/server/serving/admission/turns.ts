import { Fifo } from '../../../core/fifo.ts';
import type { Flow } from './flow.ts';

/**
 * Chooses the flow whose work starts next. Two orders each get half of the cost that starts.
 *
 * 1. *Rounds* (deficit round robin) give every waiting flow the same credit. They isolate a greedy flow. Work is charged
 *    after it was chosen, so a flow that has just arrived waits for one round at most, whatever its work costs.
 * 2. *Arrivals* give a flow one start for each piece of work, in the order in which these came. So no flow waits much
 *    longer than in a single queue, even beside a client that spreads its requests over hundreds of flows.
 */
export class Turns {
  private readonly round = new Fifo<Flow>();
  /** A flow's earliest entries are void if it has more of them than work that is ready. */
  private readonly arrivals = new Fifo<Flow>();
  /** How much more cost has started in rounds than by arrival. */
  private leadOfRounds = 0;

  constructor(private readonly creditPerRound: number) {}

  get isEmpty(): boolean {
    return this.oldest() === undefined;
  }

  /** Call it once for each piece of work, after that was added to the flow. */
  add(flow: Flow): void {
    flow.arrivals++;
    this.arrivals.push(flow);
    this.joinRound(flow);
  }

  /** Call it when the flow's pace allows more. Work that had to wait for that counts as arriving now. */
  addReady(flow: Flow): void {
    while (flow.arrivals < flow.readyCount) this.add(flow);
    if (flow.readyCount > 0) this.joinRound(flow);
  }

  /** The flow whose turn it is. Call {@link charge} if its work starts. */
  current(): Flow | undefined {
    return this.leadOfRounds > 0 ? this.oldest() : this.nextInRound();
  }

  /** A start by arrival replaces the flow's next turn in a round, but adds up to no debt. */
  charge(flow: Flow, cost: number): void {
    const isByArrival = this.leadOfRounds > 0;
    this.leadOfRounds += isByArrival ? -cost : cost;
    flow.credit = isByArrival ? Math.min(flow.credit, -cost) : flow.credit - cost;
  }

  private oldest(): Flow | undefined {
    for (let flow = this.arrivals.first; flow !== undefined; flow = this.arrivals.first) {
      if (flow.arrivals <= flow.readyCount) return flow;
      flow.arrivals--;
      this.arrivals.shift();
    }
    return undefined;
  }

  private joinRound(flow: Flow): void {
    if (flow.isInRound) return;
    flow.isInRound = true;
    flow.credit = Math.min(flow.credit, 0) + this.creditPerRound;
    this.round.push(flow);
  }

  private nextInRound(): Flow | undefined {
    for (let flow = this.round.first; flow !== undefined; flow = this.round.first) {
      if (flow.readyCount > 0 && flow.credit > 0) return flow;
      this.round.shift();
      flow.isInRound = false;
      if (flow.readyCount > 0) this.joinRound(flow);
    }
    return undefined;
  }
}
