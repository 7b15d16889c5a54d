import { existsSync } from 'node:fs';
import { type FileHandle, lstat, open, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { FatalError, messageOf } from '../../platform/contracts/errors.ts';
import type { StateCopy } from '../devices.ts';
import { syncFolder } from '../disk.ts';
import { type ColdReads, LmdbStateTable, STATE_FILE } from './lmdb-state-table.ts';

const COPY_FILE = 'compacting.mdb';
/** Freeing many gigabytes in one call would hold up the file system's journal, and with it the flushes of the log. */
const FREED_BYTES = 32 << 20;
/** LMDB may read its meta pages, at the start of the file, until it is closed. */
const KEPT_BYTES = 1 << 20;

/** The files of a compaction: the state file, and beside it the copy that replaces it. */
export class StateFiles {
  readonly path: string;
  private readonly copyPath: string;

  /** `removals`: as for {@link LmdbStateTable.open}. */
  constructor(
    private readonly folder: string,
    private table: LmdbStateTable,
    private readonly removals: number,
  ) {
    this.path = join(folder, STATE_FILE);
    this.copyPath = join(folder, COPY_FILE);
  }

  get coldReads(): ColdReads {
    return this.table.coldReads;
  }

  prefetch(keys: readonly Uint8Array[]): Promise<void> {
    return this.table.prefetch(keys);
  }

  async createCopy(): Promise<StateCopy> {
    const original = this.table;
    const originalFile = await open(this.path, 'r+');
    const copy = await this.openCopy().catch(async (error: unknown) => {
      await originalFile.close();
      await removeCopy(this.folder);
      throw error;
    });
    return {
      table: copy,
      discard: async () => {
        await originalFile.close();
        // Removing a file that is closed frees its blocks outside the event loop.
        await copy.close();
        await removeCopy(this.folder);
      },
      replaceOriginal: async () => {
        await this.rename(originalFile);
        copy.path = this.path;
        copy.coldReads = original.coldReads;
        this.table = copy;
      },
      freeReplaced: () => this.free(original, originalFile),
    };
  }

  /** Creates an empty table with the owner and permissions of the state file. */
  private async openCopy(): Promise<LmdbStateTable> {
    const original = await lstat(this.path);
    // The rename would replace a link, and so move the data to another disk.
    if (!original.isFile()) throw new Error(`${this.path} is not a regular file`);
    // An unfinished copy cannot be continued: it may have entries that were deleted from the original since.
    await removeCopy(this.folder);
    const file = await open(this.copyPath, 'wx', 0o600);
    try {
      const { uid, gid } = await file.stat();
      if (uid !== original.uid || gid !== original.gid) await file.chown(original.uid, original.gid);
      await file.chmod(original.mode);
      await file.sync();
    } finally {
      await file.close();
    }
    return LmdbStateTable.open(this.folder, false, this.removals, { name: COPY_FILE, retries: this.table.retries });
  }

  private async rename(original: FileHandle): Promise<void> {
    const { ino } = await original.stat({ bigint: true });
    let isRenamed = false;
    try {
      await rename(this.copyPath, this.path);
      isRenamed = true;
      await syncFolder(this.folder);
    } catch (error) {
      // A network file system may report the failure of a rename that has happened.
      const named = await lstat(this.path, { bigint: true }).catch(() => undefined);
      if (!isRenamed && named?.ino === ino) throw error;
      throw new FatalError(`${this.path} could not be replaced by its compacted copy: ${messageOf(error)}`, 1, {
        cause: error,
      });
    }
  }

  /**
   * Truncates the replaced file piece by piece, before LMDB closes it: that call blocks the event loop, and would free
   * all blocks and mapped pages at once. A file that has another name, a hard link, is left as it is.
   */
  private async *free(table: LmdbStateTable, file: FileHandle): AsyncGenerator<number, void> {
    try {
      // On some file systems the lock files have no names.
      if (existsSync(lockOf(this.copyPath))) await rename(lockOf(this.copyPath), lockOf(this.path));
      await table.endPrefetches();
      const { size, nlink } = await file.stat();
      for (let left = size - FREED_BYTES; nlink === 0 && left >= KEPT_BYTES; left -= FREED_BYTES) {
        await file.truncate(left);
        yield left;
      }
    } finally {
      await table.close().finally(() => file.close());
    }
  }
}

/** Removes what an unfinished compaction has left in the state's folder. */
export async function removeCopy(folder: string): Promise<void> {
  const path = join(folder, COPY_FILE);
  for (const file of [path, lockOf(path)]) await rm(file, { force: true });
}

const lockOf = (path: string): string => `${path}-lock`;
