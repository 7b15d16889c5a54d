/** Removes the chains that a continuous backup no longer needs, and only what a follower has made. */
import { join } from 'node:path';
import { hasOnlyOwnEntries, isHalfRemoved, removeChain } from '../../features/backups/folders/chain-files.ts';
import { isOfItsNode, nodesIn } from '../../features/backups/folders/follower-folder.ts';
import type { Moments } from '../../features/backups/folders/moments.ts';
import { namesIn } from '../../storage/disk.ts';
import type { Member } from '../backup/member-addresses.ts';

/**
 * Ages count from the newest moment. A member keeps its latest chain with a base, however old: it may be the only backup
 * of the node. Errors: those of the operating system.
 */
export async function removeOldChains(moments: Moments, members: readonly Member[], keepMs: number): Promise<void> {
  const { chains, latestMs } = moments;
  if (latestMs === undefined) return;
  const lastWithBase = new Map(chains.flatMap(({ node, summary }, index) => (summary.hasBase ? [[node, index]] : [])));
  for (const [index, chain] of chains.entries()) {
    const { folder, last, damage } = chain.summary;
    const next = chains[index + 1]?.node === chain.node ? chains[index + 1] : undefined;
    // A chain whose timeline is damaged may have had moments until the next one began.
    const endMs = Math.max(last?.toMs ?? 0, last && !damage ? 0 : (next?.summary.beganMs ?? latestMs));
    const isMember = members.some(({ id }) => id === chain.node);
    if (latestMs - endMs <= keepMs || (isMember && index >= (lastWithBase.get(chain.node) ?? 0))) continue;
    if (isOfItsNode(chain) || (isMember && (await hasOnlyOwnEntries(folder)))) await removeChain(folder);
  }
}

/** Finishes what a killed follower had begun to remove. */
export async function removeLeftovers(folder: string): Promise<void> {
  for (const node of await nodesIn(folder))
    for (const name of await namesIn(join(folder, node)))
      if (isHalfRemoved(name)) await removeChain(join(folder, node, name));
}
