import { join } from 'node:path';
import type { ClusterView, RingView } from '../../admin/api.ts';
import type { Timestamp } from '../../core/causality/timestamp.ts';
import { ofCurrentMembers } from '../../features/backups/restored-cluster.ts';
import { FatalError } from '../../platform/contracts/errors.ts';
import { loadHashes } from '../../platform/system/hash.ts';
import { makeStateFolders, requireOnly, scratchFolderOf } from '../../storage/state/state-folders.ts';
import type { ClusterAddress } from '../cluster-address.ts';
import { interruptible, type TrackProgress } from '../interruptible.ts';
import { type BackupCoverage, backupCoverage, membersWithData } from './backup-coverage.ts';
import { type Member, MemberAddresses } from './member-addresses.ts';
import { isMemberFailure, MemberBackup } from './member-backup.ts';
import { CONCURRENT_NODES_MAX } from './member-copy.ts';
import type { NodeBackup, Transfer } from './node-backup.ts';

export interface ClusterBackup extends BackupCoverage {
  readonly backups: readonly NodeBackup[];
}

/**
 * Backs up each member to a folder of its name within `folder`, and leaves out those that fail. The folders are
 * finished together, so a killed command leaves nothing that passes for a backup. `before`: the cluster at the start.
 *
 * A node copies each partition at another time. So the command also saves the changes of all nodes until the last copy is
 * complete, and brings each copy to one timestamp (rule backups-are-cuts).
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
      const parts = members.flatMap((member, index) => {
        const state = states[index];
        return state === undefined ? [] : [new MemberBackup(member, state, scratchFolderOf(folderOf(member)))];
      });
      const run = new BackupRun(parts, { checksum32, signal, track });
      const backups = ofCurrentMembers(await run.take(addresses));
      if (backups.length === 0)
        throw new FatalError(['no node was backed up', ...[...run.failures].map((one) => one.join(': '))].join('\n'));
      const kept = parts.filter(({ member }) => backups.some(({ identity }) => identity.node === member.id));
      for (const part of parts) if (!kept.includes(part)) discard(folderOf(part.member));
      const isCut = kept.every(({ isAtCut }) => isAtCut);
      const { summary, problems } = backupCoverage(backups, run.failures, isCut ? undefined : before.ring);
      return { backups, summary, problems: [...problems, ...cutProblems(kept)] };
    }),
  );
}

function cutProblems(parts: readonly MemberBackup[]): readonly string[] {
  const missed = parts.flatMap(({ member, missedCut }) =>
    missedCut === undefined ? [] : `the changes of ${member.id} during the backup are missing: ${missedCut}`,
  );
  const effect = 'the backup is not of one instant, and may have writes without those that led to them: take it again';
  return missed.length === 0 ? [] : [...missed, effect];
}

class BackupRun {
  /** Why members have no backup. */
  readonly failures = new Map<string, string>();
  private readonly stop = new AbortController();

  constructor(
    private readonly parts: readonly MemberBackup[],
    private readonly transfer: Transfer,
  ) {}

  async take(addresses: MemberAddresses): Promise<readonly NodeBackup[]> {
    const { parts, stop } = this;
    const { signal } = this.transfer;
    signal.throwIfAborted();
    signal.addEventListener('abort', () => stop.abort(signal.reason));
    const sealed = new Map<MemberBackup, NodeBackup | undefined>();
    try {
      await this.forEach(CONCURRENT_NODES_MAX, async (part, transfer) =>
        part.copy(await addresses.of(part.member, transfer.signal), transfer),
      );
      const cut = Math.max(...parts.map(({ copiedAt }) => copiedAt)) as Timestamp;
      await this.forEach(parts.length, (part) => part.recordUpTo(cut));
      await this.forEach(CONCURRENT_NODES_MAX, async (part, transfer) => {
        sealed.set(part, await part.seal(transfer));
      });
    } finally {
      await Promise.all(parts.map((part) => part.close()));
    }
    return parts.flatMap((part) => sealed.get(part) ?? []);
  }

  /** A member's failure is noted. Any other, such as a full disk, stops all work, and is thrown once that has ended. */
  private async forEach(atOnce: number, work: (part: MemberBackup, transfer: Transfer) => Promise<void>) {
    const { failures, stop, transfer } = this;
    const { signal } = stop;
    const queue = this.parts.filter(({ member }) => !failures.has(member.id)).values();
    const serve = async (line: number): Promise<void> => {
      for (const part of queue) {
        if (signal.aborted) return;
        const { id } = part.member;
        const track: TrackProgress = (what, total) => transfer.track(`${id}: ${what}`, total, line);
        try {
          await work(part, { ...transfer, signal, track });
        } catch (error) {
          if (!isMemberFailure(error)) return stop.abort(error);
          failures.set(id, error.message);
          await part.close();
        }
      }
    };
    await Promise.all(Array.from({ length: atOnce }, (_, line) => serve(line)));
    signal.throwIfAborted();
  }
}
