/** How long the folder of a continuous backup keeps its moments. Ages count from its newest moment. */
import { join } from 'node:path';
import { readableDuration } from '../../core/text/readable-duration.ts';
import { hasOnlyOwnEntries, isHalfRemoved, removeChain } from '../../features/backups/folders/chain-files.ts';
import { isOfItsNode, type NodeChain, nodesIn } from '../../features/backups/folders/follower-folder.ts';
import type { Moments } from '../../features/backups/folders/moments.ts';
import { formatDuration } from '../../platform/config/units.ts';
import { FatalError } from '../../platform/contracts/errors.ts';
import { namesIn } from '../../storage/disk.ts';
import type { Member } from '../backup/member-addresses.ts';
import { EXIT } from '../exit-codes.ts';

export const DEFAULT_KEEP_MS = 7 * 86_400_000;
/** A follower removes a chain within this time after it has become too old. */
const REMOVAL_MS = 10_000;

export interface KeepOptions {
  readonly keep?: number;
  readonly yes?: true;
}

/** The period for a start on an existing folder. Errors: FatalError (2), if it would delete moments that were to stay. */
export function keepMsOf(moments: Moments, members: readonly Member[], { keep, yes }: KeepOptions): number {
  const { keepMs: stored } = moments.description;
  const keepMs = keep ?? stored ?? DEFAULT_KEEP_MS;
  const ages = removable(moments, members).map(({ ageMs }) => ageMs);
  // Legacy: release 0.15.0 does not store its period. It has removed all that was older.
  const lost = ages.filter((ageMs) => ageMs > keepMs + REMOVAL_MS && ageMs <= (stored ?? ageMs));
  if (yes || lost.length === 0) return keepMs;
  const before = stored === undefined ? '' : `, which keeps ${formatDuration(stored)},`;
  const loss = `would delete moments of ${readableDuration(Math.max(...lost))} before its newest one`;
  const advice = 'give a longer --keep, or confirm this one with --yes';
  throw new FatalError(`--keep ${formatDuration(keepMs)} on ${moments.folder}${before} ${loss}: ${advice}`, EXIT.usage);
}

/** Removes only what a follower has made. Errors: those of the operating system. */
export async function removeOldChains(moments: Moments, members: readonly Member[], keepMs: number): Promise<void> {
  for (const { chain, ageMs } of removable(moments, members)) {
    const { folder } = chain.summary;
    const isOwn = async () => isOfItsNode(chain) || (isMember(members, chain) && (await hasOnlyOwnEntries(folder)));
    if (ageMs > keepMs && (await isOwn())) await removeChain(folder);
  }
}

/** Finishes what a killed follower had begun to remove. */
export async function removeLeftovers(folder: string): Promise<void> {
  for (const node of await nodesIn(folder))
    for (const name of await namesIn(join(folder, node)))
      if (isHalfRemoved(name)) await removeChain(join(folder, node, name));
}

const isMember = (members: readonly Member[], { node }: NodeChain): boolean => members.some(({ id }) => id === node);

/** A member keeps its latest chain with a base, however old: it may be the only backup of the node. */
function removable({ chains, latestMs }: Moments, members: readonly Member[]) {
  if (latestMs === undefined) return [];
  return chains.flatMap((chain, index) => {
    const later = chains.slice(index + 1).filter(({ node }) => node === chain.node);
    const isReplaced = isMember(members, chain) ? later.some(({ summary }) => summary.hasBase) : isOfItsNode(chain);
    // A chain whose timeline is damaged may have had moments until the next one began.
    const { last, damage } = chain.summary;
    const endMs = Math.max(last?.toMs ?? 0, last && !damage ? 0 : (later[0]?.summary.beganMs ?? latestMs));
    return isReplaced ? [{ chain, ageMs: latestMs - endMs }] : [];
  });
}
