/**
 * A *chain* is one node's history from a base on, in a folder with:
 *
 *     base/       an ordinary backup, taken after the first block
 *     changes     the blocks, one after the other, see `change-format.ts`
 *     timeline    a line for each block: its own checksum in hex, a space, and an {@link Entry} in JSON
 *
 * Both files only grow. A block is on disk before its line, so a torn end costs only the last moments.
 */
import { createReadStream } from 'node:fs';
import { type FileHandle, open, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { linesOf } from '../../client/requests/open-stream.ts';
import { bufferOf } from '../../core/bytes.ts';
import { damagedBackup, readable } from '../../features/backups/backup-reader.ts';
import { readChanges, type TimedChange } from '../../features/backups/changes/change-format.ts';
import type { Block } from '../../features/backups/changes/poll.ts';
import type { Checksum32 } from '../../storage/devices.ts';
import { makeFolder, syncFolder } from '../../storage/disk.ts';
import type { BlockTimes } from './node-time.ts';

export interface Entry extends BlockTimes {
  readonly position: string;
  /** Whether the base was complete before the block began. */
  readonly hasBase: boolean;
  readonly bytes: number;
  readonly checksum: number;
  /** That of the block, in base64. */
  readonly metadata?: string | undefined;
}

/** An entry, with the lengths of both files up to its end. */
export interface PlacedEntry extends Entry {
  timelineEnd: number;
  changesEnd: number;
}

export const PRIVATE_FILE = 0o600;
const CHECKSUM_DIGITS = 8;

export const baseOf = (chain: string): string => join(chain, 'base');
export const timelineOf = (chain: string): string => join(chain, 'timeline');
const changesOf = (chain: string): string => join(chain, 'changes');

export const covers = ({ hasBase, isTimed }: Entry): boolean => hasBase && isTimed;

/** Errors of all methods: those of the operating system. */
export class ChainWriter {
  private constructor(
    readonly folder: string,
    private readonly changes: FileHandle,
    private readonly timeline: FileHandle,
    private readonly checksum32: Checksum32,
    public bytes: number,
  ) {}

  /** Goes on after `last`, and drops what follows it. Default: it begins a chain. */
  static async open(folder: string, checksum32: Checksum32, last?: PlacedEntry): Promise<ChainWriter> {
    const { changesEnd = 0, timelineEnd = 0 } = last ?? {};
    await makeFolder(folder);
    const changes = await open(changesOf(folder), 'a', PRIVATE_FILE);
    const timeline = await open(timelineOf(folder), 'a', PRIVATE_FILE);
    await timeline.truncate(timelineEnd);
    await timeline.datasync();
    await changes.truncate(changesEnd);
    await syncFolder(folder);
    return new ChainWriter(folder, changes, timeline, checksum32, changesEnd);
  }

  /** Resolves once the blocks are on disk. */
  async append(blocks: readonly (readonly [Block, BlockTimes])[], hasBase: boolean): Promise<void> {
    const changes = Buffer.concat(blocks.map(([block]) => block.changes));
    if (changes.length > 0) {
      await this.changes.appendFile(changes);
      await this.changes.datasync();
    }
    await this.timeline.appendFile(blocks.map(([block, times]) => this.lineOf(block, times, hasBase)).join(''));
    await this.timeline.datasync();
    this.bytes += changes.length;
  }

  async close(): Promise<void> {
    await Promise.all([this.changes.close(), this.timeline.close()]);
  }

  private lineOf({ position, changes, metadata }: Block, times: BlockTimes, hasBase: boolean): string {
    const contents = { bytes: changes.length, checksum: this.checksum32(changes) >>> 0 };
    const entry: Entry = { ...times, position, hasBase, ...contents };
    const json = JSON.stringify({ ...entry, metadata: metadata && bufferOf(metadata).toString('base64') });
    return `${hexOf(this.checksum32(Buffer.from(json)))} ${json}\n`;
  }
}

const hexOf = (checksum: number): string => (checksum >>> 0).toString(16).padStart(CHECKSUM_DIGITS, '0');

/** Ends without an error at a torn end. Errors: FatalError, at a damaged line or a missing block; those of the operating system. */
export async function* entriesOf(chain: string, checksum32: Checksum32): AsyncGenerator<PlacedEntry, void> {
  const sizeNow = async (): Promise<number> => (await stat(changesOf(chain)).catch(() => undefined))?.size ?? 0;
  const size = await sizeNow();
  let [timelineEnd, changesEnd] = [0, 0];
  for await (const line of linesOf(createReadStream(timelineOf(chain)))) {
    const json = bufferOf(line).subarray(CHECKSUM_DIGITS + 1);
    if (bufferOf(line).toString('latin1', 0, CHECKSUM_DIGITS) !== hexOf(checksum32(json)))
      throw damagedBackup(timelineOf(chain), `the checksum of the line at byte ${timelineEnd} does not match`);
    const entry: PlacedEntry = JSON.parse(json.toString());
    entry.timelineEnd = timelineEnd += line.length + 1;
    entry.changesEnd = changesEnd += entry.bytes;
    if (changesEnd <= size) yield entry;
    // The follower has appended it meanwhile.
    else if (changesEnd <= (await sizeNow())) return;
    else throw damagedBackup(changesOf(chain), `it ends at byte ${size}, before its timeline does`);
  }
}

export interface ReadBlock {
  readonly entry: PlacedEntry;
  readonly changes: readonly TimedChange[];
}

/** Errors: FatalError, if a file is damaged; those of the operating system. */
export async function* blocksOf(
  chain: string,
  checksum32: Checksum32,
  isWanted: (entry: Entry) => boolean = () => true,
): AsyncGenerator<ReadBlock, void> {
  const name = changesOf(chain);
  const file = await open(name);
  try {
    for await (const entry of entriesOf(chain, checksum32)) {
      if (!isWanted(entry)) continue;
      const [bytes, start] = [Buffer.allocUnsafe(entry.bytes), entry.changesEnd - entry.bytes];
      if (bytes.length > 0) await file.read(bytes, 0, bytes.length, start);
      if (checksum32(bytes) >>> 0 !== entry.checksum)
        throw damagedBackup(name, `the checksum of the block at byte ${start} does not match`);
      yield { entry, changes: readable(name, () => readChanges(bytes)) };
    }
  } finally {
    await file.close();
  }
}
