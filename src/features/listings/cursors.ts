/**
 * Cursors: `base64url( kind byte, content, 16 bytes of MAC )`. They are stateless, so any node can continue from one.
 * The MAC is that of a context token for the bucket's empty key, which never has a value. Without it, a damaged or
 * foreign cursor would silently skip keys or changes.
 */

import { TOKEN_MAC_BYTES, type TokenMac } from '../../core/contexts/context-token.ts';
import { decodedObjectKey, objectKey, partition as partitionAt } from '../../core/ids.ts';
import { StoreError } from '../../platform/contracts/errors.ts';
import type { ListKeysRequest } from '../../replication/coordinator/api.ts';
import type { Position } from './list-request.ts';

/** `body` starts with the kind. */
export function seal(bucket: string, body: Uint8Array, macOf: TokenMac): string {
  return Buffer.concat([body, macFor(bucket, body, macOf)]).toString('base64url');
}

/** Returns the body. Undefined if the cursor was not issued by this bucket, or is of another kind. */
export function unseal(bucket: string, cursor: string, kind: number, macOf: TokenMac): Buffer | undefined {
  const bytes = Buffer.from(cursor, 'base64url');
  const body = bytes.subarray(0, -TOKEN_MAC_BYTES);
  const isWellFormed = body[0] === kind && bytes.toString('base64url') === cursor;
  return isWellFormed && macFor(bucket, body, macOf).equals(bytes.subarray(-TOKEN_MAC_BYTES)) ? body : undefined;
}

const macFor = (bucket: string, body: Uint8Array, macOf: TokenMac): Buffer =>
  Buffer.from(macOf(objectKey(bucket, ''), body), 'latin1');

/**
 * The kinds of listing cursors, which hold the boundary before the next page. In the order of partitions, the partition
 * (16 bits) and the keys per partition (a float of 32 bits) come first. Context tokens have other kinds.
 */
const LISTINGS = {
  ascending: { kind: 0x43, parameters: 'reverse=false and order=key' },
  descending: { kind: 0x52, parameters: 'reverse=true and order=key' },
  byPartition: { kind: 0x50, parameters: 'order=partition' },
} as const;

type Listing = Pick<ListKeysRequest, 'bucket' | 'order' | 'reverse'>;

function kindOf({ order, reverse }: Listing): number {
  if (order === 'partition') return LISTINGS.byPartition.kind;
  return reverse ? LISTINGS.descending.kind : LISTINGS.ascending.kind;
}

const PARTITION_HEAD_BYTES = 7;

export function sealListCursor(listing: Listing, position: Position, macOf: TokenMac): string {
  const { partition, boundary, keysPerPartition = 0 } = position;
  const head = Buffer.alloc(partition === undefined ? 1 : PARTITION_HEAD_BYTES, kindOf(listing));
  if (partition !== undefined) head.writeFloatBE(keysPerPartition, head.writeUInt16BE(partition, 1));
  return seal(listing.bucket, Buffer.concat([head, Buffer.from(boundary)]), macOf);
}

function positionIn(body: Buffer, { order }: Listing): Position {
  if (order !== 'partition') return { boundary: decodedObjectKey(body.toString('utf8', 1)) };
  const boundary = decodedObjectKey(body.toString('utf8', PARTITION_HEAD_BYTES));
  return { partition: partitionAt(body.readUInt16BE(1)), keysPerPartition: body.readFloatBE(3), boundary };
}

/** Errors: bad-parameter. */
export function openListCursor(listing: Listing, cursor: string, macOf: TokenMac): Position {
  const { bucket } = listing;
  const body = unseal(bucket, cursor, kindOf(listing), macOf);
  if (body !== undefined) return positionIn(body, listing);
  const other = Object.values(LISTINGS).find(({ kind }) => unseal(bucket, cursor, kind, macOf) !== undefined);
  const detail = other
    ? `the cursor continues a listing with ${other.parameters}: expected the same order on every page`
    : 'the cursor is not from this bucket';
  throw new StoreError('bad-parameter', detail, { field: 'cursor' });
}
