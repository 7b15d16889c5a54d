import { randomUUID } from 'node:crypto';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import {
  type Description,
  descriptionFor,
  FOLLOWER_FORMAT,
  FolderReader,
  writeDescription,
} from '../../features/backups/folders/follower-folder.ts';
import { FatalError } from '../../platform/contracts/errors.ts';
import { loadHashes } from '../../platform/system/hash.ts';
import { makeFolder } from '../../storage/disk.ts';
import { lockFolder } from '../../storage/folder-lock.ts';
import { notWritten } from '../../storage/state/state-folders.ts';
import { EXIT } from '../exit-codes.ts';
import { onStopSignal } from '../process-signals.ts';
import type { UrlOptions } from '../remote-command.ts';
import { say } from '../terminal.ts';
import { FollowedCluster } from './followed-cluster.ts';
import { Following } from './following.ts';
import { DEFAULT_KEEP_MS, type KeepOptions, keepMsOf } from './keep-period.ts';
import { Lease, LeaseLost } from './lease.ts';

/** Up to twice this, so that two processes that have started together do not meet again. */
const RETRY_MS = 400;

/**
 * Keeps a continuous backup of the cluster until a signal ends it, and waits while another process does. Returns the exit
 * code. Errors: ClientError, if no node responds at first; FatalError, if the folder cannot be used.
 */
export async function follow(folder: string, options: UrlOptions & KeepOptions): Promise<number> {
  const cluster = await FollowedCluster.at(options.url);
  const stopped = new AbortController();
  const { signal } = stopped;
  const stopListening = onStopSignal(() => stopped.abort());
  const follower = new Follower(new FolderReader(folder, (await loadHashes()).checksum32), cluster, options);
  try {
    for (;;) {
      await follower.followWhileAlone(signal);
      await setTimeout(RETRY_MS * (1 + Math.random()), undefined, { signal });
      await cluster.refresh(signal);
    }
  } catch (error) {
    if (signal.aborted) return EXIT.ok;
    throw notWritten(folder, error);
  } finally {
    stopListening();
  }
}

class Follower {
  private readonly newId = randomUUID();
  private isWaiting = false;

  constructor(
    private readonly reader: FolderReader,
    private readonly cluster: FollowedCluster,
    private readonly options: KeepOptions,
  ) {}

  /** Returns if another process follows. */
  async followWhileAlone(signal: AbortSignal): Promise<void> {
    const { reader, cluster } = this;
    const { folder, checksum32 } = reader;
    // While the folder is another process's, it may be in the middle of being mended.
    const found = await this.describe().catch((error) => (this.isWaiting ? undefined : Promise.reject(error)));
    const lease = new Lease(cluster, found?.follower ?? this.newId);
    let unlock: (() => Promise<void>) | undefined;
    try {
      await lease.take(signal);
      // The other process may have created or changed the folder meanwhile.
      const description = await this.describe();
      if (description.follower !== lease.follower) return;
      unlock = await lock(folder, lease);
      await writeDescription(folder, description);
      if (this.isWaiting) say('this process follows now');
      this.isWaiting = false;
      const context = { folder, keepMs: description.keepMs, checksum32, cluster, lease, copying: new Set<string>() };
      await new Following(context, reader, description).run(signal);
    } catch (error) {
      if (!(error instanceof LeaseLost)) throw error;
      if (!this.isWaiting) say(`waiting to take over: ${error.message}`);
      this.isWaiting = true;
    } finally {
      await unlock?.();
      await lease.leave();
    }
  }

  /** What the folder is to be. Writes nothing. Errors: FatalError. */
  private async describe(): Promise<Description & { readonly keepMs: number }> {
    const { reader, cluster, options } = this;
    const found = await descriptionFor(reader.folder, cluster.creation);
    const keepMs = found ? await keepMsOf(reader, found.keepMs, options) : (options.keep ?? DEFAULT_KEEP_MS);
    return { format: FOLLOWER_FORMAT, follower: found?.follower ?? this.newId, cluster: cluster.creation, keepMs };
  }
}

/** The lock names the follower for operators. Legacy: beside nodes of release 0.15.0, it also keeps others away. */
async function lock(folder: string, { isExclusive }: Lease): Promise<() => Promise<void>> {
  await makeFolder(folder);
  // A process that hangs still has it.
  if (isExclusive) await rm(join(folder, 'lock'), { force: true });
  return lockFolder(folder).catch((error: unknown) =>
    Promise.reject(error instanceof FatalError ? new LeaseLost(error.message) : error),
  );
}
