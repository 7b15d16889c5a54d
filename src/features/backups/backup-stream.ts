/**
 * The format of the stream in which a node sends a backup.
 *
 *     stream = frame*
 *     frame  = length u32 | a group of the write-ahead log, see `log-format.ts`
 *
 * The sequence numbers have no gaps and each group has a checksum, so the receiver detects missing and damaged frames.
 * Of several records of one key the last one wins. The last frame says how the backup ended ({@link endOf}); a stream
 * without it was truncated.
 */

import { z } from 'zod';
import { DecodeError } from '../../core/bytes.ts';
import type { Timestamp } from '../../core/causality/timestamp.ts';
import type { CopyEpochs } from '../../core/cluster/bucket-deletion.ts';
import type { ClusterState } from '../../core/cluster/cluster-state.ts';
import { epoch, type Partition, partition } from '../../core/ids.ts';
import { FatalError } from '../../platform/contracts/errors.ts';
import type { MetaChange, StoreChange } from '../../platform/contracts/store-change.ts';
import { pack, unpack } from '../../platform/encoding/message-pack.ts';
import { decodeState, encodeState } from '../../replication/membership/raft-group/command-codec.ts';
import type { Checksum32 } from '../../storage/devices.ts';
import { BACKUP } from '../../storage/folder-format/identity.ts';
import { GroupBuffer, groupAt, recordsOf } from '../../storage/log/log-format.ts';

const LENGTH_BYTES = 4;
const FAILED = 'failed';

export class FrameWriter {
  private readonly group = new GroupBuffer();
  private next = 1;

  constructor(private readonly checksum32: Checksum32) {}

  /** `records` must not be empty. */
  frame(records: readonly StoreChange[]): Uint8Array {
    this.group.restart(this.next);
    for (const record of records) this.group.add(record);
    this.next = this.group.last + 1;
    const group = this.group.seal(0, 0, this.checksum32);
    const frame = Buffer.allocUnsafeSlow(LENGTH_BYTES + group.length);
    frame.writeUInt32LE(group.length);
    frame.set(group, LENGTH_BYTES);
    return frame;
  }

  end(changes: readonly MetaChange[]): Uint8Array {
    return this.frame([{ kind: 'meta', changes }]);
  }

  failure(reason: string): Uint8Array {
    return this.end([{ key: FAILED, value: Buffer.from(reason) }]);
  }
}

/** The records of each frame. Errors: DecodeError, if a frame is damaged or missing. */
export async function* framesIn(
  chunks: AsyncIterable<Uint8Array>,
  checksum32: Checksum32,
): AsyncGenerator<readonly StoreChange[], void> {
  let buffers: Uint8Array[] = [];
  let length = 0;
  let needed = LENGTH_BYTES;
  let next = 1;
  for await (const chunk of chunks) {
    buffers.push(chunk);
    length += chunk.length;
    if (length < needed) continue;
    let rest = Buffer.concat(buffers);
    for (;;) {
      needed = LENGTH_BYTES + (rest.length < LENGTH_BYTES ? 0 : rest.readUInt32LE());
      if (rest.length < LENGTH_BYTES || rest.length < needed) break;
      const group = groupAt(rest.subarray(0, needed), LENGTH_BYTES, 0, checksum32);
      if (group === undefined || group.first !== next) throw new DecodeError(`record ${next} is damaged or missing`);
      next += group.count;
      yield recordsOf(group);
      rest = rest.subarray(needed);
    }
    buffers = [rest];
    length = rest.length;
  }
  if (length > 0) throw new DecodeError(`record ${next} is truncated`);
}

/** The records that end a complete backup, if this is its last frame. Errors: FatalError, if the node has failed. */
export function endOf([record]: readonly StoreChange[]): readonly MetaChange[] | undefined {
  if (record?.kind !== 'meta') return undefined;
  const failure = record.changes.find(({ key }) => key === FAILED)?.value;
  if (failure !== undefined) throw brokenOff(Buffer.from(failure).toString());
  return record.changes.some(({ key }) => key === BACKUP) ? record.changes : undefined;
}

export const brokenOff = (reason: string): FatalError => new FatalError(`the node aborted the backup: ${reason}`);

export interface BackupMetadata {
  /** When the backup was complete, by the clocks of most nodes. Before release 0.15.0: by the node's own. */
  readonly takenMs: number;
  /** The last metadata log entry in `state`. Of several backups, the highest has the latest state. */
  readonly appliedIndex: number;
  /** The cluster state without its secret, which signs context tokens. */
  readonly state: ClusterState;
  readonly copiedIn: CopyEpochs;
  /** Data that the backup may lack, as text. */
  readonly gaps: readonly string[];
  /** The partitions that the node owned, but was still fetching. Releases before 0.14.0 list none. */
  readonly catchingUp: readonly Partition[];
  /** Set if the copy has exactly the node's changes up to this timestamp (rule backups-are-cuts). */
  readonly cut?: Timestamp | undefined;
}

/** Totals that are known once all records have been read back. */
export interface BackupTotals {
  readonly objects: number;
  /** The highest incarnation of all actors in clocks, objects and hints. Backups store it under this name. */
  readonly highestGrant: number;
}

const packedEpoch = z.int().min(0).transform(epoch);

const packedMetadata = z.object({
  version: z.literal(1),
  takenMs: z.number(),
  appliedIndex: z.int().min(0),
  state: z.instanceof(Uint8Array),
  copiedIn: z
    .object({ hints: packedEpoch, partitions: z.array(packedEpoch), areUpperBounds: z.boolean().optional() })
    .optional(),
  gaps: z.array(z.string()),
  catchingUp: z.array(z.int().min(0).transform(partition)).default([]),
  cut: z
    .int()
    .min(0)
    .transform((cut) => cut as Timestamp)
    .optional(),
  objects: z.int().min(0).default(0),
  highestGrant: z.int().min(0).default(0),
});

export function encodeMetadata(metadata: BackupMetadata & Partial<BackupTotals>): Uint8Array {
  const state = encodeState({ ...metadata.state, secret: new Uint8Array(metadata.state.secret.length) });
  return pack({ version: 1, ...metadata, state });
}

/** Errors: FatalError, for a backup that this release cannot read. */
export function decodeMetadata(bytes: Uint8Array): BackupMetadata & BackupTotals {
  const metadata = packedMetadata.safeParse(unpack(bytes));
  const state = metadata.success ? decodeState(metadata.data.state) : undefined;
  if (!metadata.success || state === undefined)
    throw new FatalError('another release of Quorate has made this backup', 2);
  // Backups of releases before 0.7.0 have only the epoch in which they ended.
  const atEnd = { hints: state.epoch, partitions: state.ownership.map(() => state.epoch), areUpperBounds: true };
  const { copiedIn = atEnd } = metadata.data;
  return { ...metadata.data, state, copiedIn };
}
