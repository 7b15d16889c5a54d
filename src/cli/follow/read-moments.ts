/** Reads a continuous backup for a command, and tells the user what to know about it. */
import { formatList } from '../../core/lists.ts';
import type { FolderReader } from '../../features/backups/folders/follower-folder.ts';
import { Moments } from '../../features/backups/folders/moments.ts';
import type { ReadableBackup } from '../../features/backups/folders/open-backups.ts';
import type { Replay } from '../../features/backups/folders/replay.ts';
import { latestStateOf } from '../../features/backups/restored-cluster.ts';
import { isoDate } from '../../platform/encoding/date-text.ts';
import { membersWithData } from '../backup/backup-coverage.ts';
import { interruptible } from '../interruptible.ts';
import { say } from '../terminal.ts';

/** As {@link Moments.read}. */
export async function readMoments(reader: FolderReader, wantedMs?: number): Promise<Moments> {
  const moments = await Moments.read(reader, wantedMs);
  for (const text of moments.damage) say(`${text}. The moments that need it are lost for its node`);
  return moments;
}

/** As {@link Replay.open}. */
export async function openMoment(replay: Replay, wantedMs?: number): Promise<readonly ReadableBackup[]> {
  const { atMs, errorMs, backups } = await interruptible((_, track) =>
    replay.open(wantedMs, (node, bytes) => track(`${node}: bytes of changes read`, bytes)),
  );
  say(`reading ${isoDate(atMs)}, to within ${Math.ceil(errorMs)} ms`);
  const members = membersWithData(latestStateOf(backups).members).map(({ id }) => id);
  const absent = members.filter((id) => !backups.some(({ identity }) => identity.node === id));
  if (absent.length > 0)
    say(`warning: this moment lacks ${formatList(absent)}: writes with w=1, or with a fallback, may be missing`);
  return backups;
}
