import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { messageOf } from '../../src/contracts/errors.ts';
import { removedAtTheEnd } from './removed-at-the-end.ts';
import type { Unavailable } from './subject.ts';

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
  private readonly folder = mkdtempSync(join(tmpdir(), 'quorate-slow-disk-'));
  private readonly library = join(this.folder, 'slow-disk.so');
  private readonly switchFile = join(this.folder, 'is-slow');
  private readonly forget = removedAtTheEnd(() => this.remove());
  readonly env = { LD_PRELOAD: this.library, SLOW_DISK_SWITCH: this.switchFile };

  private constructor() {}

  static compile(compiler = 'cc', platform = process.platform): SlowDisk | Unavailable {
    if (platform !== 'linux') return { reason: 'it needs Linux, to preload a library into the node' };
    const disk = new SlowDisk();
    try {
      const args = ['-shared', '-fPIC', '-o', disk.library, '-x', 'c', '-', '-ldl'];
      execFileSync(compiler, args, { input: LIBRARY, stdio: 'pipe' });
      return disk;
    } catch (error) {
      disk.remove();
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

  remove(): void {
    rmSync(this.folder, { recursive: true, force: true });
    this.forget();
  }
}
