/** Node's cache of compiled code, which it has from release 22.10 on. */
import { existsSync, lstatSync, mkdirSync, realpathSync, statSync } from 'node:fs';
import Module from 'node:module';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';

interface CompileCache {
  enableCompileCache?(folder: string): unknown;
  flushCompileCache?(): void;
}

const cache: CompileCache & typeof Module = Module;

const STICKY = 0o1000;
const OTHERS_WRITE = 0o022;
const OTHERS_ANY = 0o077;

/** Applies to the modules that are loaded afterwards. Without a private folder, they are compiled as usual. */
export function useCompileCache(): void {
  if (cache.flushCompileCache === undefined || process.env.NODE_DISABLE_COMPILE_CACHE !== undefined) return;
  const folder = privateCacheFolder(tmpdir(), process.geteuid?.());
  if (folder !== undefined) cache.enableCompileCache?.(folder);
}

/** Call it before V8's flags change: a process accepts only code that was saved under the flags that it starts with. */
export function saveCompileCache(): void {
  cache.flushCompileCache?.();
}

/**
 * Creates the user's folder in `parent`. Undefined if that fails, or if another user could change or replace it, and so
 * run code in this process. Node's default folder has no such check.
 */
export function privateCacheFolder(parent: string, user: number | undefined): string | undefined {
  if (user === undefined) return undefined;
  try {
    const folder = join(realpathSync(parent), `quorate-compile-cache-${user}`);
    if (!keepsEntries(dirname(folder), user)) return undefined;
    // With `recursive`, Node retries forever where a file system answers ENOENT, as /proc does.
    if (!existsSync(folder)) mkdirSync(folder, { mode: 0o700 });
    const own = lstatSync(folder);
    return own.isDirectory() && own.uid === user && (own.mode & OTHERS_ANY) === 0 ? folder : undefined;
  } catch {
    return undefined;
  }
}

/** Whether no other user can replace an entry of the folder, or of one above it. */
function keepsEntries(folder: string, user: number): boolean {
  const { uid, mode } = statSync(folder);
  const isSafe = (uid === 0 || uid === user) && ((mode & OTHERS_WRITE) === 0 || (mode & STICKY) !== 0);
  return isSafe && (dirname(folder) === folder || keepsEntries(dirname(folder), user));
}
