import type { Sibling } from '../../core/causality/sibling-list.ts';
import type { NodeId } from '../../core/ids.ts';
import type { PromiseReply } from '../../core/paxos/acceptor.ts';
import { baselineVersion } from '../../core/paxos/acceptor.ts';
import { ballotOf, isNack, NO_BALLOT } from '../../core/paxos/ballot.ts';
import { hasExpired } from '../../core/paxos/linearizable-write.ts';
import { StoreError } from '../../errors.ts';
import type { Timer } from '../../ports.ts';
import { readPromiseReply, writePrepareRequest } from '../../replica/paxos-messages.ts';
import type { QuorumReport } from '../api.ts';
import type { LinearizableKey } from './key-queues.ts';
import { PaxosOperation, type PaxosOperationDeps } from './paxos-operation.ts';

/** Exactly one of these is called, once. */
export interface FastReadListener {
  /** The version may be a tombstone. */
  onChosen(current: Sibling | undefined, quorum: QuorumReport): void;
  /** The owners disagree, or cannot tell: a ballot is needed. */
  onUndecided(): void;
  failed(error: StoreError): void;
}

/** A quorum read without a ballot. It succeeds if the replies show a chosen version, as they nearly always do. */
export class FastRead extends PaxosOperation {
  private readonly timer: Timer;

  /** `isOneEnough`: the client accepts a single owner's version, which may be stale or not chosen yet. */
  constructor(
    deps: PaxosOperationDeps,
    key: LinearizableKey,
    deadlineMs: number,
    private readonly isOneEnough: boolean,
    private readonly listener: FastReadListener,
  ) {
    super(deps, key, deadlineMs);
    const { clock } = deps;
    this.timer = clock.after(deadlineMs - clock.monotonicMs(), () => {
      this.failed(new StoreError('quorum-impossible', 'the owners have not agreed in time', this.details));
    });
  }

  start(): void {
    this.guarded(() => this.query());
  }

  stop(): void {
    this.end();
  }

  protected override end(): void {
    super.end();
    this.timer.cancel();
  }

  private query(): void {
    const { address, electorate, isOneEnough, deps } = this;
    const own = deps.acceptors.read(address);
    const baseline = baselineVersion(own.reply.accepted, own.sequence === 0);
    const replies = new Map<NodeId, PromiseReply>();
    const evaluate = (): void => {
      if (!isOneEnough && replies.size < electorate.required && call.inFlight > 0) return;
      const { current, isChosen } = electorate.highestAccepted(replies);
      const hasLocalReply = replies.has(deps.self);
      // If another owner lacks the key, that means nothing: it may have just restarted.
      const isSingleEnough = isOneEnough && (hasLocalReply || current !== undefined);
      if ((isChosen && !hasExpired(current, this.nowMs)) || isSingleEnough) return this.onChosen(current);
      if (!electorate.isQuorum([...replies.keys()]) && (call.inFlight > 0 || !hasLocalReply)) return;
      if (!call.isExhausted) call.sendToRest();
      else if (call.inFlight === 0) this.onNoQuorum();
    };
    const call = this.newCall(
      deps.batched.query,
      (out) => writePrepareRequest(out, address, NO_BALLOT, ballotOf(baseline)),
      {
        onReply: (by, body) => {
          const reply = readPromiseReply(body, baseline);
          if (!isNack(reply)) replies.set(by, reply);
          evaluate();
        },
        onFailure: evaluate,
      },
    );
    call.send(isOneEnough ? 0 : this.othersNeeded);
    this.awaitLocalReply(own, (reply) => {
      replies.set(deps.self, reply);
      evaluate();
    });
  }

  private onChosen(current: Sibling | undefined): void {
    this.end();
    this.listener.onChosen(current, this.report(this.isOneEnough ? 1 : undefined));
  }

  protected failed(error: StoreError): void {
    this.end();
    this.listener.failed(error);
  }

  protected onNoQuorum(): void {
    this.end();
    this.listener.onUndecided();
  }
}
