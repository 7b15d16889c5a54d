/**
 * Folders with a state table and no log: backups, and restored data folders. A store that opens one adopts its table.
 *
 * A folder may be a mount point, which cannot be renamed. So it is built in place, and marked until it is finished:
 *
 * 1. Every folder gets `incomplete/`, and its table is written there.
 * 2. Every folder gets the file `uncommitted`, which lists the tables of all folders. `incomplete/` becomes `state/`.
 * 3. `uncommitted` is removed from every folder.
 *
 * Each step is on disk in all folders before the next one begins. So after a kill or a power cut, a folder without
 * a mark is either untouched, or complete like all the others. The next attempt replaces marked folders, and those
 * that their lists name.
 */
import { existsSync } from 'node:fs';
import { lstat, mkdir, readFile, rename, rm, rmdir, stat, writeFile } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { FatalError } from '../../platform/contracts/errors.ts';
import type { StateTable } from '../devices.ts';
import { isNoSpace, makeFolder, namesIn, PRIVATE_FOLDER, syncFolder } from '../disk.ts';
import { isLockFile, lockFolder } from '../folder-lock.ts';
import { LmdbStateTable } from './lmdb-state-table.ts';

const STATE = 'state';
const INCOMPLETE = 'incomplete';
const UNCOMMITTED = 'uncommitted';
/** In the order of their removal: the marks last. */
const ENTRIES = [STATE, UNCOMMITTED, INCOMPLETE];
const SET_ASIDE = ['log.old', 'state.old'];
/** With the changes that a backup saves beside its table until that is complete. */
const TABLE_FILES = ['state.mdb', 'state.mdb-lock', 'changes', 'timeline'];

/** `discard` gives up one of the folders: it is removed before the others are finished. */
type Fill<T> = (states: readonly StateTable[], discard: (folder: string) => void) => Promise<T>;
type Release = () => Promise<void>;

/**
 * Creates folders whose tables `fill` writes: all or none of them. If it fails, nothing is left of them.
 *
 * Errors: FatalError (2), if there is anything in a folder already; FatalError, if it cannot be written.
 */
export async function makeStateFolders<T>(folders: readonly string[], fill: Fill<T>): Promise<T> {
  await requireReplaceable(folders);
  const created: string[] = [];
  const releases = new Map<string, Release>();
  try {
    await inEach(folders, async (folder) => {
      created.push(...missingFolders(resolve(folder)));
      await makeFolder(folder);
      releases.set(folder, await lockFolder(folder));
    });
    // Another process may have used a folder before it was locked.
    await requireReplaceable(folders);
    return await build(folders, fill, releases);
  } finally {
    for (const release of releases.values()) await release();
    // Only an empty folder can be removed, so this keeps finished ones.
    for (const folder of created.toReversed()) await rmdir(folder).catch(() => {});
  }
}

/** Where the table is while it is filled. Other files there must be removed before that ends. */
export const scratchFolderOf = (folder: string): string => join(folder, INCOMPLETE);

export async function isUnfinished(folder: string): Promise<boolean> {
  const names = await namesIn(folder);
  // Legacy: releases up to 0.5.0 started nodes on such folders, whose data is valid. Goes when those need not open.
  return (names.includes(INCOMPLETE) || names.includes(UNCOMMITTED)) && !names.includes('log');
}

/** Errors: FatalError (2), if the folder {@link isUnfinished}. */
export async function requireFinished(folder: string): Promise<void> {
  if (!(await isUnfinished(folder))) return;
  // A restore on Kubernetes marks a node's own folder too, and sets its log aside, before it replaces the data.
  const names = await namesIn(folder);
  const hasData = names.some((name) => SET_ASIDE.includes(name) || (name === STATE && !names.includes(UNCOMMITTED)));
  const advice = `run that command again${hasData ? '. Keep the folder, whose data may be the only copy' : ', or empty the folder'}`;
  throw new FatalError(`${folder} is incomplete, because a restore or backup into it has not finished: ${advice}`, 2);
}

/** The folder and its parents, as far as they do not exist, the outermost first. */
function missingFolders(path: string): readonly string[] {
  return existsSync(path) ? [] : [...missingFolders(dirname(path)), path];
}

/** Errors: FatalError (2), unless each folder is empty or was left by an interrupted attempt. */
async function requireReplaceable(folders: readonly string[]): Promise<void> {
  const lists = folders.map((folder) => readFile(join(folder, UNCOMMITTED), 'utf8').catch(() => ''));
  const listed = (await Promise.all(lists)).flatMap((list) => list.split('\n'));
  await inEach(folders, async (folder) => {
    const names = (await namesIn(folder)).filter((name) => !isLockFile(name));
    if (names.length === 0) return;
    const isListed = () =>
      tableId(join(folder, STATE)).then(
        (id) => listed.includes(id),
        () => false,
      );
    const areOwn = await Promise.all(names.map((name) => isOwn(folder, name)));
    if (areOwn.every(Boolean) && ((await isUnfinished(folder)) || (await isListed()))) return;
    throw notEmpty(folder, names);
  });
}

/** `restore` would take anything else in the parent of several backups for one of them. Errors: FatalError (2). */
export async function requireOnly(parent: string, folders: readonly string[]): Promise<void> {
  const existing = await namesIn(parent).catch(() => []);
  const others = existing.filter((name) => !folders.includes(join(parent, name)));
  if (others.length > 0) throw notEmpty(parent, others);
}

/** Names an entry, because `ls` does not show hidden ones. */
function notEmpty(folder: string, [first, ...others]: readonly string[]): FatalError {
  const found = others.length === 0 ? first : `${first} and ${others.length} more`;
  return new FatalError(`${folder} is not empty: expected a new folder, or an empty one, and found ${found}`, 2);
}

/** Whether this module has made an entry of the folder. The name does not prove that: users have `incomplete/` too. */
async function isOwn(folder: string, name: string): Promise<boolean> {
  if (!ENTRIES.includes(name)) return false;
  const path = join(folder, name);
  const entry = await lstat(path);
  if (name === UNCOMMITTED) return entry.isFile();
  return entry.isDirectory() && (await namesIn(path)).every((file) => TABLE_FILES.includes(file));
}

/** Identifies the table in this folder, across a rename, for as long as it is not changed. */
async function tableId(folder: string): Promise<string> {
  const { ino, mtimeNs } = await stat(join(folder, 'state.mdb'), { bigint: true });
  return `${ino} ${mtimeNs}`;
}

async function build<T>(folders: readonly string[], fill: Fill<T>, releases: ReadonlyMap<string, Release>): Promise<T> {
  const discarded: string[] = [];
  try {
    await begin(folders);
    const result = await fillTables(folders, (states) => fill(states, (folder) => discarded.push(folder)));
    await inEach(discarded, async (folder) => {
      await remove(folder, ENTRIES);
      await releases.get(folder)?.();
      await remove(folder, (await namesIn(folder)).filter(isLockFile));
      // A mount point stays.
      await rmdir(folder).catch(() => {});
      await syncFolder(dirname(folder));
    });
    await commit(folders.filter((folder) => !discarded.includes(folder)));
    return result;
  } catch (error) {
    await inEach(folders, (folder) => remove(folder, ENTRIES));
    throw error;
  }
}

/** Marks all folders, and then removes what an earlier attempt has left. */
async function begin(folders: readonly string[]): Promise<void> {
  await inEach(folders, async (folder) => {
    await mkdir(join(folder, INCOMPLETE), { recursive: true, mode: PRIVATE_FOLDER });
    await syncFolder(folder);
  });
  await inEach(folders, async (folder) => {
    await remove(folder, [STATE, UNCOMMITTED]);
    await remove(join(folder, INCOMPLETE), await namesIn(join(folder, INCOMPLETE)));
  });
}

async function fillTables<T>(
  folders: readonly string[],
  fill: (states: readonly StateTable[]) => Promise<T>,
): Promise<T> {
  const states: StateTable[] = [];
  try {
    await inEach(folders, async (folder) => {
      states.push(await LmdbStateTable.open(join(folder, INCOMPLETE), true, 0, { isOffline: true }));
    });
    return await fill(states);
  } catch (error) {
    throw notWritten(folders.join(', '), error);
  } finally {
    for (const state of states) await state.close();
  }
}

async function commit(folders: readonly string[]): Promise<void> {
  const tables = await Promise.all(folders.map((folder) => tableId(join(folder, INCOMPLETE))));
  await inEach(folders, async (folder) => {
    await syncFolder(join(folder, INCOMPLETE));
    await writeFile(join(folder, UNCOMMITTED), tables.join('\n'), { flush: true });
    await syncFolder(folder);
    await rename(join(folder, INCOMPLETE), join(folder, STATE));
    await syncFolder(folder);
  });
  await inEach(folders, async (folder) => {
    await rm(join(folder, UNCOMMITTED));
    await syncFolder(folder);
  });
}

async function remove(folder: string, names: readonly string[]): Promise<void> {
  for (const name of names) await rm(join(folder, name), { recursive: true, force: true });
}

async function inEach(folders: readonly string[], step: (folder: string) => Promise<void>): Promise<void> {
  for (const folder of folders) {
    await step(folder).catch((error: unknown) => {
      throw notWritten(folder, error);
    });
  }
}

/** Names the folder in errors of the operating system. Others do not concern the disk. */
export function notWritten(folder: string, error: unknown): unknown {
  if (isNoSpace(error)) return new FatalError(`no space left on ${folder}`, 1, { cause: error });
  if (!(error instanceof Error && 'syscall' in error)) return error;
  return new FatalError(`${folder} cannot be written: ${error.message}`, 1, { cause: error });
}
