import { type LogIndex, logIndex, type Term, term } from '../ids.ts';
import { invariant } from '../invariant.ts';
import type { MessageBody, RaftMessage } from './message.ts';
import { Progress } from './progress.ts';
import { isWellFormed, membersOf, votersOf } from './quorum.ts';
import { RaftLog } from './raft-log.ts';
import { type ConfirmedRead, ReadRounds } from './read-rounds.ts';
import type { Configuration, HardState, RaftId, StoredState } from './types.ts';

/** Time is counted in ticks; the driver decides how long one is. */
export interface RaftConfig {
  readonly id: RaftId;
  /**
   * The shortest election timeout. A follower that hears from no leader for one to two of these, at random, campaigns.
   * A node that heard from a leader within one votes for nobody else, and a leader that hears from no quorum within one
   * steps down.
   */
  readonly electionTicks: number;
  readonly heartbeatTicks: number;
  /** Uniform in [0, 1). */
  readonly random: () => number;
  /** The size limit of one append. A single entry may be larger. */
  readonly appendBytesMax: number;
  /** The limit of unacknowledged appends to one follower. */
  readonly inflightAppendsMax: number;
  /** The limit of uncommitted data, above which proposals are rejected. A single proposal may be larger. */
  readonly uncommittedBytesMax: number;
  /** The limit of unconfirmed reads, at a leader and at a follower. */
  readonly pendingReadsMax: number;
  /** How many terms this server skips at its first campaign. Raft needs only that terms ascend. Default: none. */
  readonly skippedTerms?: number;
}

/**
 * The state of one server, shared by elections ({@link ./election.ts}) and replication ({@link ./replication.ts}).
 *
 * 1. The term never decreases, and a vote is never changed within a term. `role`, `term` and `vote` change only here.
 * 2. Nothing here sends: messages wait in `outbox` until what they promise is on disk.
 * 3. Pre-vote and check-quorum are always on, and need each other (rule stable-leader): with only one of them, a node
 *    that is partitioned off, or was, can stall the group.
 */
export class RaftState {
  readonly log: RaftLog;
  configuration: Configuration;
  role: 'follower' | 'pre-candidate' | 'candidate' | 'leader' = 'follower';
  term: Term;
  private hasCampaigned = false;
  vote: RaftId | undefined;
  leader: RaftId | undefined;
  /** The replies to this node's current campaign: whether each voter has granted its vote. */
  readonly votes = new Map<RaftId, boolean>();
  /** The progress of every member, the leader included, in ascending order. Empty unless this node leads. */
  readonly progress = new Map<RaftId, Progress>();
  /** Ticks since a leader was heard from, or the role changed. At a leader: since it last checked its quorum. */
  electionElapsed = 0;
  heartbeatElapsed = 0;
  /**
   * The log lacks entries that this node has acknowledged, so it takes no further part under this id (rule
   * new-id-after-loss).
   */
  isHalted = false;
  /** At a leader, the last entry that may change the configuration. The next change waits until it is applied. */
  lastReconfiguration: LogIndex = logIndex(0);
  /** The voter to which this leader is handing over ({@link ./transfer.ts}). */
  transferee: RaftId | undefined;
  reads: ReadRounds;
  /** At a follower, the tokens of the reads that it has asked the leader to confirm. */
  readonly forwardedReads = new Set<string>();
  confirmedReads: ConfirmedRead[] = [];
  outbox: RaftMessage[] = [];
  /** Drawn again with each change of role, so that two candidates rarely split the votes twice. */
  private electionTimeout = 0;

  constructor(
    readonly config: RaftConfig,
    stored: StoredState,
  ) {
    assertRaftConfig(config);
    this.log = new RaftLog(stored);
    this.configuration = stored.snapshot.configuration;
    this.reads = new ReadRounds(config.pendingReadsMax);
    this.term = stored.hardState.term;
    invariant(this.log.lastTerm <= this.term, 'the stored term is not below that of a stored entry');
    this.reset(this.term);
    this.vote = stored.hardState.vote;
    this.reconfigure(this.configuration);
  }

  get id(): RaftId {
    return this.config.id;
  }

  get hardState(): HardState {
    return { term: this.term, vote: this.vote, commit: this.log.committed };
  }

  get isVoter(): boolean {
    return votersOf(this.configuration).includes(this.id);
  }

  /** Only a voter may campaign, and only once it has applied every committed entry: one may change the voters. */
  get isPromotable(): boolean {
    return this.isVoter && this.log.applied === this.log.committed;
  }

  /** Whether this node leads, or has heard from a leader within the shortest election timeout. */
  get hasLiveLeader(): boolean {
    return this.leader !== undefined && this.electionElapsed < this.config.electionTicks;
  }

  get isElectionDue(): boolean {
    return this.electionElapsed >= this.electionTimeout;
  }

  /** Whether an entry of the leader's own term is committed. Before that, it does not know the commit index. */
  get hasCommittedInTerm(): boolean {
    return this.log.termAt(this.log.committed) === this.term;
  }

  send(to: RaftId, body: MessageBody, messageTerm: Term = this.term): void {
    invariant(to !== this.id, 'a node sends nothing to itself');
    this.outbox.push({ from: this.id, to, term: messageTerm, ...body });
  }

  castVote(candidate: RaftId): void {
    invariant(this.vote === undefined || this.vote === candidate, 'one vote in a term');
    this.vote = candidate;
    this.electionElapsed = 0;
  }

  becomeFollower(newTerm: Term = this.term): void {
    this.reset(newTerm);
    this.role = 'follower';
  }

  /** Keeps the term and the vote, so that a node that cannot win does not disturb the group (dissertation 9.6). */
  becomePreCandidate(): void {
    invariant(this.role !== 'leader', 'a leader does not campaign');
    this.reset(this.term);
    this.role = 'pre-candidate';
  }

  becomeCandidate(): void {
    invariant(this.role === 'pre-candidate', 'an election follows a pre-vote');
    this.reset(term(this.term + 1 + (this.hasCampaigned ? 0 : (this.config.skippedTerms ?? 0))));
    this.hasCampaigned = true;
    this.role = 'candidate';
    this.castVote(this.id);
  }

  becomeLeader(): void {
    invariant(this.role === 'candidate' && this.vote === this.id, 'only a candidate is elected');
    this.reset(this.term);
    this.role = 'leader';
    this.leader = this.id;
    this.lastReconfiguration = this.log.lastIndex;
    this.trackMembers();
    const own = this.progress.get(this.id);
    own?.accepted(this.log.persisted);
    own?.becomeReplicate();
  }

  /**
   * Adopts the configuration of a snapshot or an applied entry. A leader that is not a voter in it steps down (rule
   * removed-leader-resigns).
   */
  reconfigure(configuration: Configuration): void {
    invariant(isWellFormed(configuration), 'a configuration names nobody twice');
    this.configuration = configuration;
    if (this.role === 'leader') this.trackMembers();
    if (this.transferee !== undefined && !configuration.voters.includes(this.transferee)) this.transferee = undefined;
    if (this.role !== 'follower' && !this.isVoter) this.becomeFollower();
  }

  forgetLeader(): void {
    this.leader = undefined;
    this.forwardedReads.clear();
  }

  halt(): void {
    this.becomeFollower();
    this.outbox = [];
    this.isHalted = true;
  }

  private trackMembers(): void {
    const known = new Map(this.progress);
    const next = logIndex(this.log.lastIndex + 1);
    this.progress.clear();
    for (const id of membersOf(this.configuration))
      this.progress.set(id, known.get(id) ?? new Progress(next, this.config.inflightAppendsMax));
  }

  private reset(newTerm: Term): void {
    invariant(newTerm >= this.term, 'the term never decreases');
    if (newTerm > this.term) this.vote = undefined;
    this.term = newTerm;
    this.forgetLeader();
    this.electionElapsed = 0;
    this.heartbeatElapsed = 0;
    this.transferee = undefined;
    this.votes.clear();
    this.progress.clear();
    const { electionTicks, random, pendingReadsMax } = this.config;
    this.electionTimeout = electionTicks + Math.floor(random() * electionTicks);
    this.reads = new ReadRounds(pendingReadsMax);
  }
}

function assertRaftConfig(config: RaftConfig): void {
  invariant(Number.isSafeInteger(config.id) && config.id >= 1, 'a raft id is a whole number from 1');
  invariant(config.heartbeatTicks >= 1, 'a heartbeat takes at least one tick');
  invariant(config.electionTicks > config.heartbeatTicks, 'heartbeats are more frequent than elections');
  const limits = [config.appendBytesMax, config.inflightAppendsMax, config.uncommittedBytesMax, config.pendingReadsMax];
  invariant(Math.min(...limits) >= 1, 'every limit lets something through');
}
