import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import type { ClusterView, RingView } from '../../admin/api.ts';
import { ClientError, hasCode } from '../../client/client-error.ts';
import { FatalError } from '../../platform/contracts/errors.ts';
import { loadHashes } from '../../platform/system/hash.ts';
import type { StateTable } from '../../storage/devices.ts';
import { makeStateFolders, requireOnly } from '../../storage/state/state-folders.ts';
import type { ClusterAddress } from '../cluster-address.ts';
import { interruptible, type TrackProgress } from '../interruptible.ts';
import { say } from '../terminal.ts';
import { type BackupCoverage, backupCoverage, membersWithData, ofCurrentMembers } from './backup-coverage.ts';
import { type Member, MemberAddresses } from './member-addresses.ts';
import { backupNode, type NodeBackup, type Transfer } from './node-backup.ts';

export interface ClusterBackup extends BackupCoverage {
  readonly backups: readonly NodeBackup[];
}

/** All copies share one thread and one disk here, and a node spends at most a quarter of its time on its own. */
export const CONCURRENT_NODES_MAX = 4;
/** A node sends one backup at a time. The command waits about ten minutes for its turn. */
const BUSY_RETRIES_MAX = 600;
const BUSY_RETRY_MS = 1000;

/**
 * Backs up each member to a folder of its name within `folder`, and leaves out those that fail. The folders are
 * finished together, so a killed command leaves nothing that passes for a backup. `before`: the cluster at the start.
 *
 * Errors: FatalError (2) if the folder is in use; FatalError if it cannot be written, or no member was backed up.
 */
export async function backupCluster(
  folder: string,
  address: ClusterAddress,
  before: { readonly cluster: ClusterView; readonly ring: RingView },
): Promise<ClusterBackup> {
  const members = membersWithData(before.cluster.members);
  const folderOf = ({ id }: Member): string => join(folder, id);
  await requireOnly(folder, members.map(folderOf));
  const { checksum32 } = await loadHashes();
  const addresses = new MemberAddresses(address, before.cluster);
  return interruptible((signal, track) =>
    makeStateFolders(members.map(folderOf), async (states, discard) => {
      const { received, failures } = await backupMembers(members, states, addresses, { checksum32, signal, track });
      const backups = ofCurrentMembers(received);
      if (backups.length === 0)
        throw new FatalError(['no node was backed up', ...[...failures].map((one) => one.join(': '))].join('\n'));
      for (const member of members)
        if (!backups.some(({ identity }) => identity.node === member.id)) discard(folderOf(member));
      return { backups, ...backupCoverage(backups, failures, before.ring) };
    }),
  );
}

/** A member's failure is noted. Any other, such as a full disk, stops all transfers, and is thrown once they have ended. */
async function backupMembers(
  members: readonly Member[],
  states: readonly StateTable[],
  addresses: MemberAddresses,
  transfer: Transfer,
): Promise<{ readonly received: readonly NodeBackup[]; readonly failures: ReadonlyMap<string, string> }> {
  const stop = new AbortController();
  const { signal } = stop;
  transfer.signal.throwIfAborted();
  transfer.signal.addEventListener('abort', () => stop.abort(transfer.signal.reason));
  const received = new Map<string, NodeBackup>();
  const failures = new Map<string, string>();
  const queue = members.entries();
  const work = async (line: number): Promise<void> => {
    for (const [index, member] of queue) {
      const state = states[index];
      if (state === undefined || signal.aborted) return;
      const track: TrackProgress = (what, total) => transfer.track(`${member.id}: ${what}`, total, line);
      try {
        const address = await addresses.of(member, signal);
        received.set(member.id, await backupMember(member, address, state, { ...transfer, signal, track }));
      } catch (error) {
        if (error instanceof ClientError || error instanceof FatalError) failures.set(member.id, error.message);
        else stop.abort(error);
      }
    }
  };
  await Promise.all(Array.from({ length: CONCURRENT_NODES_MAX }, (_, line) => work(line)));
  signal.throwIfAborted();
  return { received: members.flatMap(({ id }) => received.get(id) ?? []), failures };
}

export async function backupMember(
  { id }: Member,
  address: ClusterAddress,
  state: StateTable,
  transfer: Transfer,
): Promise<NodeBackup> {
  for (let retries = 0; ; retries++) {
    try {
      const backup = await backupNode(address, state, transfer);
      if (backup.identity.node === id) return backup;
      throw new FatalError(`${address.node} leads to several nodes, as a load balancer does`);
    } catch (error) {
      if (!hasCode(error, 'overloaded') || retries === BUSY_RETRIES_MAX) throw error;
      if (retries === 0) say(`waiting for ${id}, which is busy with another backup or overloaded`);
      await setTimeout(BUSY_RETRY_MS, undefined, { signal: transfer.signal });
    }
  }
}
