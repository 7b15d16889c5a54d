/**
 * Discovery: a node with an empty data folder asks the others whether there is a cluster, and whether it is a member.
 *
 * | the node is                     | reply                                                                     |
 * |---------------------------------|---------------------------------------------------------------------------|
 * | new, as is the one it asks      | `new`: they may create a cluster together                                 |
 * | a member                        | `member`, after a new folder of it was registered                         |
 * | not a member                    | `waiting`: the cluster has it on record, and an operator may admit it     |
 * | a member that is gone for good  | `gone`, even if there is a later member of the same name                  |
 */

import { z } from 'zod';
import { DecodeError } from '../../../core/bytes.ts';
import type { Addresses, ClusterState, WaitingNode } from '../../../core/cluster/cluster-state.ts';
import { isMember } from '../../../core/cluster/member-status.ts';
import { memberNumber, type NodeId, nodeId } from '../../../core/ids.ts';
import { raftId } from '../../../core/raft/types.ts';
import type { ClusterConfig, NodeConfig } from '../../../platform/config/cluster-config.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import type { Logger } from '../../../platform/contracts/ports.ts';
import { pack, unpackAs } from '../../../platform/encoding/message-pack.ts';
import type { RequestHandler } from '../../../platform/rpc/incoming.ts';
import { defineMethod } from '../../../platform/rpc/method.ts';
import { nodeAddress } from '../former-addresses.ts';
import type { Peers } from '../peers.ts';
import type { MetadataGroup } from '../raft-group/metadata-group.ts';
import type { DataFolder, RaftMember } from './data-folder.ts';
import { type LostFolders, leaderAdvice } from './lost-folders.ts';

export const INTRODUCE = defineMethod('introduce', 3);

const id = z.string().transform(nodeId);
const number = z.int().min(1).transform(memberNumber);
const port = z.int().min(1).max(65_535);
const addresses = z.object({ host: z.string().min(1).max(256), http: port, rpc: port });

const placement = z.object({
  zone: z.string().max(256),
  weight: z.int().min(0),
  machine: z.string().min(1).max(256).exactOptional(),
});

const introduction = z.object({
  store: z.string().max(256),
  /** See {@link foundingSettings}. Empty if the node's file does not create a cluster. */
  file: z.string(),
  /** The folder by which the cluster knows the node. The node asks to be readmitted with `store` instead. */
  replaces: z.string().max(256).optional(),
  /** With `replaces`: see `ReadmitCommand`. */
  lostEpoch: z.int().min(1).optional(),
  /** Its member number, if the data folder has been a member's. */
  number: number.optional(),
  /** What the cluster has to know of the node to admit it. */
  node: addresses.extend(placement.shape),
});

const member = z.object({ id, number, raft: z.int().min(1).transform(raftId), store: z.string() });

/** The recorded addresses that the replying node does not use. */
const formerAddresses = z.array(nodeAddress).readonly().default([]);

export const introductionReply = z.discriminatedUnion('kind', [
  z.object({
    /** No cluster is known here. */
    kind: z.literal('new'),
    /** The replying node's folder. */
    store: z.string(),
    file: z.string(),
    /** The requester's folder, as the replying node knows it. */
    known: z.string().optional(),
    /** The replying node's placement: zone, weight and machine. */
    place: placement.optional(),
  }),
  z.object({
    kind: z.literal('member'),
    /** The requester's registered folder, if that is another one; otherwise empty. */
    store: z.string(),
    clusterId: z.string().min(1),
    recoveries: z.array(z.int().min(1)).readonly(),
    partitions: z.int().min(1),
    /** The current members. Those of a restored cluster have no addresses before their first start. */
    founders: z.array(z.union([member.extend(addresses.shape), member])).readonly(),
    formerAddresses,
  }),
  z.object({
    kind: z.literal('waiting'),
    /** What blocks the node's admission, for an operator. */
    obstacle: z.string().optional(),
    /** The members that have an address, including the replying node. Any of them may be queried from now on. */
    members: z.array(addresses.extend({ id })).readonly(),
    formerAddresses,
  }),
  z.object({ kind: z.literal('gone') }),
  /** There is a cluster, but no leader: retry. `why` and `action` are for an operator. */
  z.object({ kind: z.literal('unsure'), why: z.string().optional(), action: z.string().optional() }),
]);
export type Introduction = z.infer<typeof introduction>;
export type IntroductionReply = z.infer<typeof introductionReply>;

const REFRESH_MS = 1000;
const PROPOSE_MS = 1500;

export interface IntroductionHandlerDeps {
  readonly self: NodeId;
  readonly config: ClusterConfig;
  /** See `MembershipOptions`. */
  readonly mustJoin?: boolean | undefined;
  readonly folder: DataFolder;
  readonly peers: Pick<Peers, 'formerAddresses'>;
  readonly logger: Logger;
  readonly lostFolders: LostFolders;
  readonly group: () => MetadataGroup | undefined;
  /** Whether this node belongs to a cluster, but must not take part in it yet. */
  readonly isWaiting: () => boolean;
}

export function introductionHandler(deps: IntroductionHandlerDeps): RequestHandler {
  return async (body, request) => {
    const theirs = unpackAs(introduction, body);
    if (theirs === undefined) throw new DecodeError('not an introduction');
    const reply = await replyTo(request.from, theirs, deps).catch((error: unknown): IntroductionReply => {
      if (error instanceof StoreError) return { kind: 'unsure' };
      throw error;
    });
    request.reply(pack(reply));
  };
}

/** Errors: no-leader. */
async function replyTo(from: NodeId, theirs: Introduction, deps: IntroductionHandlerDeps): Promise<IntroductionReply> {
  const { config, folder } = deps;
  const group = deps.group();
  const own = config.nodes.find(({ id }) => id === deps.self);
  // A folder that has lost its Raft state still has the cluster's data, so it must not create another cluster.
  const hasLostRaftState =
    folder.clusterIdentity.clusterId !== undefined && folder.clusterIdentity.recoveries === undefined;
  if (deps.isWaiting() || hasLostRaftState) return { kind: 'unsure' };
  if (group?.currentState === undefined) {
    if (deps.mustJoin) {
      // With the reply `new`, the other founders would create a cluster that includes this node.
      const { problem, action } = awaitedCluster(deps.self);
      return { kind: 'unsure', why: problem, action };
    }
    const known = folder.others.get(from);
    if (known === undefined && theirs.file !== '') folder.others.set(from, theirs.store);
    return { kind: 'new', store: folder.id, file: foundingSettings(config), known, place: own && placementOf(own) };
  }
  const member = group.currentState.members.find((one) => one.id === from);
  if (member !== undefined) {
    const isNew = member.grant === 0 || member.state === 'down';
    deps.lostFolders.introduced(from, { isEmpty: theirs.number === undefined, isNew });
  }
  if (!(await group.refresh(REFRESH_MS)))
    return { kind: 'unsure', why: group.whyNoLeader, action: leaderAdvice(group.lostVoters, deps) };
  const state = group.currentState;
  const known = state.members.find((one) => one.id === from);
  if (theirs.number !== undefined && !isMember(state, from, theirs.number)) return { kind: 'gone' };
  if (known === undefined || known.state === 'down') return addToWaiting(from, theirs, group, deps);
  return replyToMember(from, theirs, group, deps);
}

/** Why a node with the join marker is not ready, for an operator. */
export const awaitedCluster = (node: NodeId) => ({
  problem: `${node} waits for its cluster, and creates none, because its data folder has the file \`join\``,
  action: 'Start a member that has its data',
});

/** Registers the folder of a member if it is the first one, or replaces the one that is lost. Errors: no-leader. */
async function replyToMember(
  from: NodeId,
  theirs: Introduction,
  group: MetadataGroup,
  { folder, logger, peers }: IntroductionHandlerDeps,
): Promise<IntroductionReply> {
  const known = (): string => membersIn(group.currentState, folder).find((one) => one.id === from)?.store ?? '';
  const { store, lostEpoch, replaces = known() === '' ? '' : undefined } = theirs;
  if (replaces !== undefined) {
    if (replaces === '') logger.info({ member: from, store }, 'a member connects with its first data folder');
    else logger.warn({ member: from, lost: replaces, store }, 'a member comes back with another data folder');
    const lost = lostEpoch !== undefined && { lostEpoch };
    await group.propose({ kind: 'readmit', member: from, replaces, store, ...lost }, PROPOSE_MS);
  }
  const { clusterId, recoveries } = folder.clusterIdentity;
  const state = group.currentState;
  // This node may have lost its own Raft state meanwhile.
  if (clusterId === undefined || recoveries === undefined || state === undefined) return { kind: 'unsure' };
  return {
    kind: 'member',
    store: known() === store ? '' : known(),
    clusterId,
    recoveries,
    partitions: state.ownership.length,
    founders: membersIn(state, folder),
    formerAddresses: peers.formerAddresses,
  };
}

/** Puts the node on the waiting list, so that an operator can admit it. Errors: no-leader. */
async function addToWaiting(
  from: NodeId,
  { node, store }: Introduction,
  group: MetadataGroup,
  { logger, peers }: IntroductionHandlerDeps,
): Promise<IntroductionReply> {
  const { members = [], waiting = [] } = group.currentState ?? {};
  const reply = {
    kind: 'waiting' as const,
    members: members.filter(({ host }) => host !== '').map(({ id, host, http, rpc }) => ({ id, host, http, rpc })),
    formerAddresses: peers.formerAddresses,
  };
  if (members.some((one) => one.id === from))
    return {
      ...reply,
      obstacle: `another ${from} was removed as lost, and the cluster is still moving its partitions`,
    };
  const introduced: WaitingNode = { ...node, id: from, store };
  if (waiting.some((one) => WAITING_FIELDS.every((field) => one[field] === introduced[field]))) return reply;
  const result = await group.propose({ kind: 'introduce', node: introduced }, PROPOSE_MS);
  if (result.kind === 'refused') return { ...reply, obstacle: result.detail };
  logger.info({ node: from, ...node }, 'a node waits to be admitted');
  return reply;
}

const WAITING_FIELDS = ['id', 'store', 'zone', 'machine', 'weight', 'host', 'http', 'rpc'] as const;

export const placementOf = ({ zone, weight, machine }: NodeConfig): z.infer<typeof placement> => ({
  zone,
  weight,
  ...(machine !== undefined && { machine }),
});

/**
 * The members with their data folders. The state names a founder's folder only from its first incarnation on, but the
 * founder may have voted before. So the folders recorded at the creation fill the gaps, and their loss is noticed too.
 */
function membersIn(state: ClusterState | undefined, folder: DataFolder): readonly (RaftMember & Addresses)[] {
  const folders = new Map(folder.members.map(({ number, store }) => [number, store]));
  return (state?.members ?? []).map(({ id, number, raft, store, host, http, rpc }) => {
    return { id, number, raft, store: store || (folders.get(number) ?? ''), host, http, rpc };
  });
}

/** The settings that must be the same in all files when the cluster is created. */
export function foundingSettings({ cluster, partitions, replication, nodes, join }: ClusterConfig): string {
  if (join.length > 0) return '';
  return JSON.stringify([
    cluster,
    partitions,
    replication.n,
    nodes.map(({ id }) => id),
    ...(replication.sloppy ? ['sloppy'] : []),
  ]);
}
