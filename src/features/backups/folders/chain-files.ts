/**
 * A *chain* is one node's history from a base on, in a folder with:
 *
 *     base/       an ordinary backup, taken after the first block
 *     changes     the blocks, one after the other, see `change-format.ts`
 *     timeline    a line for each block: its own checksum in hex, a space, and an {@link Entry} in JSON
 *     summary     a cache, see `chain-summary.ts`
 *
 * `changes` and `timeline` only grow. A block is on disk before its line, so a torn end costs only the last moments.
 */
import { createReadStream } from 'node:fs';
import { open, rename, rm, rmdir, stat } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { bufferOf } from '../../../core/bytes.ts';
import type { Timestamp } from '../../../core/causality/timestamp.ts';
import { linesOf } from '../../../platform/encoding/lines.ts';
import type { Checksum32 } from '../../../storage/devices.ts';
import { namesIn } from '../../../storage/disk.ts';
import { damagedBackup, readable } from '../backup-reader.ts';
import { readChanges, type TimedChange } from '../changes/change-format.ts';
import type { MetadataHistory } from '../changes/metadata-history.ts';

/** In ms since 1970. A block shows the moments after `fromMs`, up to `toMs`. */
export interface BlockTimes {
  readonly fromMs: number;
  readonly toMs: number;
  /** From here the times of its changes count. */
  readonly startMs: number;
  readonly errorMs: number;
  /** False if these times are only guesses. */
  readonly isTimed: boolean;
  readonly run: string;
  /** The node's own time at the end. */
  readonly nodeMs: number;
}

export interface Entry extends BlockTimes {
  readonly position: string;
  /** Whether the base was complete before the block began. */
  readonly hasBase: boolean;
  /** The size of the base's table. Only the first entry with a base has it, and none of release 0.15.0. */
  readonly baseBytes?: number | undefined;
  readonly bytes: number;
  readonly checksum: number;
  /** These are the block's; the bytes in base64. */
  readonly timestamp?: Timestamp | undefined;
  readonly metadata?: string | undefined;
  readonly metadataChange?: string | undefined;
}

/** The lengths of both files up to the end of a block. */
export interface ChainOffsets {
  readonly timelineEnd: number;
  readonly changesEnd: number;
}

export type PlacedEntry = Entry & ChainOffsets;

export const CHAIN_START: ChainOffsets = { timelineEnd: 0, changesEnd: 0 };
export const PRIVATE_FILE = 0o600;
const CHECKSUM_DIGITS = 8;

export const baseOf = (chain: string): string => join(chain, 'base');
export const timelineOf = (chain: string): string => join(chain, 'timeline');
export const changesOf = (chain: string): string => join(chain, 'changes');
export const summaryOf = (chain: string): string => join(chain, 'summary');

export const covers = ({ hasBase, isTimed }: Entry): boolean => hasBase && isTimed;

export function lineOf(entry: Entry, checksum32: Checksum32): string {
  const json = JSON.stringify(entry);
  return `${hexOf(checksum32(Buffer.from(json)))} ${json}\n`;
}

const hexOf = (checksum: number): string => (checksum >>> 0).toString(16).padStart(CHECKSUM_DIGITS, '0');

export const isMissing = (error: unknown): boolean =>
  error instanceof Error && 'code' in error && (error.code === 'ENOENT' || error.code === 'ENOTDIR');

/** Ends without an error at a torn end. Errors: FatalError, at a damaged line or a missing block; those of the operating system. */
export async function* entriesOf(
  chain: string,
  checksum32: Checksum32,
  after = CHAIN_START,
): AsyncGenerator<PlacedEntry, void> {
  const sizeNow = async (): Promise<number> => (await stat(changesOf(chain)).catch(() => undefined))?.size ?? -1;
  let size = await sizeNow();
  let { timelineEnd, changesEnd } = after;
  for await (const line of linesOf(createReadStream(timelineOf(chain), { start: timelineEnd }))) {
    const json = bufferOf(line).subarray(CHECKSUM_DIGITS + 1);
    if (bufferOf(line).toString('latin1', 0, CHECKSUM_DIGITS) !== hexOf(checksum32(json)))
      throw damagedBackup(timelineOf(chain), `the checksum of the line at byte ${timelineEnd} does not match`);
    const entry: Entry = JSON.parse(json.toString());
    timelineEnd += line.length + 1;
    changesEnd += entry.bytes;
    // The follower may have appended it meanwhile.
    if (changesEnd > size) size = await sizeNow();
    if (changesEnd > size)
      throw damagedBackup(
        changesOf(chain),
        size < 0 ? 'it is missing' : `it ends at byte ${size}, before its timeline`,
      );
    yield Object.assign(entry, { timelineEnd, changesEnd });
  }
}

export function noteMetadata(history: MetadataHistory, { metadata, metadataChange }: Entry): void {
  if (metadata !== undefined) history.takeWhole(Buffer.from(metadata, 'base64'));
  if (metadataChange !== undefined) history.takeChange(Buffer.from(metadataChange, 'base64'));
}

export interface ReadBlock {
  readonly entry: PlacedEntry;
  /** Errors: FatalError, if the block is damaged; those of the operating system. */
  readonly read: () => Promise<readonly TimedChange[]>;
}

/** A block can be read until the iteration has ended. Errors: as {@link entriesOf}. */
export async function* blocksOf(
  chain: string,
  checksum32: Checksum32,
  after = CHAIN_START,
): AsyncGenerator<ReadBlock, void> {
  const name = changesOf(chain);
  const file = await open(name);
  const read = async (entry: PlacedEntry): Promise<readonly TimedChange[]> => {
    const [bytes, start] = [Buffer.allocUnsafe(entry.bytes), entry.changesEnd - entry.bytes];
    if (bytes.length > 0) await file.read(bytes, 0, bytes.length, start);
    if (checksum32(bytes) >>> 0 !== entry.checksum)
      throw damagedBackup(name, `the checksum of the block at byte ${start} does not match`);
    return readable(name, () => readChanges(bytes));
  };
  try {
    for await (const entry of entriesOf(chain, checksum32, after)) yield { entry, read: () => read(entry) };
  } finally {
    await file.close();
  }
}

const OWN_ENTRY = /^(?:base|changes|timeline|summary(?:\.\d+\.incomplete)?)$/;
const REMOVED = '.removed';

export const hasOnlyOwnEntries = async (chain: string): Promise<boolean> =>
  (await namesIn(chain)).every((name) => OWN_ENTRY.test(name));

/** Whether a killed follower has left this of a chain that it was removing. */
export const isHalfRemoved = (path: string): boolean => /^\d{6}\.removed$/.test(basename(path));

/** Readers see all of the chain, or nothing. What others have put into its folder stays. */
export async function removeChain(chain: string): Promise<void> {
  const renamed = isHalfRemoved(chain) ? chain : chain + REMOVED;
  await rename(chain, renamed).catch((error: unknown) => isMissing(error) || Promise.reject(error));
  for (const name of await namesIn(renamed))
    if (OWN_ENTRY.test(name)) await rm(join(renamed, name), { recursive: true, force: true });
  await rmdir(renamed).catch(() => {});
}
