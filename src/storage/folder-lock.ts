import { link, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { FatalError } from '../platform/contracts/errors.ts';

/**
 * Locks a data folder against a second process, which LMDB would allow. Returns a function that releases the lock.
 * Throws `FatalError` if another process holds the folder, and writes nothing then.
 *
 * The file `lock` names the holder: its process id, and when the process and the machine were started. So a killed
 * process does not count as alive, nor does another one that has reused its id. The file appears with its content in
 * one step, as a hard link, and a dead holder's is moved away before it is replaced: so only one of two processes that
 * start concurrently gets the lock.
 *
 * Processes in separate containers do not see each other, so this cannot keep them apart.
 */
export async function lockFolder(folder: string): Promise<() => Promise<void>> {
  const path = join(folder, 'lock');
  const holder = await identityOf(process.pid);
  const mine = `${path}.${process.pid}`;
  await clearDead(folder, path);
  try {
    await writeFile(mine, holder);
    for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
      if (await linked(mine, path)) {
        return async () => {
          if ((await contentOf(path)) === holder) await rm(path, { force: true });
        };
      }
      await clearDead(folder, path);
    }
  } finally {
    await rm(mine, { force: true });
  }
  throw new FatalError(`data folder ${folder}: several processes are starting on it`);
}

const ATTEMPTS = 5;

/** Whether this is the name of the lock, or of a file that a process left when it was killed while locking. */
export const isLockFile = (name: string): boolean => /^lock(?:(?:\.dead)?\.\d+)?$/.test(name);

async function clearDead(folder: string, path: string): Promise<void> {
  const found = await contentOf(path);
  if (found === undefined) return;
  const pid = Number.parseInt(found, 10);
  if (Number.isInteger(pid) && pid > 0 && (await identityOf(pid)) === found) {
    throw new FatalError(`data folder ${folder}: process ${pid} is using it`);
  }
  const moved = `${path}.dead.${process.pid}`;
  await rename(path, moved).catch(ignoreMissing);
  // If another process has taken the lock since it was read, it gets it back.
  const taken = await contentOf(moved);
  if (taken !== undefined && taken !== found) await linked(moved, path);
  await rm(moved, { force: true });
}

/** `pid start boot`. Without `/proc` only the id, which only shows whether some process with it runs. */
async function identityOf(pid: number): Promise<string> {
  const stat = await contentOf(`/proc/${pid}/stat`);
  if (stat === undefined) return isRunning(pid) ? `${pid}` : '';
  // The program's name, in parentheses, may contain anything. The start time is the 20th field after it.
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  const [state, threads, start = ''] = [fields[0], fields[17], fields[19]];
  // A zombie has ended, but its parent has not noticed yet. Until its other threads are gone, one may still write.
  if (state === 'Z' && Number(threads) <= 1) return '';
  const boot = (await contentOf('/proc/sys/kernel/random/boot_id')) ?? '';
  return `${pid} ${start} ${boot.trim()}`;
}

function isRunning(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return true;
  } catch (error) {
    return error instanceof Error && 'code' in error && error.code === 'EPERM';
  }
}

const contentOf = (path: string): Promise<string | undefined> => readFile(path, 'utf8').catch(ignoreMissing);

async function linked(from: string, to: string): Promise<boolean> {
  try {
    await link(from, to);
    return true;
  } catch (error) {
    if (error instanceof Error && 'code' in error && error.code === 'EEXIST') return false;
    throw error;
  }
}

function ignoreMissing(error: unknown): undefined {
  // A process that ends while its status is read causes ESRCH.
  if (error instanceof Error && 'code' in error && (error.code === 'ENOENT' || error.code === 'ESRCH')) return;
  throw error;
}
