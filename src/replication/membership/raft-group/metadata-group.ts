import type { ByteReader } from '../../../core/bytes.ts';
import type { Timestamp } from '../../../core/causality/timestamp.ts';
import { applyCommand } from '../../../core/cluster/apply-command.ts';
import type { ClusterState, CommandResult } from '../../../core/cluster/cluster-state.ts';
import type { Command } from '../../../core/cluster/command.ts';
import { secondsOf } from '../../../core/cluster/incarnations.ts';
import { membersBefore } from '../../../core/cluster/member-status.ts';
import { type LogIndex, type NodeId, nodeId } from '../../../core/ids.ts';
import { invariant } from '../../../core/invariant.ts';
import { parseRaftMessage, type RaftMessage } from '../../../core/raft/message.ts';
import { RaftNode } from '../../../core/raft/raft-node.ts';
import type { Entry, RaftId, Snapshot, StoredState } from '../../../core/raft/types.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import type { Clock, Random, Store } from '../../../platform/contracts/ports.ts';
import { pack } from '../../../platform/encoding/message-pack.ts';
import type { Calls } from '../../../platform/rpc/calls.ts';
import { defineMethod } from '../../../platform/rpc/method.ts';
import { ConversionGate } from '../conversion-gate.ts';
import type { LostFolders } from '../joining/lost-folders.ts';
import { decodeCommand, encodeCommand, encodeState, readableFrom, unpackOrFail } from './command-codec.ts';
import { Forks, isFromLeader, skippedTermsAt } from './forks.ts';
import { ProposalQueue, ReadIndexWaiters } from './group-callers.ts';
import { ELECTION_TICKS, Leadership, type LeadershipDeps } from './leadership.ts';
import { RaftIds } from './raft-ids.ts';
import {
  commandIn,
  type KnownStart,
  METADATA_LOG,
  type MetadataLogLimits,
  type RaftStorage,
  snapshotState,
  stateAfter,
} from './raft-storage.ts';
import { RaftTicks, TICKS_PER_HEARTBEAT } from './raft-ticks.ts';
import { TermHistory } from './term-history.ts';

export const RAFT = defineMethod('raft', 2);

export interface MetadataGroupOptions extends LeadershipDeps {
  readonly self: NodeId;
  /** The members by Raft id, as far as this node knows them before it has the cluster state. */
  readonly nodes: ReadonlyMap<RaftId, NodeId>;
  readonly calls: Calls;
  readonly store: Store;
  readonly storage: RaftStorage;
  readonly clock: Clock;
  readonly random: Random;
  /** Called with new states, in order. Of those that are applied together, only with the last. */
  readonly onState: (state: ClusterState) => void;
  readonly onFatal: (error: Error) => void;
  /**
   * Called after the group has stopped because its log lacks acknowledged entries: it needs a new Raft id (rule
   * new-id-after-loss).
   */
  readonly onLostLog: () => void;
  /** Called after the group has stopped because its log belongs to a history that the majority has lost. */
  readonly onLostHistory: () => void;
  /** The time by most clocks. */
  readonly nowMs: () => number;
  readonly metadataLog?: MetadataLogLimits | undefined;
  readonly lostFolders: LostFolders;
  /** When a change of a bucket takes effect if it is made now. */
  readonly effectiveAt: () => Timestamp;
}

/**
 * For this many ticks after its start, the first voter campaigns without an election timeout, so that a cluster starts
 * quickly. If there is a leader already, the pre-vote fails, and does no harm.
 */
const EAGER_TICKS = 20;

/**
 * The metadata group on one node: a Raft server whose log holds commands, and whose state machine is the cluster state.
 *
 * A change begins in {@link propose}, and Raft carries it to the leader and into all logs. {@link drain} carries out
 * what the Raft machine asks for: it writes and flushes, only then sends (rule persist-before-send), and passes
 * committed entries to `applyCommand`. When the proposer applies its own command, its caller gets the result. Until
 * then, the proposal is retried.
 */
export class MetadataGroup {
  private readonly raft: RaftNode;
  private state: ClusterState | undefined;
  /** The latest that {@link MetadataGroupOptions.onState} was called with. */
  private published: ClusterState | undefined;
  private appliedIndex: LogIndex;
  private compactedIndex: LogIndex;
  private readonly proposals: ProposalQueue;
  private readonly raftIds: RaftIds;
  private readonly reads: ReadIndexWaiters;
  private readonly leadership: Leadership;
  private readonly forks: Forks;
  private readonly terms: TermHistory;
  private conversions = new ConversionGate();
  private ticks = 0;
  readonly time: RaftTicks;
  private isPumping = false;
  isStopped = false;

  constructor(
    private readonly options: MetadataGroupOptions,
    self: RaftId,
    stored: StoredState,
  ) {
    this.proposals = new ProposalQueue(options.clock);
    this.reads = new ReadIndexWaiters(options);
    this.raftIds = new RaftIds(options.nodes);
    this.raft = new RaftNode(
      {
        id: self,
        electionTicks: ELECTION_TICKS,
        heartbeatTicks: TICKS_PER_HEARTBEAT,
        random: () => options.random.next(),
        appendBytesMax: 1024 * 1024,
        inflightAppendsMax: 64,
        uncommittedBytesMax: 16 * 1024 * 1024,
        pendingReadsMax: 1024,
        skippedTerms: skippedTermsAt(options.clock.wallMs()),
      },
      stored,
    );
    this.terms = new TermHistory(options.store, stored.snapshot);
    this.forks = new Forks(this.raft, this.raftIds, this.terms, options.logger);
    this.leadership = new Leadership(this.raft, this.raftIds, options);
    this.state = snapshotState(stored.snapshot);
    this.appliedIndex = stored.snapshot.index;
    this.compactedIndex = stored.snapshot.index;
    this.time = new RaftTicks(options.clock, (ticks) => this.tick(ticks));
    if (this.state !== undefined) this.raftIds.update(this.state, this.appliedIndex);
    this.applyStored();
  }

  get id(): RaftId {
    return this.raft.id;
  }

  get currentState(): ClusterState | undefined {
    return this.state;
  }

  get leader(): NodeId | undefined {
    const { leader } = this.raft;
    return leader === undefined ? undefined : this.raftIds.nodeOf(leader);
  }

  /** Why there is no leader. Undefined while there is one. */
  get whyNoLeader(): string | undefined {
    if (this.raft.leader !== undefined) return undefined;
    const { nodes: forked } = this.forks;
    if (forked.length > 0)
      return `the metadata group has no leader, and the log of ${forked.join(', ')} has another history, since data folders were put back from copies: start all members, and if that does not help, run \`quorate recover\``;
    const lost = this.lostVoters;
    return lost.length === 0
      ? `the metadata group has no leader: a majority of ${this.voters.join(', ')} must be up and reach each other`
      : `${this.options.lostFolders.describe(lost)}, and without their data the metadata group has no majority`;
  }

  /** The voters that have lost their data folders, if the others are not a majority: then there will be no leader. */
  get lostVoters(): readonly NodeId[] {
    if (this.raft.leader !== undefined) return [];
    const { voters } = this;
    const lost = voters.filter((id) => this.options.lostFolders.has(id));
    return voters.length - lost.length > voters.length / 2 ? [] : lost;
  }

  get voters(): readonly NodeId[] {
    return this.raft.status().configuration.voters.map((id) => this.raftIds.nodeOf(id) ?? nodeId(`node ${id}`));
  }

  get metrics() {
    const { term, commit, role } = this.raft.status();
    return { term, commit, applied: this.appliedIndex, isLeader: role === 'leader' };
  }

  start(): void {
    this.publish();
    this.time.start();
    this.pump();
    // The only voter of a new cluster waits for nobody: one step elects it, and the next creates the cluster.
    if (this.state === undefined && this.voters.length === 1) for (let step = 0; step < 2; step++) this.tick(0);
  }

  /** Fails all waiting callers. Nothing is sent or applied any more. */
  stop(): void {
    this.isStopped = true;
    this.time.stop();
    this.proposals.stop();
    this.reads.stop();
  }

  /** Tells Raft that messages to the node may be lost. It would otherwise wait for the reply to a lost snapshot. */
  disconnected(node: NodeId): void {
    const id = this.raftIds.idOf(node);
    if (id === undefined) return;
    this.raft.reportLostSnapshot(id);
    this.raft.reportUnreachable(id);
  }

  /** A Raft message from another node. Errors: DecodeError. */
  received(from: NodeId, body: ByteReader): void {
    const packet = unpackOrFail(body.rest());
    const message = parseRaftMessage(packet);
    if (this.isStopped) return;
    if (this.forks.check(from, message, packet)) return this.onFork(message);
    if (!this.raftIds.accepts(from, message.from)) return;
    // Drops a proposal that some member's release cannot read: once committed, it would stop that member.
    if (message.kind === 'propose' && this.membersTooOld(decodeCommand(message.data)).length > 0) return;
    this.raft.step(message.kind === 'propose' ? { ...message, data: this.admitted(message.data) } : message);
    this.pump();
  }

  /** A history that has a leader has a majority. The other one gives way. */
  private onFork(message: RaftMessage): void {
    if (!isFromLeader(message) || this.raft.leader !== undefined) return;
    this.stop();
    this.options.onLostHistory();
  }

  /** Errors: conflict if a member cannot read the command; no-leader on a timeout (it may still be applied). */
  propose(command: Command, timeoutMs: number): Promise<CommandResult> {
    if (this.isStopped) return Promise.reject(new StoreError('no-leader', 'this node is stopping'));
    const without = this.membersTooOld(command);
    if (without.length > 0) {
      const detail = `this needs all members to run the release of ${this.options.self}: start ${without.join(', ')} with it first`;
      return Promise.reject(new StoreError('conflict', detail, { retryable: false }));
    }
    const result = this.proposals.add(command, timeoutMs);
    this.proposeDue();
    this.pump();
    return result;
  }

  /** Linearizable read (rule no-leases): waits until all that is committed now is applied. False: no leader in time. */
  refresh(timeoutMs: number): Promise<boolean> {
    if (this.isStopped) return Promise.resolve(false);
    return this.reads.begin((token) => {
      const { kind } = this.raft.readIndex(token);
      this.pump();
      return kind !== 'refused';
    }, timeoutMs);
  }

  /** Returns whether a transfer to another voter, or one of `among`, is in progress. Proposals wait for its end. */
  transferLeadership(among?: readonly RaftId[]): boolean {
    if (this.isStopped) return false;
    const isUnderWay = this.leadership.transferLeadership(among);
    this.pump();
    return isUnderWay;
  }

  private membersTooOld(command: Command): readonly NodeId[] {
    return this.state === undefined ? [] : membersBefore(this.state, readableFrom(command));
  }

  private tick(ticks: number): 'idle' | 'busy' {
    for (let tick = 0; tick < ticks; tick++) this.raft.tick();
    this.ticks += ticks;
    const { leader, configuration, id, role, isHalted, electionElapsed } = this.raft.status();
    if (isHalted) {
      this.stop();
      this.options.onLostLog();
      return 'idle';
    }
    if (leader === undefined && this.ticks <= EAGER_TICKS && id === Math.min(...configuration.voters))
      this.raft.campaign();
    if (role === 'leader') this.leadership.lead(this.state);
    this.proposals.expire(this.whyNoLeader ?? 'the metadata group did not answer in time');
    this.proposeDue();
    this.pump();
    const isHeard = role === 'leader' || electionElapsed <= TICKS_PER_HEARTBEAT;
    return leader !== undefined && isHeard && this.state !== undefined && this.proposals.isEmpty ? 'idle' : 'busy';
  }

  /** The node's latest start in this log, committed or not: after a full restart no node knows the commit index. */
  latestStart(node: NodeId): KnownStart | undefined {
    const member = stateAfter(this.state, this.raft.unapplied())?.members.find(({ id }) => id === node);
    if (member === undefined) return undefined;
    return { number: member.number, start: member.starts.at(-1) ?? '', grant: member.grant, raft: member.raft };
  }

  private proposeDue(): void {
    this.proposals.proposeDue((bytes) => this.raft.propose(this.admitted(bytes)).kind !== 'refused');
  }

  /** The entry to append for a proposal. The leader adds its time to incarnations and to changes of buckets. */
  private admitted(proposal: Uint8Array): Uint8Array {
    const command = this.raft.leader === this.id ? decodeCommand(proposal) : undefined;
    if (command?.kind === 'grant') return encodeCommand({ ...command, time: secondsOf(this.options.nowMs()) });
    if (command?.kind !== 'bucket') return proposal;
    // The proposal may have been delayed, and until now, replicas may have dropped versions because a fresh read showed
    // them the old properties (rule drop-on-proof). So the change must not take effect at an earlier time.
    const stamp = Math.max(command.stamp, this.options.effectiveAt()) as Timestamp;
    return encodeCommand(this.conversions.admit({ ...command, stamp }, this.state, this.raft.unapplied()));
  }

  /**
   * Applies the entries that were known to be committed when the process ended, before the state is used. Published one
   * by one, those states would make the node act on outdated members and owners.
   */
  private applyStored(): void {
    const ready = this.raft.ready();
    if (ready === undefined) return;
    invariant(!ready.mustFlush && ready.messages.length === 0, 'a machine that has just started has only to apply');
    this.raft.advance();
    for (const entry of ready.committed) this.apply(entry);
  }

  private pump(): void {
    if (this.isPumping || this.isStopped) return;
    this.isPumping = true;
    this.drain().catch((error: unknown) => {
      if (!this.isStopped) this.options.onFatal(error instanceof Error ? error : new Error(String(error)));
    });
  }

  /**
   * Processes each Ready, in the order that it prescribes. After an error, `isPumping` stays set for good: a vote or an
   * entry may not be on disk, so no later message may be sent.
   */
  private async drain(): Promise<void> {
    for (let ready = this.raft.ready(); ready !== undefined && !this.isStopped; ready = this.raft.ready()) {
      const sequence = this.options.storage.save(ready);
      if (ready.mustFlush) await this.options.store.durable(sequence, 'flush');
      if (this.isStopped) return;
      this.raft.advance();
      for (const message of ready.messages) this.send(message);
      if (ready.snapshot !== undefined) this.install(ready.snapshot);
      for (const entry of ready.committed) this.apply(entry);
      this.publish();
      this.proposeDue();
      this.reads.confirmed(ready.reads, this.appliedIndex);
      this.compact();
    }
    this.isPumping = false;
  }

  private send(message: RaftMessage): void {
    const to = this.raftIds.nodeOf(message.to);
    // A forwarded proposal expires with its caller's timeout. Otherwise a leader that was paused could append it much
    // later, and undo changes that were made since.
    const withinMs = message.kind === 'propose' ? this.proposals.leftMs : undefined;
    if (to === undefined) return;
    const packet = pack({ ...message, position: this.forks.position(to, message.to) });
    if (this.options.calls.notify(to, RAFT, packet, withinMs)) return;
    if (message.kind === 'snapshot') this.raft.reportLostSnapshot(message.to);
    else this.raft.reportUnreachable(message.to);
  }

  private install(snapshot: Snapshot): void {
    this.options.logger.info({ index: snapshot.index }, 'metadata snapshot installed');
    this.terms.applied(snapshot);
    this.appliedIndex = snapshot.index;
    this.compactedIndex = snapshot.index;
    this.conversions = new ConversionGate();
    this.setState(snapshotState(snapshot));
  }

  private apply(entry: Entry): void {
    const { index } = entry;
    this.terms.applied(entry);
    this.appliedIndex = index;
    const command = commandIn(entry);
    if (command === undefined) return;
    const { state, result } = applyCommand(this.state, command, index);
    if (result.kind === 'refused')
      this.options.logger.debug({ command: command.kind, ...result, index }, 'command refused');
    this.conversions.applied(command, this.state, state);
    this.setState(state);
    this.proposals.applied(command, result);
  }

  private setState(state: ClusterState | undefined): void {
    if (state === this.state) return;
    const before = this.state?.metadata;
    this.state = state;
    if (state === undefined) return;
    this.raftIds.update(state, this.appliedIndex);
    if (state.metadata !== before) this.raft.reconfigure({ ...state.metadata, outgoing: [] });
  }

  private publish(): void {
    if (this.state === undefined || this.state === this.published) return;
    this.published = this.state;
    this.options.onState(this.state);
  }

  private compact(): void {
    const { compactAfter, entriesBehind } = this.options.metadataLog ?? METADATA_LOG;
    if (this.appliedIndex - this.compactedIndex < compactAfter) return;
    const snapshot = this.raft.compact(this.appliedIndex, encodeState(this.state), entriesBehind);
    this.compactedIndex = this.appliedIndex;
    if (snapshot !== undefined) this.options.storage.compact(snapshot, this.raft.status().firstIndex);
  }
}
