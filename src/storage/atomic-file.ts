import { lstat, open, readdir, rename, rm } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { FatalError } from '../platform/contracts/errors.ts';
import { syncFolder } from './disk.ts';

type Append = (content: string | Uint8Array) => Promise<void>;

/**
 * Names a file while it is written. Each process has its own name, so that concurrent writers do not mix their content.
 * A killed process leaves its file, and the next successful attempt removes it.
 */
const stagedName = (file: string): string => `${file}.${process.pid}.incomplete`;

export async function leftoversOf(file: string): Promise<readonly string[]> {
  const names = await readdir(dirname(file)).catch(() => []);
  const own = names.filter((name) => /^(.*)\.\d+\.incomplete$/.exec(name)?.[1] === basename(file));
  return own.map((name) => join(dirname(file), name));
}

/**
 * Creates or replaces a file atomically: `fill` writes it under a temporary name, and then it is flushed and renamed.
 * `mode` is that of a new file; a replacement is no more accessible than the file before it.
 *
 * Errors: FatalError, if it cannot be written; those of `fill`. The earlier file then stays as it was.
 */
export async function writeAtomically<T>(file: string, mode: number, fill: (append: Append) => Promise<T>): Promise<T> {
  const earlier = await lstat(file).catch(() => undefined);
  // The rename would replace a device or a link, instead of writing to it.
  if (earlier?.isFile() === false) throw new FatalError(`cannot write ${file}: it is not a regular file`);
  const staged = stagedName(file);
  try {
    // A killed process may have left a file of this name, because process ids recur in containers.
    await rm(staged, { force: true });
    const handle = await open(staged, 'wx', mode & (earlier?.mode ?? mode));
    try {
      const result = await fill((content) => handle.appendFile(content));
      await handle.sync();
      await rename(staged, file);
      await syncFolder(dirname(file));
      for (const left of await leftoversOf(file)) await rm(left, { force: true });
      return result;
    } finally {
      await handle.close();
      await rm(staged, { force: true });
    }
  } catch (error) {
    if (!(error instanceof Error && 'syscall' in error)) throw error;
    throw new FatalError(`cannot write ${file}: ${error.message}`, 1, { cause: error });
  }
}
