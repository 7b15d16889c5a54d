import type { BigIntStats } from 'node:fs';
import { type FileHandle, open, stat } from 'node:fs/promises';
import { bufferOf } from '../../../core/bytes.ts';
import type { Checksum32 } from '../../../storage/devices.ts';
import { makeFolder, syncFolder } from '../../../storage/disk.ts';
import type { Block } from '../changes/poll.ts';
import {
  type BlockTimes,
  baseOf,
  CHAIN_START,
  changesOf,
  type Entry,
  lineOf,
  PRIVATE_FILE,
  timelineOf,
} from './chain-files.ts';
import { stateFileOf } from './open-backups.ts';

const statOf = (path: string): Promise<BigIntStats | undefined> => stat(path, { bigint: true }).catch(() => undefined);
const base64Of = (bytes: Uint8Array | undefined): string | undefined => bytes && bufferOf(bytes).toString('base64');

/** Appends to the files of a chain. Errors of all methods: those of the operating system. */
export class ChainWriter {
  /** Set once the base is complete. */
  baseBytes: number | undefined;
  private isBaseNoted = false;
  /** The files as this writer has left them, by their paths. */
  private readonly known = new Map<string, BigIntStats | undefined>();

  private constructor(
    readonly folder: string,
    private readonly changes: FileHandle,
    private readonly timeline: FileHandle,
    private readonly checksum32: Checksum32,
    public bytes: number,
  ) {}

  /** Goes on after a block, and drops what follows it. Default: it begins a chain. */
  static async open(folder: string, checksum32: Checksum32, after = CHAIN_START): Promise<ChainWriter> {
    await makeFolder(folder);
    const changes = await open(changesOf(folder), 'a', PRIVATE_FILE);
    const timeline = await open(timelineOf(folder), 'a', PRIVATE_FILE);
    await timeline.truncate(after.timelineEnd);
    await timeline.datasync();
    await changes.truncate(after.changesEnd);
    await syncFolder(folder);
    const writer = new ChainWriter(folder, changes, timeline, checksum32, after.changesEnd);
    await writer.noteFiles();
    return writer;
  }

  /** Call it once the base was complete before the next block began. */
  async adoptBase(): Promise<void> {
    const file = stateFileOf(baseOf(this.folder));
    const found = await statOf(file);
    this.known.set(file, found);
    this.baseBytes = Number(found?.size ?? 0);
  }

  /** Resolves once the blocks are on disk. */
  async append(blocks: readonly (readonly [Block, BlockTimes])[]): Promise<void> {
    const changes = Buffer.concat(blocks.map(([block]) => block.changes));
    if (changes.length > 0) {
      await this.changes.appendFile(changes);
      await this.changes.datasync();
    }
    const lines = blocks.map(([block, times]) => lineOf(this.entryOf(block, times), this.checksum32));
    await this.timeline.appendFile(lines.join(''));
    await this.timeline.datasync();
    this.bytes += changes.length;
    await this.noteFiles();
  }

  /** False if another process has changed or removed a file. A removed file can still be written, so this uses the paths. */
  async isIntact(): Promise<boolean> {
    for (const [path, known] of this.known) {
      const found = await statOf(path);
      if (found === undefined || found.ino !== known?.ino) return false;
      if (found.size !== known.size || found.mtimeNs !== known.mtimeNs) return false;
    }
    return true;
  }

  async close(): Promise<void> {
    await Promise.all([this.changes.close(), this.timeline.close()]);
  }

  private async noteFiles(): Promise<void> {
    this.known.set(changesOf(this.folder), await this.changes.stat({ bigint: true }));
    this.known.set(timelineOf(this.folder), await this.timeline.stat({ bigint: true }));
  }

  private entryOf({ position, changes, timestamp, metadata, metadataChange }: Block, times: BlockTimes): Entry {
    const hasBase = this.baseBytes !== undefined;
    const baseBytes = this.isBaseNoted ? undefined : this.baseBytes;
    this.isBaseNoted = hasBase;
    return {
      ...times,
      position,
      hasBase,
      baseBytes,
      bytes: changes.length,
      checksum: this.checksum32(changes) >>> 0,
      timestamp,
      metadata: base64Of(metadata),
      metadataChange: base64Of(metadataChange),
    };
  }
}
