import { z } from 'zod';
import type { Addresses } from '../../core/cluster/cluster-state.ts';
import { type NodeId, nodeId } from '../../core/ids.ts';
import type { ClusterConfig } from '../../platform/config/cluster-config.ts';
import type { Logger, Store } from '../../platform/contracts/ports.ts';
import { pack } from '../../platform/encoding/message-pack.ts';
import { recordIn } from './raft-group/command-codec.ts';

export const nodeAddress = z.object({
  id: z.string().transform(nodeId),
  host: z.string().min(1).max(256),
  rpc: z.int().min(1).max(65_535),
});
export type NodeAddress = z.infer<typeof nodeAddress>;

/** Legacy: records of release 0.1.0 have no addresses. */
export type KnownNode = { readonly id: NodeId } & Partial<Addresses>;

const FORMER_ADDRESSES = 'former-addresses';
const KEPT_MAX = 1024;

const MOVED =
  'the configuration has new addresses for this node and all others: the recorded ones are not dialled, since another copy of the cluster may run there. If a member has not moved, list it under `nodes`';

/**
 * The recorded addresses that this node must not use (rule clones-stay-apart).
 *
 * A folder whose cluster.yaml keeps none of its recorded addresses has moved with its whole cluster, or is a clone, and
 * nothing tells which. The original of a clone has the same id and secret, and would take this node for its own member.
 *
 * They are stored, because the cluster state has a member's former address until that member has started, and a node
 * that rejoins replays the states from before the move. An address is used again once a node of this cluster uses it.
 */
export class FormerAddresses {
  private former: readonly NodeAddress[];
  /** Whether this start has found the node moved, and no peer has turned out to use a former address since. */
  isMoving = false;

  constructor(private readonly deps: { readonly store: Pick<Store, 'meta' | 'applyMeta'>; readonly logger: Logger }) {
    this.former = recordIn(deps.store, FORMER_ADDRESSES) ?? [];
  }

  get all(): readonly NodeAddress[] {
    return this.former;
  }

  has(node: KnownNode): boolean {
    return this.former.some((one) => isSame(one, node));
  }

  /** Call it at the start, with the members as the folder has them. */
  noticeMove(
    self: NodeId,
    { nodes, join }: Pick<ClusterConfig, 'nodes' | 'join'>,
    members: readonly KnownNode[],
  ): void {
    const recorded = addressesOf(members);
    const isListed = (one: NodeAddress): boolean =>
      nodes.some((node) => isSame(one, node)) || join.some(({ host, port }) => host === one.host && port === one.rpc);
    if (recorded.length < 2 || !recorded.some(({ id }) => id === self) || recorded.some(isListed)) return;
    this.deps.logger.warn({ recorded }, MOVED);
    this.isMoving = true;
    this.add(recorded);
  }

  /** Returns whether that has changed anything. */
  add(addresses: readonly NodeAddress[]): boolean {
    const added = addresses.filter((one) => !this.has(one));
    return added.length > 0 && this.save([...this.former, ...added].slice(-KEPT_MAX));
  }

  /** Returns whether that has changed anything. */
  remove(addresses: readonly NodeAddress[]): boolean {
    const left = this.former.filter((one) => !addresses.some((other) => isSame(one, other)));
    if (left.length === this.former.length) return false;
    this.isMoving = false;
    return this.save(left);
  }

  /** No flush is needed: the record precedes the incarnation that changes this node's recorded address. */
  private save(former: readonly NodeAddress[]): true {
    this.former = former;
    this.deps.store.applyMeta([{ key: FORMER_ADDRESSES, value: former.length === 0 ? undefined : pack(former) }]);
    return true;
  }
}

export const addressesOf = (nodes: readonly KnownNode[]): readonly NodeAddress[] =>
  nodes.flatMap(({ id, host, rpc }) => (host && rpc ? { id, host, rpc } : []));

const isSame = (one: NodeAddress, other: KnownNode): boolean =>
  one.id === other.id && one.host === other.host && one.rpc === other.rpc;
