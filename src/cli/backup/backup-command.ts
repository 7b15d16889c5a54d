import { join } from 'node:path';
import { credentialsOf } from '../../client/requests/credentials.ts';
import { openStream } from '../../client/requests/open-stream.ts';
import { BackupReader } from '../../features/backups/backup-reader.ts';
import { receiveBackup } from '../../features/backups/backup-transfer.ts';
import { FatalError } from '../../platform/contracts/errors.ts';
import { loadHashes } from '../../platform/system/hash.ts';
import { storedIdentity } from '../../replication/membership/joining/data-folder.ts';
import type { Checksum32, StateTable } from '../../storage/devices.ts';
import { namesIn } from '../../storage/disk.ts';
import { makeStateFolders, notEmpty } from '../../storage/state/state-folders.ts';
import { EXIT } from '../exit-codes.ts';
import { interruptible, type TrackProgress } from '../interruptible.ts';
import { readableCount } from '../progress.ts';
import type { UrlOptions } from '../remote-command.ts';
import { targetNodes } from '../target-nodes.ts';
import { print, say } from '../terminal.ts';

/**
 * Backs up a running node, or all processes of a machine or none, to a new folder. Returns the exit code: 9 if a
 * node itself lacked data. Errors: ClientError if a node does not send its data; FatalError if the folder is in use (2)
 * or the transfer breaks off.
 */
export async function backup(folder: string, options: UrlOptions): Promise<number> {
  const nodes = await targetNodes(options);
  const folders = nodes.map(({ id }) => (id === undefined ? folder : join(folder, id)));
  if (!folders.includes(folder)) await requireOnly(folder, folders);
  const { checksum32 } = await loadHashes();
  const backups = await interruptible((signal, track) =>
    makeStateFolders(folders, async (states) => {
      const received: Received[] = [];
      for (const [index, state] of states.entries())
        received.push(await receive(nodes[index]?.options ?? options, state, checksum32, signal, track));
      return received;
    }),
  );
  for (const [index, { facts, bytes, node }] of backups.entries()) {
    for (const gap of facts.gaps) say(`${folders[index]}: ${gap}`);
    await print(
      `${folders[index]}: ${readableCount(facts.objects)} objects of ${node}, ${(bytes / 1e6).toFixed(1)} MB, verified\n`,
    );
  }
  return backups.some(({ facts }) => facts.gaps.length > 0) ? EXIT.incomplete : EXIT.ok;
}

/** `restore` would take anything else in a machine's backup for a part of it. Errors: FatalError (2). */
async function requireOnly(folder: string, own: readonly string[]): Promise<void> {
  const existing = await namesIn(folder).catch(() => []);
  const others = existing.filter((name) => !own.includes(join(folder, name)));
  if (others.length > 0) throw notEmpty(folder, others);
}

interface Received {
  readonly facts: Awaited<ReturnType<typeof receiveBackup>>;
  readonly bytes: number;
  readonly node: string | undefined;
}

async function receive(
  { url }: UrlOptions,
  state: StateTable,
  checksum32: Checksum32,
  signal: AbortSignal,
  track: TrackProgress,
): Promise<Received> {
  const [address = ''] = url.urls;
  const { body, headers } = await openStream(address, '/v1/backup', signal, credentialsOf(url));
  const expected = Number(headers.get('quorate-objects') ?? 0);
  const steps = {
    received: track('objects received', expected),
    readBack: track('objects read back', expected),
  };
  const facts = await receiveBackup(chunksOf(address, body, signal), state, checksum32, steps);
  return { facts, bytes: state.space().bytes, node: storedIdentity(BackupReader.ofTable(state, checksum32))?.node };
}

async function* chunksOf(
  url: string,
  body: AsyncIterable<Uint8Array>,
  signal: AbortSignal,
): AsyncGenerator<Uint8Array, void> {
  try {
    yield* body;
  } catch (error) {
    signal.throwIfAborted();
    throw new FatalError(`the connection with ${url} broke before the backup was complete`, 1, { cause: error });
  }
}
