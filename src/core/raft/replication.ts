/**
 * Log replication (Raft 5.3) and linearizable reads (dissertation 6.4), as the leader and its followers do them.
 *
 * Each append names the entry before it, and a follower accepts it only if it has that entry. So its log then equals
 * the leader's up to the end of the append. After a rejection, the leader goes back until the logs match, and
 * overwrites the rest. {@link Progress} tracks that for each follower, and {@link advanceCommit} counts the copies.
 */
import { type LogIndex, logIndex } from '../ids.ts';
import { invariant } from '../invariant.ts';
import type { MessageOf } from './message.ts';
import type { Progress } from './progress.ts';
import { reachedByQuorum } from './quorum.ts';
import type { RaftState } from './raft-state.ts';
import type { PendingRead } from './read-rounds.ts';
import { proceedWithTransfer } from './transfer.ts';
import type { RaftId } from './types.ts';

/** Appends the empty entry that begins a leader's term. It commits what earlier terms have left (Raft 5.4.2). */
export function beginTerm(raft: RaftState): void {
  raft.log.appendOwn(raft.term, new Uint8Array(0));
  broadcastAppend(raft);
}

/**
 * Appends a proposal at the leader. Returns undefined if too much is uncommitted (rule bounded-replication), or another
 * node is to lead.
 */
export function appendProposal(raft: RaftState, data: Uint8Array): LogIndex | undefined {
  if (raft.transferee !== undefined) return undefined;
  const { uncommittedBytes } = raft.log;
  // If nothing else is uncommitted any size is allowed: otherwise a proposal above the limit could never be made.
  if (uncommittedBytes > 0 && uncommittedBytes + data.length > raft.config.uncommittedBytesMax) return undefined;
  const index = raft.log.appendOwn(raft.term, data);
  broadcastAppend(raft);
  return index;
}

export function broadcastAppend(raft: RaftState): void {
  for (const [id, progress] of followers(raft)) sendAppend(raft, id, progress);
}

/** Sends the next append, or the snapshot if the entries are compacted. Returns whether anything was sent. */
function sendAppend(raft: RaftState, to: RaftId, progress: Progress): boolean {
  if (progress.isPaused) return false;
  const previousIndex = logIndex(progress.next - 1);
  const previousTerm = raft.log.termAt(previousIndex);
  if (previousTerm === undefined) return sendSnapshot(raft, to, progress);

  // When the window is full, an empty append may still leave after each heartbeat reply. If every append in the window
  // was lost, only its rejection reveals that.
  const entries = progress.isInflightFull ? [] : raft.log.entriesFrom(progress.next, raft.config.appendBytesMax);
  const commit = raft.log.committed;
  raft.send(to, { kind: 'append', previousIndex, previousTerm, entries, commit });
  progress.sentAppend(entries.length, commit);
  return true;
}

function sendSnapshot(raft: RaftState, to: RaftId, progress: Progress): boolean {
  // A snapshot is large, so none is sent to a member that may be down. Its next heartbeat reply causes a new attempt.
  if (!progress.recentlyActive) return false;
  raft.send(to, { kind: 'snapshot', snapshot: raft.log.snapshot });
  progress.becomeSnapshot(raft.log.snapshot.index);
  return true;
}

/** Lets each follower commit only what it has acknowledged: its later entries may conflict with the leader's. */
export function broadcastHeartbeat(raft: RaftState): void {
  for (const [id, progress] of followers(raft)) {
    const commit = logIndex(Math.min(progress.match, raft.log.committed));
    raft.send(id, { kind: 'heartbeat', commit, round: raft.reads.round });
    progress.sentCommit = commit;
  }
}

function followers(raft: RaftState): readonly (readonly [RaftId, Progress])[] {
  return [...raft.progress].filter(([id]) => id !== raft.id);
}

/** Any message from this term's leader ends a campaign: a term has at most one leader (Raft 5.2). */
export function followLeader(raft: RaftState, leader: RaftId): void {
  invariant(raft.leader === undefined || raft.leader === leader, 'a term has one leader');
  if (raft.role !== 'follower') raft.becomeFollower();
  raft.leader = leader;
  raft.electionElapsed = 0;
}

export function handleAppend(raft: RaftState, message: MessageOf<'append'>): void {
  const { log } = raft;
  const { from, previousIndex, previousTerm, entries, commit } = message;
  if (previousIndex < log.committed) {
    raft.send(from, { kind: 'append-accepted', index: log.committed });
    return;
  }
  const matched = log.appendAfter({ index: previousIndex, term: previousTerm }, entries);
  if (matched === undefined) {
    const known = logIndex(Math.min(previousIndex, log.lastIndex));
    const { index: hintIndex, term: hintTerm } = log.findConflictByTerm(known, previousTerm);
    raft.send(from, { kind: 'append-rejected', rejectedIndex: previousIndex, hintIndex, hintTerm });
    return;
  }
  // Entries after the matched ones may come from another leader, so they are not committed.
  log.commitTo(logIndex(Math.min(commit, matched)));
  raft.send(from, { kind: 'append-accepted', index: matched });
}

/**
 * The leader's commit index here covers only entries that this node has acknowledged. If the log is shorter, the disk
 * has lost entries, and this node cannot keep any of its promises (rule new-id-after-loss).
 */
export function handleHeartbeat(raft: RaftState, { from, commit, round }: MessageOf<'heartbeat'>): void {
  if (commit > raft.log.lastIndex) {
    raft.halt();
    return;
  }
  raft.log.commitTo(commit);
  raft.send(from, { kind: 'heartbeat-reply', round });
}

/** Replaces the log with the snapshot, unless the log already has the snapshot's last entry. */
export function handleSnapshot(raft: RaftState, { from, snapshot }: MessageOf<'snapshot'>): void {
  const { log } = raft;
  if (log.termAt(snapshot.index) === snapshot.term) {
    log.commitTo(snapshot.index);
  } else if (snapshot.index > log.committed) {
    log.restore(snapshot);
    raft.reconfigure(snapshot.configuration);
  }
  raft.send(from, { kind: 'append-accepted', index: log.committed });
}

export function handleAccepted(raft: RaftState, { from, index }: MessageOf<'append-accepted'>): void {
  const progress = heardFrom(raft, from);
  if (progress === undefined || index > raft.log.lastIndex) return;
  const isNew = progress.accepted(index);
  if (!isNew && !(progress.state === 'probe' && progress.match === index)) return;
  const hasCaughtUp = progress.match + 1 >= raft.log.firstIndex;
  if (progress.state === 'probe' || (progress.state === 'snapshot' && hasCaughtUp)) progress.becomeReplicate();
  if (advanceCommit(raft)) broadcastAppend(raft);
  else if (progress.lacksCommit(raft.log.committed)) sendAppend(raft, from, progress);
  while (!progress.isInflightFull && progress.next <= raft.log.lastIndex && sendAppend(raft, from, progress));
  proceedWithTransfer(raft, from);
}

/**
 * Finds the next index where the logs may match. The follower has skipped its terms above the leader's, and the leader
 * skips its own above the follower's, so the search takes one round trip for each term that differs (rule
 * fast-log-repair).
 */
export function handleRejected(raft: RaftState, message: MessageOf<'append-rejected'>): void {
  const { from, rejectedIndex, hintIndex, hintTerm } = message;
  const progress = heardFrom(raft, from);
  if (progress === undefined || hintIndex > raft.log.lastIndex) return;
  const hint = hintTerm > 0 ? raft.log.findConflictByTerm(hintIndex, hintTerm).index : hintIndex;
  if (progress.rejected(rejectedIndex, hint)) sendAppend(raft, from, progress);
}

export function handleHeartbeatReply(raft: RaftState, { from, round }: MessageOf<'heartbeat-reply'>): void {
  const progress = heardFrom(raft, from);
  if (progress === undefined) return;
  progress.resume();
  if (progress.match < raft.log.lastIndex || progress.state === 'probe') sendAppend(raft, from, progress);
  proceedWithTransfer(raft, from);
  raft.reads.ack(from, round);
  releaseReads(raft);
}

/** The sender's progress, marked as active. Undefined if this node does not lead or the sender is not a member. */
function heardFrom(raft: RaftState, id: RaftId): Progress | undefined {
  const progress = raft.progress.get(id);
  if (progress === undefined) return undefined;
  progress.recentlyActive = true;
  progress.silentTicks = 0;
  return progress;
}

/**
 * Must follow the flush of the leader's own entries, which count towards the quorum only then (rule
 * persist-before-send).
 */
export function acknowledgeOwn(raft: RaftState): void {
  const own = raft.progress.get(raft.id);
  if (own?.accepted(raft.log.persisted) && advanceCommit(raft)) broadcastAppend(raft);
}

/**
 * Commits what a quorum has on disk. Returns whether the commit index advanced. Only entries of the leader's own term
 * are committed by counting (rule commit-own-term). One of an earlier term may be on a majority and still be replaced
 * by a leader that never had it (Raft, figure 8). It is committed together with a later entry.
 */
export function advanceCommit(raft: RaftState): boolean {
  const matched = reachedByQuorum(raft.configuration, (id) => raft.progress.get(id)?.match ?? 0);
  if (matched <= raft.log.committed) return false;
  invariant(matched <= raft.log.lastIndex, 'no follower has more of the leader\u2019s log than the leader');
  const index = logIndex(matched);
  if (raft.log.termAt(index) !== raft.term) return false;
  raft.log.commitTo(index);
  for (const read of raft.reads.takePostponed()) beginRead(raft, read);
  return true;
}

/** Accepts a read at the leader. Returns false if too many are waiting. */
export function handleReadIndex(raft: RaftState, read: PendingRead): boolean {
  if (raft.reads.isFull) return false;
  if (raft.hasCommittedInTerm) beginRead(raft, read);
  else raft.reads.postpone(read);
  return true;
}

function beginRead(raft: RaftState, read: PendingRead): void {
  raft.reads.begin(read, raft.log.committed);
  broadcastHeartbeat(raft);
  releaseReads(raft);
}

function releaseReads(raft: RaftState): void {
  for (const read of raft.reads.takeConfirmed(raft.configuration, raft.id)) {
    if (read.from === raft.id) raft.confirmedReads.push(read);
    else raft.send(read.from, { kind: 'read-index-reply', token: read.token, index: read.index });
  }
}

export function handleReadIndexReply(raft: RaftState, { token, index }: MessageOf<'read-index-reply'>): void {
  // A second reply, or one for a read that was forgotten with its leader, is ignored.
  if (raft.forwardedReads.delete(token)) raft.confirmedReads.push({ from: raft.id, token, index });
}
