/**
 * Real disks that are small enough to be filled: a file system in memory, or btrfs in a file. Only root can mount them.
 */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

export interface SmallDisk {
  readonly folder: string;
  /** Also while something still uses it. */
  unmount(): void;
}

/** A smaller btrfs says that it is full as soon as anything is on it. */
export const BTRFS_MIB = 1024;

/** Throws where it cannot be mounted. */
export function mountSmallDisk(mib: number, kind: 'tmpfs' | 'btrfs' = 'tmpfs'): SmallDisk {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-disk-'));
  try {
    if (kind === 'tmpfs') run('mount', '-t', 'tmpfs', '-o', `size=${mib}m`, 'tmpfs', folder);
    else mountBtrfs(folder, mib);
  } catch (error) {
    rmdirSync(folder);
    throw error;
  }
  return {
    folder,
    unmount() {
      execFileSync('umount', ['--lazy', folder]);
      rmdirSync(folder);
    },
  };
}

function mountBtrfs(folder: string, mib: number): void {
  const image = `${folder}.img`;
  try {
    run('truncate', '-s', `${mib}M`, image);
    run('mkfs.btrfs', '-q', image);
    run('mount', '-o', 'loop', image, folder);
  } finally {
    // What is mounted keeps it.
    rmSync(image, { force: true });
  }
}

function run(program: string, ...args: readonly string[]): void {
  execFileSync(program, args, { stdio: 'pipe' });
}

/** Why tests with a small disk are skipped; undefined where they can run. */
export const WHY_NO_SMALL_DISK: string | undefined = whyNot();

/** Whether there is `mkfs.btrfs`, a free loop device and the kernel's part. */
export function canMountBtrfs(): boolean {
  if (WHY_NO_SMALL_DISK !== undefined) return false;
  try {
    mountSmallDisk(BTRFS_MIB, 'btrfs').unmount();
    return true;
  } catch {
    return false;
  }
}

function whyNot(): string | undefined {
  if (process.platform !== 'linux' || process.getuid?.() !== 0) return 'only root on Linux can mount one';
  try {
    mountSmallDisk(1).unmount();
    return undefined;
  } catch {
    return 'this container may not mount one';
  }
}
