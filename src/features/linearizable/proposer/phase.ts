import type { Sibling } from '../../../core/causality/sibling-list.ts';
import type { NodeId } from '../../../core/ids.ts';
import type { Removal } from '../../../core/key-change.ts';
import type { ErrorDetails } from '../../../platform/contracts/errors.ts';
import type { QuorumReport } from '../../../replication/coordinator/api.ts';
import type { Effect, Failed, Replied } from '../../../replication/coordinator/driver/machine.ts';
import { type FailureReason, whyFailed } from '../../../replication/coordinator/node-failures.ts';
import { describeFullDisks } from '../../../replication/coordinator/routing/request-plan.ts';
import type { KeyAddress } from '../../../replication/replica/messages/key-address.ts';
import type { ReplyAfterFlush } from '../acceptor/acceptors.ts';
import type { VersionReplies } from '../acceptor/kept-replies.ts';
import type { PromiseReply } from '../paxos/acceptor.ts';
import type { Ballot } from '../paxos/ballot.ts';
import type { Electorate } from '../paxos/electorate.ts';

/** This node's acceptor has handled the message already. Its reply, `own`, counts once that is flushed. */
export type AcceptorMessage = Prepare | Accept;

export interface Prepare {
  /** A query returns the acceptor's state without a promise. */
  readonly kind: 'prepare' | 'query';
  readonly address: KeyAddress;
  readonly ballot: Ballot;
  /** Acceptors omit their version unless it is later than this one. */
  readonly baseline: Sibling | undefined;
  readonly own: ReplyAfterFlush<PromiseReply>;
}

interface Accept {
  readonly kind: 'accept';
  readonly address: KeyAddress;
  readonly version: Sibling;
  readonly replies: VersionReplies | undefined;
  /** One that the version does not show. */
  readonly removal: Removal | undefined;
  readonly own: ReplyAfterFlush<undefined>;
}

/** A promise, a nack, or undefined for a version that was accepted. */
export type AcceptorReply = PromiseReply | Ballot | undefined;

export type PhaseEffect = Extract<Effect<AcceptorMessage, never>, { kind: 'send' | 'hedge' }>;

/** Whom a phase asks. */
export interface Voters {
  readonly self: NodeId;
  readonly electorate: Electorate<NodeId>;
  /** The other owners, best first. */
  readonly others: readonly NodeId[];
  /** How many of them a quorum needs, if all reply. */
  readonly othersNeeded: number;
}

/** One message to the acceptors of a key: first to as many as must reply, then to the rest if one fails or is slow. */
export class Phase {
  /** The number of owners whose outcome is outstanding, this node included. */
  pending = 0;
  private asked = 0;
  private timings: QuorumReport['timings'] = [];
  private failures: NonNullable<ErrorDetails['failed']> = [];

  constructor(
    readonly message: AcceptorMessage,
    readonly voters: Voters,
  ) {}

  get hasAskedAll(): boolean {
    return this.asked === this.voters.others.length;
  }

  /** The other owners that were asked, and have neither replied nor failed. */
  get awaited(): readonly NodeId[] {
    const outcomes = [...this.timings, ...this.failures];
    return this.voters.others.slice(0, this.asked).filter((owner) => !outcomes.some(({ node }) => node === owner));
  }

  start(othersCount: number): readonly PhaseEffect[] {
    const { message } = this;
    const effects = this.ask(othersCount);
    this.pending++;
    effects.push({ kind: 'send', to: this.voters.self, message });
    if (!this.hasAskedAll) effects.push({ kind: 'hedge', message, earlier: 0 });
    return effects;
  }

  askRest(): readonly PhaseEffect[] {
    return this.ask(this.voters.others.length);
  }

  record(event: Replied<unknown, unknown> | Failed<unknown>): void {
    this.pending--;
    if (event.kind === 'failure') this.recordFailure(event.from, whyFailed(event));
    else this.timings = [...this.timings, { node: event.from, ms: event.ms }];
  }

  recordFailure(node: NodeId, why: FailureReason): void {
    this.failures = [...this.failures, { node, ...why }];
  }

  report(required = this.voters.electorate.required): QuorumReport {
    const { timings } = this;
    return { required, owners: timings.length, fallbacks: 0, hedged: 0, epoch: this.message.address.epoch, timings };
  }

  /** Why the quorum was missed, as a clause. */
  get shortfall(): string {
    return `since ${describeFullDisks(this.failures) ?? 'too few of them can be reached'}`;
  }

  get details(): ErrorDetails {
    const { required, epoch, timings } = this.report();
    return { required, acked: timings.map(({ node }) => node), failed: this.failures, epoch, retryable: true };
  }

  private ask(count: number): PhaseEffect[] {
    const { message, asked } = this;
    const targets = this.voters.others.slice(asked, asked + count);
    this.asked += targets.length;
    this.pending += targets.length;
    return targets.map((to) => ({ kind: 'send', to, message }));
  }
}
