import type { TimedChange } from '../../features/backups/changes/change-format.ts';
import {
  blocksOf,
  CHAIN_START,
  type ChainOffsets,
  type Entry,
  isMissing,
} from '../../features/backups/folders/chain-files.ts';
import type { ChainSummary } from '../../features/backups/folders/chain-summary.ts';
import { isOfItsNode, type NodeChain } from '../../features/backups/folders/follower-folder.ts';
import type { Checksum32 } from '../../storage/devices.ts';

export type TakeBlock = (entry: Entry, changes: readonly TimedChange[]) => void;

/**
 * Reads what the nodes have recorded from a time on, each time only what is new. That includes the blocks that cover no
 * moment: those from before a chain's base, and those whose times are guesses.
 */
export class FolderTail {
  /** How far each chain was read. A removed chain's name may be given to another. */
  private readonly ends = new Map<string, ChainOffsets>();

  /** `isWanted`: the changes of other blocks are not read. */
  constructor(
    private readonly fromMs: number,
    private readonly checksum32: Checksum32,
    private readonly isWanted: (entry: Entry) => boolean = () => true,
  ) {}

  /** Each pass gets all new blocks, before the next one gets any. Errors: FatalError, if a block is damaged. */
  async read(chains: readonly NodeChain[], passes: readonly TakeBlock[]): Promise<void> {
    const unread: { readonly summary: ChainSummary; readonly start: ChainOffsets }[] = [];
    // Once a node's blocks have begun, all that follow count, even if the follower's clock was set back.
    const begun = new Set<string>();
    for (const { node, summary } of chains.filter(isOfItsNode)) {
      const start = this.ends.get(nameOf(summary)) ?? (begun.has(node) ? CHAIN_START : this.startIn(summary));
      if (start === undefined || summary.last === undefined) continue;
      begun.add(node);
      this.ends.set(nameOf(summary), summary.last);
      if (start.timelineEnd < summary.last.timelineEnd) unread.push({ summary, start });
    }
    for (const take of passes) for (const { summary, start } of unread) await this.readChain(summary, start, take);
  }

  private startIn({ stretches, last }: ChainSummary): ChainOffsets | undefined {
    const index = stretches.findIndex(({ toMs }) => toMs >= this.fromMs);
    if (index < 0 && (last?.toMs ?? 0) < this.fromMs) return undefined;
    return (index < 0 ? stretches.at(-1) : stretches[index - 1])?.end ?? CHAIN_START;
  }

  private async readChain({ folder, last }: ChainSummary, start: ChainOffsets, take: TakeBlock): Promise<void> {
    try {
      for await (const { entry, read } of blocksOf(folder, this.checksum32, start)) {
        if (entry.bytes > 0 && this.isWanted(entry)) take(entry, await read());
        if (entry.timelineEnd >= (last?.timelineEnd ?? 0)) return;
      }
    } catch (error) {
      // The follower has given up a chain without a base. If no other has its blocks, the next reading finds a gap.
      if (!isMissing(error) || last?.hasBase) throw error;
    }
  }
}

const nameOf = ({ folder, beganMs }: ChainSummary): string => `${folder} ${beganMs}`;
