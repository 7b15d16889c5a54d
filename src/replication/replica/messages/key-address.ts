import { type ByteReader, type ByteWriter, DecodeError } from '../../../core/bytes.ts';
import { decodedObjectKey, type Epoch, epoch, type ObjectKey, type Partition, partition } from '../../../core/ids.ts';

/** How every message about a key begins. The epoch is that of the sender's view (rule epoch-check). */
export interface KeyAddress {
  readonly epoch: Epoch;
  readonly partition: Partition;
  readonly key: ObjectKey;
}

export function writeAddress(out: ByteWriter, address: KeyAddress): void {
  out.varint(address.epoch).varint(address.partition).string(address.key);
}

export function readAddress(source: ByteReader): KeyAddress {
  return { epoch: epoch(source.varint()), partition: partition(source.varint()), key: readKey(source) };
}

export function readKey(source: ByteReader): ObjectKey {
  const text = source.string();
  if (!text.includes('\0')) throw new DecodeError('a key without a bucket');
  return decodedObjectKey(text);
}
