import { loadHashes } from '../../platform/system/hash.ts';
import { EXIT } from '../exit-codes.ts';
import { print, say } from '../terminal.ts';
import { firstMomentOf, lastMomentOf, Moments } from './moments.ts';

/** Prints the spans that the folder covers. Returns the exit code: 9 unless they reach the present. Errors: FatalError. */
export async function showMoments(folder: string): Promise<number> {
  const moments = await Moments.read(folder, (await loadHashes()).checksum32);
  await print(moments.spans.map((span) => `${firstMomentOf(span)} to ${lastMomentOf(span)}\n`).join(''));
  if (moments.isCurrentSince(moments.require().atMs)) return EXIT.ok;
  say(`${folder} does not cover the present: see whether its follower runs, and what it says`);
  return EXIT.incomplete;
}
