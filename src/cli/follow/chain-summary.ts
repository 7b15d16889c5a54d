import { type BackupMetadata, decodeMetadata } from '../../features/backups/backup-stream.ts';
import { FatalError } from '../../platform/contracts/errors.ts';
import type { Checksum32 } from '../../storage/devices.ts';
import { covers, entriesOf, type PlacedEntry } from './chain-files.ts';

/** The moments after `fromMs`, up to `toMs`. */
export interface Span {
  readonly fromMs: number;
  toMs: number;
}

export const isIn = ({ fromMs, toMs }: Span, atMs: number): boolean => fromMs < atMs && atMs <= toMs;

/** Moments that a chain covers, and in which the node's metadata stay the same. */
export interface Stretch extends Span {
  readonly chain: string;
  readonly metadata: BackupMetadata;
  /** The size of the chain's changes up to its end. */
  bytes: number;
}

export interface ChainSummary {
  readonly stretches: readonly Stretch[];
  readonly beganMs: number | undefined;
  readonly last: PlacedEntry | undefined;
  /** Why the chain ends early. */
  readonly damage: string | undefined;
}

/** Reads only the timeline. A chain that is just being created or removed is empty. */
export async function summarize(chain: string, checksum32: Checksum32): Promise<ChainSummary> {
  const stretches: Stretch[] = [];
  let [beganMs, last, metadata, damage]: [number?, PlacedEntry?, BackupMetadata?, string?] = [];
  try {
    for await (const entry of entriesOf(chain, checksum32)) {
      beganMs ??= entry.toMs;
      last = entry;
      if (entry.metadata !== undefined)
        metadata = newer(metadata, decodeMetadata(Buffer.from(entry.metadata, 'base64')));
      if (!covers(entry) || metadata === undefined) continue;
      const previous = stretches.at(-1);
      const end = { toMs: entry.toMs, bytes: entry.changesEnd };
      if (previous?.toMs === entry.fromMs && previous.metadata === metadata) Object.assign(previous, end);
      else stretches.push({ fromMs: entry.fromMs, ...end, chain, metadata });
    }
  } catch (error) {
    if (error instanceof FatalError) damage = error.message;
    else if (!(error instanceof Error && 'code' in error && error.code === 'ENOENT')) throw error;
  }
  return { stretches, beganMs, last, damage };
}

/** A node that starts may know an older state than its data has. */
const newer = (before: BackupMetadata | undefined, next: BackupMetadata): BackupMetadata =>
  before !== undefined && before.appliedIndex > next.appliedIndex ? { ...before, catchingUp: next.catchingUp } : next;
