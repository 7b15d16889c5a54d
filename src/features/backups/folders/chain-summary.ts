import { readFile, stat } from 'node:fs/promises';
import { deserialize, serialize } from 'node:v8';
import { FatalError } from '../../../platform/contracts/errors.ts';
import { writeAtomically } from '../../../storage/atomic-file.ts';
import type { Checksum32 } from '../../../storage/devices.ts';
import { damagedBackup } from '../backup-reader.ts';
import { MetadataHistory, type NodeMetadata } from '../changes/metadata-history.ts';
import {
  baseOf,
  CHAIN_START,
  type ChainOffsets,
  entriesOf,
  isMissing,
  noteMetadata,
  type PlacedEntry,
  PRIVATE_FILE,
  summaryOf,
} from './chain-files.ts';
import { openBackup, stateFileOf } from './open-backups.ts';
import { extend, type Stretch } from './stretches.ts';

/** What the timeline says, up to its entry `last`. */
interface Progress {
  readonly stretches: Stretch[];
  beganMs?: number;
  baseBytes?: number | undefined;
  last?: PlacedEntry;
  beforeLast: ChainOffsets;
}

/** A summary of another version is ignored. */
const VERSION = 1;
/** No reader parses much more of a timeline than this, which takes about 20 minutes to write. */
const UNSAVED_BYTES_MAX = 256 << 10;
/** Less is read as fast as a summary. */
const UNSAVED_AT_END_MAX = 16 << 10;
const CHECKSUM_BYTES = 4;

/**
 * What a chain covers, by the files that are under its paths now. It reads only the lines of the timeline that are new
 * to it, or to the summary that the follower has saved. It checks the base's head, and the sizes of all files, but not
 * the rest of their contents.
 */
export class ChainSummary {
  /** Why the chain ends early, or covers nothing. */
  damage: string | undefined;
  /** When it was last refreshed, on the monotonic clock. */
  refreshedMs = Number.NEGATIVE_INFINITY;
  private progress: Progress = { stretches: [], beforeLast: CHAIN_START };
  private history = new MetadataHistory();
  private savedEnd = 0;
  /** Identifies the base's table as it was found sound. */
  private soundBase: string | undefined;

  constructor(
    readonly folder: string,
    private readonly checksum32: Checksum32,
  ) {}

  get stretches(): readonly Stretch[] {
    return this.hasBase ? this.progress.stretches : [];
  }

  get hasBase(): boolean {
    return this.soundBase !== undefined;
  }

  get beganMs(): number | undefined {
    return this.progress.beganMs;
  }

  get last(): PlacedEntry | undefined {
    return this.progress.last;
  }

  /** The latest, perhaps without buckets and tokens. */
  get outline(): NodeMetadata | undefined {
    return this.history.outline;
  }

  /** The latest. */
  get metadata(): NodeMetadata | undefined {
    return this.history.whole;
  }

  /** A chain that is just being created or removed is empty. Errors: those of the operating system. */
  async refresh(): Promise<this> {
    this.refreshedMs = performance.now();
    if (this.last === undefined) await this.load();
    if (!(await this.isStillTrue())) this.reset();
    const damage = await damageIn(() => this.readOn());
    this.damage = (await damageIn(() => this.checkBase())) ?? damage;
    return this;
  }

  /** For the follower. `hasEnded`: whether the chain will grow no more. Errors: FatalError. */
  async saveIfDue(hasEnded: boolean): Promise<void> {
    const { progress, history } = this;
    const end = progress.last?.timelineEnd ?? 0;
    if (end - this.savedEnd < (hasEnded ? UNSAVED_AT_END_MAX : UNSAVED_BYTES_MAX)) return;
    const content = serialize({ version: VERSION, progress, metadata: history.saved });
    const checksum = Buffer.alloc(CHECKSUM_BYTES);
    checksum.writeUInt32LE(this.checksum32(content) >>> 0);
    this.savedEnd = end;
    await writeAtomically(summaryOf(this.folder), PRIVATE_FILE, (append) => append(Buffer.concat([checksum, content])));
  }

  private async load(): Promise<void> {
    const saved = await savedIn(summaryOf(this.folder), this.checksum32);
    if (saved === undefined) return;
    this.progress = saved.progress;
    this.savedEnd = saved.progress.last?.timelineEnd ?? 0;
    for (const bytes of saved.metadata) this.history.takeWhole(bytes);
  }

  /** Whether the files still have the last entry, and its block. They may have been cut short, or replaced. */
  private async isStillTrue(): Promise<boolean> {
    const { last, beforeLast } = this.progress;
    if (last === undefined) return true;
    let found: PlacedEntry | undefined;
    await damageIn(async () => {
      for await (found of entriesOf(this.folder, this.checksum32, beforeLast)) break;
    });
    return found?.position === last.position && found.timelineEnd === last.timelineEnd;
  }

  private reset(): void {
    this.progress = { stretches: [], beforeLast: CHAIN_START };
    this.history = new MetadataHistory();
    this.savedEnd = 0;
  }

  private async readOn(): Promise<void> {
    const { progress, history } = this;
    for await (const entry of entriesOf(this.folder, this.checksum32, progress.last)) {
      const { last } = progress;
      noteMetadata(history, entry);
      const { outline } = history;
      if (last !== undefined && outline !== undefined) extend(progress.stretches, entry, last, outline);
      progress.beganMs ??= entry.toMs;
      progress.baseBytes ??= entry.baseBytes;
      [progress.beforeLast, progress.last] = [last ?? CHAIN_START, entry];
    }
  }

  private async checkBase(): Promise<void> {
    const { soundBase, progress } = this;
    this.soundBase = undefined;
    if (!progress.last?.hasBase) return;
    const [base, file] = [baseOf(this.folder), stateFileOf(baseOf(this.folder))];
    const found = await stat(file).catch((error: unknown) => (isMissing(error) ? undefined : Promise.reject(error)));
    if (found === undefined) throw damagedBackup(file, 'it is missing');
    const { baseBytes = found.size } = progress;
    if (found.size !== baseBytes) throw damagedBackup(file, `it has ${found.size} bytes, expected ${baseBytes}`);
    const identity = `${found.ino} ${found.size} ${found.ctimeMs}`;
    if (identity !== soundBase) (await openBackup(base, this.checksum32)).close();
    this.soundBase = identity;
  }
}

/** The message of a FatalError. A missing file is no damage here. */
async function damageIn(read: () => Promise<void>): Promise<string | undefined> {
  try {
    await read();
  } catch (error) {
    if (error instanceof FatalError) return error.message;
    if (!isMissing(error)) throw error;
  }
  return undefined;
}

/** Undefined if it is missing or unreadable: the timeline has it all. */
async function savedIn(file: string, checksum32: Checksum32) {
  try {
    const bytes = await readFile(file);
    const content = bytes.subarray(CHECKSUM_BYTES);
    if (bytes.readUInt32LE() !== checksum32(content) >>> 0) return undefined;
    const saved: { version: number; progress: Progress; metadata: readonly Uint8Array[] } = deserialize(content);
    return saved.version === VERSION ? saved : undefined;
  } catch {
    return undefined;
  }
}
