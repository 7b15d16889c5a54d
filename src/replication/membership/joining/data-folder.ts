import type { ClusterIdentity } from '../../../core/cluster/cluster-identity.ts';
import type { Addresses, ClusterState, Member } from '../../../core/cluster/cluster-state.ts';
import { membersBefore } from '../../../core/cluster/member-status.ts';
import type { LogIndex, MemberNumber, NodeId } from '../../../core/ids.ts';
import { FatalError } from '../../../platform/contracts/errors.ts';
import type { Random, Store } from '../../../platform/contracts/ports.ts';
import type { MetaChange } from '../../../platform/contracts/store-change.ts';
import { pack } from '../../../platform/encoding/message-pack.ts';
import { LATEST_FORMAT_VERSION, PROTOCOL_VERSION } from '../../../platform/rpc/protocol.ts';
import {
  BACKUP,
  identityRecord,
  LATEST_FORMAT,
  OPENING_FORMAT,
  type StoreIdentity,
  storedIdentity,
} from '../../../storage/folder-format/identity.ts';
import { migrateIdentity } from '../../../storage/folder-format/migrations.ts';
import { recordIn } from '../raft-group/command-codec.ts';
import { committedStateIn } from '../raft-group/raft-storage.ts';
import { upgradeObstacle } from './skipped-release.ts';

/**
 * A member as known before the cluster state is. `store` is empty if its data folder is unknown. Addresses may be
 * missing. Zone, weight and machine are set while the cluster is created.
 */
export type RaftMember = Pick<Member, 'id' | 'number' | 'raft' | 'store'> &
  Partial<Addresses & Pick<Member, 'zone' | 'weight' | 'machine'>>;

export interface FolderCluster {
  readonly clusterId: string;
  readonly recoveries: readonly number[];
  readonly partitions: number | undefined;
  readonly members: readonly RaftMember[];
}

interface Starts {
  /** The incarnation of the last start that is known to have got one; 0 if none. */
  readonly grant: number;
  /** The nonces of that start and of all later ones. */
  readonly attempts: readonly string[];
  /** The nonces of earlier starts, which an uncommitted log entry may still name. */
  readonly former?: readonly string[];
}

const STARTS = 'starts';
const FOUNDERS = 'founders';

const NO_STARTS: Starts = { grant: 0, attempts: [] };
/** Large enough that a folder does not look like an older copy after many restarts without a metadata leader. */
const ATTEMPTS_MAX = 256;

export interface DataFolderDeps {
  readonly store: Store;
  readonly random: Random;
  /** Called when the folder's cluster becomes known or changes. `isConfirmed`: the node has an incarnation. */
  readonly onClusterIdentity: (clusterIdentity: ClusterIdentity, isConfirmed: boolean) => void;
  /** Called when the folder gets the latest format, or is found to have it. */
  readonly onLatestFormat?: () => void;
}

/** What a data folder records about its node: its identity, latest starts, and the metadata group's members. */
export class DataFolder {
  private identity: StoreIdentity | undefined;
  private starts: Starts;
  /** The members when this node joined the cluster: all that it knows of them until it has the cluster state. */
  members: readonly RaftMember[] = [];
  /** The data folder of each other node, as the members knew it or as the node has introduced itself. */
  readonly others = new Map<NodeId, string>();

  constructor(private readonly deps: DataFolderDeps) {
    this.starts = recordIn(deps.store, STARTS) ?? NO_STARTS;
    this.setMembers(recordIn(deps.store, FOUNDERS) ?? []);
  }

  /**
   * Durably gives a new folder its identity, or migrates that of an earlier release. Errors: FatalError (2) if it
   * belongs to another node or cluster.
   */
  async claim(
    node: NodeId,
    { cluster, partitions }: { readonly cluster: string; readonly partitions: number | undefined },
  ): Promise<void> {
    const { store, random } = this.deps;
    const expected: Pick<StoreIdentity, 'cluster' | 'node' | 'partitions'> =
      partitions === undefined ? { cluster, node } : { cluster, node, partitions };
    const found = storedIdentity(store);
    for (const what of ['cluster', 'node', 'partitions'] as const) {
      if (found?.[what] === undefined || expected[what] === undefined || found[what] === expected[what]) continue;
      throw new FatalError(
        `the data folder belongs to ${what} ${found[what]}, the configuration says ${expected[what]}: point \`data\` at the right folder or correct that`,
        2,
      );
    }
    const identity =
      found === undefined
        ? { ...OPENING_FORMAT, ...expected, store: nonce(random) }
        : migrateIdentity(found, () => committedStateIn(store));
    if (found !== undefined && store.meta(BACKUP) !== undefined) return this.claimBackup(identity);
    if (identity !== found) await store.durable(store.applyMeta([identityRecord(identity)]), 'flush');
    this.setIdentity(identity);
  }

  /** Gives the folder a new id each time a backup is used, even if the metadata group knows no later start. */
  private async claimBackup(found: StoreIdentity): Promise<void> {
    const { store, random } = this.deps;
    const { identity, changes } = newIdentity(found, random);
    await store.durable(store.applyMeta([...changes, { key: BACKUP, value: undefined }]), 'flush');
    this.setIdentity(identity);
  }

  get id(): string {
    return this.claimed.store;
  }

  /**
   * Every message of the node announces it, and the receiver upgrades its own folder before it reads on (rule
   * upgrade-before-data). So no data reaches a folder that the previous release would open and misread. Why not let
   * each node decide by its cluster state alone? That may be behind.
   */
  get format(): number {
    return this.identity?.format ?? OPENING_FORMAT.format;
  }

  /** Whether the folder has this format or a later one. Once true, it stays true. */
  hasFormat(format: number): boolean {
    return this.format >= format;
  }

  /** Upgrades the folder once the last member has started with this release. Until then, each can be downgraded. */
  raiseFormat(state: ClusterState): void {
    if (this.hasFormat(LATEST_FORMAT.format)) return;
    const own = state.members.find(({ number }) => number === this.number);
    if (own === undefined || own.protocol < PROTOCOL_VERSION || upgradeObstacle(state) !== undefined) return;
    if (membersBefore(state, LATEST_FORMAT_VERSION).length === 0) this.upgrade();
  }

  /** Call it before a message with this format is read. A folder without a cluster gets no data, and stays free. */
  onPeerFormat(format: number): void {
    if (!this.hasFormat(format) && this.identity?.clusterId !== undefined) this.upgrade();
  }

  private upgrade(): void {
    this.identity = { ...this.claimed, ...LATEST_FORMAT };
    // No flush is needed: data in the new format follows this record in the log, so it is never durable without it.
    this.deps.store.applyMeta([identityRecord(this.identity)]);
    this.deps.onLatestFormat?.();
  }

  get clusterIdentity(): ClusterIdentity {
    const { clusterId, recoveries } = this.claimed;
    return { clusterId, recoveries };
  }

  get number(): MemberNumber | undefined {
    return this.members.find(({ id }) => id === this.claimed.node)?.number;
  }

  get partitions(): number | undefined {
    return this.claimed.partitions;
  }

  /** Assigns the folder to this cluster. The records must be written in one change with the Raft state. */
  join({ clusterId, recoveries, partitions, members }: FolderCluster): readonly MetaChange[] {
    const size = partitions === undefined ? {} : { partitions };
    this.setIdentity({ ...this.claimed, ...size, clusterId, recoveries });
    this.setMembers(members);
    return [identityRecord(this.claimed), foundersRecord(members)];
  }

  /** Gives the folder a new id. Write the records atomically with the removal of the Raft state. */
  renew(): readonly MetaChange[] {
    const { identity, changes } = newIdentity(this.claimed, this.deps.random);
    this.starts = NO_STARTS;
    this.setIdentity(identity);
    return changes;
  }

  /** Durably records a new start, before any other node learns of it. `attempts`: see IncarnationCommand. */
  async beginStart(): Promise<{ readonly start: string; readonly attempts: readonly string[] }> {
    const start = nonce(this.deps.random);
    const { attempts: earlier } = this.starts;
    // The first attempt is the last start that is known to have got an incarnation: it must be kept.
    const attempts = [...earlier.slice(0, 1), ...earlier.slice(1).slice(2 - ATTEMPTS_MAX), start];
    await this.saveStarts({ ...this.starts, attempts });
    return { start, attempts: earlier };
  }

  /** Records that the start got its incarnation, so no earlier one can get any. */
  async recordIncarnation(start: string, incarnation: LogIndex): Promise<void> {
    const { attempts, former = [] } = this.starts;
    const previous = [...former, ...attempts.filter((attempt) => attempt !== start)];
    await this.saveStarts({ grant: incarnation, attempts: [start], former: previous.slice(-ATTEMPTS_MAX) });
  }

  /** Whether this folder is an older copy, given the latest incarnation of its node and the start that got it. */
  isBehind(incarnation: LogIndex, start: string): boolean {
    const { grant: known, attempts, former = [] } = this.starts;
    return incarnation > known && !attempts.includes(start) && !former.includes(start);
  }

  private async saveStarts(starts: Starts): Promise<void> {
    const { store } = this.deps;
    this.starts = starts;
    await store.durable(store.applyMeta([{ key: STARTS, value: pack(starts) }]), 'flush');
  }

  private get claimed(): StoreIdentity {
    if (this.identity === undefined) throw new FatalError('the data folder was not claimed');
    return this.identity;
  }

  private setIdentity(identity: StoreIdentity): void {
    this.identity = identity;
    if (this.hasFormat(LATEST_FORMAT.format)) this.deps.onLatestFormat?.();
    this.deps.onClusterIdentity(this.clusterIdentity, false);
  }

  private setMembers(members: readonly RaftMember[]): void {
    this.members = members;
    for (const { id, store } of members) if (store !== '') this.others.set(id, store);
  }
}

/** Gives a folder a new id, so that the metadata group treats it as new. It keeps its cluster and objects. */
export function newIdentity(
  { recoveries: _, ...identity }: StoreIdentity,
  random: Random,
  group: Pick<StoreIdentity, 'recoveries'> = {},
): { readonly identity: StoreIdentity; readonly changes: readonly MetaChange[] } {
  const renewed = { ...identity, ...group, store: nonce(random) };
  return { identity: renewed, changes: [identityRecord(renewed), { key: STARTS, value: undefined }] };
}

export function foundersRecord(members: readonly RaftMember[]): MetaChange {
  const known = members.map(({ id, number, raft, store, host, http, rpc }) => {
    return { id, number, raft, store, host, http, rpc };
  });
  return { key: FOUNDERS, value: pack(known) };
}

function nonce(random: Random): string {
  return Buffer.from(random.bytes(12)).toString('base64url');
}
