import { join } from 'node:path';
import { readableDuration } from '../../core/text/readable-duration.ts';
import { ChainSummary } from '../../features/backups/folders/chain-summary.ts';
import { chainsIn, type FolderReader, isOfItsNode, nodesIn } from '../../features/backups/folders/follower-folder.ts';
import { formatDuration } from '../../platform/config/units.ts';
import { FatalError } from '../../platform/contracts/errors.ts';
import { EXIT } from '../exit-codes.ts';

export const DEFAULT_KEEP_MS = 7 * 86_400_000;
/** A follower renews and removes a chain within this time after it has become too old. */
const LATE_MS = 3_600_000;

export interface KeepOptions {
  readonly keep?: number;
  readonly yes?: true;
}

/**
 * The period for a start on an existing folder. `storedMs`: that of the last start. Errors: FatalError (2), if it has
 * shrunk, and does not reach all moments.
 */
export async function keepMsOf(
  reader: FolderReader,
  storedMs: number | undefined,
  { keep, yes }: KeepOptions,
): Promise<number> {
  const keepMs = keep ?? storedMs ?? DEFAULT_KEEP_MS;
  if (yes || keepMs >= (storedMs ?? Number.POSITIVE_INFINITY)) return keepMs;
  const chains = await outerChains(reader);
  const newestMs = Math.max(...chains.map(({ toMs }) => toMs));
  const reachMs = newestMs - Math.min(...chains.map(({ fromMs }) => fromMs));
  // Legacy: release 0.15.0 does not store its period. None of its chains has lasted longer, or has ended longer ago.
  const leastMs = Math.max(...chains.flatMap(({ fromMs, toMs }) => [toMs - fromMs, newestMs - toMs])) - LATE_MS;
  if (reachMs <= keepMs || (storedMs ?? leastMs) <= keepMs) return keepMs;
  const before = storedMs === undefined ? '' : `, which keeps ${formatDuration(storedMs)},`;
  const loss = `would delete moments of ${readableDuration(reachMs)} before its newest one`;
  const advice = 'give a longer --keep, or confirm this one with --yes';
  throw new FatalError(`--keep ${formatDuration(keepMs)} on ${reader.folder}${before} ${loss}: ${advice}`, EXIT.usage);
}

/** The times of each node's first and last chain. To read all could take so long that the nodes stop recording. */
async function outerChains({ folder, checksum32 }: FolderReader) {
  const spans: { readonly fromMs: number; readonly toMs: number }[] = [];
  for (const node of await nodesIn(folder)) {
    const all = await chainsIn(join(folder, node));
    for (const chain of new Set([...all.slice(0, 1), ...all.slice(-1)])) {
      const summary = await new ChainSummary(chain, checksum32).refresh();
      const { beganMs = 0, last } = summary;
      if (last !== undefined && isOfItsNode({ node, summary })) spans.push({ fromMs: beganMs, toMs: last.toMs });
    }
  }
  return spans;
}
