import type { Sibling } from '../../../core/causality/sibling-list.ts';
import type { NodeId } from '../../../core/ids.ts';
import type { QuorumReport } from '../../../replication/coordinator/api.ts';
import { NO_EFFECTS, type RequestEvent } from '../../../replication/coordinator/driver/machine.ts';
import type { PromiseReply } from '../paxos/acceptor.ts';
import { isNack } from '../paxos/ballot.ts';
import { hasExpired } from '../paxos/linearizable-write.ts';
import type { AcceptorMessage, AcceptorReply, Phase, PhaseEffect } from './phase.ts';

export type FastReadState =
  | { readonly kind: 'querying' }
  /** A quorum has replied, with different versions. The remaining owners get one hedge delay to settle that. */
  | { readonly kind: 'disputed' }
  /** The version may be a tombstone. */
  | { readonly kind: 'chosen'; readonly current: Sibling | undefined; readonly quorum: QuorumReport }
  /** A quorum has no version, but a write may be stranded on the other owners. Enough for a read, but for no write. */
  | { readonly kind: 'missing'; readonly quorum: QuorumReport }
  /** The owners disagree, or cannot tell: a ballot is needed. */
  | { readonly kind: 'undecided' };

const QUERYING = { kind: 'querying' } as const;

/**
 * A quorum read without a ballot. It succeeds if the replies show a chosen version, as they nearly always do.
 *
 * A request or a round begins with it, passes it all events, and looks at {@link state} after each.
 */
export class FastReadMachine {
  state: FastReadState = QUERYING;
  private readonly replies = new Map<NodeId, PromiseReply>();

  /**
   * `isOneEnough`: the client accepts a single owner's version, which may be stale or not chosen yet. `startMs`: the
   * wall time from which the times of events count.
   */
  constructor(
    readonly phase: Phase,
    readonly isOneEnough: boolean,
    private readonly startMs: number,
  ) {}

  /** Whether too few owners have replied, and none of them with a version. */
  get hasFoundNothing(): boolean {
    const { replies, phase } = this;
    const hasVersion = [...replies.values()].some(({ accepted }) => accepted !== undefined);
    return !hasVersion && !phase.voters.electorate.isQuorum([...replies.keys()]);
  }

  start(): readonly PhaseEffect[] {
    return this.phase.start(this.isOneEnough ? 0 : this.phase.voters.othersNeeded);
  }

  onTimer(): readonly PhaseEffect[] {
    return this.state.kind === 'disputed' ? this.end({ kind: 'undecided' }) : this.phase.askRest();
  }

  onOutcome(event: Extract<RequestEvent<AcceptorMessage, AcceptorReply>, { from: NodeId }>): readonly PhaseEffect[] {
    const { phase, replies, isOneEnough } = this;
    const { electorate, self } = phase.voters;
    phase.record(event);
    const reply = event.kind === 'reply' && event.reply !== undefined && !isNack(event.reply) ? event.reply : undefined;
    if (reply !== undefined) replies.set(event.from, reply);
    if (reply !== undefined && (isOneEnough || replies.size >= electorate.required)) {
      const { current, isChosen } = electorate.highestAccepted(replies);
      const isExpired = hasExpired(current, this.startMs + event.ms);
      // If another owner lacks the key, that means nothing: it may have just restarted.
      if (isOneEnough && (replies.has(self) || current !== undefined))
        return this.chosen(isExpired ? undefined : current);
      // The expiry of a value is a write (rule agreed-expiry).
      if (isChosen) return isExpired ? this.end({ kind: 'undecided' }) : this.chosen(current);
      if (electorate.showsMissing(replies)) return this.end({ kind: 'missing', quorum: phase.report() });
    }
    if (phase.pending === 0 && phase.hasAskedAll) return this.end({ kind: 'undecided' });
    if (
      this.state.kind === 'querying' &&
      replies.size >= electorate.required &&
      electorate.isQuorum([...replies.keys()])
    ) {
      this.state = { kind: 'disputed' };
      return [...phase.askRest(), { kind: 'hedge', message: phase.message, earlier: 0 }];
    }
    return reply === undefined || phase.pending === 0 ? phase.askRest() : NO_EFFECTS;
  }

  private chosen(current: Sibling | undefined): readonly PhaseEffect[] {
    return this.end({ kind: 'chosen', current, quorum: this.phase.report(this.isOneEnough ? 1 : undefined) });
  }

  private end(state: FastReadState): readonly PhaseEffect[] {
    this.state = state;
    return NO_EFFECTS;
  }
}
