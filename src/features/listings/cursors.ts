/**
 * Cursors: `base64url( kind byte, content, 16 bytes of MAC )`. They are stateless, so any node can continue from one.
 * The MAC is that of a context token for the bucket's empty key, which never has a value. Without it, a damaged or
 * foreign cursor would silently skip keys or changes.
 */

import { TOKEN_MAC_BYTES, type TokenMac } from '../../core/contexts/context-token.ts';
import { decodedObjectKey, type ObjectKey, objectKey } from '../../core/ids.ts';
import type { KeyOrder } from '../../core/key-order.ts';
import { StoreError } from '../../platform/contracts/errors.ts';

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

/** The kinds of listing cursors, which hold the boundary before the next page. Context tokens have other kinds. */
const LISTING = 0x43;
const REVERSE_LISTING = 0x52;

const listingKind = ({ isReverse }: KeyOrder): number => (isReverse ? REVERSE_LISTING : LISTING);

export const sealListCursor = (bucket: string, next: ObjectKey, order: KeyOrder, macOf: TokenMac): string =>
  seal(bucket, Buffer.concat([Buffer.of(listingKind(order)), Buffer.from(next)]), macOf);

/** Errors: bad-parameter. */
export function openListCursor(bucket: string, cursor: string, order: KeyOrder, macOf: TokenMac): ObjectKey {
  const body = unseal(bucket, cursor, listingKind(order), macOf);
  if (body !== undefined) return decodedObjectKey(body.toString('utf8', 1));
  const isOfOtherOrder = unseal(bucket, cursor, order.isReverse ? LISTING : REVERSE_LISTING, macOf) !== undefined;
  const detail = isOfOtherOrder
    ? `the cursor continues a listing with reverse=${!order.isReverse}: expected the same direction on every page`
    : 'the cursor is not from this bucket';
  throw new StoreError('bad-parameter', detail, { field: 'cursor' });
}
