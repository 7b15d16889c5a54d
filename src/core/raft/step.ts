import { unreachable } from '../invariant.ts';
import { handleTimeoutNow, handleVoteReply, handleVoteRequest } from './election.ts';
import type { RaftMessage } from './message.ts';
import type { RaftState } from './raft-state.ts';
import {
  appendProposal,
  followLeader,
  handleAccepted,
  handleAppend,
  handleHeartbeat,
  handleHeartbeatReply,
  handleReadIndex,
  handleReadIndexReply,
  handleRejected,
  handleSnapshot,
} from './replication.ts';

/**
 * Handles one message: first its term (Raft 5.1), then its contents. Messages to another Raft id are dropped (rule
 * new-id-after-loss). Requests get a reply even if the sender is not a member here, since it may know a later
 * configuration. Replies count only from members.
 */
export function step(raft: RaftState, message: RaftMessage): void {
  if (raft.isHalted || message.to !== raft.id || message.from === raft.id) return;
  if (message.term < raft.term) handleStale(raft, message);
  else if (message.term === raft.term || enterTerm(raft, message)) dispatch(raft, message);
}

/** Handles a later term. Returns false if the message is to be ignored. */
function enterTerm(raft: RaftState, message: RaftMessage): boolean {
  const { kind } = message;
  // A node that hears from a leader ignores candidates, except in a transfer. So a partitioned node cannot disrupt the
  // group (rule stable-leader).
  if ((kind === 'vote' || kind === 'pre-vote') && raft.hasLiveLeader && !message.isTransfer) return false;
  // The term of a pre-vote has not begun yet.
  const isProspective = kind === 'pre-vote' || (kind === 'pre-vote-reply' && message.granted);
  if (!isProspective) raft.becomeFollower(message.term);
  return true;
}

/**
 * Tells a leader or pre-candidate of an earlier term about this node's later one. In plain Raft, this node's next
 * election would do that. But with pre-votes it begins none while the others have a leader, and it ignores that
 * leader's messages as stale: it could never rejoin the group.
 */
function handleStale(raft: RaftState, { from, kind }: RaftMessage): void {
  if (kind === 'append' || kind === 'heartbeat' || kind === 'snapshot') raft.send(from, { kind: 'stale-term' });
  if (kind === 'pre-vote') raft.send(from, { kind: 'pre-vote-reply', granted: false });
}

function dispatch(raft: RaftState, message: RaftMessage): void {
  switch (message.kind) {
    case 'vote':
    case 'pre-vote':
      return handleVoteRequest(raft, message);
    case 'vote-reply':
    case 'pre-vote-reply':
      return handleVoteReply(raft, message);
    case 'append':
      followLeader(raft, message.from);
      return handleAppend(raft, message);
    case 'heartbeat':
      followLeader(raft, message.from);
      return handleHeartbeat(raft, message);
    case 'snapshot':
      followLeader(raft, message.from);
      return handleSnapshot(raft, message);
    case 'append-accepted':
      return handleAccepted(raft, message);
    case 'append-rejected':
      return handleRejected(raft, message);
    case 'heartbeat-reply':
      return handleHeartbeatReply(raft, message);
    case 'read-index-reply':
      return handleReadIndexReply(raft, message);
    // Forwarded requests are not forwarded again.
    case 'propose':
      if (raft.role === 'leader') appendProposal(raft, message.data);
      return;
    case 'read-index':
      if (raft.role === 'leader') handleReadIndex(raft, { from: message.from, token: message.token });
      return;
    case 'timeout-now':
      return handleTimeoutNow(raft);
    case 'stale-term':
      return;
    default:
      unreachable(message);
  }
}
