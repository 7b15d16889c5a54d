import type { KeyRange } from '../../core/key-range.ts';
import { FolderReader, isFollowerFolder } from '../../features/backups/folders/follower-folder.ts';
import { type OpenBackup, openBackups, type ReadableBackup } from '../../features/backups/folders/open-backups.ts';
import { Replay } from '../../features/backups/folders/replay.ts';
import { FatalError } from '../../platform/contracts/errors.ts';
import type { Checksum32 } from '../../storage/devices.ts';
import { EXIT } from '../exit-codes.ts';
import { openMoment, readMoments } from '../follow/read-moments.ts';
import type { GivenTime } from '../follow/time-option.ts';

interface Selection {
  /** The moment of a continuous backup. Default: the present, or else its latest. */
  readonly at: GivenTime | undefined;
  /** The keys that will be read. Default: all. */
  readonly range?: KeyRange;
}

/** Opens ordinary backups, or a moment of a continuous one, for the time of `work`. Errors: FatalError. */
export async function withBackups<T>(
  folders: readonly string[],
  { at, range }: Selection,
  checksum32: Checksum32,
  work: (backups: readonly ReadableBackup[]) => Promise<T>,
): Promise<T> {
  const [followed] = at === undefined ? folders.filter(isFollowerFolder) : folders;
  if (followed === undefined) return withOrdinary(folders, checksum32, work);
  if (folders.length > 1) throw new FatalError('expected only one folder, that of a continuous backup', EXIT.usage);
  const moments = await readMoments(new FolderReader(followed, checksum32), at?.ms ?? Date.now());
  const replay = new Replay(moments, checksum32, range && [range]);
  try {
    return await work(await openMoment(replay, at?.ms));
  } finally {
    await replay.close();
  }
}

async function withOrdinary<T>(
  folders: readonly string[],
  checksum32: Checksum32,
  work: (backups: readonly ReadableBackup[]) => Promise<T>,
): Promise<T> {
  const backups: OpenBackup[] = [];
  try {
    for (const folder of folders) for await (const backup of openBackups(folder, checksum32)) backups.push(backup);
    return await work(backups);
  } finally {
    for (const { close } of backups) close();
  }
}
