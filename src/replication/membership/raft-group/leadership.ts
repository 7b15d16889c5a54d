import type { ClusterState, Member } from '../../../core/cluster/cluster-state.ts';
import type { Command } from '../../../core/cluster/command.ts';
import { nextConfiguration } from '../../../core/cluster/metadata-configuration.ts';
import type { LogIndex, NodeId, Term } from '../../../core/ids.ts';
import type { RaftNode } from '../../../core/raft/raft-node.ts';
import type { RaftId } from '../../../core/raft/types.ts';
import type { Logger } from '../../../platform/contracts/ports.ts';
import { encodeCommand } from './command-codec.ts';
import type { RaftIds } from './raft-ids.ts';

/** The shortest election timeout: 1.2 s, or 0.9 s in an idle group, where three ticks may pass at once. */
export const ELECTION_TICKS = 12;
/**
 * A member that has not replied to the leader for 7 s counts as dead (rule replace-dead-voters). That is longer than a
 * quick restart. A mistake costs two log entries: the member stays a learner, and keeps its partitions.
 */
const DEAD_TICKS = 70;
/**
 * After 1.5 s it counts as unreachable (rule joint-steps-back). Writes that need it are failing by then, and a mistake
 * only delays a move by seconds.
 */
const UNREACHABLE_TICKS = 15;

export interface LeadershipDeps {
  readonly logger: Logger;
  readonly creation: () => Command;
  readonly mayLead: (node: NodeId) => boolean;
}

/**
 * The duties of the metadata group's leader beside Raft: it proposes the creation of the cluster, and later each change
 * of the voters that the members call for. While owners change, it reports the members that it cannot reach. Before it
 * stops or loses its vote, it transfers the leadership, so that nobody has to wait for an election timeout.
 */
export class Leadership {
  private creationTicks = 0;
  /** The term in which this leader tried to transfer the leadership, because it is to lose its vote. */
  private lastTerm: Term | undefined;
  /** The log entry of this node's latest report of unreachable members. */
  private report: { readonly term: Term; readonly index: LogIndex } | undefined;

  constructor(
    private readonly raft: RaftNode,
    private readonly raftIds: RaftIds,
    private readonly deps: LeadershipDeps,
  ) {}

  /** Call it at each tick while this node leads. `state` is undefined while there is no cluster. */
  lead(state: ClusterState | undefined): void {
    if (state === undefined) {
      if (this.creationTicks++ % ELECTION_TICKS === 0) this.raft.propose(encodeCommand(this.deps.creation()));
      return;
    }
    this.reportUnreachable(state);
    this.changeVoters(state);
  }

  /**
   * A member stays in the report until it has replied. To a new leader, no member has been silent for long, so it would
   * otherwise make partitions joint again.
   */
  private reportUnreachable({ members, target, staged, unreachable: before = [] }: ClusterState): void {
    const isChanging = target !== undefined || staged.length > 0;
    if (!isChanging && before.length === 0) return;
    const { id: self, term, applied, followers } = this.raft.status();
    if (this.report?.term === term && this.report.index > applied) return;
    const isUnreachable = ({ number, raft }: Member): boolean => {
      if (raft === self) return false;
      const { recentlyActive = false, silentTicks = 0 } = followers.find(({ id }) => id === raft) ?? {};
      return before.includes(number) ? !recentlyActive : silentTicks >= UNREACHABLE_TICKS;
    };
    const unreachable = isChanging ? members.filter(isUnreachable) : [];
    const numbers = unreachable.map(({ number }) => number);
    if (String(numbers) === String(before)) return;
    const outcome = this.raft.propose(encodeCommand({ kind: 'unreachable', members: numbers }));
    if (outcome.kind !== 'appended') return;
    this.report = outcome;
    this.deps.logger.info({ unreachable: unreachable.map(({ id }) => id) }, 'reporting the unreachable members');
  }

  private changeVoters(state: ClusterState): void {
    const { logger } = this.deps;
    const { id: self, term, commit, followers } = this.raft.status();
    const isCaughtUp = (member: RaftId): boolean =>
      member === self ||
      followers.some(({ id, match, recentlyActive }) => id === member && recentlyActive && match >= commit);
    const isDead = (member: RaftId): boolean =>
      followers.some(({ id, silentTicks }) => id === member && silentTicks >= DEAD_TICKS);
    const to = nextConfiguration(state, isCaughtUp, isDead);
    if (to === undefined) return;
    // This leader is to lose its vote. It tries once in its term to hand over, so that its successor makes the change
    // without an election timeout. If that fails, it makes the change itself, and steps down (rule
    // removed-leader-resigns).
    if (!to.voters.includes(self) && this.lastTerm !== term) {
      this.lastTerm = term;
      if (this.transferLeadership(to.voters)) return;
    }
    const outcome = this.raft.proposeReconfiguration(encodeCommand({ kind: 'reconfigure', from: state.metadata, to }));
    if (outcome.kind !== 'appended') return;
    logger.info(to, 'the metadata group changes');
    const demoted = state.metadata.voters.find((id) => isDead(id) && to.learners.includes(id));
    if (demoted !== undefined)
      logger.warn({ peer: this.raftIds.nodeOf(demoted) }, 'an unreachable member loses its vote');
  }

  /** Transfers the leadership to another of these voters, if this node leads. Returns whether that is in progress. */
  transferLeadership(among = this.raft.status().configuration.voters): boolean {
    const { id, role, transferee, followers } = this.raft.status();
    if (role !== 'leader') return false;
    if (transferee !== undefined) return true;
    const [next] = followers
      .filter((voter) => voter.id !== id && among.includes(voter.id) && this.mayLead(voter.id))
      .sort((a, b) => b.match - a.match);
    if (next === undefined) return false;
    this.deps.logger.info({ to: this.raftIds.nodeOf(next.id) }, 'transferring the leadership of the metadata group');
    this.raft.transferLeadership(next.id);
    return true;
  }

  private mayLead(id: RaftId): boolean {
    const node = this.raftIds.nodeOf(id);
    return node !== undefined && this.deps.mayLead(node);
  }
}
