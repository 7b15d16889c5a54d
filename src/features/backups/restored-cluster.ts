import { withoutAnnouncement } from '../../core/cluster/announcement.ts';
import { mayHideDeletedKeys } from '../../core/cluster/bucket-deletion.ts';
import type { Addresses, ClusterState } from '../../core/cluster/cluster-state.ts';
import { isMember } from '../../core/cluster/member-status.ts';
import { newRecoveryId, recoveredState } from '../../core/cluster/recovery.ts';
import { logIndex, type MemberNumber, type NodeId, type Partition, partition as partitionAt } from '../../core/ids.ts';
import { foundingState } from '../../core/raft/types.ts';
import { FatalError } from '../../platform/contracts/errors.ts';
import type { Random } from '../../platform/contracts/ports.ts';
import type { MetaChange } from '../../platform/contracts/store-change.ts';
import { CatchUp } from '../../replication/membership/joining/catch-up.ts';
import { foundersRecord, newIdentity } from '../../replication/membership/joining/data-folder.ts';
import { MembershipView } from '../../replication/membership/membership-view.ts';
import { encodeState } from '../../replication/membership/raft-group/command-codec.ts';
import { startingRecords } from '../../replication/membership/raft-group/raft-storage.ts';
import { BACKUP, formatOf, identityRecord, type StoreIdentity } from '../../storage/folder-format/identity.ts';
import type { BackupMetadata, BackupTotals } from './backup-stream.ts';
import { splitFactorOf, splitOwnership } from './split-partitions.ts';

export interface FoundBackup {
  readonly identity: StoreIdentity;
  readonly metadata: BackupMetadata & BackupTotals;
  /** Set if all backups of the cluster show the same moment. */
  readonly isMoment?: true;
}

export interface DescribedCopy {
  readonly identity: Pick<StoreIdentity, 'node'>;
  readonly metadata: Pick<BackupMetadata, 'appliedIndex' | 'state' | 'catchingUp'>;
}

export interface RestoredCluster {
  /** Its node bootstraps the metadata group. The others join it, as restored folders do. */
  readonly founder: NodeId;
  readonly members: readonly NodeId[];
  /** The nodes whose backups may bring keys of deleted buckets back. */
  readonly outdated: readonly NodeId[];
  readonly state: ClusterState;
  /** For the copy of each node, the records that move it to the new cluster. */
  readonly changes: ReadonlyMap<NodeId, readonly MetaChange[]>;
  readonly partitions: number;
  /** The number of parts into which each partition of the backups is split ({@link SplitPartitions}). */
  readonly splitFactor: number;
  /** Whether the node owns this partition of the backups, or is about to. */
  readonly owns: (node: NodeId, partition: Partition) => boolean;
}

const SECRET_BYTES = 32;
/** The addresses, announced ones too, and the machines in the backups are those of the old cluster, and are dropped. */
const NOWHERE: Addresses = { host: '', http: 0, rpc: 0 };

/**
 * Creates a cluster from backups of another one's nodes, at most one of each.
 *
 * 1. It has an id and a secret of its own, so it never talks to the old cluster (rule cluster-identity), and rejects
 *    its context tokens.
 * 2. Its metadata log begins above every incarnation in any of the backups, so that no dot is reused (rule
 *    unique-dots).
 * 3. Members, owners, settings and buckets are those of the backup with the latest state. Partition moves and
 *    deletions of buckets that were in progress continue.
 * 4. It has no addresses of its members, and so never contacts the old cluster. Each node takes them from its own
 *    cluster.yaml until all have started.
 * 5. The folders get the merge of all backups ({@link mergeBackups}), so that no node has to catch up. This holds only
 *    for the first folder of each node: one that is restored from a copy later has to catch up as always.
 * 6. Retirements are dropped (rule agreed-retirement). The backups may be of different days: a floor in the latest one
 *    may claim writes whose value only an older backup has, and examining that backup would drop them. The members
 *    agree on retirements again once they are in sync.
 * 7. It has `partitions` partitions; by default, as many as before.
 * 8. Its tokens are those of the latest backup, even if they were removed since, unless `withoutTokens`.
 * 9. It expects a follower if the old cluster did.
 *
 * Errors: FatalError (2), if the backups are not of one cluster, or if the number of partitions is not possible.
 */
export function restoredCluster(
  backups: readonly FoundBackup[],
  random: Random,
  { partitions, withoutTokens }: { partitions?: number | undefined; withoutTokens?: boolean | undefined } = {},
): RestoredCluster {
  const latest = latestOf(backups);
  const { node } = latest.identity;
  const splitFactor = splitFactorOf(latest.metadata.state.ownership.length, partitions);
  const { ownership, target } = splitOwnership(latest.metadata.state, splitFactor);
  const size = { partitions: ownership.length };
  const highest = Math.max(...backups.flatMap(({ metadata }) => [metadata.appliedIndex, metadata.highestGrant]));
  const recovery = newRecoveryId(logIndex(highest), () => random.next());
  if (recovery === undefined)
    throw new FatalError('this cluster cannot be restored as a new one: its log indexes are used up');
  // The cluster's id is that of its first node's folder, as for a new cluster.
  const own = newIdentity(latest.identity, random, { recoveries: [] }).identity;
  const clusterId = own.store;
  const { access: earlier } = latest.metadata.state;
  const access = withoutTokens ? { ...earlier, tokens: [] } : earlier;
  const before: ClusterState = {
    ...latest.metadata.state,
    members: latest.metadata.state.members.map(({ machine: _, ...member }) => ({
      ...withoutAnnouncement(member),
      ...NOWHERE,
      store: '',
    })),
    access,
    clusterId,
    ownership,
    target,
    secret: random.bytes(SECRET_BYTES),
    retirements: new Map(),
    waiting: [],
    staged: [],
  };
  const { state, at } = recoveredState(before, node, clusterId, recovery);
  const founders = foundersRecord(state.members);
  // Each folder gets data of all backups, so it needs the latest of their formats.
  const format = backups.map(({ identity }) => formatOf(identity)).reduce((a, b) => (b.format > a.format ? b : a));
  const changes = new Map(
    backups.map(({ identity }) => [
      identity.node,
      [identityRecord({ ...identity, ...format, ...size, clusterId }), founders, CatchUp.ofRestoredCluster()],
    ]),
  );
  changes.set(node, [
    identityRecord({ ...own, ...format, ...size, clusterId }),
    ...startingRecords(foundingState({ ...state.metadata, outgoing: [] }, encodeState(state), at)),
    founders,
    CatchUp.ofRestoredCluster(),
    { key: BACKUP, value: undefined },
  ]);
  const view = new MembershipView(state);
  const owns = (id: NodeId, partition: Partition): boolean => view.owns(id, partitionAt(partition * splitFactor));
  const members = state.members.map(({ id }) => id);
  const outdated = backups
    .filter(({ metadata }) => mayHideDeletedKeys(state, metadata.copiedIn))
    .map(({ identity }) => identity.node);
  return { founder: node, members, outdated, state, changes, ...size, splitFactor, owns };
}

/** What a set of backups lacks of its cluster, whose partitions and owners are those of the latest backup. */
export interface Coverage {
  readonly partitions: number;
  /** The partitions of which no backup has all data. */
  readonly missing: readonly Partition[];
  /** The owners of these partitions. */
  readonly owners: readonly NodeId[];
  /** Whether the backups have a majority of each partition's owners, and so every write that a majority acknowledged. */
  readonly hasMajorities: boolean;
}

/** Reads only the backups' metadata. Errors: FatalError (2), if they are not of one cluster. */
export function coverageOf(backups: readonly FoundBackup[]): Coverage {
  const { ownership, members } = latestOf(backups).metadata.state;
  const all = ownership.map((_, index) => partitionAt(index));
  const missing = all.filter((partition) => !backups.some((backup) => hasAllData(backup, partition)));
  const numbers = new Set(missing.flatMap((partition) => ownership[partition]?.owners ?? []));
  const owners = members.filter(({ number }) => numbers.has(number)).map(({ id }) => id);
  const hasMajorities = all.every(
    (partition) =>
      2 * backups.filter((one) => hasAllData(one, partition)).length > (ownership[partition]?.owners.length ?? 0),
  );
  return { partitions: all.length, missing, owners, hasMajorities };
}

/** Whether the node served reads. A next or former owner may have had only a part of the partition. */
export function hasAllData(backup: DescribedCopy, partition: Partition): boolean {
  if (backup.metadata.catchingUp.includes(partition)) return false;
  const number = numberOf(backup);
  return backup.metadata.state.ownership[partition]?.owners.some((owner) => owner === number) === true;
}

const numberOf = ({ identity, metadata }: DescribedCopy): MemberNumber | undefined =>
  metadata.state.members.find(({ id }) => id === identity.node)?.number;

/** `copies`: at least one. */
export const latestStateOf = (copies: readonly DescribedCopy[]): ClusterState =>
  copies.reduce((a, b) => (b.metadata.appliedIndex > a.metadata.appliedIndex ? b : a)).metadata.state;

/** Leaves out the nodes that have left the cluster meanwhile, whose backups `restore` refuses. */
export function ofCurrentMembers<Backup extends DescribedCopy>(backups: readonly Backup[]): readonly Backup[] {
  return backups.filter((backup) => {
    const number = numberOf(backup);
    return number !== undefined && isMember(latestStateOf(backups), backup.identity.node, number);
  });
}

/** The backup with the latest state. Errors: FatalError (2), if the backups are not of one cluster. */
export function latestOf([first, ...others]: readonly FoundBackup[]): FoundBackup {
  if (first === undefined) throw new FatalError('expected a backup', 2);
  const nodes = new Set([first.identity.node]);
  let latest = first;
  for (const backup of others) {
    const { clusterId, cluster, node } = backup.identity;
    if (clusterId !== first.identity.clusterId)
      throw new FatalError(
        `the backups of ${first.identity.node} and ${node} are of two clusters, ${first.identity.cluster} and ${cluster}`,
        2,
      );
    if (nodes.has(node)) throw new FatalError(`two backups are of ${node}: choose one`, 2);
    nodes.add(node);
    if (backup.metadata.appliedIndex > latest.metadata.appliedIndex) latest = backup;
  }
  for (const backup of [first, ...others]) {
    const { node } = backup.identity;
    const number = numberOf(backup);
    if (number === undefined)
      throw new FatalError(`${node} was not a member when it was backed up: leave its backup out`, 2);
    if (!isMember(latest.metadata.state, node, number))
      throw new FatalError(`${node} has left the cluster since: leave its backup out`, 2);
  }
  return latest;
}
