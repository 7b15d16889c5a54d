/** Locks out a second `quorate start`, which would otherwise retry until the first one stops, and then take over. */
import { createHash } from 'node:crypto';
import { setTimeout as wait } from 'node:timers/promises';
import type { NodeConfig } from '../../platform/config/cluster-config.ts';
import { FatalError } from '../../platform/contracts/errors.ts';
import { listenLocally } from '../../platform/rpc/transport/local-socket.ts';
import { lockFolder } from '../../storage/folder-lock.ts';
import { sayNonBlocking } from '../terminal.ts';

const RETRY_MS = 100;

/**
 * Claims the entries with several processes until this process ends, and waits until their data folders are free:
 * the processes of a supervisor that was killed keep theirs while they drain. Errors: {@link FatalError} if another
 * supervisor has one of these entries, or another process still has one of their data folders after `waitMs`.
 */
export async function lockMachines(nodes: readonly NodeConfig[], waitMs: number): Promise<void> {
  for (const { id, data, group } of nodes) if (id === group?.id) await claim(id, data, group.http);
  const endMs = performance.now() + waitMs;
  for (const { data, group } of nodes) if (group !== undefined) await untilUnused(data, endMs);
}

/** Folder locks are free while a process restarts. A socket's name is held until the supervisor ends. */
async function claim(id: string, data: string, port: number): Promise<void> {
  const host = createHash('sha256').update(data).digest('hex');
  const lock = await listenLocally({ host, port }, (socket) => socket.destroy()).catch((cause) => {
    throw new FatalError(`${id} is already running: another \`quorate start\` is using ${data}`, 1, { cause });
  });
  lock?.unref();
}

async function untilUnused(data: string, endMs: number): Promise<void> {
  for (let attempt = 0; ; attempt++) {
    try {
      const release = await lockFolder(data);
      return await release();
    } catch (error) {
      // The node handles other errors, such as a missing folder or a full disk.
      if (!(error instanceof FatalError)) return;
      const leftMs = endMs - performance.now();
      if (leftMs <= 0) throw error;
      if (attempt === 0) sayNonBlocking(`${error.message}: waiting up to ${Math.ceil(leftMs / 1000)} s for it to stop`);
      await wait(RETRY_MS);
    }
  }
}
