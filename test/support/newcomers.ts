/** Nodes that come and go, in a cluster of one process. */

import type { Member, StagedChange } from '../../src/core/cluster/cluster-state.ts';
import { nodeId } from '../../src/core/ids.ts';
import type { ClusterConfig, NodeConfig } from '../../src/platform/config/cluster-config.ts';
import type { InProcessCluster } from './in-process-cluster.ts';

const CHANGE_MS = 5000;

/** Gives the node a cluster.yaml that names it, and the listed nodes under `join`. */
export function writeFile(
  cluster: InProcessCluster,
  id: string,
  join: readonly string[] = ['n1'],
  more: Partial<NodeConfig> = {},
): void {
  const number = Number(id.slice(1));
  const own: NodeConfig = {
    ...{ id: nodeId(id), zone: 'z0', weight: 1, host: '127.0.0.1', bind: '127.0.0.1' },
    ...{ http: 8080 + number, rpc: 9080 + number, data: `/data/${id}` },
    ...more,
  };
  const addresses = join.map((other) => {
    const { host, rpc } = nodeIn(cluster.configs.get(other) ?? cluster.config, other);
    return { host, port: rpc };
  });
  cluster.configs.set(id, { ...cluster.config, nodes: [own], join: addresses });
}

export const nodeIn = ({ nodes }: ClusterConfig, id: string): NodeConfig => {
  const node = nodes.find((one) => one.id === id);
  if (node === undefined) throw new Error(`no ${id} in the file`);
  return node;
};

/** Stages changes at the node and applies them, with every partition staying where it is. */
export async function change(
  cluster: InProcessCluster,
  at: string,
  ...changes: readonly StagedChange[]
): Promise<void> {
  const { membership } = cluster.node(at);
  for (const one of changes) await cluster.settle(membership.proposals.stage(one, CHANGE_MS));
  const { view } = membership;
  if (view === undefined) throw new Error(`${at} does not know the cluster`);
  const ownership = view.state.ownership.map(({ owners }) => owners);
  await cluster.settle(membership.proposals.apply(view.epoch, ownership, CHANGE_MS));
}

export const memberOf = (cluster: InProcessCluster, id: string, seenBy = 'n1'): Member | undefined =>
  cluster.node(seenBy).membership.view?.state.members.find((member) => member.id === id);
