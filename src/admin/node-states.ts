import { z } from 'zod';
import type { Member } from '../core/cluster/cluster-state.ts';
import { type NodeId, nodeId, partition as partitionAt } from '../core/ids.ts';
import { sum } from '../core/lists.ts';
import type { ProcessPort } from '../platform/contracts/ports.ts';
import { pack, unpackAs } from '../platform/encoding/message-pack.ts';
import type { RequestHandler } from '../platform/rpc/incoming.ts';
import { defineMethod } from '../platform/rpc/method.ts';
import type { CoordinatorDeps } from '../replication/coordinator/coordinator-deps.ts';
import type { Membership } from '../replication/membership/membership.ts';
import { type CallFailure, queryMembers } from '../replication/membership/query-members.ts';
import { type LargePartition, largePartition } from './health/large-partition.ts';
import { type Retention, retentionOf } from './retention.ts';
import { isLongSilent } from './seen-members.ts';
import { syncView } from './sync-view.ts';

export const REPORT_STATE = defineMethod('state', 26);

export interface NodesView {
  /** In the order of the members. `failed`: why there is no report. */
  readonly nodes: readonly (NodeState | { readonly node: NodeId; readonly failed: string })[];
}

export interface NodeState extends StateFigures {
  readonly node: NodeId;
}

export interface StateFigures {
  /** Reads and writes per second from its clients, in the last complete period of 10 s. */
  readonly requestsPerS: number;
  /** The share of one processor core that its process has used in the last few seconds. */
  readonly cpu: number | null;
  /** Resident memory (RSS). */
  readonly memoryBytes: number | null;
  /** The objects that it stores: keys, recently deleted keys, and pages of large collections. */
  readonly objects: number;
  /** The approximate size of its replicas on disk. */
  readonly dataBytes: number;
  /** The free space on the disk with its data folder. */
  readonly diskFreeBytes: number | null;
  readonly diskBytes: number | null;
  /** The number of writes that it keeps for other nodes. */
  readonly hints: number;
  /** What it retains while other members are unreachable. */
  readonly retention?: Retention | undefined;
  /** Its largest partition, if partition keys have made it far larger than the others. */
  readonly largePartition?: LargePartition | undefined;
  /** Partitions that differed from another owner's in the last sync, if only by writes in flight. */
  readonly divergentPartitions: number;
  /** Partitions that it does not serve yet, because it has lost data. */
  readonly catchingUp: number;
  readonly uptimeS: number;
  readonly version: string;
  /** Ids of the accepted secrets, the one in use first. Absent without a secret, and perhaps during an upgrade. */
  readonly secrets?: readonly string[] | undefined;
}

const natural = z.int().min(0);
const STATE = z.object({
  requestsPerS: z.number(),
  cpu: z.number().nullable(),
  memoryBytes: natural.nullable(),
  objects: natural,
  dataBytes: natural,
  diskFreeBytes: natural.nullable(),
  diskBytes: natural.nullable(),
  hints: natural,
  retention: z
    .object({
      keys: natural,
      bytes: natural,
      members: z.array(z.object({ node: z.string().transform(nodeId), hintBytes: natural })).readonly(),
    })
    .optional(),
  largePartition: z
    .object({
      partition: natural.transform(partitionAt),
      owners: z.array(z.string().transform(nodeId)).readonly(),
      bytes: natural,
      typicalBytes: natural,
      bucket: z.string(),
    })
    .optional(),
  divergentPartitions: natural,
  catchingUp: natural,
  uptimeS: natural,
  version: z.string(),
  secrets: z.array(z.string()).readonly().optional(),
}) satisfies z.ZodType<StateFigures>;

export interface StateSources {
  readonly node: CoordinatorDeps;
  readonly membership: Pick<Membership, 'catchUp'>;
  readonly requestsPerS: () => number;
  /** By the monotonic clock. */
  readonly startedMs: number;
  readonly program: ProcessPort | undefined;
}

export function stateHandler(sources: StateSources): RequestHandler {
  return (_body, request) => request.reply(pack(ownState(sources)));
}

function ownState({ node, membership, requestsPerS, startedMs, program }: StateSources): StateFigures {
  const { self, clock, store, hints, currentView } = node;
  const { objects, diskFreeBytes = null, diskBytes = null } = store.stats();
  const { cpu = null, memoryBytes = null } = program?.usage() ?? {};
  const secrets = program?.secrets();
  const owned = currentView()?.partitionsOf(self) ?? [];
  const complete = [...node.replicas.quotas.localPartitions()].filter((one) => !membership.catchUp.isPending(one));
  const large = largePartition(node, complete);
  return {
    requestsPerS: requestsPerS(),
    cpu,
    memoryBytes,
    objects,
    dataBytes: sum([...store.partitionBytes().values()]),
    diskFreeBytes,
    diskBytes,
    hints: hints.count,
    retention: retentionOf(node),
    ...(large && { largePartition: large }),
    divergentPartitions: new Set(syncView(node).partitions.map(({ partition }) => partition)).size,
    catchingUp: owned.filter((partition) => membership.catchUp.isPending(partition)).length,
    uptimeS: Math.floor((clock.monotonicMs() - startedMs) / 1000),
    version: program?.version ?? 'unknown',
    ...(secrets && { secrets }),
  };
}

export async function queryStates(sources: StateSources, members: readonly Member[]): Promise<NodesView> {
  const replies = await queryMembers(sources.node, members, {
    method: REPORT_STATE,
    withinMs: 1000,
    isSkipped: (id) => isLongSilent(sources.node, id),
    own: () => ownState(sources),
    read: (body) => unpackAs(STATE, body),
  });
  return {
    nodes: replies.map((one) => {
      const { node } = one;
      return 'reply' in one ? { node, ...one.reply } : { node, failed: describeFailure(one.failure) };
    }),
  };
}

export function describeFailure(failure: CallFailure): string {
  if (failure.kind === 'unreadable') return 'its response cannot be read';
  if (failure.kind === 'refused') return failure.message;
  if (failure.reason === 'timeout') return 'no response within a second';
  return failure.reason === 'full' ? 'too many calls to it are in flight' : 'unreachable';
}
