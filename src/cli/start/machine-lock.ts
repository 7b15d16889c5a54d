/** Locks out a second `quorate start`, which would otherwise retry until the first one stops, and then take over. */
import { createHash } from 'node:crypto';
import type { NodeConfig } from '../../config/cluster-config.ts';
import { FatalError } from '../../errors.ts';
import { listenLocally } from '../../rpc/local-socket.ts';
import { lockFolder } from '../../storage/folder-lock.ts';

/**
 * Claims the entries with several processes until this process ends. Errors: {@link FatalError} if another supervisor
 * has one of them, or another process one of their data folders.
 */
export async function lockMachines(nodes: readonly NodeConfig[]): Promise<void> {
  for (const { id, data, group } of nodes) {
    if (group === undefined) continue;
    if (id === group.id) await claim(id, data, group.http);
    await requireUnused(data);
  }
}

/** Folder locks are free while a process restarts. A socket's name is held until the supervisor ends. */
async function claim(id: string, data: string, port: number): Promise<void> {
  const host = createHash('sha256').update(data).digest('hex');
  const lock = await listenLocally({ host, port }, (socket) => socket.destroy()).catch((cause) => {
    throw new FatalError(`${id} is already running: another \`quorate start\` is using ${data}`, 1, { cause });
  });
  lock?.unref();
}

/** Ignores other errors, such as a missing folder or a full disk: the node handles those. */
async function requireUnused(data: string): Promise<void> {
  try {
    const release = await lockFolder(data);
    await release();
  } catch (error) {
    if (error instanceof FatalError) throw error;
  }
}
