import type { NodeId } from '../../../core/ids.ts';
import { type Effect, type Failed, type Machine, NO_EFFECTS, type RequestEvent } from './machine.ts';

export interface AskPlan<Reply> {
  /** Distinct nodes, in the order of preference. */
  readonly nodes: readonly NodeId[];
  /** A hedge has a lasting cost, so it waits up to half the timeout for a node that is not known to be slow. */
  readonly isCostly?: boolean;
  /** The first hedge is sent even if the hedge budget is empty. */
  readonly isFirstHedgeFree?: boolean;
  isEnough(replies: ReadonlyMap<NodeId, Reply>): boolean;
  /** Whether the nodes that have not failed could still be enough. Without it, the request waits for them all. */
  isPossible?(remaining: readonly NodeId[]): boolean;
}

export interface AskResult<Reply> {
  /** `exhausted`: no node is left whose reply could help. */
  readonly outcome: 'enough' | 'exhausted' | 'deadline';
  readonly replies: ReadonlyMap<NodeId, Reply>;
  /** In the order of their arrival. A node that is still silent at the end has neither a reply nor a failure. */
  readonly failures: readonly Failed<undefined>[];
}

/** All nodes get the same message, which the channel knows. So the machine's message is `undefined`. */
type Effects<Reply> = readonly Effect<undefined, AskResult<Reply>>[];

/**
 * Sends one message to several nodes, until their replies are enough. It asks them either all `together`, or `in-turn`:
 * then it asks the next one whenever a node fails, sends a reply that is not enough, or is silent for the hedge delay.
 */
export class AskMachine<Reply> implements Machine<undefined, Reply, AskResult<Reply>> {
  private readonly replies = new Map<NodeId, Reply>();
  private readonly failures: Failed<undefined>[] = [];
  private asked = 0;
  private hedges = 0;
  private hasEnded = false;

  constructor(
    private readonly plan: AskPlan<Reply>,
    private readonly order: 'together' | 'in-turn',
  ) {}

  step(event: RequestEvent<undefined, Reply>): Effects<Reply> {
    if (this.hasEnded) return NO_EFFECTS;
    switch (event.kind) {
      case 'start':
        return this.askMore();
      case 'reply':
        this.replies.set(event.from, event.reply);
        return this.plan.isEnough(this.replies) ? this.end('enough') : this.askMore();
      case 'failure': {
        this.failures.push(event);
        const remaining = this.plan.nodes.filter((node) => !this.failures.some(({ from }) => from === node));
        return this.plan.isPossible?.(remaining) === false ? this.end('exhausted') : this.askMore();
      }
      case 'timer':
        this.hedges++;
        return this.askMore();
      case 'deadline':
        return this.end('deadline');
    }
  }

  private askMore(): Effects<Reply> {
    const { nodes, isCostly = false, isFirstHedgeFree = false } = this.plan;
    if (this.replies.size + this.failures.length === nodes.length) return this.end('exhausted');
    const next = nodes.slice(this.asked, this.order === 'together' ? nodes.length : this.asked + 1);
    this.asked += next.length;
    const sends: Effects<Reply> = next.map((to) => ({ kind: 'send', to, message: undefined }));
    if (this.asked === nodes.length) return sends;
    const needsNoPermit = isFirstHedgeFree && this.hedges === 0;
    return [...sends, { kind: 'hedge', message: undefined, earlier: this.hedges, isCostly, needsNoPermit }];
  }

  private end(outcome: AskResult<Reply>['outcome']): Effects<Reply> {
    this.hasEnded = true;
    return [{ kind: 'respond', result: { outcome, replies: this.replies, failures: this.failures } }];
  }
}
