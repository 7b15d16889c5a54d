import { FolderReader } from '../../features/backups/folders/follower-folder.ts';
import { firstMomentOf, lastMomentOf } from '../../features/backups/folders/moments.ts';
import { loadHashes } from '../../platform/system/hash.ts';
import { EXIT } from '../exit-codes.ts';
import { print, say } from '../terminal.ts';
import { readMoments } from './read-moments.ts';

/** Prints the spans that the folder covers. Returns the exit code: 9 unless they reach the present. Errors: FatalError. */
export async function showMoments(folder: string): Promise<number> {
  const moments = await readMoments(new FolderReader(folder, (await loadHashes()).checksum32));
  await print(moments.spans.map((span) => `${firstMomentOf(span)} to ${lastMomentOf(span)}\n`).join(''));
  moments.require();
  if (moments.isCurrent) return EXIT.ok;
  say(`${folder} does not cover the present: see whether its follower runs, and what it says`);
  return EXIT.incomplete;
}
