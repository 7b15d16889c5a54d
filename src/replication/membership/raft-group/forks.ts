/**
 * Detects that the metadata log has forked (rule forks-are-noticed): a majority of the voters was put back from copies
 * of their data folders, and has committed other entries than those that the remaining nodes have. Raft rules that out,
 * and so does not look for it: the nodes would keep different states, or overwrite each other's.
 *
 * Each Raft message says which entry its sender has last committed. Index and term name that entry even across a fork,
 * because a process skips terms before its first campaign ({@link skippedTermsAt}). {@link TermHistory} knows the terms
 * of compacted entries.
 */

import { z } from 'zod';
import { logIndex, type NodeId, term } from '../../../core/ids.ts';
import type { RaftMessage } from '../../../core/raft/message.ts';
import type { RaftNode } from '../../../core/raft/raft-node.ts';
import type { RaftId } from '../../../core/raft/types.ts';
import type { Logger } from '../../../platform/contracts/ports.ts';
import type { RaftIds } from './raft-ids.ts';
import type { TermHistory } from './term-history.ts';

const SKIPPED_TERMS_MAX = 2 ** 16;

/** Differs between two starts from one folder, except in one of {@link SKIPPED_TERMS_MAX} cases. */
export const skippedTermsAt = (wallMs: number): number => Math.abs(Math.floor(wallMs)) % SKIPPED_TERMS_MAX;

const natural = z.int().min(0);
/** The index and term of the sender's last committed entry; its current term; whether it has found a fork. */
const positionSchema = z.tuple([natural.transform(logIndex), natural.transform(term), natural, z.boolean()]);
const withPosition = z.object({ position: positionSchema });

type Position = z.infer<typeof positionSchema>;

const FORKED =
  'the metadata log of a peer has another history than that of this node: data folders were put back from copies';

export class Forks {
  /** The Raft ids under which a node has another history. It gets a new id when it rejoins. */
  private readonly forked = new Map<NodeId, readonly RaftId[]>();

  constructor(
    private readonly raft: Pick<RaftNode, 'status' | 'termAt'>,
    private readonly ids: Pick<RaftIds, 'idOf'>,
    private readonly terms: Pick<TermHistory, 'excludes'>,
    private readonly logger: Logger,
  ) {}

  get nodes(): readonly NodeId[] {
    return [...this.forked.keys()].filter((node) => this.isForked(node, this.ids.idOf(node)));
  }

  /** For a message to this node and id. */
  position(node: NodeId, id: RaftId): Position {
    const { commit, term: current } = this.raft.status();
    return [commit, this.raft.termAt(commit) ?? term(0), current, this.isForked(node, id)];
  }

  /** Whether the sender has another history, so that Raft must not see its message. `packet`: that as it was sent. */
  check(node: NodeId, { from }: RaftMessage, packet: unknown): boolean {
    if (this.isForked(node, from)) return true;
    const position = withPosition.safeParse(packet).data?.position;
    if (position === undefined || !this.contradicts(position)) return false;
    // The two ids differ if only one of the histories has readmitted the node.
    this.forked.set(node, [from, this.ids.idOf(node) ?? from]);
    this.logger.warn({ peer: node, action: forkAdvice(node) }, FORKED);
    return true;
  }

  private isForked(node: NodeId, id: RaftId | undefined): boolean {
    return id !== undefined && this.forked.get(node)?.includes(id) === true;
  }

  private contradicts([index, entryTerm, senderTerm, hasFoundFork]: Position): boolean {
    const { commit, lastIndex, role, term: current } = this.raft.status();
    // With an empty log, this node has rejoined already, and the message is for its former id.
    if (hasFoundFork) return commit > 0;
    if (this.terms.excludes({ index, term: entryTerm })) return true;
    // A leader has all entries that were committed up to its term (Raft 5.4).
    const known = role === 'leader' && senderTerm <= current ? Number.POSITIVE_INFINITY : commit;
    return index <= known && (index > lastIndex || (this.raft.termAt(index) ?? entryTerm) !== entryTerm);
  }
}

/** Only a leader sends these. */
export const isFromLeader = ({ kind }: RaftMessage): boolean =>
  kind === 'heartbeat' || kind === 'append' || kind === 'snapshot';

const forkAdvice = (node: NodeId): string =>
  `Start all members: a side without a leader then rejoins the other by itself. If neither this node nor ${node} gets a leader, or both have one, stop all nodes, and run \`quorate recover --data FOLDER\` on the folder with the latest Raft log`;
