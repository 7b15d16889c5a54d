import { join } from 'node:path';
import { FatalError, messageOf, StoreError } from '../platform/contracts/errors.ts';
import { Pacer } from '../platform/scheduling/pacer.ts';
import { DamagedData } from './damaged-data.ts';
import type { LogDevice, StateTable } from './devices.ts';
import { diskSpaceOf, isNoSpace, makeFolder, syncFolder } from './disk.ts';
import type { StorageEngine } from './engine.ts';
import { lockFolder } from './folder-lock.ts';
import { FileLogDevice, removeHalfCreated } from './log/file-log-device.ts';
import { HOW_TO_REFILL, openStore } from './open-store.ts';
import { Prefetcher } from './prefetcher.ts';
import { CompactingTable } from './state/compacting-table.ts';
import { Compactor } from './state/compactor.ts';
import { LmdbStateTable } from './state/lmdb-state-table.ts';
import { pageCacheOf } from './state/page-cache.ts';
import { removeCopy, StateFiles } from './state/state-files.ts';
import { requireFinished } from './state/state-folders.ts';
import { STORE_LIMITS, type StoreOptions } from './store-options.ts';

/**
 * Opens the store in a data folder, and creates the folder if necessary. It contains `lock`, `log/` and `state/`.
 *
 * Throws a `FatalError` that names the folder when it cannot be used: another process uses it, it cannot be written, it
 * is damaged or unfinished, or the disk is full.
 */
export async function openStoreFolder(options: StoreFolderOptions): Promise<StorageEngine> {
  const { folder, keptFreeBytes = 0, failed } = options;
  const [logFolder, stateFolder] = [join(folder, 'log'), join(folder, 'state')];
  const release = await takeFolder(folder, logFolder, stateFolder);
  const opened: { log?: LogDevice; state?: StateTable } = {};
  try {
    await requireFinished(folder);
    await removeCopy(stateFolder);
    const limits = limitsFor((await diskSpaceOf(folder)).total);
    const log = await FileLogDevice.open(logFolder, options.segmentBytes ?? limits.checkpointBytes);
    opened.log = log;
    const isNew = (await log.list()).length === 0;
    const state = await LmdbStateTable.open(stateFolder, isNew, limits.batchEntries);
    opened.state = state;
    for (const changed of [folder, stateFolder]) await syncFolder(changed);
    const { copyOnWrite, retries } = state;
    if (copyOnWrite === 'unset')
      options.logger.warn(
        { folder },
        'the data folder is on btrfs without nodatacow (chattr +C): if others fill the disk, deletes may have to wait for room, too',
      );
    const compacting = withCompaction(state, stateFolder, { ...limits, ...options.limits }, options);
    // The start may rebuild the table, which closes the original.
    opened.state = compacting.state;
    return await openStore({
      ...options,
      log,
      ...compacting,
      commitRetries: () => retries.count,
      limits: { ...limits, ...options.limits },
      disk: {
        name: folder,
        space: () => diskSpaceOf(folder),
        keptBytes: keptFreeBytes,
        copiesOnWrite: copyOnWrite !== 'no',
      },
      failed: (error) => failed(causeOf(folder, error)),
      release,
    });
  } catch (error) {
    await opened.log?.close();
    await opened.state?.close();
    await release();
    throw fatal(folder, error);
  }
}

export interface StoreFolderOptions
  extends Omit<
    StoreOptions,
    'log' | 'state' | 'compaction' | 'pageCache' | 'commitRetries' | 'release' | 'disk' | 'failed'
  > {
  readonly folder: string;
  /** Paces compactions together with the node's other background jobs. Default: a new one. */
  readonly pacer?: Pacer;
  /** Default: the size of a checkpoint. If it has changed, the next start replaces the segments. */
  readonly segmentBytes?: number;
  /** How many bytes stay free on the disk. Default, and for 0: a share of it. */
  readonly keptFreeBytes?: number;
  /** Called once when a write failed: nothing further becomes durable, and the process must end. */
  readonly failed: (error: Error) => void;
}

function withCompaction(
  table: LmdbStateTable,
  folder: string,
  limits: ReturnType<typeof limitsFor>,
  { clock, logger, pacer = new Pacer(clock) }: StoreFolderOptions,
): Pick<StoreOptions, 'state' | 'compaction' | 'pageCache'> {
  const files = new StateFiles(folder, table, limits.batchEntries);
  const pageCache = pageCacheOf(files, logger);
  const prefetcher = new Prefetcher({ clock, pageCache });
  files.coldReads.isCold = () => prefetcher.isCold;
  const state = new CompactingTable(table, () => files.createCopy(), limits, prefetcher);
  const diskFreeBytes = async (): Promise<number> => (await diskSpaceOf(folder)).free;
  // Checkpoints free about this much and soon use it again, so a compaction would gain nothing.
  const gainBytesMin = 2 * limits.checkpointBytes;
  const compaction = new Compactor({ table: state, clock, pacer, logger, diskFreeBytes, gainBytesMin });
  return { state, compaction, pageCache };
}

/**
 * Scales the limits to the disk. On a small one the log must not take most of the space, nor a transaction more than is
 * kept free. The share is a power of two, so that a disk that grows a little keeps its segments.
 */
function limitsFor(diskBytes: number) {
  const share = Math.min(1, Math.max(SHARE_MIN, 2 ** Math.floor(Math.log2(diskBytes / WHOLE_DISK_BYTES))));
  const { checkpointBytes, batchEntries, batchBytes } = STORE_LIMITS;
  return {
    checkpointBytes: checkpointBytes * share,
    batchEntries: batchEntries * share,
    batchBytes: batchBytes * share,
  };
}

const WHOLE_DISK_BYTES = 512 << 20;
const SHARE_MIN = 1 / 8;

async function takeFolder(folder: string, logFolder: string, stateFolder: string): Promise<() => Promise<void>> {
  try {
    await makeFolder(folder);
    return await lockFolder(folder).catch(async (error: unknown) => {
      if (!isNoSpace(error)) throw error;
      // The last process may have filled the disk with an unfinished segment or compaction.
      await removeHalfCreated(logFolder);
      await removeCopy(stateFolder);
      return lockFolder(folder);
    });
  } catch (error) {
    throw fatal(folder, error, ' cannot be written');
  }
}

/** Runs `begin`, which needs the node's own records. If one is unreadable, the error names the folder. */
export async function withFolderErrors<T>(folder: string, begin: () => T | Promise<T>): Promise<T> {
  try {
    return await begin();
  } catch (error) {
    throw error instanceof StoreError && error.code === 'storage-failed' ? fatal(folder, error) : error;
  }
}

/** Names the folder in a disk error, which has a code. An error without one is a bug, and stays as it is. */
function causeOf(folder: string, failure: StoreError): Error {
  const cause = failure.cause ?? failure;
  return cause instanceof Error && 'code' in cause ? fatal(folder, cause) : failure;
}

function fatal(folder: string, error: unknown, what = ''): FatalError {
  if (error instanceof FatalError) return error;
  const found = messageOf(error);
  const reason = error instanceof DamagedData ? `${found.replace(/\.$/, '')}. ${HOW_TO_REFILL}` : found;
  const message = isNoSpace(error) ? `no space left on ${folder}` : `data folder ${folder}${what}: ${reason}`;
  return new FatalError(message, 1, { cause: error });
}
