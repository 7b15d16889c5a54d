import type { Sibling } from '../../core/causality/sibling-list.ts';
import type { NodeId } from '../../core/ids.ts';
import type { Told } from '../../core/paxos/acceptor.ts';
import { namedVersion } from '../../core/paxos/acceptor.ts';
import { ballotOf, isObstacle, NO_BALLOT } from '../../core/paxos/ballot.ts';
import { hasExpired } from '../../core/paxos/linearizable-write.ts';
import { StoreError } from '../../errors.ts';
import type { Timer } from '../../ports.ts';
import { readTold, writePromiseRequest } from '../../replica/vote-messages.ts';
import type { QuorumReport } from '../api.ts';
import type { LinearizableKey } from './key-turns.ts';
import { OwnersQuestions, type QuestionNeeds } from './owners-questions.ts';

/** Exactly one of these is called, once. */
export interface ReadListener {
  /** The owners agree on this version, which may be a delete. */
  settled(present: Sibling | undefined, quorum: QuorumReport): void;
  /** The owners disagree, or cannot tell: a ballot is needed. */
  unsettled(): void;
  failed(error: StoreError): void;
}

/** Reads a key without a ballot, as its owners nearly always agree. */
export class AgreedRead extends OwnersQuestions {
  private readonly timer: Timer;

  /** `isOneEnough`: the client accepts the version of a single owner, which may be stale, or not agreed on yet. */
  constructor(
    needs: QuestionNeeds,
    key: LinearizableKey,
    deadlineMs: number,
    private readonly isOneEnough: boolean,
    private readonly listener: ReadListener,
  ) {
    super(needs, key, deadlineMs);
    const { clock } = needs;
    this.timer = clock.after(deadlineMs - clock.monotonicMs(), () => {
      this.failed(new StoreError('quorum-impossible', 'the owners have not agreed in time', this.details));
    });
  }

  start(): void {
    this.safely(() => this.ask());
  }

  stop(): void {
    this.end();
  }

  protected override end(): void {
    super.end();
    this.timer.cancel();
  }

  private ask(): void {
    const { address, electorate, isOneEnough, needs } = this;
    const own = needs.acceptors.tell(address);
    const named = namedVersion(own.answer.held, own.sequence === 0);
    const told = new Map<NodeId, Told>();
    const judge = (): void => {
      if (!isOneEnough && told.size < electorate.required && poll.open > 0) return;
      const { present, isSettled } = electorate.presentVersion(told);
      const isOwnTold = told.has(needs.self);
      // If another owner lacks the key, that means nothing: it may have just restarted.
      const isOne = isOneEnough && (isOwnTold || present !== undefined);
      if ((isSettled && !hasExpired(present, this.nowMs)) || isOne) return this.settled(present);
      if (!electorate.isQuorum([...told.keys()]) && (poll.open > 0 || !isOwnTold)) return;
      if (!poll.isExhausted) poll.askRest();
      else if (poll.open === 0) this.unanswered();
    };
    const poll = this.newPoll(
      needs.gathered.tell,
      (out) => writePromiseRequest(out, address, NO_BALLOT, ballotOf(named)),
      {
        answered: (by, body) => {
          const answer = readTold(body, named);
          if (!isObstacle(answer)) told.set(by, answer);
          judge();
        },
        lost: judge,
      },
    );
    poll.ask(isOneEnough ? 0 : this.othersNeeded);
    this.ownAnswer(own, (answer) => {
      told.set(needs.self, answer);
      judge();
    });
  }

  private settled(present: Sibling | undefined): void {
    this.end();
    this.listener.settled(present, this.report(this.isOneEnough ? 1 : undefined));
  }

  protected failed(error: StoreError): void {
    this.end();
    this.listener.failed(error);
  }

  protected unanswered(): void {
    this.end();
    this.listener.unsettled();
  }
}
