import { HedgeBudget } from '../../../core/hedging/hedge-budget.ts';
import type { NodeId } from '../../../core/ids.ts';
import type { FailureDetector } from '../../membership/failure-detection/failure-detector.ts';

/** A node that a request waits for, and since when. */
export interface Awaited {
  readonly node: NodeId;
  readonly sinceMs: number;
  /** How long to wait for it unless it is clearly slow, since it has a batch or a hedge is costly. */
  readonly patienceMs: number;
}

/** `free`: the node is known to be slow. `budgeted`: all nodes may be. `later`: ask again after another delay. */
export type HedgePermit = 'free' | 'budgeted' | 'later';

/** A reply is overdue after this many round trips. For another zone, the fastest one counts. */
export const OVERDUE_ROUND_TRIPS = 2;

/**
 * Decides for all requests of a node whether they may hedge, once their hedge delay has passed. A hedge keeps a request
 * from waiting for one particular node (rule no-single-wait).
 *
 * Hedges around a node that is slower than the others need no budget: they move load, and end when requests avoid it.
 */
export class Hedges {
  /** Messages that requests have sent to other nodes since the start, and how many of them were hedges. */
  messages = 0;
  hedged = 0;
  /** How often a hedge had to wait for the budget. */
  deferred = 0;
  private readonly budget = new HedgeBudget();

  constructor(
    private readonly self: NodeId,
    private readonly detector: Pick<FailureDetector, 'isSteady' | 'seenAs' | 'peerLateness'>,
  ) {}

  permit(awaited: readonly Awaited[], nowMs: number): HedgePermit {
    const { peerLateness } = this.detector;
    // Batches can make a healthy node slow for a moment, and hedges would then double the work.
    if (
      awaited.some(({ node, sinceMs, patienceMs }) => nowMs - sinceMs < patienceMs && !this.isClearlySlow(node, nowMs))
    )
      return 'later';
    if (awaited.length === 0 || awaited.some(({ node }) => this.isSlow(node, nowMs))) return 'free';
    if (awaited.every(({ node, sinceMs }) => nowMs - sinceMs < OVERDUE_ROUND_TRIPS * peerLateness.distanceMs(node)))
      return 'later';
    if (!this.budget.isEmpty) return 'budgeted';
    this.deferred++;
    return 'later';
  }

  /** Call it for each message to another node. `permit` is undefined unless it is a hedge. */
  sent(permit: HedgePermit | undefined): void {
    this.messages++;
    if (permit === undefined) this.budget.earn();
    else this.hedged++;
    if (permit === 'budgeted') this.budget.spend();
  }

  isSlow(node: NodeId, nowMs: number): boolean {
    const { detector } = this;
    return node !== this.self && (detector.peerLateness.isSlow(node, nowMs) || !detector.isSteady(node, nowMs));
  }

  isSuspect(node: NodeId, nowMs: number): boolean {
    return this.detector.seenAs(node, nowMs) === 'suspect';
  }

  private isClearlySlow(node: NodeId, nowMs: number): boolean {
    const { detector } = this;
    return node !== this.self && (detector.peerLateness.isClearlySlow(node, nowMs) || !detector.isSteady(node, nowMs));
  }
}
