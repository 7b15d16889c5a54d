import { DecodeError } from '../../../core/bytes.ts';
import type { ClusterState } from '../../../core/cluster/cluster-state.ts';
import { isAssignedBefore } from '../../../core/cluster/metadata-configuration.ts';
import type { LogIndex, NodeId } from '../../../core/ids.ts';
import type { RaftId } from '../../../core/raft/types.ts';

/**
 * The Raft id of each node. A readmitted node gets a greater one, and a new member may have the name of one that has
 * left, and a lower id. Messages of former ids are ignored (rule removed-leader-resigns).
 */
export class RaftIds {
  private readonly ids = new Map<NodeId, RaftId>();
  /** Whether the id was assigned before the latest cluster state. If that state does not list it, it is obsolete. */
  private isAssigned: (id: RaftId) => boolean = () => false;

  constructor(known: ReadonlyMap<RaftId, NodeId>) {
    for (const [id, node] of known) this.learn(node, id);
  }

  idOf(node: NodeId): RaftId | undefined {
    return this.ids.get(node);
  }

  nodeOf(id: RaftId): NodeId | undefined {
    for (const [node, current] of this.ids) if (current === id) return node;
    return undefined;
  }

  /** `index`: the last log entry that the state contains. */
  update(state: Pick<ClusterState, 'members' | 'lastNumber'>, index: LogIndex): void {
    this.isAssigned = (id) => isAssignedBefore(id, state, index);
    for (const { id, raft } of state.members) {
      const known = this.ids.get(id);
      if (known === undefined || this.isAssigned(known)) this.ids.set(id, raft);
    }
  }

  /**
   * Whether a message that the node sent under this id is accepted. An unknown id is: it may be newer than what this
   * node has applied, and its node may know a later configuration (rule vote-by-log). Errors: DecodeError if the id
   * belongs to another node.
   */
  accepts(node: NodeId, id: RaftId): boolean {
    const owner = this.nodeOf(id);
    if (owner !== undefined && owner !== node) throw new DecodeError(`${node} sent a message as raft id ${id}`);
    if (owner === undefined) this.learn(node, id);
    return this.ids.get(node) === id;
  }

  private learn(node: NodeId, id: RaftId): void {
    const known = this.ids.get(node);
    if (known === undefined || (!this.isAssigned(id) && (id > known || this.isAssigned(known)))) this.ids.set(node, id);
  }
}
