import { execFileSync } from 'node:child_process';
import { rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { messageOf } from '../../src/platform/contracts/errors.ts';
import { Workspace } from '../../src/testing/workspace.ts';
import type { Unavailable } from './unavailable.ts';

export const FLUSH_DELAY_MS = 300;

/** Delays each flush while a file exists, and appends a byte to that file to count it. */
const LIBRARY = `
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

static int flush(const char *function, int fd) {
  int counter = open(getenv("SLOW_DISK_SWITCH"), O_WRONLY | O_APPEND | O_CLOEXEC);
  if (counter >= 0) {
    if (write(counter, ".", 1) == 1) usleep(${FLUSH_DELAY_MS} * 1000);
    close(counter);
  }
  return ((int (*)(int))dlsym(RTLD_NEXT, function))(fd);
}

int fsync(int fd) { return flush("fsync", fd); }
int fdatasync(int fd) { return flush("fdatasync", fd); }
`;

/** Slows the flushes of processes that were started with {@link env}, by a library that Linux preloads into them. */
export class SlowDisk {
  private readonly workspace = new Workspace(tmpdir());
  private readonly library = join(this.workspace.folder, 'slow-disk.so');
  private readonly switchFile = join(this.workspace.folder, 'is-slow');
  readonly env = { LD_PRELOAD: this.library, SLOW_DISK_SWITCH: this.switchFile };

  private constructor() {}

  static async compile(compiler = 'cc', platform = process.platform): Promise<SlowDisk | Unavailable> {
    if (platform !== 'linux') return { reason: 'it needs Linux, to preload a library into the node' };
    const disk = new SlowDisk();
    try {
      const args = ['-shared', '-fPIC', '-o', disk.library, '-x', 'c', '-', '-ldl'];
      execFileSync(compiler, args, { input: LIBRARY, stdio: 'pipe' });
      return disk;
    } catch (error) {
      await disk.remove();
      return { reason: `it needs a C compiler, and \`${compiler}\` failed: ${messageOf(error).split('\n')[0]}` };
    }
  }

  slowDown(): void {
    writeFileSync(this.switchFile, '');
  }

  /** Ends the fault, and returns the number of flushes that it has delayed. */
  restore(): number {
    const { size } = statSync(this.switchFile);
    rmSync(this.switchFile);
    return size;
  }

  remove(): Promise<void> {
    return this.workspace.remove();
  }
}
