/**
 * Leader election (Raft 5.2). A follower that has heard from no leader for its election timeout first asks whether it
 * could win (pre-vote, dissertation 9.6). Only if a majority says yes does it begin a new term and ask for real votes.
 * So a node that is cut off never raises its term, and cannot unseat the leader when it returns.
 */
import { term } from '../ids.ts';
import type { MessageOf } from './message.ts';
import { voteOfQuorum, votersOf } from './quorum.ts';
import type { RaftState } from './raft-state.ts';
import { beginTerm, broadcastHeartbeat } from './replication.ts';
import type { RaftId } from './types.ts';

export function tick(raft: RaftState): void {
  raft.electionElapsed++;
  if (raft.role === 'leader') tickLeader(raft);
  else if (raft.isElectionDue && raft.isPromotable) campaign(raft);
  // A node that may not campaign must still stop forwarding requests to a dead leader.
  else if (raft.isElectionDue) raft.forgetLeader();
}

function tickLeader(raft: RaftState): void {
  for (const [id, progress] of raft.progress) if (id !== raft.id) progress.silentTicks++;
  if (raft.electionElapsed >= raft.config.electionTicks) {
    raft.electionElapsed = 0;
    raft.transferee = undefined;
    if (!checkQuorum(raft)) {
      raft.becomeFollower();
      return;
    }
  }
  if (++raft.heartbeatElapsed < raft.config.heartbeatTicks) return;
  raft.heartbeatElapsed = 0;
  broadcastHeartbeat(raft);
}

/** Whether a quorum, the leader included, was active since the last check (rule stable-leader). */
function checkQuorum(raft: RaftState): boolean {
  const isActive = (id: RaftId): boolean => id === raft.id || raft.progress.get(id)?.recentlyActive === true;
  const result = voteOfQuorum(raft.configuration, isActive);
  for (const progress of raft.progress.values()) {
    progress.recentlyActive = false;
    progress.timeoutPassed();
  }
  return result === 'won';
}

/** Asks for pre-votes. Does nothing at a leader, or if this node may not lead. */
export function campaign(raft: RaftState): void {
  if (raft.role === 'leader' || !raft.isPromotable) return;
  raft.becomePreCandidate();
  requestVotes(raft, 'pre-vote');
  // A pre-vote promises nothing, so this node's own counts before anything is on disk.
  countVote(raft, raft.id, true);
}

/**
 * Campaigns because the leader hands over to this node. It skips the pre-vote, which would fail: the others still hear
 * from that leader.
 */
export function handleTimeoutNow(raft: RaftState): void {
  if (raft.role === 'leader' || !raft.isPromotable) return;
  raft.becomePreCandidate();
  raft.becomeCandidate();
  requestVotes(raft, 'vote', { isTransfer: true });
}

function requestVotes(raft: RaftState, kind: 'vote' | 'pre-vote', { isTransfer = false } = {}): void {
  const electionTerm = kind === 'pre-vote' ? term(raft.term + 1) : raft.term;
  const { lastIndex, lastTerm } = raft.log;
  for (const id of votersOf(raft.configuration)) {
    if (id !== raft.id) raft.send(id, { kind, lastIndex, lastTerm, isTransfer }, electionTerm);
  }
}

/**
 * Grants a vote if it is free and the candidate's log is at least as up to date (Raft 5.4.1). This node need not be a
 * voter in its own configuration: the candidate may know a later one (rule vote-by-log).
 */
export function handleVoteRequest(raft: RaftState, message: MessageOf<'vote' | 'pre-vote'>): void {
  const isPreVote = message.kind === 'pre-vote';
  const kind = isPreVote ? 'pre-vote-reply' : 'vote-reply';
  const isFree = raft.vote === undefined && raft.leader === undefined;
  const mayVote = raft.vote === message.from || isFree || (isPreVote && message.term > raft.term);
  const granted = mayVote && raft.log.isUpToDate({ index: message.lastIndex, term: message.lastTerm });
  if (granted && !isPreVote) raft.castVote(message.from);
  // A pre-vote is granted for the candidate's next term. A rejection carries this node's own, so that the candidate
  // learns it.
  raft.send(message.from, { kind, granted }, granted ? message.term : raft.term);
}

export function handleVoteReply(raft: RaftState, message: MessageOf<'vote-reply' | 'pre-vote-reply'>): void {
  const awaitedBy = message.kind === 'vote-reply' ? 'candidate' : 'pre-candidate';
  if (raft.role === awaitedBy) countVote(raft, message.from, message.granted);
}

/** Must follow the flush of the candidate's own vote, which counts only then (rule persist-before-send). */
export function countOwnVote(raft: RaftState): void {
  if (raft.role === 'candidate') countVote(raft, raft.id, true);
}

/** Only the first reply of each voter counts. */
function countVote(raft: RaftState, from: RaftId, granted: boolean): void {
  if (!raft.votes.has(from)) raft.votes.set(from, granted);
  const result = voteOfQuorum(raft.configuration, (id) => raft.votes.get(id));
  if (result === 'lost') raft.becomeFollower();
  if (result !== 'won') return;
  if (raft.role === 'pre-candidate') {
    raft.becomeCandidate();
    requestVotes(raft, 'vote');
  } else {
    raft.becomeLeader();
    beginTerm(raft);
  }
}
