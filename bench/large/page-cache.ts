import { execFile } from 'node:child_process';
import { existsSync, readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';

/** Flushes the folder's files, and drops only them from the page cache. Pages that a process has mapped would stay. */
export const evict = (folder: string): Promise<void> =>
  ddEach(folder, (file) => [`of=${file}`, 'oflag=nocache', 'conv=nocreat,notrunc,fdatasync', 'count=0']);

/** Reads the folder's files once, so that the page cache holds as much of them as it can. */
export const readThrough = (folder: string): Promise<void> =>
  ddEach(folder, (file) => [`if=${file}`, 'of=/dev/null', 'bs=1M']);

/** Uses GNU dd, since Node.js has no posix_fadvise. A running store may remove files meanwhile. */
async function ddEach(folder: string, argsOf: (file: string) => readonly string[]): Promise<void> {
  for (const name of readdirSync(folder, { recursive: true, encoding: 'utf8' })) {
    const file = join(folder, name);
    if (!statSync(file, { throwIfNoEntry: false })?.isFile()) continue;
    await promisify(execFile)('dd', argsOf(file)).catch((error) => {
      if (existsSync(file)) throw error;
    });
  }
}
