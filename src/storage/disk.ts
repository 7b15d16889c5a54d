/** File operations that Node.js lacks, for files that must survive a power cut and a full disk. */

import { execFile } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { type FileHandle, mkdir, open, readdir, rm, stat, statfs, symlink, writeFile } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { memoized } from '../core/memoized.ts';

export interface DiskSpace {
  /** The space available to an ordinary user, minus {@link START_BYTES}. */
  readonly free: number;
  readonly total: number;
}

/** Reserved for the next start of a node, which needs this much before it can report that the disk is full. */
const START_BYTES = 256 << 10;

export async function diskSpaceOf(path: string): Promise<DiskSpace> {
  const { bavail, blocks, bsize, frsize }: Awaited<ReturnType<typeof statfs>> & { frsize?: number } =
    await statfs(path);
  const blockBytes = frsize ?? (await blockBytesOf(path, bsize));
  return { free: Math.max(0, bavail * blockBytes - START_BYTES), total: blocks * blockBytes };
}

/**
 * The unit in which a file system counts its blocks: `frsize` (POSIX, statvfs). Node before release 26 has only
 * `bsize`, the preferred transfer size, which for a folder shared with a virtual machine may be 1 MiB, with blocks of 4
 * KiB. The result is cached for each file system.
 */
async function blockBytesOf(path: string, bsize: number): Promise<number> {
  const { dev } = await stat(path);
  return memoized(blockBytesByDevice, dev, () => statBlockBytes(path, bsize));
}

const blockBytesByDevice = new Map<number, Promise<number>>();

/** Runs `stat`, since the two differ on Linux. Without it, uses the smaller estimate, which is the safe one. */
async function statBlockBytes(path: string, bsize: number): Promise<number> {
  if (process.platform !== 'linux') return bsize;
  try {
    const { stdout } = await promisify(execFile)('stat', ['-f', '-c', '%S', path], { timeout: STAT_TIMEOUT_MS });
    const blockBytes = Number(stdout);
    if (blockBytes > 0) return blockBytes;
  } catch {
    // The program is missing, as in an image with Node alone.
  }
  return Math.min(bsize, USUAL_BLOCK_BYTES);
}

const STAT_TIMEOUT_MS = 5000;
const USUAL_BLOCK_BYTES = 4096;

/** Throws an error that {@link isNoSpace} recognises unless the disk of `path` has `bytes` free. */
export async function checkSpace(path: string, bytes: number): Promise<void> {
  const { free } = await diskSpaceOf(path);
  if (free < bytes) throw Object.assign(new Error(`no space left on ${path}`), { code: 'ENOSPC' });
}

export const NO_SPACE_MS = 500;

export function isNoSpace(error: unknown): boolean {
  return error instanceof Error && 'code' in error && (error.code === 'ENOSPC' || error.code === 'EDQUOT');
}

/** Makes created, renamed or removed file names in the folder survive a power cut (fsync of the directory). */
export async function syncFolder(folder: string): Promise<void> {
  const handle = await open(folder, 'r');
  try {
    await handle.sync();
  } finally {
    await handle.close();
  }
}

/** What a mount point has, and what the file managers of macOS and Windows leave in a folder. */
const SYSTEM_ENTRY = /^(?:lost\+found|\.DS_Store|\._.+|Thumbs\.db|desktop\.ini)$/;

/** The sorted names in a folder, without those that the operating system adds. Empty if there is no such folder. */
export async function namesIn(folder: string): Promise<readonly string[]> {
  try {
    return (await readdir(folder)).filter((name) => !SYSTEM_ENTRY.test(name)).sort();
  } catch (error) {
    if (error instanceof Error && 'code' in error && (error.code === 'ENOENT' || error.code === 'ENOTDIR')) return [];
    throw error;
  }
}

/** The mode of every new folder with data. Inner ones need it too, because a data folder may be a mount point. */
export const PRIVATE_FOLDER = 0o700;

/** Creates a folder and its missing parents, so that only their owner can read them, and they survive a power cut. */
export async function makeFolder(folder: string): Promise<void> {
  const path = resolve(folder);
  const first = await mkdir(path, { recursive: true, mode: PRIVATE_FOLDER });
  if (first === undefined) return;
  for (let made = path; made.length >= first.length; made = dirname(made)) await syncFolder(dirname(made));
}

/** Allocates the blocks from `start` to `end` by writing zeros. If it fails, some are written. */
export async function writeZeros(file: FileHandle, start: number, end: number): Promise<void> {
  for (let offset = start; offset < end; ) {
    const { bytesWritten } = await file.write(ZEROS, 0, Math.min(PIECE_BYTES, end - offset), offset);
    offset += bytesWritten;
  }
}

export async function writeContent(file: FileHandle, content: Uint8Array): Promise<void> {
  for (let offset = 0; offset < content.length; ) {
    const { bytesWritten } = await file.write(content, offset, Math.min(PIECE_BYTES, content.length - offset), offset);
    offset += bytesWritten;
  }
}

/**
 * Small on purpose: the page cache stores the output of one call as one folio, and counts all of it as dirty when one
 * byte changes. The kernel throttles writers by that count.
 */
const PIECE_BYTES = 1 << 14;
const ZEROS = Buffer.alloc(PIECE_BYTES);

/**
 * Copy-on-write file systems never write to a block in place: changing a byte needs space for another block. There a
 * full disk also rejects changes within a file, which all others allow once its blocks are allocated.
 */

/** File system types, as statfs returns them. */
const BTRFS = 0x9123683e;
const ALWAYS: ReadonlySet<number> = new Set([/* ZFS */ 0x2fc12fc1, /* bcachefs */ 0xca451a4e]);
const SHARED_MEMORY = '/dev/shm';

/**
 * `no`: blocks are written in place. `unset`: copy-on-write, since this file or folder on btrfs lacks the attribute
 * `nodatacow` (`chattr +C`), which files inherit from their folder when they are created. `always`: copy-on-write that
 * no attribute disables.
 */
export type CopyOnWrite = 'no' | 'unset' | 'always';

export async function copyOnWriteOf(path: string): Promise<CopyOnWrite> {
  const { type } = await statfs(path);
  if (ALWAYS.has(type)) return 'always';
  if (type !== BTRFS) return 'no';
  try {
    const { stdout } = await promisify(execFile)('lsattr', ['-d', path], { timeout: 5000 });
    return /^\S*C/.test(stdout) ? 'no' : 'unset';
  } catch {
    // This system lacks `lsattr`.
    return 'unset';
  }
}

/**
 * Runs `open`, which creates a file at `path`, so that the file is in memory. LMDB memory-maps its lock file, and on
 * btrfs a full disk makes writes to it fail with SIGBUS, which kills the process, even with `nodatacow`. The file is
 * not needed after the process, and no other process uses it, since the data folder is locked.
 */
export async function withFileInMemory<T>(path: string, open: () => T): Promise<T> {
  const { type } = await statfs(dirname(path));
  if (type !== BTRFS && !ALWAYS.has(type)) return open();
  const inMemory = join(SHARED_MEMORY, `quorate-${randomUUID()}`);
  try {
    await writeFile(inMemory, '', { flag: 'wx', mode: 0o600 });
  } catch {
    // A system without that folder keeps the file on the disk.
    return open();
  }
  try {
    await rm(path, { force: true });
    await symlink(inMemory, path);
    return open();
  } finally {
    // LMDB has opened the file, and keeps it without its name.
    await rm(path, { force: true });
    await rm(inMemory);
  }
}
