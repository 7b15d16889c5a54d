import { type ChildProcess, execFile, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, readFileSync, realpathSync, rmSync, statSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as wait } from 'node:timers/promises';
import { promisify } from 'node:util';
import { isInOwnNamespaces } from './namespaces.ts';

export const FILE_SYSTEMS = ['xfs', 'ext4'] as const;
export type FileSystem = (typeof FILE_SYSTEMS)[number];

/** The file is sparse. */
const IMAGE_BYTES = 4 * 2 ** 30;
const BLOCK_BYTES = 4096;
const FILLER = 'filler';
const UNMOUNT_ATTEMPTS_MAX = 100;
const UNMOUNT_RETRY_MS = 100;

const run = promisify(execFile);

/** A real file system in a file of its own, mounted through a loop device. */
export class DiskImage {
  private isMounted = false;
  private tool: ChildProcess | undefined;

  private constructor(
    private readonly file: string,
    private readonly folder: string,
  ) {}

  /** Creates the mount point `folder` and the image beside it. Neither may exist. */
  static async create(folder: string, fileSystem: FileSystem): Promise<DiskImage> {
    // A copy of the mount in another namespace would keep the file system alive after its shutdown.
    if (!isInOwnNamespaces()) throw new Error('disk images need a mount namespace of their own');
    const file = `${folder}.img`;
    mkdirSync(folder);
    writeFileSync(file, '', { flag: 'wx' });
    truncateSync(file, IMAGE_BYTES);
    await run(`mkfs.${fileSystem}`, ['-q', file]);
    return new DiskImage(realpathSync(file), folder);
  }

  /** After a shutdown, this replays the file system's journal. */
  async mount(): Promise<void> {
    await run('mount', ['-o', 'loop', this.file, this.folder]);
    this.isMounted = true;
  }

  async unmount(): Promise<void> {
    // A shutdown that was prepared but never triggered would keep the mount busy.
    if (this.tool?.kill() === true) await once(this.tool, 'close');
    // The mount can stay busy for a moment after its last process has ended. A lazy unmount would hide that, and the
    // next mount might then get the file system that was shut down.
    for (let attempt = 1; this.isMounted; attempt++) {
      try {
        await run('umount', [this.folder]);
        this.isMounted = false;
      } catch (error) {
        if (attempt === UNMOUNT_ATTEMPTS_MAX) throw error;
        await wait(UNMOUNT_RETRY_MS);
      }
    }
  }

  /** Takes all free space, without writing to the image. */
  fill(): void {
    this.assertOwnFileSystem();
    const file = join(this.folder, FILLER);
    for (let [offset, bytes] = [0, IMAGE_BYTES]; bytes >= BLOCK_BYTES; ) {
      const { status, error } = spawnSync('fallocate', ['--offset', `${offset}`, '--length', `${bytes}`, file]);
      if (error !== undefined) throw error;
      if (status === 0) offset += bytes;
      else bytes /= 2;
    }
  }

  /** Flushes the removal, or a power cut would fill the disk again. */
  async free(): Promise<void> {
    rmSync(join(this.folder, FILLER));
    await run('sync', ['--file-system', this.folder]);
  }

  /**
   * Returns a function that shuts the file system down without flushing data or journal: all further I/O fails, and
   * the page cache never reaches the image. `xfs_io`, which does this for ext4 too, starts now and waits for the
   * command, because starting it takes as long as a short checkpoint.
   */
  prepareShutdown(): () => Promise<void> {
    this.assertOwnFileSystem();
    const tool = spawn('xfs_io', ['-x', this.folder], { stdio: ['pipe', 'ignore', 'pipe'] });
    this.tool = tool;
    let errors = '';
    tool.stderr.on('data', (chunk: Buffer) => (errors += chunk));
    tool.stdin.on('error', (error) => (errors += error.message));
    const closed = once(tool, 'close');
    return async () => {
      tool.stdin.end('shutdown\n');
      const [code] = await closed;
      if (code !== 0 || errors !== '') throw new Error(`xfs_io could not shut down ${this.folder}: ${errors}`);
    };
  }

  /** A shutdown hits whichever file system holds the folder. Without the mount, that would be the machine's own. */
  private assertOwnFileSystem(): void {
    const { dev } = statSync(this.folder);
    const [major, minor] = [(dev >>> 8) & 0xfff, (dev & 0xff) | ((dev >>> 12) & 0xfff00)];
    const backingFile = readFileSync(`/sys/dev/block/${major}:${minor}/loop/backing_file`, 'utf8').trim();
    if (backingFile !== this.file) throw new Error(`${this.folder} is on ${backingFile}, expected ${this.file}`);
  }
}
