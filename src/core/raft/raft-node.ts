import type { LogIndex, Term } from '../ids.ts';
import { invariant } from '../invariant.ts';
import { campaign, countOwnVote, tick } from './election.ts';
import { type RaftMessage, READ_TOKEN_LENGTH_MAX } from './message.ts';
import { type RaftConfig, RaftState } from './raft-state.ts';
import type { ConfirmedRead } from './read-rounds.ts';
import { acknowledgeOwn, advanceCommit, appendProposal, broadcastAppend, handleReadIndex } from './replication.ts';
import { step } from './step.ts';
import { transferLeadership } from './transfer.ts';
import type { Configuration, Entry, HardState, RaftId, Snapshot, StoredState } from './types.ts';

/**
 * The driver's next work, in this order. There is one Ready at a time; the machine may be called meanwhile.
 *
 * 1. Write, in one atomic change: `snapshot`, which replaces the stored snapshot and the whole stored log; then
 *    `entries`, which replace the stored log from the index of the first one on; then `hardState`.
 * 2. If `mustFlush`, wait until that is on disk. If this fails, stop for good: the next steps rely on it.
 * 3. Call `advance()`. The node's own vote and its own copy of the entries count only from now on (rule
 *    persist-before-send).
 * 4. Send `messages`, in any order. They promise what step 1 wrote.
 * 5. Apply `snapshot`, then `committed`, to the state machine, in order, before any other call of the machine. The
 *    state after a snapshot and its index must become durable together (rule atomic-snapshot).
 * 6. Serve each of `reads` once everything up to its `index` is applied.
 *
 * The process may crash between any two steps. After a restart, entries may be handed out to be applied again.
 */
export interface Ready {
  readonly hardState: HardState | undefined;
  readonly snapshot: Snapshot | undefined;
  readonly entries: readonly Entry[];
  /** False if only the commit index has changed. That may be lost, since the leader sends it again. */
  readonly mustFlush: boolean;
  readonly messages: readonly RaftMessage[];
  readonly committed: readonly Entry[];
  readonly reads: readonly ConfirmedRead[];
}

export type ProposeResult =
  /** The proposal is committed if an entry of this term is applied at this index. Otherwise it is lost. */
  | { readonly kind: 'appended'; readonly index: LogIndex; readonly term: Term }
  /** The proposal was sent to the leader, but may not arrive. */
  | { readonly kind: 'forwarded'; readonly to: RaftId }
  | RaftRejection;

/** No leader is known, a limit is reached, or leadership is being transferred. Nothing was done, so a retry is safe. */
type RaftRejection = { readonly kind: 'refused'; readonly reason: 'no-leader' | 'dropped' };

/**
 * A Raft server as a pure state machine (Ongaro and Ousterhout 2014; Ongaro's dissertation). It reads no clock and
 * sends nothing: it takes messages, ticks and requests, and lists the effects in {@link Ready}.
 *
 * The servers elect a leader ({@link ./election.ts}), which appends each proposal to its log and copies the log to the
 * others ({@link ./replication.ts}). An entry is committed once a majority has it on disk, and every server applies the
 * committed entries in the same order. {@link ./step.ts} dispatches the messages.
 *
 * The log holds only changes of the cluster state, never keys or values. `MetadataGroup` connects the machine to disk,
 * network and clock.
 */
export class RaftNode {
  private readonly raft: RaftState;
  /** The hard state as of the latest Ready, to tell whether the next one must write it. */
  private hardState: HardState;
  private isReadyOutstanding = false;
  /** The size of the proposals that wait in the outbox to be forwarded to the leader. */
  private forwardedBytes = 0;

  /** `stored` must be on disk already, a {@link foundingState} or {@link joiningState} too. */
  constructor(config: RaftConfig, stored: StoredState) {
    this.raft = new RaftState(config, stored);
    this.hardState = this.raft.hardState;
  }

  get id(): RaftId {
    return this.raft.id;
  }

  get leader(): RaftId | undefined {
    return this.raft.leader;
  }

  /** Takes a message from {@link parseRaftMessage} or from another machine's Ready. */
  step(message: RaftMessage): void {
    step(this.raft, message);
  }

  tick(): void {
    if (!this.raft.isHalted) tick(this.raft);
  }

  campaign(): void {
    if (!this.raft.isHalted) campaign(this.raft);
  }

  /** Returns whether a transfer to `to` is in progress. Proposals are rejected until it ends or times out. */
  transferLeadership(to: RaftId): boolean {
    return transferLeadership(this.raft, to);
  }

  /** Proposes an entry. `data` must not be empty, and must not be changed afterwards. */
  propose(data: Uint8Array): ProposeResult {
    invariant(data.length > 0, 'only a leader\u2019s first entry is empty');
    const { raft } = this;
    if (raft.role === 'leader') return this.append(data);
    if (raft.leader === undefined) return rejected('no-leader');
    // The outbox is emptied only after a flush. Without this limit, proposals would pile up there while the disk is
    // slow.
    const bytes = this.forwardedBytes + data.length;
    if (this.forwardedBytes > 0 && bytes > raft.config.uncommittedBytesMax) return rejected('dropped');
    this.forwardedBytes = bytes;
    raft.send(raft.leader, { kind: 'propose', data });
    return { kind: 'forwarded', to: raft.leader };
  }

  /**
   * Proposes an entry that changes the configuration, at the leader only. Call {@link reconfigure} when it is applied.
   * It may add or remove one voter (dissertation 4.1). Rejected until the previous change is applied and an entry of
   * this leader's term is committed (rule one-voter-at-a-time): an earlier leader may have left a change in the log.
   */
  proposeReconfiguration(data: Uint8Array): ProposeResult {
    const { raft } = this;
    if (raft.role !== 'leader') return rejected('no-leader');
    if (!raft.hasCommittedInTerm || raft.log.applied < raft.lastReconfiguration) return rejected('dropped');
    const result = this.append(data);
    if (result.kind === 'appended') raft.lastReconfiguration = result.index;
    return result;
  }

  /** Must be called when an applied entry has changed the configuration. */
  reconfigure(configuration: Configuration): void {
    const { raft } = this;
    raft.reconfigure(configuration);
    if (raft.role !== 'leader') return;
    // Fewer voters may already be a quorum, and new members need the log.
    advanceCommit(raft);
    broadcastAppend(raft);
  }

  /**
   * Starts a linearizable read (dissertation 6.4). {@link Ready.reads} gives the index to read at. There is no result
   * if the leader changes or a message is lost: after a while, retry with a new token. Tokens must be unique, also
   * across restarts, so that an old reply does not confirm a new read.
   */
  readIndex(token: string): { readonly kind: 'pending' } | RaftRejection {
    invariant(token.length <= READ_TOKEN_LENGTH_MAX, 'a read\u2019s token is short');
    const { raft } = this;
    if (raft.role === 'leader') {
      if (!handleReadIndex(raft, { from: raft.id, token })) return rejected('dropped');
    } else {
      if (raft.leader === undefined) return rejected('no-leader');
      // A read whose message was lost never gets a reply. So the oldest one makes room, or lost reads would use up the
      // limit for as long as this leader stays.
      const [oldest = ''] = raft.forwardedReads;
      if (raft.forwardedReads.size >= raft.config.pendingReadsMax) raft.forwardedReads.delete(oldest);
      raft.forwardedReads.add(token);
      raft.send(raft.leader, { kind: 'read-index', token });
    }
    return { kind: 'pending' };
  }

  /** A message to `id` was not delivered. The leader stops streaming appends to it. */
  reportUnreachable(id: RaftId): void {
    const progress = this.raft.progress.get(id);
    if (progress?.state === 'replicate') progress.becomeProbe();
  }

  /** A snapshot to `id` was not delivered. Otherwise it is resent only after one to two election timeouts. */
  reportLostSnapshot(id: RaftId): void {
    const progress = this.raft.progress.get(id);
    if (progress?.state === 'snapshot') progress.snapshotLost();
  }

  /**
   * Makes `data`, the state machine as of the applied `index`, the snapshot, and drops the log up to there except for
   * the last `keepEntries`. Store the result before you delete entries from disk. Undefined if the current snapshot is
   * as new.
   */
  compact(index: LogIndex, data: Uint8Array, keepEntries = 0): Snapshot | undefined {
    return this.raft.log.compact(index, this.raft.configuration, data, keepEntries);
  }

  /** Undefined if the entry is compacted or does not exist yet. */
  termAt(index: LogIndex): Term | undefined {
    return this.raft.log.termAt(index);
  }

  unapplied(): readonly Entry[] {
    return this.raft.log.unapplied;
  }

  /** Undefined if there is nothing to do, or {@link advance} was not called for the latest Ready. */
  ready(): Ready | undefined {
    const { raft } = this;
    if (this.isReadyOutstanding || raft.isHalted || !this.hasWork()) return undefined;
    const [before, after] = [this.hardState, raft.hardState];
    invariant(after.term >= before.term && after.commit >= before.commit, 'term and commit index never decrease');
    const isPromise = after.term !== before.term || after.vote !== before.vote;
    const { snapshot, entries, committed } = raft.log.takeReady();
    const ready = {
      snapshot,
      entries,
      committed,
      hardState: isPromise || after.commit !== before.commit ? after : undefined,
      mustFlush: isPromise || entries.length > 0 || snapshot !== undefined,
      messages: raft.outbox,
      reads: raft.confirmedReads,
    };
    raft.outbox = [];
    raft.confirmedReads = [];
    this.forwardedBytes = 0;
    this.hardState = after;
    this.isReadyOutstanding = true;
    return ready;
  }

  /** The latest Ready is written and flushed. The caller applies it before it calls the machine again. */
  advance(): void {
    invariant(this.isReadyOutstanding, 'only a Ready that was given out is done');
    const { raft } = this;
    this.isReadyOutstanding = false;
    raft.log.advance();
    if (raft.role === 'leader') acknowledgeOwn(raft);
    const { term, vote } = this.hardState;
    if (term === raft.term && vote === raft.id) countOwnVote(raft);
  }

  /** `followers` lists every member, the leader included. It is empty unless this node leads. */
  status() {
    const { id, role, term, vote, leader, transferee, configuration, isHalted, electionElapsed, log } = this.raft;
    const { committed: commit, applied, firstIndex, lastIndex, uncommittedBytes } = log;
    const followers = [...this.raft.progress].map(([member, progress]) => {
      const { match, next, state, isPaused, inflight, recentlyActive, silentTicks } = progress;
      return { id: member, match, next, state, isPaused, inflight, recentlyActive, silentTicks };
    });
    // One literal: V8 makes a slow object of two that are spread, five times as slow to build.
    // biome-ignore format: a list of names
    return {
      id, role, term, vote, leader, transferee, configuration, isHalted, electionElapsed,
      commit, applied, firstIndex, lastIndex, uncommittedBytes, followers,
    };
  }

  private hasWork(): boolean {
    const { raft } = this;
    const { term, vote, commit } = this.hardState;
    if (raft.outbox.length > 0 || raft.confirmedReads.length > 0 || raft.log.hasWork) return true;
    return raft.term !== term || raft.vote !== vote || raft.log.committed !== commit;
  }

  private append(data: Uint8Array): ProposeResult {
    const index = appendProposal(this.raft, data);
    return index === undefined ? rejected('dropped') : { kind: 'appended', index, term: this.raft.term };
  }
}

const rejected = (reason: RaftRejection['reason']): RaftRejection => ({ kind: 'refused', reason });
