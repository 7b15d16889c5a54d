/** What the replies to `missing` and `compare` have in common: stored keys, and limits of their size. */

import type { ByteReader, ByteWriter } from '../../../../core/bytes.ts';
import { type Container, decodeContainer, EMPTY_CONTAINER } from '../../../../core/causality/container.ts';
import { type Dot, writeDot } from '../../../../core/causality/dot.ts';
import type { ObjectKey } from '../../../../core/ids.ts';
import type { StoredObject } from '../../../../platform/contracts/ports.ts';

/** Size limits of a reply. The requester continues where it ended. */
export interface SyncLimits {
  readonly keys: number;
  /** A reply includes no more keys after this many bytes. */
  readonly bytes: number;
  /** Missing dots whose keys are sent in one reply. */
  readonly dots: number;
}

/**
 * Small enough that neither creating a reply nor merging it delays requests. With 100-byte values, 64 keys take 0.4 ms
 * of processor time at the receiver and 0.2 at the sender. With 4,096 dots and 128 KiB it was 5.6 and 2.1 ms, and 74 in
 * a process that has just started, as a node that catches up has.
 */
export const SYNC_LIMITS: SyncLimits = { keys: 64, bytes: 64 * 1024, dots: 64 };

export interface ReceivedKey {
  readonly key: ObjectKey;
  readonly dots: readonly Dot[];
  /** As it is stored at the responder, or a partial container of that. Its versions are views into the message. */
  readonly theirs: Container;
  readonly bytes: number;
}

export const sizeOf = ({ key, object }: StoredObject): number => key.length + (object?.length ?? 0);

export function writeDots(out: ByteWriter, dots: readonly Dot[]): void {
  out.varint(dots.length);
  for (const dot of dots) writeDot(out, dot);
}

export function writeObject(out: ByteWriter, object: Uint8Array | undefined): void {
  out.u8(object === undefined ? 0 : 1);
  if (object !== undefined) out.bytes(object);
}

export function readObject(source: ByteReader): Container {
  return source.u8() === 1 ? decodeContainer(source.bytes()) : EMPTY_CONTAINER;
}
