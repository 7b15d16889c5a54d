import type { Timestamp } from '../../../core/causality/timestamp.ts';
import type { Checksum32 } from '../../../storage/devices.ts';
import { damagedBackup, named } from '../backup-reader.ts';
import type { Step } from '../backup-transfer.ts';
import { isStoreChange, type TimedChange } from '../changes/change-format.ts';
import { MetadataHistory, type NodeMetadata } from '../changes/metadata-history.ts';
import { blocksOf, covers, type Entry, noteMetadata, type PlacedEntry, type ReadBlock } from './chain-files.ts';
import type { ReplayLayer } from './replay-layer.ts';
import { isIn } from './stretches.ts';

/** Where a replay ends. Legacy: changes that a node has recorded before folder format 11 have only times. */
export type ReplayEnd =
  | { readonly kind: 'cut'; readonly timestamp: Timestamp }
  | { readonly kind: 'time'; readonly atMs: number };

export interface ReplayedNode {
  readonly metadata: NodeMetadata;
  /** The time of the latest change so far, and the error of the times at the end. */
  readonly latestMs: number;
  readonly errorMs: number;
}

interface OpenBlock {
  readonly entry: PlacedEntry;
  readonly changes: readonly TimedChange[];
}

/** Reads the changes of a chain in order, each once. */
export class ChainCursor {
  private readonly blocks: AsyncGenerator<ReadBlock, void>;
  private readonly history = new MetadataHistory();
  /** What the last end has left of its block. */
  private rest: OpenBlock | undefined;
  private latestMs = 0;

  constructor(
    private readonly folder: string,
    checksum32: Checksum32,
  ) {
    this.blocks = blocksOf(folder, checksum32);
  }

  /** Gives the layer all changes up to the end. `step` gets the bytes so far. Errors: FatalError, if a file is damaged. */
  async advance(layer: ReplayLayer, end: ReplayEnd, step: Step): Promise<ReplayedNode> {
    for (let block = this.rest ?? (await this.next()); ; block = await this.next()) {
      const { entry, changes } = block;
      const isLast = endsIn(entry, end);
      const count = isLast ? changes.findLastIndex((one) => isBefore(entry, one, end)) + 1 : changes.length;
      for (const { ms, change } of changes.slice(0, count)) {
        if (isStoreChange(change)) layer.take(change);
        this.latestMs = entry.startMs + ms;
      }
      if (isLast) {
        this.rest = { entry, changes: changes.slice(count) };
        await layer.finish();
        const metadata = this.history.whole;
        if (metadata === undefined) throw damagedBackup(this.folder, 'it does not describe its cluster');
        return { metadata, latestMs: this.latestMs, errorMs: entry.errorMs };
      }
      await layer.flushIfFull();
      if (count > 0) await step(entry.changesEnd);
    }
  }

  async close(): Promise<void> {
    await this.blocks.return();
  }

  private async next(): Promise<OpenBlock> {
    try {
      const { value } = await this.blocks.next();
      if (value === undefined) throw damagedBackup(this.folder, 'it has become shorter');
      noteMetadata(this.history, value.entry);
      return { entry: value.entry, changes: await value.read() };
    } catch (error) {
      throw named(this.folder, error);
    }
  }
}

const endsIn = (entry: Entry, end: ReplayEnd): boolean =>
  end.kind === 'cut' ? (entry.timestamp ?? 0) > end.timestamp : covers(entry) && isIn(entry, end.atMs);

const isBefore = ({ startMs }: Entry, { ms, timestamp }: TimedChange, end: ReplayEnd): boolean =>
  end.kind === 'cut' ? timestamp <= end.timestamp : startMs + ms <= end.atMs;
