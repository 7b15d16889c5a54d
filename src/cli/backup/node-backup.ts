import { credentialsOf } from '../../client/requests/credentials.ts';
import { openStream } from '../../client/requests/open-stream.ts';
import { readableSize } from '../../core/text/readable-size.ts';
import { type ReceivedCopy, receiveCopy, sealCopy } from '../../features/backups/backup-transfer.ts';
import type { FoundBackup } from '../../features/backups/restored-cluster.ts';
import { FatalError } from '../../platform/contracts/errors.ts';
import type { Checksum32, StateTable } from '../../storage/devices.ts';
import { type StoreIdentity, storedIdentity } from '../../storage/folder-format/identity.ts';
import type { ClusterAddress } from '../cluster-address.ts';
import type { TrackProgress } from '../interruptible.ts';
import { readableCount } from '../progress.ts';
import { print, say } from '../terminal.ts';

export interface NodeBackup extends FoundBackup {
  readonly bytes: number;
}

export interface Transfer {
  readonly checksum32: Checksum32;
  readonly signal: AbortSignal;
  readonly track: TrackProgress;
}

export interface NodeCopy extends ReceivedCopy {
  readonly identity: StoreIdentity;
  /** Their approximate number. */
  readonly objects: number;
}

/**
 * Copies the node at the first URL to an empty table. Errors: ClientError if the node does not send its data; FatalError
 * if the transfer breaks off.
 */
export async function copyNode(
  address: ClusterAddress,
  state: StateTable,
  { checksum32, signal, track }: Transfer,
): Promise<NodeCopy> {
  const [url = ''] = address.urls;
  const { body, headers } = await openStream(url, '/v1/backup', signal, credentialsOf(address));
  const objects = Number(headers.get('quorate-objects') ?? 0);
  const copy = await receiveCopy(chunksOf(url, body, signal), state, checksum32, track('objects received', objects));
  const identity = storedIdentity({ meta: (name) => copy.marks.find(({ key }) => key === name)?.value });
  if (identity === undefined) throw new FatalError(`the backup from ${url} does not say which node it is of`);
  return { ...copy, identity, objects };
}

/** As {@link sealCopy}. */
export async function sealNodeCopy(copy: NodeCopy, { track }: Transfer): Promise<NodeBackup> {
  const metadata = await sealCopy(copy, track('objects read back', copy.objects));
  return { identity: copy.identity, metadata, bytes: copy.state.space().bytes };
}

export async function reportBackup(folder: string, { identity, metadata, bytes }: NodeBackup): Promise<void> {
  for (const gap of metadata.gaps) say(`${folder}: ${gap}`);
  const size = readableSize(bytes);
  await print(`${folder}: ${readableCount(metadata.objects)} objects of ${identity.node}, ${size}, verified\n`);
}

export const hasGaps = ({ metadata }: NodeBackup): boolean => metadata.gaps.length > 0;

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
