import { locationOf } from '../../../src/core/cluster/member-location.ts';
import { memberNumber, type NodeId, nodeId } from '../../../src/core/ids.ts';
import { planOwnership } from '../../../src/core/ring/planner.ts';
import type { ClusterConfig, NodeConfig } from '../../../src/platform/config/cluster-config.ts';
import type { ClusterShape } from './plan.ts';

export function configOf(shape: ClusterShape): ClusterConfig {
  const nodes = Array.from({ length: shape.nodes }, (_, index) => nodeAt(index, shape));
  return {
    cluster: 'simulated',
    partitions: shape.partitions,
    replication: { n: shape.n, r: 'quorum', w: 'quorum', sloppy: !shape.isStrict },
    durability: shape.durability,
    nodes: shape.owners === undefined ? nodes : placed(nodes, shape, shape.owners),
    join: [],
    given: new Set(),
    limits: {
      valueBytes: shape.valueBytes ?? 4096,
      siblings: shape.siblings,
      objectBytes: Math.max(shape.objectBytes ?? 1 << 20, 2 * (shape.valueBytes ?? 0)),
      collectionBytes: 2 ** 30,
      requests: 1000,
      bodyBytes: 1 << 24,
      peerQueueBytes: 1 << 24,
      peerRequests: 1000,
      memtableBytes: 1 << 20,
      hintBytes: shape.hintBytes ?? 1 << 20,
      diskFreeBytes: 0,
    },
    timeouts: {
      ...{ requestMs: 2000, drainMs: 1000, progressMs: 10_000, idleMs: 120_000, drainNoticeMs: 0 },
      ...{ slowMs: 500, idempotencyMs: shape.idempotencyMs ?? 600_000 },
    },
    origins: [],
    hosts: [],
    strictHosts: false,
    insecure: false,
  };
}

export const idOf = (index: number): NodeId => nodeId(`n${index + 1}`);

/** Founders are numbered as they stand in the file, and the planner goes by their numbers. */
function placed(
  nodes: readonly NodeConfig[],
  { partitions, n }: ClusterShape,
  owners: readonly number[],
): readonly NodeConfig[] {
  const members = nodes.map((node, index) => {
    return { ...locationOf(node), weight: node.weight, number: memberNumber(index + 1) };
  });
  const [planned = []] = planOwnership({ members, partitions, n });
  const others = nodes.filter((_, index) => !owners.includes(index));
  return members.flatMap(({ number }) => {
    const place = planned.indexOf(number);
    return (place < 0 ? others.shift() : nodes[owners[place] ?? -1]) ?? [];
  });
}

function nodeAt(index: number, { zones, hosts, announces }: ClusterShape): NodeConfig {
  return {
    id: idOf(index),
    ...(hosts !== undefined && { machine: `h${index % hosts}` }),
    ...(announces && { announce: { host: `${idOf(index)}.example`, port: 80 } }),
    zone: `z${index % zones}`,
    weight: 1,
    host: '127.0.0.1',
    http: 8081 + index,
    rpc: 9081 + index,
    data: `/data/n${index + 1}`,
    bind: '127.0.0.1',
  };
}

/** The file of a node that asks the founders to be let in. */
export function spareConfig(config: ClusterConfig, shape: ClusterShape, index: number): ClusterConfig {
  const join = config.nodes.map(({ host, rpc }) => ({ host, port: rpc }));
  return { ...config, nodes: [nodeAt(index, shape)], join };
}
