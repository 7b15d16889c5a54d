import type { LogIndex } from '../ids.ts';
import { reachedByQuorum } from './quorum.ts';
import type { Configuration, RaftId } from './types.ts';

/** A read that the leader is to confirm for `from`, which is the leader itself or a follower. */
export interface PendingRead {
  readonly from: RaftId;
  readonly token: string;
}

/** The state machine at `index` includes every change that was acknowledged before the read was requested. */
export interface ConfirmedRead extends PendingRead {
  readonly index: LogIndex;
}

/**
 * ReadIndex (dissertation 6.4): a leader's linearizable reads without a log entry. Each read starts a numbered round,
 * which the leader's heartbeats carry. Once a quorum has acknowledged that round or a later one, no other leader
 * existed when the read was requested, and the commit index of that moment is safe to read at.
 *
 * There are no leases (rule no-leases): after a pause of the process, its clock says nothing about who leads now.
 */
export class ReadRounds {
  round = 0;
  /** Reads that arrived before the leader had committed in its term, and so knew the commit index. */
  private early: PendingRead[] = [];
  private waiting: { readonly round: number; readonly read: ConfirmedRead }[] = [];
  private readonly acks = new Map<RaftId, number>();

  constructor(private readonly pendingMax: number) {}

  get isFull(): boolean {
    return this.early.length + this.waiting.length >= this.pendingMax;
  }

  postpone(read: PendingRead): void {
    this.early.push(read);
  }

  takePostponed(): readonly PendingRead[] {
    return this.early.splice(0);
  }

  begin(read: PendingRead, committed: LogIndex): void {
    this.round++;
    this.waiting.push({ round: this.round, read: { ...read, index: committed } });
  }

  /** `id` has acknowledged a heartbeat of `round`, which also confirms the rounds before it. */
  ack(id: RaftId, round: number): void {
    if (round <= this.round) this.acks.set(id, Math.max(round, this.acks.get(id) ?? 0));
  }

  /** Removes and returns the reads whose round a quorum has acknowledged, oldest first. `self` always counts. */
  takeConfirmed(configuration: Pick<Configuration, 'voters' | 'outgoing'>, self: RaftId): readonly ConfirmedRead[] {
    const confirmed = reachedByQuorum(configuration, (id) => (id === self ? this.round : (this.acks.get(id) ?? 0)));
    const count = this.waiting.filter(({ round }) => round <= confirmed).length;
    return this.waiting.splice(0, count).map(({ read }) => read);
  }
}
